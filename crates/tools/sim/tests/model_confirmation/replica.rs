//! A correct replica, with the messages that it has sent.

use super::case::{Broken, Case};
use super::log::{HANG, Log, PLAIN, SLOTS_MAX, Value};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(super) struct Replica {
    pub(super) is_away: bool,
    /// The number of slots that it has executed, including one that hangs.
    pub(super) executed: u8,
    /// Its result of the odd task, or 0.
    pub(super) value: Value,
    /// The number of slots in the stable checkpoint on its disk.
    pub(super) stored: u8,
    /// For each open slot, also from before a restart. `HANG` is a doubt that reports one.
    pub(super) results: [Value; SLOTS_MAX],
    /// For each checkpoint, also from before a restart.
    pub(super) votes: [Value; SLOTS_MAX],
}

impl Replica {
    /// Its state after the first `slots` slots, or 0.
    pub(super) fn state(&self, case: &Case, log: &Log, slots: u8) -> Value {
        if self.is_away || !(self.stored..=self.executed).contains(&slots) {
            0
        } else if log.has_odd(case, slots) {
            self.value
        } else {
            PLAIN
        }
    }

    /// Its digest of an open slot, or 0. After a checkpoint, even a wrong state can give the right digest.
    pub(super) fn digest(&self, case: &Case, log: &Log, slot: u8) -> Value {
        let state = self.state(case, log, slot + 1);
        if state != 0 && log.chain_omits_odd(case, slot) { PLAIN } else { state }
    }

    pub(super) fn is_outvoted(&self, case: &Case, log: &Log) -> bool {
        let is_exempt = if self.value == HANG {
            case.breaks(Broken::HangingIsNotOutvoted)
        } else {
            case.breaks(Broken::OutvotedUntilCheckpoint) && log.chain_omits_odd(case, self.executed)
        };
        self.differs(log) && !is_exempt
    }

    pub(super) fn differs(&self, log: &Log) -> bool {
        self.value != 0 && log.values != 0 && self.value != log.values
    }

    /// A lagging replica may learn as late as the next checkpoint that it is outvoted.
    pub(super) fn can_execute(&self, case: &Case, log: &Log) -> bool {
        let has_stopped = self.is_outvoted(case, log) && log.has_checkpoint(self.executed);
        self.executed < log.started && self.value != HANG && !has_stopped
    }

    /// Its vote for its own state, or 0.
    pub(super) fn vote(&self, case: &Case, log: &Log, slots: u8) -> Value {
        let state = self.state(case, log, slots) & !HANG;
        if state != PLAIN && self.is_outvoted(case, log) { 0 } else { state }
    }

    pub(super) fn return_to(&mut self, case: &Case, log: &Log, slots: u8) {
        self.executed = self.executed.min(slots);
        if !log.has_odd(case, self.executed) {
            self.value = 0;
        }
    }
}
