//! A mutex whose owners follow each other in the same order on every replica.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::PoisonError;

use super::binding::Binding;
use super::lock::{acquire, give_back};
use super::request::fail;
use super::{NotAtRest, cell_at_rest};
use crate::core::{Core, LockId, Share, TaskId};
use crate::executor::current;
use crate::task::Fault;

/// A value that one task at a time may use. It belongs to the scheduler whose task locks it first.
///
/// The mutex is not re-entrant. A panic does not poison it: the changes of the task that panicked stay, on
/// every replica alike. Misuse ends the task with a [`Fault`], the same on every replica.
pub struct Mutex<T> {
    /// Empty while a guard has the value. Only [`Mutex::unordered`] contends for it.
    cell: std::sync::Mutex<Option<Box<T>>>,
    binding: Binding<LockId>,
}

impl<T> Mutex<T> {
    /// A free lock around `value`.
    pub fn new(value: T) -> Mutex<T> {
        Mutex { cell: std::sync::Mutex::new(Some(Box::new(value))), binding: Binding::new() }
    }

    /// Waits for the lock. Dropping the guard gives it back, without a turn.
    ///
    /// # Panics
    /// If it is polled outside of a task, where no order is defined.
    pub async fn lock(&self) -> MutexGuard<'_, T> {
        let task = acquire(&self.binding, Share::All).await;
        self.guard(task).await
    }

    /// Gives access to the value from outside of all tasks, while no task holds it: after the tasks have
    /// ended, or to checkpoint and restore.
    ///
    /// # Errors
    /// [`NotAtRest`]: a task holds the value, or the call comes from inside a task,
    /// which must use [`Mutex::lock`].
    pub fn at_rest<R>(&self, look: impl FnOnce(&mut T) -> R) -> Result<R, NotAtRest> {
        cell_at_rest(&self.cell)?.as_deref_mut().map(look).ok_or(NotAtRest)
    }

    /// Gives access to the value at once, without a turn, for a value whose parts [`crate::lock_keys`]
    /// protects. Other threads wait meanwhile, in an order that differs between replicas. So the result of
    /// `work` must depend only on parts that the task has locked, and `work` must use no other lock.
    ///
    /// # Panics
    /// If a task has the value from [`Mutex::lock`]. Use a mutex in only one of the two ways.
    pub fn unordered<R>(&self, work: impl FnOnce(&mut T) -> R) -> R {
        work(self.cell().as_deref_mut().expect("no task locks a mutex that is used without order"))
    }

    /// The number of tasks that wait for the owner. The answer differs between replicas, so no task may
    /// depend on it.
    #[must_use]
    pub fn queued(&self) -> usize {
        self.binding.look(Core::queued).unwrap_or(0)
    }

    /// The guard of a task that holds the lock.
    pub(super) async fn guard(&self, task: TaskId) -> MutexGuard<'_, T> {
        let value = self.cell().take();
        match value {
            Some(value) => MutexGuard { mutex: self, task, value: Some(value), wrote: false },
            None => fail(Fault::ValueLost).await,
        }
    }

    fn cell(&self) -> std::sync::MutexGuard<'_, Option<Box<T>>> {
        // A panic in `at_rest` or `unordered` leaves the value in place.
        self.cell.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Default> Default for Mutex<T> {
    fn default() -> Mutex<T> {
        Mutex::new(T::default())
    }
}

impl<T> fmt::Debug for Mutex<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Not the value: reading it without the lock would differ between replicas.
        f.debug_struct("Mutex").finish_non_exhaustive()
    }
}

/// Access to the value, until dropped. A guard that leaves its task takes the value with it: the next owner
/// of the lock ends with [`Fault::ValueLost`].
#[derive(Debug)]
pub struct MutexGuard<'a, T> {
    mutex: &'a Mutex<T>,
    task: TaskId,
    /// Present until the guard is dropped or given to a condition.
    value: Option<Box<T>>,
    wrote: bool,
}

const PRESENT: &str = "a guard has its value until it is dropped";

impl<'a, T> MutexGuard<'a, T> {
    /// Puts the value back without unlocking. Returns the mutex, and its lock,
    /// which the current task still holds.
    pub(super) fn dismantle(
        &mut self,
        current: &mut current::Current,
    ) -> Result<(&'a Mutex<T>, LockId), Fault> {
        let lock = self.mutex.binding.known(&current.shared).filter(|_| self.task == current.stand.task);
        let lock = lock.ok_or(Fault::MutexNotHeld)?;
        current.stand.wrote |= self.wrote;
        *self.mutex.cell() = self.value.take();
        Ok((self.mutex, lock))
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_deref().expect(PRESENT)
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.wrote = true;
        self.value.as_deref_mut().expect(PRESENT)
    }
}

impl<T> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        let mut value = self.value.take();
        if value.is_none() {
            return;
        }
        // A guard that is dropped outside of its task does not put the value back, since the time of that
        // would differ between replicas. Its value is dropped at the end of this function, where the
        // destructor may run any code.
        let binding = &self.mutex.binding;
        give_back(binding, self.task, Share::All, self.wrote, &mut || *self.mutex.cell() = value.take());
    }
}
