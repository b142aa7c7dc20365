//! A condition variable.

use std::fmt;

use super::binding::Binding;
use super::mutex::MutexGuard;
use super::request::{fail, request};
use super::time::{has_come, limit_waits};
use crate::core::{ConditionId, Core, Op, Then};
use crate::executor::current::{self, Current};
use crate::task::Fault;

/// Tasks wait here, each with a mutex that it gives back, until another task notifies them. A notification
/// takes a turn, so it has the same place in the order on every replica without holding the mutex.
///
/// A waiting task gives up its place. When it is notified, it gets one behind the notifier, from
/// the next round on, and asks for the mutex again. A restartable task begins from the top
/// instead; see [`crate::Scheduler::admit_restartable`]. There are no spurious wake-ups, but
/// another task may have had the mutex first.
pub struct Condvar {
    binding: Binding<ConditionId>,
}

impl Condvar {
    /// A condition without waiting tasks.
    #[must_use]
    pub const fn new() -> Condvar {
        Condvar { binding: Binding::new() }
    }

    /// Gives the mutex back, waits for a notification and takes the mutex again. All tasks that wait at the
    /// same time must use the same mutex; a task with another one ends with [`Fault::OtherMutex`].
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn wait<'a, T>(&self, mut guard: MutexGuard<'a, T>) -> MutexGuard<'a, T> {
        let dismantled = current::with(|current| {
            let current = current.expect("a condition is awaited inside a task; see Scheduler::admit");
            guard.dismantle(current)
        });
        // Only now, because the destructor of another task's guard looks up the current task.
        drop(guard);
        let (mutex, lock) = match dismantled {
            Ok(dismantled) => dismantled,
            Err(fault) => fail(fault).await,
        };
        let granted = request(|current| {
            let condition = self.id(current)?;
            Ok(Op::Wait { condition, lock, then: Then::Relock })
        });
        let task = granted.await.task;
        mutex.guard(task).await
    }

    /// Waits as long as `condition` holds of the value.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn wait_while<'a, T>(
        &self,
        mut guard: MutexGuard<'a, T>,
        condition: impl Fn(&T) -> bool,
    ) -> MutexGuard<'a, T> {
        while condition(&guard) {
            guard = self.wait(guard).await;
        }
        guard
    }

    /// Like [`Condvar::wait`], but at most until the agreed time `until`. Also returns whether that time has
    /// come. A restartable task that was woken begins from the top, and then does not wait here any more.
    ///
    /// The wait has no limit if the task did not set its time with [`crate::set_time`].
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn wait_until<'a, T>(&self, guard: MutexGuard<'a, T>, until: u64) -> (MutexGuard<'a, T>, bool) {
        if has_come(until) {
            return (guard, true);
        }
        limit_waits(until);
        let guard = self.wait(guard).await;
        limit_waits(u64::MAX);
        (guard, has_come(until))
    }

    /// Waits as long as `condition` holds of the value, but at most until the agreed time `until`, as
    /// [`Condvar::wait_until`]. Also returns whether the condition still holds.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn wait_while_until<'a, T>(
        &self,
        mut guard: MutexGuard<'a, T>,
        condition: impl Fn(&T) -> bool,
        until: u64,
    ) -> (MutexGuard<'a, T>, bool) {
        let mut is_over = false;
        while condition(&guard) {
            if is_over {
                return (guard, true);
            }
            (guard, is_over) = self.wait_until(guard, until).await;
        }
        (guard, false)
    }

    /// Wakes the task that has waited longest, if one waits.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn notify_one(&self) {
        request(|current| Ok(Op::NotifyOne(self.id(current)?))).await;
    }

    /// Wakes all tasks that wait on the condition.
    ///
    /// # Panics
    /// If it is polled outside of a task.
    pub async fn notify_all(&self) {
        request(|current| Ok(Op::NotifyAll(self.id(current)?))).await;
    }

    fn id(&self, current: &Current) -> Result<ConditionId, Fault> {
        self.binding.id(&current.shared, Core::create_condition)
    }
}

impl Default for Condvar {
    fn default() -> Condvar {
        Condvar::new()
    }
}

impl fmt::Debug for Condvar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Condvar").finish_non_exhaustive()
    }
}
