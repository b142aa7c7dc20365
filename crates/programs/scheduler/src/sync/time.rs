//! Agreed time, for waits that end by themselves. The scheduler reads no clock: tasks set the time.

use super::request::request;
use crate::core::Op;
use crate::executor::current;
use crate::executor::shared::stand::Times;

/// Sets the agreed time at which the current task runs, in any unit. Each of its waits on a
/// [`Condvar`](crate::Condvar) ends at `until`, once a task calls [`wake_due`] at that time or later;
/// `u64::MAX` stands for no end.
///
/// A restartable task has to call it whenever it begins. A spawned task begins at the time of its creator.
///
/// # Panics
/// If it is called outside of a task.
pub fn set_time(now: u64, until: u64) {
    current::with(|current| {
        current.expect("only a task has a time").stand.times = Some(Times { now, until, limit: u64::MAX });
    });
}

/// Wakes all tasks whose waits have ended by the time of the current task, in the order in which they began
/// to wait. Other waiting tasks cost nothing.
///
/// # Panics
/// If it is polled outside of a task.
pub async fn wake_due() {
    request(|_| Ok(Op::WakeDue)).await;
}

/// Whether the time of the current task has reached `limit`.
pub(super) fn has_come(limit: u64) -> bool {
    current::with(|current| {
        current.and_then(|current| current.stand.times).is_some_and(|times| times.now >= limit)
    })
}

/// Ends the next waits of the current task at `limit`, if it has set its time.
pub(super) fn limit_waits(limit: u64) {
    current::with(|current| {
        if let Some(times) = current.and_then(|current| current.stand.times.as_mut()) {
            times.limit = limit;
        }
    });
}
