//! Decides what the process gets next, and what follows when it ends or hangs. A pure value.
//!
//! ```text
//!   turns go out together --the process ends, or is silent--> a new process
//!     --> it repeats the journal, so that open runs and its own memory are where they were
//!     --> each turn that was unanswered goes out alone
//!           answered                          --> the run has noticed nothing
//!           ends the process again, or hangs  --> given up: the command counts as computing for ever
//! ```
//!
//! The end of a process is local, so it never decides the result of a command. A command that was given up
//! is settled by the log like any endless one: it fails if f+1 replicas report it. One command can hold up
//! all others of its process, and another replica may have answered those. So only a command that is alone
//! counts as computing for long enough to be reported. The log settles no run that is no command, such as a
//! batch of a migration: the dispatcher reports to the host that it is given up, and forgets it.
//!
//! In a tentative slot, the replica limits the time, and the log lets suspects run alone. So silence replaces
//! no process, unanswered turns go out together again, and no command is given up.
//!
//! A process for reads has no commands of the log. It is replaced once a turn has exceeded the time of a
//! read, also if it answers others. That turn is given up if it is the only one. The other reads then return
//! to their clients, since their verb may get into quarantine.

mod journal;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smr_exec::host::snapshot_reads::Abandoned;
use smr_exec::host::tentative::SlotMode;
use smr_proto::v1::from_host::Memory;
use smr_proto::v1::memory::Outcome;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{self, FromHost, Nothing, Step};
use smr_state::Place;
use smr_wire::Slot;

use crate::declaration::Keeper;
use crate::limits::{ALONE_MAX, ANSWER_TIMEOUT, CRASHES_MAX, SILENCE_MAX, TURNS_MAX};
use journal::{Journal, Record, Then};

/// The slot in the place of a run that is no command.
pub(crate) const NO_SLOT: Slot = Slot(0);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct RunId(pub(crate) u64);

#[derive(Debug, Default)]
pub(crate) struct Dispatcher {
    keeper: Keeper,
    /// Of the slots that the host executes.
    mode: SlotMode,
    /// Set in a process for reads.
    read_limit: Option<Duration>,
    journal: Journal,
    /// Turns that wait to go out. The oldest run goes first, since the others may wait for its locks.
    ready: BTreeMap<RunId, Pending>,
    /// Turns that went out together.
    sent: BTreeMap<RunId, Pending>,
    /// Turns that a process did not answer.
    suspects: BTreeMap<RunId, Pending>,
    given_up: Vec<Pending>,
    /// Runs that the current process is to unwind. That may end it too, so no later process does it again.
    aborted: Vec<RunId>,
    /// Runs that asked a new process for something else than the old one.
    diverged: BTreeSet<RunId>,
    /// A snapshot or restore that is wanted.
    question: Option<Memory>,
    /// The only work that the process has, if nothing may go out beside it.
    alone: Option<Alone>,
    /// Time for which the process has had work without an answer.
    silence: Duration,
    /// Number of turns that went out.
    sendings: u64,
    answers: Vec<Answer>,
}

/// What the host has waited for.
#[derive(PartialEq, Debug)]
pub(crate) enum Answer {
    Step(Step),
    Memory(Outcome),
    /// A run that is no command gets no step.
    GivenUp(RunId, Abandoned),
}

/// Why a process must be replaced although it runs.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("it has not answered for {0:?}")]
    Silent(Duration),
    #[error("it answered what it was not asked")]
    Unasked,
    #[error("it cannot restore its last snapshot: {0}")]
    Restore(String),
    #[error("a command did something else when it was repeated, so its memory may be wrong")]
    Diverged,
}

impl Dispatcher {
    pub(crate) fn new(keeper: Keeper) -> Dispatcher {
        Dispatcher { keeper, ..Dispatcher::default() }
    }

    pub(crate) fn set_mode(&mut self, mode: SlotMode) {
        self.mode = mode;
    }

    pub(crate) fn limit_reads(&mut self, limit: Duration) {
        self.read_limit = Some(limit);
    }

