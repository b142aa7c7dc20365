//! Locks, conditions and other objects that tasks share. They work like the usual ones, but are granted in
//! the same order on every replica.
//!
//! Each `async` function here makes one request when it is first polled, which takes one turn of its task.
//! From then on it must be awaited to its end. It panics if it is polled outside of a task, because no order
//! is defined there. An object belongs to the scheduler whose task uses it first.

mod barrier;
mod binding;
mod condvar;
mod keys;
mod lock;
mod mutex;
mod quota;
mod request;
mod rwlock;
mod semaphore;
mod task;
mod time;

use std::sync::TryLockError;

pub use barrier::{Barrier, BarrierWaitResult};
pub use condvar::Condvar;
pub use keys::{Undone, lock_keys};
pub use mutex::{Mutex, MutexGuard};
pub use quota::set_wait_quota;
pub use rwlock::{RwLock, RwLockReadGuard, RwLockWriteGuard};
pub use semaphore::{Semaphore, SemaphorePermit};
pub use task::{advance, compute_elsewhere, on_fault, spawn, yield_now};
pub use time::{set_time, wake_due};

/// The value could not be read, because it was locked or the call came from inside a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("a task holds the lock, or this is inside a task; await `lock` there")]
pub struct NotAtRest;

/// The cell of a lock, from outside of all tasks. A panic during an earlier look has left the value in place.
fn cell_at_rest<T>(cell: &std::sync::Mutex<T>) -> Result<std::sync::MutexGuard<'_, T>, NotAtRest> {
    if crate::executor::current::is_inside() {
        return Err(NotAtRest);
    }
    cell.try_lock().or_else(|error| match error {
        TryLockError::Poisoned(cell) => Ok(cell.into_inner()),
        TryLockError::WouldBlock => Err(NotAtRest),
    })
}
