//! The threads for the reads of an application in this process. Nothing can stop one whose read does not end.
//! It gets the lowest priority and a successor, and the supervisor restarts the replica.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, setpriority_process};
use smr_exec::host::snapshot_reads::{Abandoned, Read, ReadOutcome, run_here};
use smr_replica::sessions::Key;
use smr_state::cache;
use tokio::time::Instant;

use crate::run::node::proc;

/// Threads beyond the number of cores, so that short reads pass long ones.
const SPARE: usize = 2;

type Report = Arc<dyn Fn(Key, ReadOutcome) + Send + Sync>;

/// They exit once this is dropped.
pub(super) struct Threads {
    shared: Arc<Shared>,
    pub(super) cores: usize,
    /// Without those that were given up.
    count: usize,
}

struct Shared {
    queue: Mutex<Queue>,
    has_work: Condvar,
    report: Report,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<(Key, Read)>,
    running: Vec<Running>,
    endless: u32,
    is_closed: bool,
}

struct Running {
    thread: thread::ThreadId,
    system_id: Option<Pid>,
    key: Key,
    /// On a clock that stands still while the process waits for a page.
    since: Instant,
}

impl Threads {
    pub(super) fn new(report: Report) -> Threads {
        let shared = Arc::new(Shared { queue: Mutex::default(), has_work: Condvar::new(), report });
        Threads { shared, cores: thread::available_parallelism().map_or(1, usize::from), count: 0 }
    }

    /// Starts the missing ones. Returns whether there is one.
    pub(super) fn start(&mut self) -> bool {
        for _ in self.count..self.cores + SPARE {
            let shared = self.shared.clone();
            self.count +=
                usize::from(thread::Builder::new().name("read".into()).spawn(move || shared.work()).is_ok());
        }
        self.count > 0
    }

    pub(super) fn run(&self, reads: impl Iterator<Item = (Key, Read)>) {
        self.shared.queue().waiting.extend(reads);
        self.shared.has_work.notify_one();
    }

    /// Fails the reads that have run for `limit`. The waiting ones then return to their clients, since
    /// their verb may get into quarantine.
    pub(super) fn give_up(&mut self, now: Instant, limit: Duration) {
        let (mut queue, now) = (self.shared.queue(), now - cache::excused());
        let overdue = Vec::from_iter(queue.running.extract_if(.., |it| now >= it.since + limit));
        queue.endless += u32::try_from(overdue.len()).expect("there are fewer threads");
        let waiting = if overdue.is_empty() { VecDeque::new() } else { std::mem::take(&mut queue.waiting) };
        drop(queue);
        waiting.into_iter().for_each(|(key, _)| (self.shared.report)(key, Err(Abandoned::Interrupted)));
        for Running { system_id, key, .. } in overdue {
            let _ = system_id.map(|id| setpriority_process(Some(id), 19));
            (self.shared.report)(key, Err(Abandoned::Hangs));
            self.count -= 1;
            self.start();
        }
    }

    pub(super) fn are_idle(&self) -> bool {
        let queue = self.shared.queue();
        queue.waiting.is_empty() && queue.running.is_empty()
    }

    pub(super) fn endless(&self) -> u32 {
        self.shared.queue().endless
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.shared.queue().is_closed = true;
        self.shared.has_work.notify_all();
    }
}

impl Shared {
    fn work(&self) {
        let (thread, system_id) = (thread::current().id(), proc::this_thread());
        loop {
            let waited = self.has_work.wait_while(self.queue(), |it| it.waiting.is_empty() && !it.is_closed);
            let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
            let Some((key, read)) = queue.waiting.pop_front().filter(|_| !queue.is_closed) else { return };
            queue.running.push(Running { thread, system_id, key, since: Instant::now() - cache::excused() });
            if !queue.waiting.is_empty() {
                self.has_work.notify_one();
            }
            drop(queue);
            let (outcome, mut queue) = (run_here(read).outcome, self.queue());
            if queue.running.extract_if(.., |it| it.thread == thread).next().is_none() {
                queue.endless -= 1;
                return;
            }
            drop(queue);
            (self.report)(key, outcome);
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use smr_exec::host::snapshot_reads::ReadResult;
    use smr_wire::ClientId;
    use smr_wire::client::CommandId;

    use super::*;

    #[test]
    fn other_reads_pass_one_that_hangs_and_that_one_ends_once() {
        let ((report, reports), (release, released)) = (channel(), channel::<()>());
        let mut threads = Threads::new(Arc::new(move |key, outcome| report.send((key, outcome)).unwrap()));
        let [long, short] =
            [1, 2].map(|it| (ClientId(smr_crypto::PublicKey([0; 32])), CommandId::opening(it)));
        let hangs: Read = Box::pin(async move {
            ReadResult {
                outcome: Err(released.recv().map_or(Abandoned::Exits, |()| unreachable!())),
                ranges: None,
            }
        });
        assert!(threads.start());
        threads.run([(long, hangs), (short, Box::pin(std::future::pending()))].into_iter());
        assert_eq!(reports.recv().unwrap(), (short, Err(Abandoned::NeedsLog)));
        threads.give_up(Instant::now(), Duration::ZERO);
        assert_eq!(threads.endless(), 1);
        drop((threads, release));
        assert_eq!(Vec::from_iter(reports), [(long, Err(Abandoned::Hangs))]);
    }
}
