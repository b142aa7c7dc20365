//! After an abort that took long, tasks that may cause another one let the others pass. A quarantine or a
//! refusal takes up to three aborts, and other commands are answered between them.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::call::{Call, verb_of};

use super::Confirmation;
use super::task::{Task, Work};

/// Most slots of a deferral. It counts no time, since the agreed time can stand still.
const SLOTS_MAX: u8 = 64;

/// Most deferrals of a task, so that further mistakes cannot starve it.
const DEFERRALS_MAX: u8 = 8;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Deferral {
    verbs: BTreeSet<String>,
    slots_left: u8,
}

impl Deferral {
    pub(super) fn covers(&self, task: &Task) -> bool {
        task.deferrals <= DEFERRALS_MAX
            && match &task.work {
                Work::Command(command) => {
                    task.attempts > 0 || self.verbs.contains(&*verb_of(command.content()))
                }
                // Their verbs are unknown.
                Work::Timers { .. } => true,
                Work::Refused { .. } | Work::Release | Work::Reversal(_) => false,
            }
    }
}

impl Confirmation {
    /// Defers the verbs of `suspects` and of recent culprits.
    pub(super) fn defer(&mut self, suspects: &[Call]) {
        let verbs =
            suspects.iter().map(|call| &call.verb).chain(self.quarantines.struck()).cloned().collect();
        self.deferral = Some(Deferral { verbs, slots_left: SLOTS_MAX });
        let open = self.open.iter_mut().flat_map(|open| &mut open.started.tasks);
        open.chain(&mut self.queue).for_each(|task| task.deferrals = task.deferrals.saturating_add(1));
    }

    /// Counts a slot, and returns its deferral. That ends once no other task is left, and no command
    /// `has_arrived` in this slot.
    pub(super) fn next_deferral(&mut self, has_arrived: bool) -> Option<Deferral> {
        let deferral = self.deferral.as_mut()?;
        if self.queue.iter().any(|task| task.work.keeps_its_place()) {
            return None;
        }
        let has_others =
            has_arrived || !self.open.is_empty() || self.queue.iter().any(|task| !deferral.covers(task));
        match deferral.slots_left.checked_sub(1).filter(|_| has_others) {
            Some(slots_left) => deferral.slots_left = slots_left,
            None => self.deferral = None,
        }
        self.deferral.clone()
    }
}