    /// Gives a run its next turn. An [`Answer::Step`] follows, unless the command is given up.
    pub(crate) fn turn(&mut self, run: RunId, place: Place, turn: Turn) {
        if self.diverged.remove(&run) {
            return self.answers.push(divergence(run));
        }
        self.ready.insert(run, Pending { place, turn, sending: 0, waited: Duration::ZERO, crashes: 0 });
    }

    /// Ends a run that waits for a result.
    pub(crate) fn abort(&mut self, run: RunId) {
        self.diverged.remove(&run);
        if self.journal.has_sent(run) {
            self.aborted.push(run);
        }
        // A command may wait only if it has changed nothing.
        if self.keeper == Keeper::Host || self.journal.waits(run) {
            self.journal.forget(run);
        }
    }

    /// Asks for a snapshot or a restore, while no run is open. An [`Answer::Memory`] follows.
    pub(crate) fn ask(&mut self, question: Memory) {
        if matches!(question, Memory::Restore(_)) {
            self.journal = Journal::default();
        }
        self.question = Some(question);
    }

    pub(crate) fn answers(&mut self) -> impl Iterator<Item = Answer> {
        self.answers.drain(..)
    }

    pub(crate) fn has_ready_turns(&self) -> bool {
        !self.ready.is_empty()
    }

    /// The next message for the process.
    pub(crate) fn next(&mut self) -> Option<FromHost> {
        let mut message = FromHost::default();
        while self.alone.is_none() {
            if let Some(record) = self.journal.next_unsent() {
                self.repeat(record, &mut message);
            } else if let Some((run, mut pending)) = self.suspects.pop_first() {
                message.turns.push(self.send(run, &mut pending));
                self.alone = Some(Alone::Suspect(run, pending));
            } else if let Some(run) = self.aborted.pop() {
                message.turns.push(turn_of(run, Turn::Abort(Nothing {})));
            } else if self.sent.len() < TURNS_MAX
                && let Some((run, mut pending)) = self.ready.pop_first()
            {
                message.turns.push(self.send(run, &mut pending));
                self.sent.insert(run, pending);
            } else if let Some(question) = self.question.take_if(|_| message.turns.is_empty()) {
                message.memory = Some(question.clone());
                self.alone = Some(Alone::Question(question));
            } else {
                break;
            }
        }
        (message != FromHost::default()).then_some(message)
    }

    pub(crate) fn on_step(&mut self, step: Step) -> Result<(), Unfit> {
        let run = RunId(step.run);
        self.silence = Duration::ZERO;
        match self.alone.take_if(|alone| alone.run() == Some(run)) {
            Some(Alone::Repeated(_, before)) if before == Then::of(&step) => {}
            Some(Alone::Repeated(..)) if self.keeper == Keeper::Process => return Err(Unfit::Diverged),
            Some(Alone::Repeated(..)) => self.on_divergence(run),
            Some(Alone::Suspect(_, pending)) => self.accept(pending.turn, step),
            _ => {
                let pending = self.sent.remove(&run).ok_or(Unfit::Unasked)?;
                if self.read_limit.is_some() && !pending.waited.is_zero() {
                    // They may only have waited behind this one.
                    let later = self.sent.values_mut().filter(|other| other.sending > pending.sending);
                    later.for_each(|other| other.waited = Duration::ZERO);
                }
                self.accept(pending.turn, step);
            }
        }
        Ok(())
    }

    /// Whether a preview from `run` is of the step that the host waits for, and not of a repeated one. A
    /// process with its own memory gets no early unlock: the journal needs its steps in the order of locks.
    pub(crate) fn takes_preview(&self, run: RunId) -> bool {
        let is_suspect = matches!(self.alone, Some(Alone::Suspect(suspect, _)) if suspect == run);
        self.keeper == Keeper::Host && (is_suspect || self.sent.contains_key(&run))
    }

