//! Waits on conditions that end at an agreed time.
//!
//! Time enters the core with the requests of tasks, so it is the same on every replica. Nothing here reads a
//! clock: a wait ends when a task takes a turn for [`Op::WakeDue`], or when another task notifies.

use std::collections::BTreeSet;

use super::trace::Kind;
use super::*;

/// Waiting tasks, each with the end and the number of its wait, in the order in which the waits end.
pub(super) type Limits = BTreeSet<(u64, u64, usize)>;

/// The end of a wait without limit.
const NEVER: u64 = u64::MAX;

/// The times of a task.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Times {
    /// The agreed time at which the task runs; 0 if it has set none.
    now: u64,
    /// The end of its waits on conditions.
    until: u64,
}

impl Times {
    pub(super) const UNKNOWN: Times = Times { now: 0, until: NEVER };

    /// The times of a task that `self` creates.
    pub(super) const fn of_child(self) -> Times {
        Times { until: NEVER, ..self }
    }

    /// A task with the time of `other` has woken this one.
    pub(super) fn resume_at(&mut self, other: Times) {
        self.now = self.now.max(other.now);
    }

    /// Whether a wait of `self` has ended by the time of the task `other`.
    pub(super) const fn is_over_for(self, other: Times) -> bool {
        self.until <= other.now
    }
}

impl Core {
    /// Sets the agreed time at which a running task continues, in any unit. Its waits on conditions end at
    /// `until`, if a task asks for [`Op::WakeDue`] then.
    ///
    /// # Errors
    /// The task does not run.
    pub fn set_time(&mut self, task: TaskId, now: u64, until: u64) -> Result<(), Misuse> {
        let index = self.running(task)?;
        self.tasks[index].times = Times { now, until };
        Ok(())
    }

    /// The time of a task: the one that it set, or that of the task which woke it since.
    #[must_use]
    pub fn time(&self, task: TaskId) -> u64 {
        self.tasks[task.index].times.now
    }

    /// The earliest end of a wait.
    #[must_use]
    pub fn due(&self) -> Option<u64> {
        self.limits.first().map(|(until, ..)| *until)
    }

    /// Notes the end of the wait on a condition that a task has begun.
    pub(super) fn limit_wait(&mut self, index: usize) {
        let task = &self.tasks[index];
        if task.times.until < NEVER {
            self.limits.insert((task.times.until, task.wait, index));
        }
    }

    /// Forgets the end of a wait that is over.
    pub(super) fn unlimit_wait(&mut self, index: usize) {
        let task = &self.tasks[index];
        self.limits.remove(&(task.times.until, task.wait, index));
    }

    /// Wakes all tasks whose waits have ended by the time of a primary, in its turn. The cost does not depend
    /// on the number of other waiting tasks.
    pub(super) fn wake_due(&mut self, index: usize, effects: &mut Vec<Effect>) {
        let now = self.tasks[index].times.now;
        let due = self.limits.range(..=(now, u64::MAX, usize::MAX));
        let mut due: Vec<(u64, usize)> = due.map(|(_, wait, waiter)| (*wait, *waiter)).collect();
        due.sort_unstable();
        for (wait, waiter) in due {
            let condition = self.tasks[waiter].waits_on.expect("only waits on conditions have an end");
            let lock = self.conditions[condition.0].stop_waiting(wait);
            self.follow(index, waiter);
            self.wake(waiter, index, condition, lock, effects);
        }
        self.event(index, Kind::WokeDue);
        self.proceed(index, effects);
    }
}
