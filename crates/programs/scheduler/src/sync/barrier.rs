//! A barrier.

use std::fmt;

use super::binding::Binding;
use super::request::request;
use crate::core::{BarrierId, Op};

/// Lets tasks wait for each other. When all `parties` have arrived, they continue, and
/// the barrier can be used again.
///
/// A waiting task gives up its place. When the last task arrives, the others get places behind it, from the
/// next round on. Restartable tasks, and tasks that they spawn, end here with
/// [`crate::Fault::WaitAfterWrite`].
pub struct Barrier {
    parties: u32,
    binding: Binding<BarrierId>,
}

impl Barrier {
    /// A barrier for `parties` tasks; 0 acts as 1.
    #[must_use]
    pub const fn new(parties: u32) -> Barrier {
        Barrier { parties, binding: Binding::new() }
    }

    /// Waits until all parties have arrived.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn wait(&self) -> BarrierWaitResult {
        let granted = request(|current| {
            let barrier = self.binding.id(&current.shared, |core| core.create_barrier(self.parties))?;
            Ok(Op::Arrive(barrier))
        });
        BarrierWaitResult { is_leader: !granted.await.woken }
    }
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Barrier").field("parties", &self.parties).finish_non_exhaustive()
    }
}

/// The result of [`Barrier::wait`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BarrierWaitResult {
    is_leader: bool,
}

impl BarrierWaitResult {
    /// Whether this task arrived last. True for one task of each group.
    #[must_use]
    pub const fn is_leader(self) -> bool {
        self.is_leader
    }
}
