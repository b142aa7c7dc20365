//! After an abort that took long, tasks that may cause another one let the others pass. A quarantine or a
//! refusal takes up to three aborts, but other commands then wait for only one of them.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_app::host::tentative::{Call, verb_of};
use smr_wire::Timestamp;

use super::Confirmation;
use super::task::{Task, Work};

/// Longest deferral, in ms of agreed time.
const DEFERRED_MS_MAX: u64 = 1000;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Deferral {
    verbs: BTreeSet<String>,
    /// The time of the first slot that could start tasks. Going back may take longer than the deferral.
    since: Option<Timestamp>,
}

impl Deferral {
    pub(super) fn of(suspects: &[Call]) -> Deferral {
        Deferral { verbs: suspects.iter().map(|call| call.verb.clone()).collect(), since: None }
    }

    pub(super) fn covers(&self, task: &Task) -> bool {
        match &task.work {
            Work::Command(command) => task.attempts > 0 || self.verbs.contains(&*verb_of(&command.bytes)),
            // Their verbs are unknown. A culprit is parked by its index, so no task may precede it.
            Work::Timers { parked, .. } => parked.is_empty(),
            Work::Refused { .. } | Work::Release | Work::Reversal(_) => false,
        }
    }
}

impl Confirmation {
    /// Ends the deferral after its time, or once no other task is left and no command `has_arrived` in this
    /// slot. A migration passes no task.
    pub(super) fn expire_deferral(&mut self, now: Timestamp, has_arrived: bool) {
        self.deferral.take_if(|deferral| {
            let has_others =
                has_arrived || !self.open.is_empty() || self.queue.iter().any(|task| !deferral.covers(task));
            !has_others
                || now.since(*deferral.since.get_or_insert(now)) >= DEFERRED_MS_MAX
                || self.queue.iter().any(|task| task.work.is_migration())
        });
    }
}
