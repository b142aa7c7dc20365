//! The log confirms the result of a slot before replicas answer from it, or aborts the slot. The rules are in
//! `docs/internals/confirmation.md`.
//!
//! ```text
//!   admitted --> queue --start--> open slot --Confirm--> closed
//!                  ^                  |
//!                  \------abort-------/     n-f doubts, or the last slot that the log has room for
//! ```

mod deferral;
mod doubt;
mod faults;
mod quarantine;
mod release;
mod repairs;
mod stopping;
mod task;
#[cfg(test)]
mod tests;
mod verdict;

use std::collections::VecDeque;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_consensus::verified::Rules;
use smr_crypto::{Digest, Signature};
use smr_exec::host::timers::{TimerAction, TimerChange, TimerSelection};
use smr_wire::client::{EXPIRED, FaultModel};
use smr_wire::{ReplicaId, Slot, Timestamp};

use self::deferral::Deferral;
use self::doubt::Doubts;
pub use self::doubt::{Doubt, Mistake, Observed, SUSPECTS_MAX, Suspect};
pub use self::faults::{Entry, FaultKind, ProgramFault};
pub(crate) use self::quarantine::Callers;
pub use self::quarantine::Quarantines;
pub use self::release::Interrupted;
use self::repairs::Repairs;
use self::task::Task;
pub use self::task::{Command, Started, Stop, Work};
pub(crate) use self::verdict::fault;
use crate::state::sessions::Key;

/// Most open slots. A replica keeps the pages that each has replaced.
const OPEN_MAX: usize = 16;

/// Bytes of carried commands from which the log admits no request. Their clients repeat them.
const CARRIED_BYTES_MAX: usize = 16 << 20;

/// Time that open slots have left after an urgent order, in ms of agreed time.
const URGED_MS: u64 = 2000;

/// Part of the replicated state. No slot is open at a checkpoint, so snapshots omit what belongs to one.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Confirmation {
    queue: VecDeque<Task>,
    /// These two precede the queue, since they may remove what blocks it.
    changes: Vec<TimerChange>,
    stops: Vec<Stop>,
    /// Recent aborts without an observed mistake. Each confirmation takes one back.
    failures: u8,
    /// Time for which slots were open before the log ran out of room, since the last confirmation or verdict.
    unjudged_ms: u64,
    deferral: Option<Deferral>,
    pub quarantines: Quarantines,
    repairs: Repairs,
    faults: VecDeque<(ProgramFault, Mistake)>,
    /// The agreed times of the last aborts by doubts.
    aborts: VecDeque<Timestamp>,
    /// Whether an abort may still cancel the last release.
    pub(crate) is_release_tentative: bool,
    #[borsh(skip)]
    open: VecDeque<Open>,
    /// The digest of the confirmed results since the last checkpoint.
    #[borsh(skip)]
    confirmed: Digest,
    #[borsh(skip)]
    doubts: Doubts,
    #[borsh(skip)]
    is_checkpoint_due: bool,
}

/// The evidence that n-f replicas have one result of a slot, and so of all slots before it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Confirm {
    pub slot: Slot,
    /// The results of the slots with tasks up to it, as far as they were open for the author. They show that
    /// `digest` continues what the log has confirmed before.
    pub results: Vec<Digest>,
    pub digest: Digest,
    /// By ascending replica. Empty if machines only crash: then the author of the entry has counted.
    pub votes: Vec<(ReplicaId, Signature)>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Open {
    slot: Slot,
    started: Started,
    /// The agreed time from which a slot aborts this one.
    deadline: Option<Timestamp>,
}

impl Confirm {
    /// The digest of all results up to one, given that of the `previous` ones.
    pub fn chained(previous: Digest, result: &Digest) -> Digest {
        Digest::of("SMRCLOUD-RESULT-CHAIN-V1", &[&previous.0, &result.0])
    }

    /// What a replica signs for its result.
    pub fn statement(slot: Slot, digest: &Digest, group: &Group) -> Digest {
        group.lasting_statement("SMRCLOUD-RESULT-V1", &(slot, digest))
    }

    fn verify(&self, rules: &Rules<'_>) -> bool {
        let statement = Confirm::statement(self.slot, &self.digest, rules.group);
        rules.group.model == FaultModel::Crash
            || (self.votes.len() == rules.group.available()
                && self.votes.is_sorted_by(|(one, _), (next, _)| one < next)
                && self.votes.iter().all(|(voter, vote)| rules.signed(*voter, &statement, vote).is_ok()))
    }
}

impl Confirmation {
    /// Appends a task to the queue.
    pub(crate) fn push(&mut self, work: Work) {
        self.queue.push_back(Task::new(work));
    }

    /// Applies an order for timers in the next slot with tasks.
    pub(crate) fn change_timers(&mut self, change: TimerChange, now: Timestamp) {
        self.changes.push(change);
        self.urge(now);
    }

