//! The processes that a replica has started, from `/proc`; see proc_pid_stat(5).

use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

struct Process {
    id: u32,
    parent: u32,
    group: u32,
    resident_pages: u32,
}

/// The memory of a process and its descendants.
pub(crate) fn resident_bytes(root: u32) -> u64 {
    let pages: u64 = family(root).iter().map(|process| u64::from(process.resident_pages)).sum();
    pages * rustix::param::page_size() as u64
}

/// A process and its descendants.
pub(crate) fn family_ids(root: u32) -> Vec<u32> {
    family(root).iter().map(|process| process.id).collect()
}

/// For how long the living threads of these processes have run, and have waited for a core.
pub(crate) fn ran_and_waited(ids: &[u32]) -> [Duration; 2] {
    let threads = ids.iter().flat_map(|id| fs::read_dir(format!("/proc/{id}/task"))).flatten().flatten();
    let mut sums = [Duration::ZERO; 2];
    for times in threads.flat_map(|thread| fs::read_to_string(thread.path().join("schedstat"))) {
        for (sum, ns) in sums.iter_mut().zip(times.split(' ')) {
            *sum += Duration::from_nanos(ns.parse().unwrap_or(0));
        }
    }
    sums
}

/// The memory of the descendants of a process.
pub(crate) fn resident_bytes_below(root: u32) -> u64 {
    let own_pages = read(root).map_or(0, |process| u64::from(process.resident_pages));
    resident_bytes(root).saturating_sub(own_pages * rustix::param::page_size() as u64)
}

/// Kills the process groups that children of `parent` lead. An application that hangs would outlive its host.
pub(crate) fn kill_groups_of(parent: u32) {
    let leaders = all().into_iter().filter(|process| process.parent == parent && process.group == process.id);
    for group in leaders.filter_map(|leader| Pid::from_raw(leader.id.cast_signed())) {
        let _ = kill_process_group(group, Signal::KILL);
    }
}

fn family(root: u32) -> Vec<Process> {
    let (mut others, mut open, mut family) = (all(), vec![root], Vec::new());
    while let Some(id) = open.pop() {
        for process in others.extract_if(.., |process| process.id == id || process.parent == id) {
            open.push(process.id);
            family.push(process);
        }
    }
    family
}

fn all() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| read(entry.file_name().to_str()?.parse().ok()?)).collect()
}

fn read(id: u32) -> Option<Process> {
    let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
    let after_name = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    let field = |number: usize| after_name.split_ascii_whitespace().nth(number - 3)?.parse().ok();
    Some(Process { id, parent: field(4)?, group: field(5)?, resident_pages: field(24)? })
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn the_memory_below_a_process_leaves_out_its_own() {
        let mut child = Command::new("cat").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        // After the echo it has started, and waits.
        child.stdin.as_mut().unwrap().write_all(b"a").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        assert!(resident_bytes(child.id()) > 0 && resident_bytes_below(child.id()) == 0);
        child.wait().unwrap();
    }
}
