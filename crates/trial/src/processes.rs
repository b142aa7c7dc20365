//! The processes that a replica has started, from `/proc`; see proc_pid_stat(5).

use std::fs;

use rustix::process::{Pid, Signal, kill_process_group};

struct Process {
    id: u32,
    parent: u32,
    group: u32,
    resident_pages: u32,
}

/// The memory of a process and its descendants.
pub(crate) fn resident_bytes(root: u32) -> u64 {
    let (mut others, mut open, mut pages) = (all(), vec![root], 0);
    while let Some(id) = open.pop() {
        for process in others.extract_if(.., |process| process.id == id || process.parent == id) {
            pages += u64::from(process.resident_pages);
            open.push(process.id);
        }
    }
    pages * rustix::param::page_size() as u64
}

/// Kills the process groups that children of `parent` lead. An application that hangs would outlive its host.
pub(crate) fn kill_groups_of(parent: u32) {
    let leaders = all().into_iter().filter(|process| process.parent == parent && process.group == process.id);
    for group in leaders.filter_map(|leader| Pid::from_raw(leader.id.cast_signed())) {
        let _ = kill_process_group(group, Signal::KILL);
    }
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
