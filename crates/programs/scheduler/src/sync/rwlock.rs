//! A lock for one writer or many readers.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, PoisonError};

use super::binding::Binding;
use super::lock::{acquire, give_back};
use super::request::fail;
use super::{NotAtRest, cell_at_rest};
use crate::core::{LockId, Share, TaskId};
use crate::task::Fault;

/// A value that many tasks may read, or one may write. Requests are granted strictly in the order of
/// turns, so a stream of readers does not keep out a writer. A task may hold the lock only once. Otherwise
/// it works like [`super::Mutex`].
pub struct RwLock<T> {
    /// Shared by the readers; empty while a writer has the value.
    cell: std::sync::Mutex<Option<Arc<T>>>,
    binding: Binding<LockId>,
}

impl<T> RwLock<T> {
    /// A free lock around `value`.
    pub fn new(value: T) -> RwLock<T> {
        RwLock { cell: std::sync::Mutex::new(Some(Arc::new(value))), binding: Binding::new() }
    }

    /// Waits for read access. Dropping the guard gives the lock back, without a turn.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn read(&self) -> RwLockReadGuard<'_, T> {
        let task = acquire(&self.binding, Share::Part(1)).await;
        let value = self.cell().clone();
        match value {
            Some(value) => RwLockReadGuard { lock: self, task, value: Some(value) },
            None => fail(Fault::ValueLost).await,
        }
    }

    /// Waits for write access. Dropping the guard gives the lock back, without a turn.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn write(&self) -> RwLockWriteGuard<'_, T> {
        let task = acquire(&self.binding, Share::All).await;
        let value = self.cell().take();
        // A reader that leaked its guard, or moved it to another task, still has access to the value.
        match value.filter(|value| Arc::strong_count(value) == 1) {
            Some(value) => RwLockWriteGuard { lock: self, task, value: Some(value), wrote: false },
            None => fail(Fault::ValueLost).await,
        }
    }

    /// Gives access to the value from outside of all tasks, while no task holds it.
    ///
    /// # Errors
    /// [`NotAtRest`]: a task holds the value, or the call comes from inside a task.
    pub fn at_rest<R>(&self, look: impl FnOnce(&mut T) -> R) -> Result<R, NotAtRest> {
        cell_at_rest(&self.cell)?.as_mut().and_then(Arc::get_mut).map(look).ok_or(NotAtRest)
    }

    fn cell(&self) -> std::sync::MutexGuard<'_, Option<Arc<T>>> {
        // Only `at_rest` runs foreign code with the cell locked, and its panic leaves the value in place.
        self.cell.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Default> Default for RwLock<T> {
    fn default() -> RwLock<T> {
        RwLock::new(T::default())
    }
}

impl<T> fmt::Debug for RwLock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not the value: reading it without the lock would differ between replicas.
        f.debug_struct("RwLock").finish_non_exhaustive()
    }
}

/// Read access to the value, until dropped.
#[derive(Debug)]
pub struct RwLockReadGuard<'a, T> {
    lock: &'a RwLock<T>,
    task: TaskId,
    value: Option<Arc<T>>,
}

/// Write access to the value, until dropped.
#[derive(Debug)]
pub struct RwLockWriteGuard<'a, T> {
    lock: &'a RwLock<T>,
    task: TaskId,
    value: Option<Arc<T>>,
    wrote: bool,
}

const PRESENT: &str = "a guard has its value until it is dropped";

impl<T> Deref for RwLockReadGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_deref().expect(PRESENT)
    }
}

impl<T> Deref for RwLockWriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_deref().expect(PRESENT)
    }
}

impl<T> DerefMut for RwLockWriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.wrote = true;
        self.value.as_mut().and_then(Arc::get_mut).expect(PRESENT)
    }
}

impl<T> Drop for RwLockReadGuard<'_, T> {
    fn drop(&mut self) {
        let mut value = self.value.take();
        // The reference is dropped before the unlock, so that the next writer has the only one. The value
        // itself stays in the cell.
        give_back(&self.lock.binding, self.task, Share::Part(1), false, &mut || drop(value.take()));
    }
}

impl<T> Drop for RwLockWriteGuard<'_, T> {
    fn drop(&mut self) {
        let mut value = self.value.take();
        give_back(&self.lock.binding, self.task, Share::All, self.wrote, &mut || {
            *self.lock.cell() = value.take();
        });
    }
}
