//! Threads for signature shares, their combination, and hashes of snapshots. These take milliseconds, for
//! which the event loop and connections must not wait.

use std::io;
use std::num::NonZeroUsize;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use crate::alarm::Alarm;

type Job = Box<dyn FnOnce() + Send>;

/// The threads. They end once this is dropped and all jobs are done.
///
/// The queue needs no limit of its own. Each block of replies has at most two jobs, and the slots in
/// execution are limited. Each checkpoint has one job, and few checkpoints fit into the log.
#[derive(Debug)]
pub(super) struct Jobs(Sender<Job>);

impl Jobs {
    /// Starts `count` threads. A job that panics ends the replica through `alarm`, because the replica waits
    /// for its result.
    pub(super) fn start(count: NonZeroUsize, alarm: &Alarm) -> io::Result<Jobs> {
        let (sender, receiver) = channel::<Job>();
        let receiver = Arc::new(Mutex::new(receiver));
        for number in 0..count.get() {
            let (receiver, alarm) = (receiver.clone(), alarm.clone());
            let work = move || alarm.over(|| work(&receiver));
            thread::Builder::new().name(format!("job-{number}")).spawn(work)?;
        }
        Ok(Jobs(sender))
    }

    pub(super) fn put(&self, job: impl FnOnce() + Send + 'static) {
        // The receivers end before this sender only after a panic, which ends the replica.
        let _ = self.0.send(Box::new(job));
    }
}

fn work(receiver: &Mutex<Receiver<Job>>) {
    loop {
        let received = receiver.lock().unwrap_or_else(PoisonError::into_inner).recv();
        let Ok(job) = received else { return };
        job();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alarm::Ended;

    #[test]
    fn a_job_that_panics_ends_the_replica() {
        let (alarm, mut raised) = Alarm::new();
        let jobs = Jobs::start(NonZeroUsize::MIN, &alarm).unwrap();
        jobs.put(|| panic!("no such share"));
        let why = raised.blocking_recv();
        assert!(
            matches!(&why, Some(Ended::Panicked(what)) if what.contains("`job-0` panicked: \"no such")),
            "{why:?}"
        );
    }
}
