//! Tries an application without a network. Two processes execute each command, and their replies, writes and
//! states are compared. The second process is replaced from time to time. So a trial shows what would make
//! replicas diverge: clocks, random numbers, the order of a hash table, and state in global variables.
//!
//! Further processes check the commands of a program that is not atomic for lost updates and deadlocks.

mod differences;
mod fuzzing;
mod release;
mod scratch;
mod stopwatch;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use smr_crypto::Digest;
use smr_exec::host::{HostState, with_time};
use smr_exec::{CommandOutcome, HostCommand, SlotRules, SlotWork};
use smr_state::{Chunk, Timer, Write};
use smr_wire::{Slot, Timestamp};

use crate::error::TrialError;
use crate::events::Event;
use crate::interleavings::{Checker, Findings, Schedule, Started};
use crate::messages::{Endless, Executed, Failure, Request};
use crate::program::Program;
use crate::replica::{Replica, Role};
use scratch::{Spares, SparesOf};
pub use stopwatch::{Stopwatch, Times};

/// Time for a process to notice that its host is gone, on a busy machine.
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Time for a process to exit by itself at the end of a trial.
const GRACE: Duration = Duration::from_secs(2);

/// Most slots of delayed commands in one [`Trial::pass`]. A command may delay itself without end.
const TIMED_SLOTS_MAX: u32 = 100_000;

/// An application on two replicas, with the limits of a new service. Its scheduler is `auto` and its agreed
/// time starts at 0, unless it is [fuzzed](Program::fuzzing).
pub struct Trial {
    program: Program,
    replicas: [Replica; 2],
    slot: Slot,
    now: Timestamp,
    /// The time and the state before slot 1.
    initial: (Timestamp, Vec<Chunk>),
    /// The last checkpoint of the first replica.
    checkpoint: (Slot, Vec<Chunk>),
    /// The slots after it.
    log: Vec<SlotWork>,
    /// Number of commands that wait on a condition.
    waiting: usize,
    /// The parked timers that were reported, by time.
    parked: Vec<Timer>,
    /// Whether a difference was reported. The states may differ from then on.
    has_diverged: bool,
    /// Whether the next commands run as if the state exceeded its limit.
    is_full: bool,
    /// Whether the next slot is the first of a release.
    begins_release: bool,
    checker: Checker,
    spares: Spares,
    /// The last state that a check has replayed from `log`.
    replayed: (Slot, Vec<Chunk>),
}

/// What the first replica did, and where the second did something else.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Tried {
    /// The outcome of each given command; `None` if it waits on a condition.
    pub outcomes: Vec<Option<CommandOutcome>>,
    /// The outcomes of earlier commands that have waited.
    pub woken: Vec<CommandOutcome>,
    /// A sentence for each difference.
    pub differences: Vec<String>,
    /// The lost updates and deadlocks of the given, spawned and delayed commands.
    pub findings: Findings,
    /// The writes of all these commands, each with the first word of its command.
    pub writes: Vec<(String, Write)>,
    /// The events that they have appended to streams.
    pub events: Vec<Event>,
    /// Their exceptions and panics.
    pub failures: Vec<Failure>,
    /// The timers and spawned commands that were parked. While commands wait, they are reported later.
    pub parked: Vec<Timer>,
    /// The time of the last slot on the quicker replica.
    pub took_ms: u128,
}

impl Tried {
    /// Adds the result of a later slot.
    fn then(mut self, later: Tried) -> Tried {
        self.woken.extend(later.woken);
        self.differences.extend(later.differences);
        self.findings.anomalies.extend(later.findings.anomalies);
        self.findings.undecided.extend(later.findings.undecided);
        self.writes.extend(later.writes);
        self.events.extend(later.events);
        self.failures.extend(later.failures);
        self.parked.extend(later.parked);
        Tried { outcomes: later.outcomes, took_ms: later.took_ms, ..self }
    }
}

