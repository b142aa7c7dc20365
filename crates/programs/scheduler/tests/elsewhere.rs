//! Tasks that compute on other threads.

use std::future::poll_fn;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::task::{Poll, Waker};
use std::time::Duration;

use smr_scheduler::{Mutex, Scheduler, Seeded, TaskEnd, Workers, compute_elsewhere, preset};

const TASKS: usize = 200;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Ends when the receiver has called the waker, or at once without a receiver.
async fn computation(wakers: &Sender<Waker>) {
    let mut is_first = true;
    let poll = poll_fn(|cx| match std::mem::take(&mut is_first) && wakers.send(cx.waker().clone()).is_ok() {
        true => Poll::Pending,
        false => Poll::Ready(()),
    });
    compute_elsewhere(poll).await;
}

/// The order in which tasks get a lock twice, with a computation before it and under it.
fn order(wakers: &Sender<Waker>, run: impl FnOnce(&Scheduler) -> Option<Workers>) -> Vec<usize> {
    let (scheduler, order) =
        (Scheduler::new(preset::rounds(4, 2)).unwrap(), Arc::new(Mutex::new(Vec::new())));
    let (ended, ends) = channel();
    for number in 0..TASKS {
        let (wakers, order, ended) = (wakers.clone(), order.clone(), ended.clone());
        let task = async move {
            for _ in 0..2 {
                computation(&wakers).await;
                let mut order = order.lock().await;
                computation(&wakers).await;
                order.push(number);
            }
        };
        scheduler.admit(task, move |end| ended.send(end).unwrap()).unwrap();
    }
    scheduler.fill().unwrap();
    let _workers = run(&scheduler);
    (0..TASKS).for_each(|_| assert_eq!(ends.recv_timeout(TIMEOUT), Ok(TaskEnd::Done(()))));
    order.at_rest(std::mem::take).unwrap()
}

#[test]
fn a_computation_elsewhere_needs_no_worker_and_changes_no_order() {
    let (unheard, _) = channel();
    let expected = order(&unheard, |scheduler| {
        Seeded::new(1).run(scheduler);
        None
    });
    let (wakers, asked) = channel::<Waker>();
    let found = order(&wakers, |scheduler| {
        let workers = Workers::start(scheduler, NonZeroUsize::new(2).unwrap()).unwrap();
        let mut next = std::iter::repeat_with(|| asked.recv_timeout(TIMEOUT).unwrap());
        // All tasks are away at once, and come back in reverse order. A second wake has no effect.
        let first: Vec<Waker> = next.by_ref().take(TASKS).collect();
        for waker in first.into_iter().rev().chain(next.take(3 * TASKS)) {
            waker.wake_by_ref();
            waker.wake();
        }
        Some(workers)
    });
    assert_eq!(found, expected);
}
