//! Threads that poll the tasks of a scheduler. Their number may change at any time,
//! without influence on any order.

use std::collections::VecDeque;
use std::io;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use crate::executor::shared::stand::Body;
use crate::executor::shared::{Choose, Shared};
use crate::executor::{Scheduler, current};

/// How often an idle thread looks for work before it sleeps, about 5 us. Waking a sleeper takes longer than
/// most waits for a lock. Without these looks, tasks of 10 us gain half as much from a second core.
const LOOKS: u32 = 300;

/// The name of each thread.
pub const WORKER_NAME: &str = "uds-worker";

/// Running threads. Dropping this value stops them. The scheduler keeps its tasks, and
/// other executors may continue them.
#[derive(Debug)]
pub struct Workers {
    scheduler: Scheduler,
    threads: Vec<Worker>,
    /// Threads that were asked to stop, and may still be in their last poll.
    leaving: Vec<Worker>,
}

impl Workers {
    /// Starts `count` threads, one for each core that the scheduler's tasks may use.
    ///
    /// # Errors
    /// The system refuses a thread.
    pub fn start(scheduler: &Scheduler, count: NonZeroUsize) -> io::Result<Workers> {
        let mut workers = Workers { scheduler: scheduler.clone(), threads: Vec::new(), leaving: Vec::new() };
        workers.set_count(count)?;
        Ok(workers)
    }

    /// Number of threads, without those that were asked to stop.
    #[must_use]
    pub fn count(&self) -> usize {
        self.threads.len()
    }

    /// Whether all threads work. A thread ends early only on a violated invariant; a task
    /// that it polled may then never end.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.threads.iter().all(|worker| !worker.thread.is_finished())
    }

    /// Changes the number of threads. Does not block: a surplus thread stops after its current poll.
    ///
    /// # Errors
    /// The system refuses a thread. The old threads remain, and the new ones that it allowed.
    pub fn set_count(&mut self, count: NonZeroUsize) -> io::Result<()> {
        self.leaving.retain(|worker| !worker.thread.is_finished());
        let surplus = self.threads.split_off(count.get().min(self.threads.len()));
        self.dismiss(surplus);
        while self.threads.len() < count.get() {
            self.threads.push(Worker::start(Arc::clone(&self.scheduler.0))?);
        }
        Ok(())
    }

    /// Stops all threads after their current polls, and waits for them. A call from a task or a sink cannot
    /// wait for its own thread, which stops later.
    pub fn stop(self) {
        drop(self);
    }

    /// Stops all threads after their current polls, without waiting. A thread whose task computes without end
    /// continues; [`Workers::stop`] would wait for it for ever.
    pub fn abandon(mut self) {
        let all = std::mem::take(&mut self.threads);
        self.dismiss(all);
        self.leaving.clear();
    }

    fn dismiss(&mut self, workers: Vec<Worker>) {
        for worker in &workers {
            worker.leave.store(true, Ordering::Relaxed);
        }
        self.leaving.extend(workers);
        self.scheduler.0.wake_all();
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        let all = std::mem::take(&mut self.threads);
        self.dismiss(all);
        for worker in
            self.leaving.drain(..).filter(|worker| worker.thread.thread().id() != thread::current().id())
        {
            // An error means that the thread panicked on a violated invariant, which was printed.
            let _ = worker.thread.join();
        }
    }
}

#[derive(Debug)]
struct Worker {
    leave: Arc<AtomicBool>,
    thread: JoinHandle<()>,
}

impl Worker {
    fn start(shared: Arc<Shared>) -> io::Result<Worker> {
        let leave = Arc::new(AtomicBool::new(false));
        let stopping = Arc::clone(&leave);
        let thread =
            thread::Builder::new().name(WORKER_NAME.into()).spawn(move || work(shared, &stopping))?;
        Ok(Worker { leave, thread })
    }
}

/// Polls tasks until `leave` is set.
fn work(mut shared: Arc<Shared>, leave: &AtomicBool) {
    let leave = || leave.load(Ordering::Relaxed);
    while !leave() {
        let mut next = shared.next(&mut OwnFirst);
        while let Some(body) = next {
            if leave() {
                shared.put_back(body);
                return;
            }
            (shared, next) = current::step(shared, body, &mut OwnFirst);
        }
        if !(0..LOOKS).any(|_| {
            std::hint::spin_loop();
            shared.looks_ready() || leave()
        }) {
            shared.wait(leave);
        }
    }
}

/// Continues with the task that was just polled, whose data is in the cache of the core; otherwise with the
/// task that has waited longest.
pub(super) struct OwnFirst;

impl Choose for OwnFirst {
    const CONTINUES: bool = true;

    fn choose(&mut self, ready: &mut VecDeque<Body>, own: Option<Body>) -> Option<Body> {
        own.or_else(|| ready.pop_front())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::preset;

    #[test]
    fn a_thread_that_broke_off_shows() {
        let scheduler = Scheduler::new(preset::rounds(3, 2)).unwrap();
        let mut workers = Workers::start(&scheduler, NonZeroUsize::MIN).unwrap();
        assert!(workers.is_whole());
        let thread = thread::Builder::new().spawn(|| panic!("a broken invariant")).unwrap();
        while !thread.is_finished() {
            thread::yield_now();
        }
        workers.threads.push(Worker { leave: Arc::default(), thread });
        assert!(!workers.is_whole());
    }
}
