//! The owner of a task, for the limit on waiting tasks.

use crate::core::WaitQuota;
use crate::executor::current;

/// Counts the later waits of the current task against `quota`. A wait beyond it ends the task with
/// [`Fault::TooManyWaiting`](crate::Fault::TooManyWaiting). Spawned tasks do not inherit it.
///
/// # Panics
/// If it is called outside of a task.
pub fn set_wait_quota(quota: WaitQuota) {
    current::with(|current| current.expect("only a task has a quota").stand.quota = Some(quota));
}