impl Trial {
    /// Starts two processes.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn start(program: Program) -> Result<Trial, TrialError> {
        let mut replicas = Replica::pair(&program)?;
        let (slot, now) = (Slot(0), program.fuzzing.as_ref().map_or(Timestamp(0), |fuzzing| fuzzing.start));
        let checkpoint = (slot, replicas[0].checkpoint(slot)?);
        Ok(Trial {
            program,
            replicas,
            slot,
            now,
            initial: (now, checkpoint.1.clone()),
            replayed: checkpoint.clone(),
            checkpoint,
            log: Vec::new(),
            waiting: 0,
            parked: Vec::new(),
            has_diverged: false,
            is_full: false,
            begins_release: false,
            checker: Checker::default(),
            spares: Spares::default(),
        })
    }

    /// Executes commands in one slot, side by side. Delayed commands that are due run before them.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn execute(&mut self, commands: Vec<HostCommand>) -> Result<Tried, TrialError> {
        let limited = if std::mem::take(&mut self.is_full) { commands.len() } else { 0 };
        let timed = self.execute_due(self.now, 1)?;
        Ok(timed.then(self.execute_slot(commands, (0..).take(limited).collect())?))
    }

    fn execute_timed(&mut self) -> Result<Tried, TrialError> {
        self.execute_slot(Vec::new(), BTreeSet::new())
    }

    /// Only a slot without commands starts the delayed ones, so that no command overtakes them.
    fn execute_slot(
        &mut self,
        commands: Vec<HostCommand>,
        over_limit: BTreeSet<u32>,
    ) -> Result<Tried, TrialError> {
        if self.slot.0.is_power_of_two() && self.program.fuzzing.is_none() {
            self.kill(Role::Second, 0)?;
        }
        let mut work = self.next_slot(commands);
        work.rules.over_limit = over_limit;
        work.rules.begins_release = std::mem::take(&mut self.begins_release);
        let [first, second] = self.decide(work)?;
        self.waiting += first.outcomes.iter().filter(|outcome| outcome.is_none()).count();
        self.waiting = self.waiting.saturating_sub(first.late.len());
        let mut differences = differences::between(&first, &second);
        self.has_diverged |= !differences.is_empty();
        let findings = self.check(&first.started);
        // A checkpoint starts waiting commands again, which would hide a missing notification.
        // The writes of an atomic program are compared already, so a fuzzer saves the time.
        let is_needless =
            self.program.fuzzing.is_some() && self.replicas[0].hello.is_atomic && first.due == second.due;
        if self.waiting == 0 && !is_needless {
            differences.extend(self.compare_states()?);
        }
        let woken = first.late.into_iter().map(|late| late.outcome).collect();
        let events = Event::all_in(&first.results);
        let writes =
            first.results.into_iter().flat_map(|it| std::iter::repeat(it.word).zip(it.writes)).collect();
        let (failures, took_ms) = (first.failures, first.took_ms.min(second.took_ms));
        let parked = if self.program.fuzzing.is_none() { self.newly_parked() } else { Vec::new() };
        Ok(Tried {
            outcomes: first.outcomes,
            woken,
            differences,
            findings,
            writes,
            events,
            failures,
            parked,
            took_ms,
        })
    }

    fn next_slot(&mut self, commands: Vec<HostCommand>) -> SlotWork {
        self.slot = self.slot.next();
        let (slot, time, timers) = (self.slot, self.now, commands.is_empty());
        let seed = Digest::of("SMRCLOUD-TRIAL-V1", &[&time.0.to_le_bytes()]);
        SlotWork { slot, time, seed, commands, timers, fill: true, rules: SlotRules::default() }
    }

    fn newly_parked(&mut self) -> Vec<Timer> {
        let Ok((state, _)) = HostState::read(&self.checkpoint.1) else { return Vec::new() };
        let mut known = VecDeque::from(std::mem::replace(&mut self.parked, state.parked_timers().collect()));
        let is_new =
            |timer: &&Timer| known.iter().position(|it| it == *timer).map(|at| known.remove(at)).is_none();
        self.parked.iter().filter(is_new).cloned().collect()
    }

    /// Lets agreed time pass, with the delayed commands and the ends of waits in it.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn pass(&mut self, time_ms: u64) -> Result<Tried, TrialError> {
        let end = self.now.plus_ms(time_ms);
        let all = self.execute_due(end, TIMED_SLOTS_MAX)?;
        if self.due_by(end).is_some() {
            return Err(TrialError::Failed(format!(
                "commands are due more than {TIMED_SLOTS_MAX} times in {time_ms} ms"
            )));
        }
        self.now = end;
        Ok(all)
    }

    fn execute_due(&mut self, end: Timestamp, slots_max: u32) -> Result<Tried, TrialError> {
        let mut all = Tried::default();
        for _ in 0..slots_max {
            let Some(due) = self.due_by(end) else { break };
            self.now = self.now.max(due);
            all = all.then(self.execute_timed()?);
        }
        Ok(all)
    }

    fn due_by(&self, end: Timestamp) -> Option<Timestamp> {
        self.replicas[0].due.filter(|due| *due <= end)
    }

    /// Checks each later command side by side with itself and with the last commands, on a copy of the state.
    pub fn interleave(&mut self) {
        self.checker.interleave();
    }

    /// Runs the commands of the next slot as if the state exceeded `state_bytes_max`.
    pub fn exceed_limit(&mut self) {
        self.is_full = true;
    }

    /// Kills the first process after this many further steps of commands. A Rust program is killed at once.
    ///
    /// # Errors
    /// [`TrialError`].
    pub fn kill_after(&mut self, steps: u32) -> Result<(), TrialError> {
        self.kill(Role::First, steps)
    }

    fn kill(&mut self, role: Role, steps: u32) -> Result<(), TrialError> {
        let index = usize::from(role == Role::Second);
        if self.replicas[index].hello.has_process {
            return self.replicas[index].ask(&Request::KillAfter { steps });
        }
        self.replicas[index] = Replica::start(&self.program, role)?;
        self.replay_on(index)
    }

    /// Takes a checkpoint, leaves both processes without a host, and restores the checkpoint for new ones.
    ///
    /// # Errors
    /// [`TrialError`], also if a process does not end by itself.
    pub fn restore(&mut self) -> Result<Tried, TrialError> {
        let differences = self.compare_states()?.into_iter().collect();
        if !Replica::close(&mut self.replicas, EXIT_TIMEOUT) {
            return Err(TrialError::Failed("the application continues although its host is gone".to_owned()));
        }
        self.begin_again()?;
        Ok(Tried { differences, ..Tried::default() })
    }

    /// A digest of the last checkpoint. That is the current state, unless commands wait.
    #[must_use]
    pub fn digest(&self) -> Digest {
        digest(&self.checkpoint.1)
    }

    /// Checks the last slot of the log, unless its result has another cause than the order of its commands.
    fn check(&mut self, started: &Started) -> Findings {
        let (work, earlier) = self.log.split_last().expect("a slot was executed");
        let is_plain = work.rules.stops.is_empty() && work.rules.over_limit.is_empty() && !self.has_diverged;
        let is_serial = self.replicas[0].hello.is_atomic || self.program.schedule() == Schedule::Sequential;
        if !is_plain || is_serial || !self.checker.wants(work, started) {
            return Findings::default();
        }
        let mut scratch = SparesOf(&mut self.spares, &self.program);
        // The trial takes no checkpoint while commands wait.
        if self.replayed.0 < self.checkpoint.0 {
            self.replayed = self.checkpoint.clone();
        }
        for work in earlier {
            if work.slot > self.replayed.0 {
                match scratch.try_run(Schedule::Auto, &self.replayed.1, work) {
                    Ok(ran) => self.replayed = (work.slot, ran.state),
                    Err(why) => {
                        let why = format!("undecided whether commands lose an update: {why}.");
                        return Findings { undecided: vec![why], ..Findings::default() };
                    }
                }
            }
        }
        self.checker.check(&mut scratch, &self.replayed.1, work, started)
    }

    /// Executes a slot on both replicas. As in a service, they begin again without a command that never ends.
    fn decide(&mut self, mut work: SlotWork) -> Result<[Executed; 2], TrialError> {
        loop {
            self.replicas.iter_mut().try_for_each(|replica| replica.give(&work))?;
            match (self.replicas[0].executed()?, self.replicas[1].executed()?) {
                (Ok(first), Ok(second)) => {
                    self.log.push(work);
                    return Ok([first, second]);
                }
                (Err(Endless { place, crashes }), _) | (_, Err(Endless { place, crashes })) => {
                    if self.program.fuzzing.is_some() {
                        return Err(if crashes { TrialError::Crashes } else { TrialError::Hangs });
                    }
                    work.rules.stops.push(place);
                }
            }
            self.begin_again()?;
        }
    }

    fn begin_again(&mut self) -> Result<(), TrialError> {
        self.replicas = Replica::pair(&self.program)?;
        self.replay()
    }

    /// Brings both replicas from the last checkpoint to the last slot.
    fn replay(&mut self) -> Result<(), TrialError> {
        self.has_diverged = false;
        (0..2).try_for_each(|index| self.replay_on(index))
    }

    fn replay_on(&mut self, index: usize) -> Result<(), TrialError> {
        let endless = |_| TrialError::Failed("a command that has ended before does not end now".to_owned());
        let replica = &mut self.replicas[index];
        replica.restore(self.checkpoint.0, &self.checkpoint.1)?;
        for work in &self.log {
            replica.give(work)?;
            replica.executed()?.map_err(endless)?;
        }
        Ok(())
    }

    /// Takes a checkpoint. Returns a difference that no reply or write has shown.
    fn compare_states(&mut self) -> Result<Option<String>, TrialError> {
        self.checkpoint = (self.slot, self.replicas[0].checkpoint(self.slot)?);
        self.log.clear();
        let is_new = self.digest() != digest(&self.replicas[1].checkpoint(self.slot)?) && !self.has_diverged;
        self.has_diverged |= is_new;
        Ok(is_new.then(|| "the two processes have other snapshots or other delayed commands".to_owned()))
    }
}

impl Drop for Trial {
    fn drop(&mut self) {
        if self.program.fuzzing.is_none() {
            Replica::close(&mut self.replicas, GRACE);
        }
    }
}

/// It leaves out the time of the last command, so that a command without an effect does not change it.
fn digest(chunks: &[Chunk]) -> Digest {
    let chunks = with_time(chunks, Timestamp(0)).unwrap_or_else(|_| chunks.to_vec());
    Digest::of_value("SMRCLOUD-TRIAL-STATE-V1", &chunks.iter().map(Chunk::digest).collect::<Vec<_>>())
}
