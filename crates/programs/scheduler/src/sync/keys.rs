//! Locks on keys and ranges of keys, which a task keeps to its end.

use super::request::request;
use crate::core::{KeyRequest, Op};
use crate::executor::current;

/// Locks keys until the task ends, or waits on a condition or at a barrier. All tasks of a scheduler share
/// one space of keys. The locks guard no value: see [`crate::Mutex::unordered`].
///
/// # Errors
/// [`Undone`] if the task was the youngest of a cycle of waits. It has lost all its key locks then, and the
/// oldest task of the cycle has ended or waits. So it must forget what it has read, and may begin again. A
/// task that also holds another kind of lock ends with [`crate::Fault::Deadlock`] instead.
///
/// # Panics
/// If it is polled outside of a task.
pub async fn lock_keys(keys: KeyRequest) -> Result<(), Undone> {
    request(|current| {
        current.stand.keys = Some(Box::new(keys));
        Ok(Op::Yield)
    })
    .await;
    let is_undone =
        current::with(|current| current.is_some_and(|task| std::mem::take(&mut task.stand.is_undone)));
    if is_undone { Err(Undone) } else { Ok(()) }
}

/// The task has lost its key locks, to end a deadlock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the task was the youngest of a cycle of waits, and has lost its key locks")]
pub struct Undone;