    pub(crate) fn on_memory(&mut self, outcome: Outcome) -> Result<(), Unfit> {
        self.silence = Duration::ZERO;
        match (self.alone.take_if(|alone| alone.run().is_none()), &outcome) {
            (Some(Alone::Restore), Outcome::Restored(_)) => return Ok(()),
            (Some(Alone::Restore), Outcome::Failure(why)) => return Err(Unfit::Restore(why.clone())),
            (Some(Alone::Question(Memory::Restore(bytes))), Outcome::Restored(_)) => self.begin_with(bytes),
            (Some(Alone::Question(_)), Outcome::Snapshot(bytes)) => self.begin_with(bytes.clone()),
            (Some(Alone::Question(_)), _) => {}
            _ => return Err(Unfit::Unasked),
        }
        self.answers.push(Answer::Memory(outcome));
        Ok(())
    }

    /// Lets time pass while a process runs.
    pub(crate) fn on_time(&mut self, passed: Duration) -> Result<(), Unfit> {
        let limit = match &self.alone {
            None if self.sent.values().all(|pending| pending.is_tentative(self.mode)) => return Ok(()),
            None => self.read_limit.unwrap_or(SILENCE_MAX),
            Some(Alone::Suspect(..)) => self.alone_max(),
            Some(_) => ANSWER_TIMEOUT,
        };
        self.sent.values_mut().for_each(|pending| pending.waited += passed);
        self.silence += passed;
        if self.silence < limit && !self.is_overdue() { Ok(()) } else { Err(Unfit::Silent(limit)) }
    }

    /// The process is gone. All later messages are for a new one.
    pub(crate) fn on_end(&mut self) {
        match self.alone.take() {
            Some(Alone::Suspect(run, mut pending)) => {
                pending.crashes += 1;
                if pending.crashes < CRASHES_MAX && self.silence < self.alone_max() {
                    self.suspects.insert(run, pending);
                } else if pending.place.slot == NO_SLOT {
                    self.give_up(
                        run,
                        if self.silence < self.alone_max() { Abandoned::Exits } else { Abandoned::Hangs },
                    );
                } else {
                    self.given_up.push(pending);
                }
            }
            Some(Alone::Question(question)) => self.question = Some(question),
            // These turns would never go out again, and so never be reported.
            Some(Alone::Repeated(..)) => {
                self.ready
                    .values_mut()
                    .filter(|it| it.is_tentative(self.mode))
                    .for_each(|it| it.crashes += 1);
            }
            _ => {}
        }
        if self.is_overdue()
            && self.sent.len() == 1
            && let Some((run, _)) = self.sent.pop_first()
        {
            self.give_up(run, Abandoned::Hangs);
        }
        for (run, pending) in std::mem::take(&mut self.sent) {
            if pending.is_tentative(self.mode) {
                self.ready.insert(run, Pending { crashes: pending.crashes + 1, ..pending });
            } else {
                self.suspects.insert(run, pending);
            }
        }
        self.silence = Duration::ZERO;
        self.aborted.clear();
        self.journal.rewind();
    }

    /// The commands that count as computing, each with a number that changes when it gets another turn.
    pub(crate) fn computing(&self) -> BTreeMap<Place, u64> {
        let alone = if let Some(Alone::Suspect(_, pending)) = &self.alone { Some(pending) } else { None };
        let together = self.sent.values().filter(|pending| pending.waited < SILENCE_MAX);
        let all = together.chain(alone).chain(&self.given_up);
        all.map(|pending| (pending.place.clone(), pending.sending)).collect()
    }

    /// Whether the process has yet to arrive where the last one was.
    pub(crate) fn is_repeating(&self) -> bool {
        matches!(self.alone, Some(Alone::Restore | Alone::Repeated(..)))
    }

    /// See [`smr_exec::host::processes::ProcessReport::fatal`].
    pub(crate) fn fatal(&self) -> Vec<Place> {
        let hit = || self.sent.values().chain(self.ready.values()).filter(|pending| pending.crashes > 0);
        if hit().all(|pending| pending.crashes < CRASHES_MAX) {
            return Vec::new();
        }
        hit().map(|pending| pending.place.clone()).collect()
    }

    /// The first command that will never end here.
    pub(crate) fn given_up(&self) -> Option<&Place> {
        self.given_up.first().map(|pending| &pending.place)
    }

