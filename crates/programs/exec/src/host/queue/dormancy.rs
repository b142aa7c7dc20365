//! The execution queue around migrations; see [`crate::host::migrations`].

use std::sync::Arc;

use super::{ExecutionQueue, KNOWN, Ticket};
use crate::host::SlotWork;
use crate::host::migrations::{Dormant, Migrated};

/// Marks a task whose outcome is ignored, like that of a task from before a restore.
const DROPPED: u64 = u64::MAX;

impl ExecutionQueue {
    pub(in crate::host) fn replace_dormant(&mut self, dormant: Option<Dormant>) -> Option<Dormant> {
        std::mem::replace(&mut self.dormant, dormant)
    }

    /// The migrations of a pause have ended. The next action reports that, so that events stay in order.
    pub(in crate::host) fn migrated(&mut self, migrated: Migrated) {
        self.migrated = Some(Box::new(migrated));
    }

    pub(in crate::host) fn is_last_restore(&self, restores: u64) -> bool {
        self.restores == restores
    }

    /// A task enters the scheduler past the queue, during a pause.
    pub(in crate::host) fn skip_ticket(&mut self) {
        self.tickets += 1;
    }

    /// Whether the slot passes a dormant state by. Otherwise its migrations take effect.
    pub(super) fn stays_dormant(&mut self, work: &SlotWork) -> bool {
        let has_tasks = !work.commands.is_empty() || work.timers;
        // A program that awaits its release skips the other slots, so these must not change the state.
        if has_tasks {
            self.time = work.time;
        }
        self.dormant.take_if(|_| work.rules.begins_release || has_tasks);
        self.dormant.is_some()
    }

    /// Takes the waiting commands out of the scheduler, where a migration could wake them. They start again
    /// as on a replica that restores the next checkpoint.
    pub(super) fn carry(&mut self, waiting: &[u64]) {
        for number in waiting {
            let running = self.running.get_mut(&Ticket(*number)).expect(KNOWN);
            running.restores = DROPPED;
            self.carried.push(Arc::clone(&running.pending));
        }
    }
}
