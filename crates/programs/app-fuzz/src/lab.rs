//! Runs histories on a trial, and checks each step.

use std::ffi::OsString;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use smr_crypto::PublicKey;
use smr_exec::declared::fault_in;
use smr_exec::{CommandOutcome, HostCommand};
use smr_schema::invariants::{self, CHECKER};
use smr_schema::{Catalog, form};
use smr_trial::interleavings::Schedule;
use smr_trial::{Fuzzing, Limits, NotStarted, Printed, Program, Stopwatch, Trial, TrialError, Tried};
use smr_wire::client::is_error;
use smr_wire::{ClientId, Timestamp};

use crate::calendar::{Calendar, START_MS, Sighting};
use crate::history::{Call, History, Renamed, Step, calls, shown, tokens};
use crate::machines::{Condition, Machines};
use crate::report::Kind;
use crate::sources::Sources;

/// Longer than a host takes to give up a command, with the starts of processes.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// A command that allocates as much as an argument says must not take the whole machine.
const MEMORY_BYTES_MAX: u64 = 2 << 30;

/// The default of `command_bytes_max` is above this.
const COMMAND_BYTES_MAX: usize = 60_000;

/// A verb that no program has.
pub(crate) const NO_VERB: &str = "xyzzy";

/// The refusal of a host whose program has only declared commands.
pub(crate) const ONLY_DECLARED: &str = "error: unknown command; there are: ";

/// A program to fuzz.
#[derive(Clone, Debug)]
pub struct Subject {
    /// As [`Program::command`].
    pub command: Vec<OsString>,
    /// What its files reveal.
    pub sources: Sources,
    /// How its service runs the commands of a slot.
    pub schedule: Schedule,
    /// Its service refuses longer commands, so none is generated.
    pub command_bytes_max: usize,
    is_cancelled: Arc<AtomicBool>,
}

impl Subject {
    /// A program for any scheduler and the default limits.
    #[must_use]
    pub fn new(command: Vec<OsString>, sources: Sources) -> Subject {
        Subject {
            command,
            sources,
            schedule: Schedule::Auto,
            command_bytes_max: COMMAND_BYTES_MAX,
            is_cancelled: Arc::default(),
        }
    }

    /// Cuts the run on this value or a clone of it short, at its next step.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Whether [`Subject::cancel`] was called.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

/// A sign of a mistake, with the history that has led to it.
#[derive(Clone, Debug)]
pub(crate) struct Symptom {
    pub(crate) kind: Kind,
    pub(crate) message: String,
    pub(crate) history: History,
    pub(crate) sighting: Option<Sighting>,
}

/// Why a history does not continue.
pub(crate) enum Stop {
    Symptom(Symptom),
    /// The time is up, or the program does not start any more.
    Trial(TrialError),
}

pub(crate) struct Lab<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) invariants: Vec<String>,
    /// These three apply to new processes.
    pub(crate) varied: Vec<Condition>,
    pub(crate) limits: Limits,
    pub(crate) printed: Printed,
    /// The verbs whose output has only looked like the real time.
    pub(crate) timeless: Vec<(String, Discriminant<Sighting>)>,
    /// The steps since [`Lab::begin`].
    pub(crate) history: History,
    /// When the last of them began.
    pub(crate) step_began: Instant,
    /// As [`Trial::has_process`].
    pub(crate) starts_slowly: bool,
    trial: Option<Trial>,
    machines: Machines,
}

