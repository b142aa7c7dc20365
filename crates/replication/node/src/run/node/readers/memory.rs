//! Whether the memory limit of this replica has room for another process of its application. Beyond it, Linux
//! would kill the process that executes the log. See cgroups(7) and proc_pid_status(5).

use std::fs;

use smr_os::{cgroup, process};

/// True without a limit. A quarter of it stays free, for the state to grow.
pub(super) fn has_room_for_copy(application: u32) -> bool {
    cgroup::memory_limit_bytes().is_none_or(|limit| {
        let all = [std::process::id(), application].into_iter().flat_map(process::family);
        all.filter_map(anonymous_bytes).sum::<u64>() <= limit / 4 * 3
    })
}

fn anonymous_bytes(process: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"))?;
    Some(kib.trim().parse::<u64>().ok()? << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_has_anonymous_memory() {
        assert!(anonymous_bytes(std::process::id()) > Some(0));
    }
}
