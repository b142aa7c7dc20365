//! The replicated state. Only slots that have tasks and are not aborted get an index.

use super::case::{Broken, Case};

pub(super) const SLOTS_MAX: usize = 4;

/// Aborts without an observation, after which a task is refused.
const ABORTS_MAX: u8 = 3;

/// One bit for each task. The queue is in the order of the bits.
pub(super) type Tasks = u8;

/// A result of the odd task, as one bit, so that a union is a set. It also stands for the digests and states
/// that depend on this result.
pub(super) type Value = u16;

/// The digest or state without the odd task.
pub(super) const PLAIN: Value = 1;
/// No execution gives this value.
pub(super) const FORGED: Value = 2;
pub(super) const HANG: Value = 4;
pub(super) const FIRST_RESULT: Value = 8;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Log {
    pub(super) queue: Tasks,
    pub(super) slots: [Tasks; SLOTS_MAX],
    pub(super) started: u8,
    pub(super) confirmed: u8,
    /// All confirmed digests except `PLAIN`.
    pub(super) values: Value,
    /// Bit k is a checkpoint after k slots.
    pub(super) checkpoints: u8,
    /// No entry fits until a checkpoint after all slots is stable.
    pub(super) is_full: bool,
    pub(super) culprits: Tasks,
    pub(super) refused: Tasks,
    alone: Tasks,
    aborts: u8,
}

/// The judgement of an abort on the first open slot.
#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict {
    Suspect(Tasks),
    /// A mistake, with several common suspects or none.
    Mistake,
    Unobserved,
    LastSlot,
}

impl Log {
    pub(super) fn new(case: &Case) -> Log {
        Log { queue: (1 << case.tasks) - 1, checkpoints: 1, ..Log::default() }
    }

    pub(super) fn first_open(&self) -> Option<Tasks> {
        (self.confirmed < self.started).then(|| self.slots[usize::from(self.confirmed)])
    }

    pub(super) fn has_checkpoint(&self, slots: u8) -> bool {
        self.checkpoints & (1 << slots) != 0
    }

    /// Whether the odd task is in the first `slots` slots.
    pub(super) fn has_odd(&self, case: &Case, slots: u8) -> bool {
        self.slots[..usize::from(slots)].iter().any(|tasks| tasks & (1 << case.odd_task) != 0)
    }

    /// Whether the odd task precedes the checkpoint at which the chain of `slot` begins.
    pub(super) fn chain_omits_odd(&self, case: &Case, slot: u8) -> bool {
        (1..=slot).any(|slots| self.has_checkpoint(slots) && self.has_odd(case, slots))
    }

    /// The heads of the queue that a slot can start. The remaining tasks arrive later, or are carried.
    pub(super) fn batches(&self, case: &Case) -> impl Iterator<Item = Tasks> {
        (0..case.tasks)
            .filter(|last| self.queue & (1 << last) != 0 && usize::from(self.started) + 1 < SLOTS_MAX)
            .map(|last| self.queue & ((2 << last) - 1))
            .filter(|tasks| tasks.is_power_of_two() || tasks & self.alone == 0)
    }

    pub(super) fn start(&mut self, case: &Case, tasks: Tasks) {
        let kept = if case.breaks(Broken::CarriedTwice) { self.alone } else { 0 };
        self.queue &= !tasks | kept;
        self.open(tasks);
    }

    pub(super) fn open(&mut self, tasks: Tasks) {
        self.slots[usize::from(self.started)] = tasks;
        self.started += 1;
    }

    /// Whether the digest of an open slot continues the confirmed chain.
    pub(super) fn is_extended_by(&self, digest: Value) -> bool {
        self.values == 0 || digest & (self.values | PLAIN | FORGED) != 0
    }

    pub(super) fn confirm(&mut self, slot: u8, digest: Value) {
        self.confirmed = slot + 1;
        self.values |= digest & !PLAIN;
        self.aborts = 0;
        self.alone &= !self.slots[..=usize::from(slot)].iter().fold(0, |all, tasks| all | tasks);
    }

    pub(super) fn abort(&mut self, verdict: Verdict) {
        let first = self.first_open().unwrap_or(0);
        match verdict {
            Verdict::LastSlot => {}
            Verdict::Suspect(task) => self.culprits |= task,
            _ if !first.is_power_of_two() => self.alone |= first,
            Verdict::Mistake => self.culprits |= first,
            Verdict::Unobserved if self.aborts + 1 == ABORTS_MAX => self.refused |= first,
            Verdict::Unobserved => self.aborts += 1,
        }
        let judged = self.culprits | self.refused;
        if first & judged != 0 {
            self.aborts = 0;
        }
        for tasks in &mut self.slots[usize::from(self.confirmed)..] {
            self.queue |= std::mem::take(tasks) & !judged;
        }
        self.alone &= !judged;
        self.started = self.confirmed;
        self.checkpoint();
    }

    pub(super) fn checkpoint(&mut self) {
        self.checkpoints |= 1 << self.confirmed;
    }
}