impl Lab<'_> {
    /// Starts the processes, with as many differences as the program allows, and asks for the invariants.
    pub(crate) fn start(
        subject: &Subject,
        printed: Printed,
        deadline: Instant,
    ) -> Result<Lab<'_>, TrialError> {
        let no_scratch = |error| NotStarted::new(format!("there is no temporary directory for it: {error}"));
        let machines = Machines::new(&subject.sources.variables).map_err(no_scratch)?;
        let mut lab = Lab {
            subject,
            invariants: Vec::new(),
            varied: Condition::ALL.into_iter().filter(|condition| machines.can_vary(*condition)).collect(),
            limits: Limits { deadline, answer_timeout: ANSWER_TIMEOUT, memory_bytes_max: MEMORY_BYTES_MAX },
            printed,
            timeless: Vec::new(),
            history: Vec::new(),
            step_began: Instant::now(),
            starts_slowly: false,
            trial: None,
            machines,
        };
        if lab.begin().is_err() {
            lab.vary_less()?;
        }
        lab.invariants = lab.find_invariants()?;
        Ok(lab)
    }

    /// Keeps the conditions under which the program starts.
    fn vary_less(&mut self) -> Result<(), TrialError> {
        let wanted = std::mem::take(&mut self.varied);
        self.printed = Printed::Hidden;
        self.begin()?;
        for condition in wanted {
            self.varied.push(condition);
            self.discard_processes();
            if self.begin().is_err() {
                self.varied.pop();
            }
        }
        Ok(())
    }

    fn find_invariants(&mut self) -> Result<Vec<String>, TrialError> {
        let listed = self.ask(CHECKER, invariants::LIST)?;
        let is_one = |verb: &&str| verb.starts_with(invariants::PREFIX);
        let mut found: Vec<String> =
            String::from_utf8_lossy(&listed).lines().filter(is_one).map(str::to_owned).collect();
        // A program that parses commands itself answers an invariant otherwise than an unknown verb.
        for verb in self.subject.sources.words.iter().map(String::as_str).filter(is_one) {
            let mut reply = |verb: &str| {
                self.ask(CHECKER, verb.as_bytes()).map(|it| String::from_utf8_lossy(&it).replace(verb, ""))
            };
            let unknown = reply(NO_VERB)?.replace(verb, "");
            if !found.iter().any(|known| known == verb)
                && !unknown.starts_with(ONLY_DECLARED)
                && reply(verb)? != unknown
            {
                found.push(verb.to_owned());
            }
        }
        Ok(found)
    }

    /// The reply of a new service. Empty if the command fails.
    pub(crate) fn ask(&mut self, client: [u8; 32], command: &[u8]) -> Result<Vec<u8>, TrialError> {
        self.begin()?;
        self.history.push(Step::Slot(vec![Call::new(0, command.into())]));
        match self.trial().execute(vec![host_command(client, command)]).map(|mut tried| tried.outcomes.pop())
        {
            Ok(Some(Some(CommandOutcome::Answer(reply)))) => return Ok(reply),
            Ok(_) => {}
            Err(_) => self.discard_processes(),
        }
        Ok(Vec::new())
    }

    /// `None` if the program declares no commands.
    pub(crate) fn catalog(&mut self) -> Result<Option<Catalog>, TrialError> {
        Ok(serde_json::from_slice(&self.ask([0; 32], form::CATALOG)?).ok())
    }

    /// Hands over the processes, in the initial state.
    pub(crate) fn stopwatch(&mut self, deadline: Instant) -> Result<Stopwatch, TrialError> {
        self.limits.deadline = deadline;
        self.begin()?;
        Ok(Stopwatch::new(self.trial.take().expect("a history has begun"), deadline))
    }

    pub(crate) fn discard_processes(&mut self) {
        self.trial = None;
    }

    /// Begins a history, in the running processes if they can return to the initial state.
    pub(crate) fn begin(&mut self) -> Result<(), TrialError> {
        let is_used = !std::mem::take(&mut self.history).is_empty();
        self.check_deadline()?;
        self.trial.take_if(|trial| is_used && trial.reset().is_err());
        if self.trial.is_none() {
            let machines = self.machines.pair(&self.varied);
            let fuzzing = Some(Fuzzing {
                machines,
                schedule: self.subject.schedule,
                start: Timestamp(START_MS),
                limits: self.limits,
            });
            let trial = Trial::start(Program {
                command: self.subject.command.clone(),
                printed: self.printed,
                fuzzing,
            })?;
            (self.starts_slowly, self.trial) = (trial.has_process(), Some(trial));
        }
        Ok(())
    }

    /// Runs a whole history. With `renamed`, later commands get the ids of this run.
    pub(crate) fn run(&mut self, history: &[Step], mut renamed: Option<Renamed>) -> Result<(), Stop> {
        self.begin().map_err(Stop::Trial)?;
        for step in history {
            self.step(renamed.as_ref().map_or_else(|| step.clone(), |renamed| renamed.apply(step)))?;
            renamed.iter_mut().for_each(|renamed| renamed.note(step, self.last()));
        }
        Ok(())
    }

    /// Adds a step to the history.
    pub(crate) fn step(&mut self, step: Step) -> Result<Tried, Stop> {
        self.check_deadline().map_err(Stop::Trial)?;
        self.step_began = Instant::now();
        let snapshot = self.trial().own_snapshot().map(<[_]>::to_vec);
        let tried = perform(self.trial(), &step);
        self.history.push(step);
        let tried = self.judge(tried)?;
        let is_changed = self.trial().own_snapshot() != snapshot.as_deref();
        for (call, outcome) in
            self.history.last_mut().into_iter().flat_map(Step::calls_mut).zip(&tried.outcomes)
        {
            let verb = call.verb();
            call.writes = is_changed || tried.writes.iter().any(|(writer, _)| *writer == verb);
            call.reply = outcome.as_ref().map_or(Some(Vec::new()), |outcome| success(outcome).map(tokens));
        }
        if let Some(sighting) = self.sighting(&tried) {
            let message = format!(
                "a reply or the state contains `{}`, but the agreed year is 2091 or later",
                sighting.text()
            );
            return Err(Stop::Symptom(Symptom {
                sighting: Some(sighting),
                ..self.symptom(Kind::Calendar, message)
            }));
        }
        if !tried.writes.is_empty() || is_changed {
            self.check_invariants()?;
        }
        Ok(tried)
    }

    pub(crate) fn last(&self) -> &Step {
        self.history.last().expect("a step has run")
    }

    pub(crate) fn trial(&mut self) -> &mut Trial {
        self.trial.as_mut().expect("a history has begun, and ends at its first error")
    }

    pub(crate) fn check_deadline(&self) -> Result<(), TrialError> {
        if Instant::now() < self.limits.deadline && !self.subject.is_cancelled() {
            Ok(())
        } else {
            Err(TrialError::Deadline)
        }
    }

    fn check_invariants(&mut self) -> Result<(), Stop> {
        for verb in self.invariants.clone() {
            let tried = self.trial().execute(vec![host_command(CHECKER, verb.as_bytes())]);
            let tried = self.judge(tried)?;
            let failure = tried.failures.iter().find(|failure| failure.verb == verb);
            let result = match (&tried.outcomes[..], failure) {
                (_, Some(failure)) => format!("fails: {}", failure.why),
                ([Some(CommandOutcome::Answer(reply))], _) if !is_error(reply) && reply != b"false" => {
                    continue;
                }
                ([Some(CommandOutcome::Answer(reply))], _) => format!("answers {}", shown(reply)),
                _ => "gives no answer".to_owned(),
            };
            return Err(Stop::Symptom(self.symptom(Kind::Invariant, format!("`{verb}` {result}"))));
        }
        Ok(())
    }

    fn judge(&mut self, tried: Result<Tried, TrialError>) -> Result<Tried, Stop> {
        let (kind, message) = match tried {
            Ok(tried) => match (tried.differences.first(), tried.findings.anomalies.first()) {
                (Some(difference), _) => (Kind::Differs, difference.clone()),
                (_, Some(it)) if it.kind == smr_trial::interleavings::Kind::Deadlock => {
                    (Kind::Deadlock, it.to_string())
                }
                (_, Some(anomaly)) => (Kind::LostUpdate, anomaly.to_string()),
                (None, None) => return Ok(tried),
            },
            Err(error) => {
                self.discard_processes();
                let kind = match error {
                    TrialError::Exited(_) | TrialError::Crashes | TrialError::Memory(_) => Kind::Crash,
                    TrialError::Hangs | TrialError::Silent(_) => Kind::Stall,
                    TrialError::Failed(_) => Kind::Restore,
                    TrialError::Start(_) | TrialError::Deadline => return Err(Stop::Trial(error)),
                };
                (kind, error.to_string())
            }
        };
        Err(Stop::Symptom(self.symptom(kind, message)))
    }

    fn symptom(&self, kind: Kind, message: String) -> Symptom {
        Symptom { kind, message, history: self.history.clone(), sighting: None }
    }

    /// The real time in the output of the last step, unless the commands or the program's files explain it.
    fn sighting(&self, tried: &Tried) -> Option<Sighting> {
        let verb = calls(&self.history).next_back()?.verb();
        let calendar = Calendar::at(UNIX_EPOCH.elapsed().ok()?.as_secs());
        let replies = tried.outcomes.iter().flatten().chain(&tried.woken).filter_map(answer);
        let written =
            tried.writes.iter().flat_map(|(_, it)| [&it.key[..], it.value.as_deref().unwrap_or_default()]);
        let snapshot = self.trial.as_ref()?.own_snapshot().into_iter().flatten();
        let in_snapshot = snapshot.filter_map(|chunk| calendar.search(&chunk.bytes()));
        let mut sightings =
            replies.chain(written).filter_map(|bytes| calendar.search(bytes)).chain(in_snapshot);
        sightings.find(|it| !self.timeless.contains(&(verb.clone(), discriminant(it))) && !self.explains(it))
    }

    fn explains(&self, sighting: &Sighting) -> bool {
        let (Sources { numbers, text, .. }, mut calls) = (&self.subject.sources, calls(&self.history));
        let is_large = |call: &Call| {
            call.command.len() > 100
                || call.command.windows(3).any(|bytes| bytes.iter().all(u8::is_ascii_digit))
        };
        let is_given = |call: &Call| String::from_utf8_lossy(&call.command).contains(&sighting.text());
        match sighting {
            Sighting::Time(number) | Sighting::Number(number) => {
                numbers.contains(&number.cast_signed()) || calls.any(is_given)
            }
            Sighting::Date(date) => text.contains(date) || calls.any(is_given),
            // Commands with large arguments compute such numbers.
            Sighting::Small(number) => {
                text.is_empty() || numbers.contains(&number.cast_signed()) || calls.any(is_large)
            }
        }
    }
}

fn perform(trial: &mut Trial, step: &Step) -> Result<Tried, TrialError> {
    match step {
        Step::Slot(calls) => {
            trial.execute(calls.iter().map(|call| call.caller.command(&call.command)).collect())
        }
        Step::PassMs(time_ms) => trial.skip(*time_ms),
        Step::KillAfter(steps) => trial.kill_after(*steps).map(|()| Tried::default()),
        Step::Restart => trial.restart(),
        Step::Reload => trial.reload(),
    }
}

fn host_command(client: [u8; 32], command: &[u8]) -> HostCommand {
    HostCommand { caller: ClientId(PublicKey(client)), command: command.to_vec() }
}

/// The reply, unless the command has failed.
pub(crate) fn answer(outcome: &CommandOutcome) -> Option<&[u8]> {
    let CommandOutcome::Answer(reply) = outcome else { return None };
    fault_in(reply).is_none().then_some(reply)
}

/// The reply, unless it is a refusal, or the usual word for a missing entry.
pub(crate) fn success(outcome: &CommandOutcome) -> Option<&[u8]> {
    answer(outcome).filter(|reply| !is_error(reply) && *reply != b"(none)")
}
