//! What Linux reports of threads and processes; see proc_pid_stat(5). Other systems report none.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::process::Pid;
use smr_uds::executor::WORKER_NAME;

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
    let dir = format!("/proc/{thread}/task/{thread}");
    let text = fs::read_to_string(format!("{dir}/schedstat")).ok()?;
    let mut times = text.split(' ').map_while(|ns| ns.parse().ok()).map(Duration::from_nanos);
    let state = match state_and_parent(&dir)?.0 {
        'R' => ThreadState::Runnable,
        'D' | 'T' | 't' => ThreadState::Halted,
        _ => ThreadState::Sleeping,
    };
    Some(ThreadTimes { state, ran: times.next().filter(|ran| !ran.is_zero())?, waited: times.next()? })
}

/// The threads of all schedulers in this process.
pub(crate) fn workers() -> BTreeSet<u32> {
    let name = |id: &u32| fs::read_to_string(format!("/proc/self/task/{id}/comm")).unwrap_or_default();
    ids("/proc/self/task").into_iter().filter(|id| name(id).trim_end() == WORKER_NAME).collect()
}

pub(crate) fn this_thread() -> Option<Pid> {
    Pid::from_raw(fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()?)
}

pub(crate) fn threads(process: u32) -> Vec<u32> {
    ids(&format!("/proc/{process}/task"))
}

/// A process and its descendants. A confined application has left the group and the session of the first.
pub(crate) fn family(first: u32) -> Vec<u32> {
    let with_parent = |id| Some((id, state_and_parent(&format!("/proc/{id}/task/{id}"))?.1));
    let mut others: Vec<(u32, u32)> = ids("/proc").into_iter().filter_map(with_parent).collect();
    let mut family = vec![first];
    while let Some(index) = others.iter().position(|(_, parent)| family.contains(parent)) {
        family.push(others.swap_remove(index).0);
    }
    family
}

/// Processor time that a process has used, in microseconds.
pub(crate) fn cpu_us(pid: u32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The second field is a name in parentheses, which may contain any character; see proc(5).
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let (user, system): (u64, u64) = (fields.next()?.parse().ok()?, fields.next()?.parse().ok()?);
    Some((user + system) * 1_000_000 / rustix::param::clock_ticks_per_second())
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

fn ids(dir: &str) -> Vec<u32> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

fn state_and_parent(dir: &str) -> Option<(char, u32)> {
    let text = fs::read_to_string(format!("{dir}/stat")).ok()?;
    // The name before it may contain any character.
    let mut fields = text.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}
