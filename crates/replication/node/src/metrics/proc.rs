//! The processor time of the threads and processes of a replica.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::process::Pid;
use smr_os::process::{Stat, State, family, ran_and_waited, threads_named};
use smr_scheduler::executor::WORKER_NAME;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ThreadTimes {
    pub(crate) state: ThreadState,
    /// On a core.
    pub(crate) ran: Duration,
    /// For a core.
    pub(crate) waited: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ThreadState {
    Runnable,
    Sleeping,
    /// By a signal, or until a disk answers.
    Halted,
}

/// `None` if the thread has exited, or the system does not count its times.
pub(crate) fn times(thread: u32) -> Option<ThreadTimes> {
    let [ran, waited] = ran_and_waited(thread)?;
    let state = match Stat::of_thread(thread)?.state {
        State::Runnable => ThreadState::Runnable,
        State::AwaitsDisk | State::Stopped | State::Traced => ThreadState::Halted,
        State::Sleeping | State::Exited => ThreadState::Sleeping,
    };
    (!ran.is_zero()).then_some(ThreadTimes { state, ran, waited })
}

/// The threads of all schedulers in this process.
pub(crate) fn workers() -> BTreeSet<u32> {
    threads_named(WORKER_NAME).collect()
}

pub(crate) fn this_thread() -> Option<Pid> {
    Pid::from_raw(fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()?)
}

/// Processor time that a process has used, in microseconds.
pub(crate) fn cpu_us(pid: u32) -> Option<u64> {
    Stat::of(pid).map(|stat| stat.cpu_us)
}

/// The same for this process and its living descendants.
pub(crate) fn family_cpu_us() -> u64 {
    /// A search reads all processes of the machine, so it repeats only after this much work.
    const SEARCH_AFTER_US: u64 = 500_000;
    static FOUND: Mutex<(Vec<u32>, u64)> = Mutex::new((Vec::new(), 0));
    let (members, found_at_us) = &mut *FOUND.lock().unwrap_or_else(PoisonError::into_inner);
    let known: Option<u64> = members.iter().copied().map(cpu_us).sum();
    known.filter(|us| !members.is_empty() && *us < *found_at_us + SEARCH_AFTER_US).unwrap_or_else(|| {
        *members = family(std::process::id());
        *found_at_us = members.iter().copied().filter_map(cpu_us).sum();
        *found_at_us
    })
}
