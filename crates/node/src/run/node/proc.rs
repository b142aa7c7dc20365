//! What Linux reports of the threads that execute commands; see proc_pid_stat(5). Other systems report none.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use rustix::process::Pid;
use smr_uds::executor::WORKER_NAME;

#[derive(Clone, Copy, Debug)]
pub(super) struct ThreadTimes {
    pub(super) state: ThreadState,
    /// On a core.
    pub(super) ran: Duration,
    /// For a core.
    pub(super) waited: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ThreadState {
    Runnable,
    Sleeping,
    /// By a signal, or until a disk answers.
    Halted,
}

/// `None` if the thread has exited, or the system does not count its times.
pub(super) fn times(thread: u32) -> Option<ThreadTimes> {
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
pub(super) fn workers() -> BTreeSet<u32> {
    let name = |id: &u32| fs::read_to_string(format!("/proc/self/task/{id}/comm")).unwrap_or_default();
    ids("/proc/self/task").into_iter().filter(|id| name(id).trim_end() == WORKER_NAME).collect()
}

pub(super) fn this_thread() -> Option<Pid> {
    Pid::from_raw(fs::read_link("/proc/thread-self").ok()?.file_name()?.to_str()?.parse().ok()?)
}

pub(super) fn threads(process: u32) -> Vec<u32> {
    ids(&format!("/proc/{process}/task"))
}

/// A process and its descendants. A confined application has left the group and the session of the first.
pub(super) fn family(first: u32) -> Vec<u32> {
    let with_parent = |id| Some((id, state_and_parent(&format!("/proc/{id}/task/{id}"))?.1));
    let mut others: Vec<(u32, u32)> = ids("/proc").into_iter().filter_map(with_parent).collect();
    let mut family = vec![first];
    while let Some(index) = others.iter().position(|(_, parent)| family.contains(parent)) {
        family.push(others.swap_remove(index).0);
    }
    family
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
