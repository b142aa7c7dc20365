//! Reads the limits and the use of control groups, in version 2 or 1.
//!
//! Sources: cgroups(7), and `admin-guide/cgroup-v2` and `scheduler/sched-bwc` in <https://docs.kernel.org>.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// A container sees its own control group here.
pub const ROOT: &str = "/sys/fs/cgroup";

/// Since the creation of a group, such as the last start of a container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProcessorTime {
    pub used: Duration,
    /// In which its threads waited because of the limit.
    pub throttled: Duration,
}

impl ProcessorTime {
    /// From the text of `cpu.stat`.
    pub fn of_version_2(stat: &str) -> Option<ProcessorTime> {
        let time = |name| field(stat, name).map(Duration::from_micros);
        Some(ProcessorTime { used: time("usage_usec ")?, throttled: time("throttled_usec ")? })
    }

    /// From the texts of `cpu.stat` and `cpuacct.usage`.
    pub fn of_version_1(stat: &str, usage: &str) -> Option<ProcessorTime> {
        let used = Duration::from_nanos(usage.trim().parse().ok()?);
        Some(ProcessorTime { used, throttled: Duration::from_nanos(field(stat, "throttled_time ")?) })
    }
}

/// The processor limit of a container, rounded down. `read` gives the text of a file below [`ROOT`].
pub fn limit_millicores(read: impl Fn(&str) -> Option<String>) -> Option<u32> {
    let limit = read("cpu.max")
        .or_else(|| Some(format!("{} {}", read("cpu/cpu.cfs_quota_us")?, read("cpu/cpu.cfs_period_us")?)))?;
    // A group without a limit has the quota `max` or -1.
    let mut numbers = limit.split_whitespace().map(|number| number.parse::<u64>().ok());
    let (quota, period) = (numbers.next()??, numbers.next()??);
    quota.checked_mul(1000)?.checked_div(period)?.try_into().ok()
}

/// The lowest memory limit of the groups of this process and their parents.
pub fn memory_limit_bytes() -> Option<u64> {
    memory_limit(&fs::read_to_string("/proc/self/cgroup").ok()?, |file| fs::read_to_string(file).ok())
}

fn memory_limit(groups: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let lowest = limit_files(groups).iter().filter_map(|file| read(file)?.trim().parse().ok()).min();
    // Version 1 has a number near 2^63 in place of `max`.
    lowest.filter(|bytes| *bytes < 1 << 62)
}

/// The files with the limits of the groups in `/proc/self/cgroup`, and of all groups above them. In a
/// container, only the file at the root may exist.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let (hierarchy, name, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("", "memory.max", group),
            [_, "memory", group] => ("memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(groups.map(|group| Path::new(ROOT).join(hierarchy).join(group).join(name)));
    }
    files
}

fn field(stat: &str, name: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_looked_for_in_both_versions_of_control_groups_and_in_their_parents() {
        let expected = ["memory/a/memory.limit_in_bytes", "memory/memory.limit_in_bytes", "memory.max"];
        let expected = expected.map(|file| Path::new("/sys/fs/cgroup").join(file));
        assert_eq!(limit_files("5:cpu,cpuacct:/b\n4:memory:/a\n0::/\n"), expected);
    }

    #[test]
    fn the_limit_of_a_parent_or_a_container_counts() {
        let read = |file: &Path| match file.to_str()? {
            "/sys/fs/cgroup/a/memory.max" => Some("700\n".to_owned()),
            "/sys/fs/cgroup/memory/memory.limit_in_bytes" => Some("900\n".to_owned()),
            _ => Some("max\n".to_owned()),
        };
        let limits =
            ["0::/a/replica", "3:cpu:/a\n4:memory:/docker/x\n0::/", "0::/b"].map(|it| memory_limit(it, read));
        assert_eq!(limits, [Some(700), Some(900), None]);
    }
}