    /// Whether a change of timers waits for a slot.
    pub(crate) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Follows the agreed time back to `now`. The host does so after a checkpoint, when all waiting commands
    /// rerun.
    pub(crate) fn set_time_back(&mut self, by_ms: u64, now: Timestamp) {
        let open = self.open.iter_mut().flat_map(|open| &mut open.started.tasks);
        for task in open.chain(&mut self.queue) {
            if let Work::Command(Command { deadline: Some(deadline), .. }) = &mut task.work {
                *deadline = now;
            }
        }
        self.open.iter_mut().for_each(|open| open.deadline = None);
        self.quarantines.set_time_back(by_ms);
        self.aborts.clear();
        self.is_checkpoint_due = true;
        let (action, selection) = (TimerAction::SetBack { by_ms }, TimerSelection::default());
        self.change_timers(TimerChange { action, selection }, now);
    }

    /// Limits the time for which the open slots can delay an order of the administrator.
    pub(crate) fn urge(&mut self, now: Timestamp) {
        self.open.iter_mut().for_each(|open| _ = open.deadline.get_or_insert(now.plus_ms(URGED_MS)));
    }

    /// Whether the next slot would start or refuse a task. Final slots do not follow open ones.
    pub(crate) fn may_start(&self, confirms: bool) -> bool {
        let open_max = if confirms { OPEN_MAX } else { 1 };
        self.has_carried() && !self.is_checkpoint_due && self.open.len() < open_max
    }

    /// Takes the tasks of the next slot: at most `carried_max` more than have `arrived` in it. Also returns
    /// the commands that do not run, each with the text of its fault.
    pub(crate) fn start(
        &mut self,
        now: Timestamp,
        arrived: usize,
        carried_max: usize,
    ) -> (Started, Vec<(Key, String)>) {
        let deferral = self.next_deferral(arrived > 0);
        let (changes, stops) = (std::mem::take(&mut self.changes), std::mem::take(&mut self.stops));
        let (mut started, mut refused) =
            (Started { time: now, tasks: Vec::new(), changes, stops }, Vec::new());
        let mut deferred = Vec::new();
        while let Some(task) = self.queue.pop_front() {
            if let Some(refusal) = self.refusal(&task.work, now) {
                refused.push(refusal);
            } else if deferral.as_ref().is_some_and(|deferral| deferral.covers(&task)) {
                deferred.push(task);
            } else if started.tasks.len() < arrived + carried_max && started.takes(&task) {
                started.tasks.push(task);
            } else {
                self.queue.push_front(task);
                break;
            }
        }
        deferred.into_iter().rev().for_each(|task| self.queue.push_front(task));
        (started, refused)
    }

    fn refusal(&self, work: &Work, now: Timestamp) -> Option<(Key, String)> {
        match work {
            Work::Refused { key, why } => Some((*key, why.clone())),
            Work::Command(Command { key, deadline: Some(deadline), .. }) if *deadline <= now => {
                Some((*key, EXPIRED.to_owned()))
            }
            Work::Command(command) => {
                self.quarantines.refusal(command.caller, command.content(), now).map(|why| (command.key, why))
            }
            Work::Timers { .. } | Work::Release | Work::Reversal(_) => None,
        }
    }

    /// Keeps the tasks of `slot` until it is confirmed.
    pub(crate) fn open(&mut self, slot: Slot, started: Started) {
        self.open.push_back(Open { slot, started, deadline: None });
    }

    /// Closes the slots up to that of `confirm`, and returns their results. `None` if the entry has no
    /// effect.
    pub(crate) fn confirm(&mut self, confirm: &Confirm, rules: &Rules<'_>) -> Option<Vec<(Slot, Digest)>> {
        let count = self.open_slots().position(|open| open == confirm.slot)? + 1;
        let results = &confirm.results[confirm.results.len().checked_sub(count)?..];
        if results.iter().fold(self.confirmed, Confirm::chained) != confirm.digest || !confirm.verify(rules) {
            return None;
        }
        (self.confirmed, self.doubts) = (confirm.digest, Doubts::default());
        (self.failures, self.unjudged_ms) = (self.failures.saturating_sub(1), 0);
        if self.quarantines.struck().next().is_some() {
            for Open { started, .. } in self.open.range(..count) {
                for command in started.commands().filter(|command| command.callers() == Callers::Many) {
                    self.quarantines.succeed(command.caller, &command.bytes, started.time);
                }
            }
        }
        Some(self.open.drain(..count).map(|open| open.slot).zip(results.iter().copied()).collect())
    }

    /// Closes the open slots without evidence, at the end of an [offline](crate::Offline) log.
    pub(crate) fn close_all(&mut self) {
        (self.open, self.doubts) = Default::default();
        self.ends_release();
    }

    /// The digest that the result of the first open slot continues.
    pub fn confirmed(&self) -> Digest {
        self.confirmed
    }

