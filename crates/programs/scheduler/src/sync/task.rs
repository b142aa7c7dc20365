//! Requests of a task beside locks.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use super::request::request;
use crate::core::Op;
use crate::executor::current;
use crate::executor::shared::away::Away;
use crate::task::{Fault, Job, TaskEnd};

/// Creates a task. It may compute at once. Its place is behind its creator and the creator's earlier
/// children, from the next round on. It has no result: it has to leave one behind a lock.
///
/// # Panics
/// If it is polled outside of a task.
pub async fn spawn<F>(task: F)
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    let work = Box::new(Job::once(task, |_: TaskEnd<F::Output>| {}));
    request(|current| {
        current.stand.child = Some(work);
        current.stand.wrote = true;
        Ok(Op::Spawn)
    })
    .await;
}

/// If the current task has a fault, its future is dropped, and it runs `cleanup` before it ends with that
/// fault. Unlike a destructor, the cleanup can take locks. The task keeps its key locks meanwhile.
///
/// A later call replaces the cleanup. A cleanup cannot wait on a condition.
///
/// # Panics
/// If it is called outside of a task.
pub fn on_fault<F>(cleanup: impl FnOnce(Fault) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    let replaced = current::with(|current| {
        let stand = &mut current.expect("only a task has faults").stand;
        stand.cleanup.replace(Box::new(|fault| Box::pin(async move { cleanup(fault).await })))
    });
    drop(replaced);
}

/// Takes a turn without a request, so that other tasks have theirs.
///
/// # Panics
/// If it is polled outside of a task.
pub async fn yield_now() {
    request(|_| Ok(Op::Yield)).await;
}

/// Awaits a computation that another thread or process does for this task, and frees the thread meanwhile.
/// It takes no turn: for the order of grants the task computes, and others wait for it as usual.
///
/// The result must be the same on every replica, and must not depend on the progress of other tasks. The task
/// must await it alone. [`crate::Seeded::run`] does not wait for it.
///
/// # Panics
/// If it is polled outside of a task.
pub async fn compute_elsewhere<F: Future>(computation: F) -> F::Output {
    const INSIDE: &str = "a task computes elsewhere; see Scheduler::admit";
    let mut computation = pin!(computation);
    poll_fn(|_| {
        let away = current::with(|current| {
            let current = current.expect(INSIDE);
            Away::of(&current.shared, current.stand.task)
        });
        let polled = computation.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::clone(&away))));
        if polled.is_pending() {
            current::with(|current| current.expect(INSIDE).stand.leave(away));
        }
        polled
    })
    .await
}

/// Adds `ticks`, in any unit, to the logical clock of the task, to report its work. With
/// [`crate::Order::Clocks`] the clock decides the next turn; otherwise it has no influence. The number must
/// follow from what the task does, never from real time.
///
/// # Panics
/// If it is called outside of a task.
pub fn advance(ticks: u64) {
    current::with(|current| {
        let current = current.expect("a logical clock is a task's");
        current.shared.tick(current.stand.task, ticks);
    });
}
