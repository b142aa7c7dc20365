//! A counting semaphore.

use std::fmt;

use super::binding::Binding;
use super::request::request;
use crate::core::{LockId, Op, Share, TaskId};
use crate::executor::current;

/// A number of permits. Requests are granted strictly in the order of turns: later requests for few permits
/// do not overtake an earlier one for many.
///
/// Unlike locks, semaphores take no part in the search for cycles of waits. A cycle through a semaphore lasts
/// until a suspension or recall marker comes behind its tasks.
pub struct Semaphore {
    permits: u32,
    binding: Binding<LockId>,
}

impl Semaphore {
    /// A semaphore with `permits` permits.
    #[must_use]
    pub const fn new(permits: u32) -> Semaphore {
        Semaphore { permits, binding: Binding::new() }
    }

    /// Waits for one permit.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn acquire(&self) -> SemaphorePermit<'_> {
        self.acquire_many(1).await
    }

    /// Waits for `permits` permits at once. A task that asks for more than the semaphore has ends with
    /// [`crate::Fault::TooManyPermits`].
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn acquire_many(&self, permits: u32) -> SemaphorePermit<'_> {
        let granted = request(|current| {
            let lock = self.binding.id(&current.shared, |core| core.create_semaphore(self.permits))?;
            Ok(Op::Acquire { lock, share: Share::Part(permits) })
        });
        let task = granted.await.task;
        SemaphorePermit { semaphore: self, task, permits }
    }
}

impl fmt::Debug for Semaphore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Semaphore").field("permits", &self.permits).finish_non_exhaustive()
    }
}

/// Permits, until dropped. If they are moved out of their task, they are given back when it ends.
#[derive(Debug)]
pub struct SemaphorePermit<'a> {
    semaphore: &'a Semaphore,
    task: TaskId,
    permits: u32,
}

impl Drop for SemaphorePermit<'_> {
    fn drop(&mut self) {
        current::with(|current| {
            let Some(current) = current.filter(|current| current.stand.task == self.task) else { return };
            if let Some(lock) = self.semaphore.binding.known(&current.shared) {
                current.hand_back(lock, Share::Part(self.permits));
            }
        });
    }
}
