//! Lets the thread that delivers results to [tasks that compute elsewhere](crate::compute_elsewhere) poll
//! them itself. Waking a worker, which then wakes that thread again, costs more than most polls.

use std::ptr;
use std::sync::Arc;

use super::current;
use super::shared::woken::{HELPED, WOKEN};
use super::workers::OwnFirst;

/// Calls `wake`, and then polls the schedulers of the tasks that it has woken, until none is ready. These
/// tasks and their sinks must not wait for this thread.
pub fn poll_woken(wake: impl FnOnce()) {
    let _helping = Helping;
    WOKEN.set(Some(Vec::new()));
    wake();
    for mut shared in WOKEN.take().unwrap_or_default() {
        HELPED.set(Arc::as_ptr(&shared));
        let mut next = shared.next(&mut OwnFirst);
        while let Some(body) = next {
            (shared, next) = current::step(shared, body, &mut OwnFirst);
        }
    }
}

struct Helping;

impl Drop for Helping {
    fn drop(&mut self) {
        WOKEN.set(None);
        HELPED.set(ptr::null());
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::mpsc::channel;
    use std::task::{Poll, Waker};

    use super::*;
    use crate::{Scheduler, Seeded, compute_elsewhere, preset, yield_now};

    #[test]
    fn the_waking_thread_finishes_the_tasks_of_each_scheduler() {
        let schedulers = [(); 2].map(|()| Scheduler::new(preset::sequential()).unwrap());
        let ((waits, wakers), (ends, ended)) = (channel(), channel());
        for scheduler in &schedulers {
            let (mut waits, ends) = (Some(waits.clone()), ends.clone());
            let elsewhere = poll_fn(move |cx| {
                waits.take().map(|to| to.send(cx.waker().clone())).map_or(Poll::Ready(()), |_| Poll::Pending)
            });
            let task = async {
                compute_elsewhere(elsewhere).await;
                yield_now().await;
            };
            scheduler.admit(task, move |_| ends.send(()).unwrap()).unwrap();
            Seeded::new(1).run(scheduler);
        }
        assert_eq!(ended.try_iter().count(), 0);
        poll_woken(|| wakers.try_iter().for_each(Waker::wake));
        assert_eq!(ended.try_iter().count(), 2);
    }
}
