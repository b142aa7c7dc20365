//! A lock that a running task has given back, and of which the core does not know yet.
//!
//! A report to the core costs the scheduler's mutex, and the next request of the task takes that mutex
//! anyway. So the task leaves the lock here. The core learns of it at once only if another task waits
//! for the lock. The order of grants stays the same, since an unlock may come before or after the
//! next request; see [`crate::core`].
//!
//! ```text
//!   EMPTY --leave--> the lock --settle, want--> the core knows
//!   EMPTY --want--> WANTED: `leave` refuses, and the task reports to the core itself
//! ```

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::core::LockId;
use crate::primitives::AtomicUsize;

/// The slot of one task. The thread that polls the task calls `leave`; the other functions are
/// called under the scheduler's mutex.
#[derive(Clone)]
pub(crate) struct Returned(Arc<Slot>);

/// On a cache line of its own, since it is written twice per lock, by different cores.
#[repr(align(64))]
struct Slot(AtomicUsize);

const EMPTY: usize = 0;
const WANTED: usize = 1;
/// Codes of locks start here.
const LOCKS: usize = 2;

impl Returned {
    pub(crate) fn new() -> Returned {
        Returned(Arc::new(Slot(AtomicUsize::new(EMPTY))))
    }

    /// Leaves a lock that the task owned. If it returns false, the task has to report to the core itself.
    #[inline]
    pub(crate) fn leave(&self, lock: LockId) -> bool {
        let Slot(slot) = &*self.0;
        let code = lock.place() + LOCKS;
        // Release: the next owner of the lock sees the value that was put back.
        slot.compare_exchange(EMPTY, code, Ordering::Release, Ordering::Relaxed).is_ok()
    }

    /// Notes that another task waits for a lock of this one. Returns the lock that the task has left
    /// meanwhile; from now on it leaves none.
    pub(crate) fn want(&self) -> Option<LockId> {
        let Slot(slot) = &*self.0;
        lock_of(slot.swap(WANTED, Ordering::AcqRel))
    }

    /// Takes the lock that the task has left, before the task's next call to the core. With `holds_nothing`
    /// it also clears the mark of waiting tasks, since none can wait for this one.
    #[inline]
    pub(crate) fn settle(&self, holds_nothing: bool) -> Option<LockId> {
        let Slot(slot) = &*self.0;
        // Plain loads and stores suffice, since the mutex keeps out all other writers.
        let code = slot.load(Ordering::Acquire);
        if code > WANTED || (code == WANTED && holds_nothing) {
            slot.store(EMPTY, Ordering::Relaxed);
        }
        lock_of(code)
    }
}

fn lock_of(code: usize) -> Option<LockId> {
    code.checked_sub(LOCKS).map(LockId::at)
}