    /// Counts an ordered doubt. Returns whether it has aborted the open slots.
    pub(crate) fn doubt(&mut self, author: ReplicaId, doubt: Doubt, now: Timestamp, group: &Group) -> bool {
        if self.first_open() != Some(doubt.slot) {
            return false;
        }
        self.doubts.add(author, doubt);
        let Some(finding) = self.doubts.finding(group) else { return false };
        self.judge(finding, now);
        self.abort()
    }

    /// Returns the tasks of all open slots to the queue. Returns false if none is open.
    pub(crate) fn abort(&mut self) -> bool {
        let aborts = !self.open.is_empty();
        while let Some(Open { started: Started { tasks, changes, stops, .. }, .. }) = self.open.pop_back() {
            tasks.into_iter().rev().for_each(|task| self.queue.push_front(task));
            self.changes.splice(..0, changes);
            self.stops.extend(stops);
        }
        self.doubts = Doubts::default();
        self.is_checkpoint_due |= aborts;
        aborts
    }

    /// Ends a slot. Returns whether a checkpoint follows it: one `is_due` now or was before, and no slot is
    /// open.
    pub(crate) fn takes_checkpoint(&mut self, is_due: bool) -> bool {
        self.is_checkpoint_due |= is_due;
        let follows = self.open.is_empty() && std::mem::take(&mut self.is_checkpoint_due);
        if follows {
            self.confirmed = Digest::default();
        }
        follows
    }

    /// Whether `replica` would get a checkpoint, because its turn has come.
    pub(crate) fn may_repair(&self, replica: ReplicaId, now: Timestamp) -> bool {
        self.repairs.allows(replica, now)
    }

    /// Counts an ordered request for a checkpoint. Returns whether it gets one.
    pub(crate) fn repair(&mut self, author: ReplicaId, now: Timestamp) -> bool {
        let is_granted = self.may_repair(author, now);
        if is_granted {
            self.repairs.count(author, now);
        }
        is_granted
    }

    /// Lets no task start before the next checkpoint, which is due.
    pub(crate) fn hold_tasks(&mut self) {
        self.is_checkpoint_due = true;
    }

    pub(crate) fn is_checkpoint_due(&self) -> bool {
        self.is_checkpoint_due
    }

    pub fn first_open(&self) -> Option<Slot> {
        self.open_slots().next()
    }

    pub fn open_slots(&self) -> impl DoubleEndedIterator<Item = Slot> {
        self.open.iter().map(|open| open.slot)
    }

    pub fn is_open(&self, slot: Slot) -> bool {
        self.open_slots().any(|open| open == slot)
    }

    /// The agreed time from which a slot aborts the open ones.
    pub(crate) fn deadline(&self) -> Option<Timestamp> {
        self.open.front()?.deadline
    }

    /// Whether a task waits for a later slot.
    pub fn has_carried(&self) -> bool {
        !(self.queue.is_empty() && self.changes.is_empty() && self.stops.is_empty())
    }

    /// The tasks in the queue, in their order.
    pub fn carried(&self) -> impl DoubleEndedIterator<Item = &Work> {
        self.queue.iter().map(|task| &task.work)
    }

    /// Whether no task is carried, and no slot is open.
    pub fn is_idle(&self) -> bool {
        !self.has_carried() && self.open.is_empty()
    }

    /// Whether the queue has no room for further requests.
    pub(crate) fn is_full(&self) -> bool {
        self.carried().map(Work::bytes).sum::<usize>() >= CARRIED_BYTES_MAX
    }

    /// Whether the log has all that `doubt` would add.
    pub(crate) fn has_doubt(&self, author: ReplicaId, doubt: &Doubt) -> bool {
        self.doubts.has(author, doubt)
    }

    /// The number of replicas that doubt the first open slot.
    pub(crate) fn doubters(&self) -> usize {
        self.doubts.len()
    }

    /// Whether one of them has observed a mistake.
    pub(crate) fn has_observation(&self) -> bool {
        self.doubts.observations().next().is_some()
    }

    /// A timeout, doubled for each recent abort that found no mistake.
    pub(crate) fn scaled(&self, timeout_ms: u64) -> u64 {
        timeout_ms << self.failures
    }

    /// The last culprits, oldest first.
    pub fn faults(&self) -> impl Iterator<Item = &ProgramFault> {
        self.faults.iter().map(|(fault, _)| fault)
    }

    pub(crate) fn faults_mut(&mut self) -> impl Iterator<Item = &mut ProgramFault> {
        self.faults.iter_mut().map(|(fault, _)| fault)
    }

    /// The slots of those culprits, each with its mistake.
    pub(crate) fn mistakes(&self) -> impl Iterator<Item = (Slot, Mistake)> {
        self.faults.iter().map(|(fault, mistake)| (fault.slot, *mistake))
    }

    /// The agreed times of the last aborts by doubts.
    pub(crate) fn aborts(&self) -> impl Iterator<Item = Timestamp> {
        self.aborts.iter().copied()
    }
}