    /// Whether that command ends each process. Otherwise it hangs.
    pub(crate) fn given_up_crashes(&self) -> bool {
        self.given_up.first().is_some_and(|pending| pending.crashes == CRASHES_MAX)
    }

    pub(crate) fn awaits_answer(&self) -> bool {
        !self.sent.is_empty() || self.alone.is_some()
    }

    /// The time for which its oldest work has lacked an answer.
    pub(crate) fn delay(&self) -> Duration {
        self.sent.values().map(|pending| pending.waited).fold(self.silence, Ord::max)
    }

    fn alone_max(&self) -> Duration {
        self.read_limit.unwrap_or(ALONE_MAX)
    }

    /// Whether a read has exceeded its time.
    fn is_overdue(&self) -> bool {
        self.read_limit.is_some_and(|limit| self.sent.values().any(|pending| pending.waited >= limit))
    }

    fn give_up(&mut self, run: RunId, why: Abandoned) {
        let mut all = vec![(run, why)];
        if self.read_limit.is_some() {
            let others = [&mut self.suspects, &mut self.ready].map(std::mem::take).into_iter().flatten();
            all.extend(others.map(|(run, _)| (run, Abandoned::Interrupted)));
        }
        for (run, why) in all {
            self.journal.forget(run);
            self.answers.push(Answer::GivenUp(run, why));
        }
    }

    fn send(&mut self, run: RunId, pending: &mut Pending) -> v1::Turn {
        self.sendings += 1;
        pending.sending = self.sendings;
        turn_of(run, pending.turn.clone())
    }

    fn repeat(&mut self, record: Record, message: &mut FromHost) {
        match record {
            Record::Restore(bytes) => {
                message.memory = Some(Memory::Restore(bytes));
                self.alone = Some(Alone::Restore);
            }
            Record::Turn { run, turn, then } => {
                message.turns.push(turn_of(run, turn));
                self.alone = Some(Alone::Repeated(run, then));
            }
        }
    }

    fn accept(&mut self, turn: Turn, step: Step) {
        let run = RunId(step.run);
        if step.end.is_some() && self.keeper == Keeper::Host {
            self.journal.forget(run);
        } else {
            self.journal.add(Record::Turn { run, turn, then: Then::of(&step) });
        }
        self.answers.push(Answer::Step(step));
    }

    /// The recorded results do not fit what the run asks now, so it gets no further one.
    fn on_divergence(&mut self, run: RunId) {
        self.journal.forget(run);
        match self.suspects.remove(&run).or_else(|| self.ready.remove(&run)) {
            Some(_) => self.answers.push(divergence(run)),
            None => _ = self.diverged.insert(run),
        }
    }

    fn begin_with(&mut self, snapshot: Vec<u8>) {
        self.journal = Journal::default();
        self.journal.add(Record::Restore(snapshot));
    }
}

/// A turn without its step.
#[derive(Debug)]
struct Pending {
    place: Place,
    turn: Turn,
    sending: u64,
    /// Time since it went out together with others.
    waited: Duration,
    /// Processes that ended while it was alone in them. In a tentative slot, also beside others.
    crashes: u32,
}

impl Pending {
    fn is_tentative(&self, mode: SlotMode) -> bool {
        mode == SlotMode::Tentative && self.place.slot != NO_SLOT
    }
}

#[derive(Debug)]
enum Alone {
    /// The snapshot of the journal.
    Restore,
    /// A turn of the journal.
    Repeated(RunId, Then),
    Suspect(RunId, Pending),
    Question(Memory),
}

impl Alone {
    fn run(&self) -> Option<RunId> {
        match self {
            Alone::Repeated(run, _) | Alone::Suspect(run, _) => Some(*run),
            Alone::Restore | Alone::Question(_) => None,
        }
    }
}

fn turn_of(run: RunId, turn: Turn) -> v1::Turn {
    v1::Turn { run: run.0, turn: Some(turn) }
}

fn divergence(run: RunId) -> Answer {
    let why = "it did something else when a new process repeated it, so it is not deterministic";
    Answer::Step(Step { run: run.0, end: Some(End::Failure(why.to_owned())), ..Step::default() })
}

#[cfg(test)]
mod tests;
