//! The waker of a task that computes elsewhere; see [`crate::compute_elsewhere`]. The result may arrive
//! before or after the thread has parked the task. The later of the two makes the task ready.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, Weak};
use std::task::Wake;

use super::Shared;
use crate::core::TaskId;

/// Serves one poll, so a late wake cannot reach a task that has continued.
pub(crate) struct Away {
    shared: Weak<Shared>,
    task: TaskId,
    happened: AtomicU8,
}

const PARKED: u8 = 1;
const WOKEN: u8 = 2;

impl Away {
    pub(crate) fn of(shared: &Arc<Shared>, task: TaskId) -> Arc<Away> {
        Arc::new(Away { shared: Arc::downgrade(shared), task, happened: AtomicU8::new(0) })
    }

    /// Whether the task is to be parked. Called under the scheduler's mutex, for which a wake then waits.
    pub(crate) fn park(&self) -> bool {
        self.happened.fetch_or(PARKED, Ordering::AcqRel) != WOKEN
    }
}

impl Wake for Away {
    fn wake(self: Arc<Self>) {
        if self.happened.fetch_or(WOKEN, Ordering::AcqRel) == PARKED
            && let Some(shared) = self.shared.upgrade()
        {
            super::woken::note_woken(&shared);
            shared.bring_back(self.task);
        }
    }
}
