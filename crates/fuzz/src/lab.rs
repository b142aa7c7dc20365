//! Runs histories on a trial, and checks each step.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::time::{Duration, Instant, UNIX_EPOCH};

use smr_app::declared::fault_in;
use smr_app::{CommandOutcome, HostCommand};
use smr_commands::invariants::{self, CHECKER};
use smr_crypto::PublicKey;
use smr_trial::{Fuzzing, Limits, NotStarted, Printed, Program, Trial, TrialError, Tried};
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

/// A verb that no program has.
pub(crate) const NO_VERB: &str = "xyzzy";

/// A program to fuzz.
#[derive(Clone, Debug)]
pub struct Subject {
    /// As [`Program::command`].
    pub command: Vec<OsString>,
    /// What its files reveal.
    pub sources: Sources,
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
    pub(crate) timeless: BTreeSet<String>,
    /// The steps since [`Lab::begin`].
    pub(crate) history: History,
    /// Whether both processes have executed the same commands since their start.
    pub(crate) are_peers: bool,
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
            timeless: BTreeSet::new(),
            history: Vec::new(),
            are_peers: true,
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
        if !is_error(&listed) {
            return Ok(String::from_utf8_lossy(&listed).lines().map(str::to_owned).collect());
        }
        let mut found = Vec::new();
        for verb in self.subject.sources.words.iter().filter(|word| word.starts_with(invariants::PREFIX)) {
            let reply = self.ask(CHECKER, verb.as_bytes())?;
            found.extend((!is_error(&reply)).then(|| verb.clone()));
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
            let fuzzing = Some(Fuzzing { machines, start: Timestamp(START_MS), limits: self.limits });
            let trial = Trial::start(Program {
                command: self.subject.command.clone(),
                printed: self.printed,
                fuzzing,
            })?;
            (self.starts_slowly, self.are_peers, self.trial) = (trial.has_process(), true, Some(trial));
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
        self.are_peers &= !step.replaces_a_process();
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

    fn check_deadline(&self) -> Result<(), TrialError> {
        if Instant::now() < self.limits.deadline { Ok(()) } else { Err(TrialError::Deadline) }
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
                (_, Some(it)) if it.kind == smr_serial::Kind::Deadlock => (Kind::Deadlock, it.to_string()),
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
        calls(&self.history).next_back().filter(|call| !self.timeless.contains(&call.verb()))?;
        let calendar = Calendar::at(UNIX_EPOCH.elapsed().ok()?.as_secs());
        let replies = tried.outcomes.iter().flatten().chain(&tried.woken).filter_map(answer);
        let written =
            tried.writes.iter().flat_map(|(_, it)| [&it.key[..], it.value.as_deref().unwrap_or_default()]);
        let snapshot = self.trial.as_ref()?.own_snapshot().into_iter().flatten().map(AsRef::as_ref);
        let mut sightings = replies.chain(written).chain(snapshot).filter_map(|bytes| calendar.search(bytes));
        let sighting = sightings.next()?;
        let numbers = &self.subject.sources.numbers;
        let is_given = |call: &Call| {
            call.command.windows(3).any(|bytes| bytes.iter().all(u8::is_ascii_digit))
                || call.command.len() > 100
        };
        let is_constant = |number: &i64| *number > 999 && sighting.text().contains(&number.to_string());
        let is_explained = match sighting {
            Sighting::Time(_) => false,
            Sighting::Number(_) if numbers.is_empty() => true,
            _ => calls(&self.history).any(is_given) || numbers.iter().any(is_constant),
        };
        (!is_explained).then_some(sighting)
    }
}

fn perform(trial: &mut Trial, step: &Step) -> Result<Tried, TrialError> {
    match step {
        Step::Slot(calls) => {
            trial.execute(calls.iter().map(|call| host_command([call.client; 32], &call.command)).collect())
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
