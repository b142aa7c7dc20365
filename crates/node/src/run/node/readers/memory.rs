//! Whether the memory limit of this replica has room for another process of its application. Beyond it, Linux
//! would kill the process that executes the log. See cgroups(7) and proc_pid_status(5).

use std::fs;
use std::path::Path;

use smr_os::process;

/// True without a limit. A quarter of it stays free, for the state to grow.
pub(super) fn has_room_for_copy(application: u32) -> bool {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    limit(&groups, |file| fs::read_to_string(file).ok()).is_none_or(|limit| {
        let all = [std::process::id(), application].into_iter().flat_map(process::family);
        all.filter_map(anonymous_bytes).sum::<u64>() <= limit / 4 * 3
    })
}

/// The lowest limit of the process's control groups and their parents, in version 2 or 1.
fn limit(groups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let of_line = |line: &str| {
        let (root, file, group) = match line.split_once(':')?.1.split_once(":/")? {
            ("", group) => ("/sys/fs/cgroup", "memory.max", group),
            ("memory", group) => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => return None,
        };
        let files = Path::new(group).ancestors().map(|group| Path::new(root).join(group).join(file));
        files.filter_map(|file| read(&file)?.trim().parse().ok()).min()
    };
    // Version 1 has a number near 2^63 in place of `max`.
    groups.lines().filter_map(of_line).min().filter(|bytes| *bytes < 1 << 62)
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
    fn the_limit_of_a_parent_or_a_container_counts() {
        let read = |file: &Path| match file.to_str()? {
            "/sys/fs/cgroup/a/memory.max" => Some("700\n".to_owned()),
            "/sys/fs/cgroup/memory/memory.limit_in_bytes" => Some("900\n".to_owned()),
            _ => Some("max\n".to_owned()),
        };
        let limits =
            ["0::/a/replica", "3:cpu:/a\n4:memory:/docker/x\n0::/", "0::/b"].map(|it| limit(it, read));
        assert_eq!(limits, [Some(700), Some(900), None]);
        assert!(anonymous_bytes(std::process::id()) > Some(0));
    }
}
