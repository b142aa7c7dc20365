//! The memory that this process uses, and the most that it can get. The figures come from `/proc` and from
//! the files of its control groups.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

/// The memory of a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Memory {
    /// Resident memory.
    pub used_bytes: u64,
    /// The lowest of its resource limits, the limits of its control groups, and the sum of `used_bytes` and
    /// the available memory of the machine.
    pub limit_bytes: u64,
}

impl Memory {
    pub(crate) fn of_process() -> Option<Memory> {
        let read = |path: &Path| fs::read_to_string(path).ok();
        let used_bytes = bytes_of("VmRSS:", &read("/proc/self/status".as_ref())?)?;
        let of_machine = used_bytes + bytes_of("MemAvailable:", &read("/proc/meminfo".as_ref())?)?;
        let of_process = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
        let files = limit_files(&read("/proc/self/cgroup".as_ref()).unwrap_or_default());
        // A group without a limit has the word `max`, or no such file.
        let of_groups = files.iter().filter_map(|file| read(file)?.trim().parse().ok());
        let limit_bytes = of_process.into_iter().flatten().chain(of_groups).fold(of_machine, u64::min);
        Some(Memory { used_bytes, limit_bytes })
    }
}

/// The value of a line such as `VmRSS:   1200 kB`.
fn bytes_of(name: &str, text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

/// The files with the limits of the groups in `/proc/self/cgroup`, and of all groups above them. In a
/// container, only the file at the root may exist.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let (root, name, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", "memory.max", group),
            [_, "memory", group] => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes", group),
            _ => continue,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        files.extend(groups.map(|group| Path::new(root).join(group).join(name)));
    }
    files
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
    fn this_process_uses_less_than_it_can_get() {
        assert_eq!(bytes_of("VmRSS:", "VmHWM:\t 9 kB\nVmRSS:\t   3 kB\n"), Some(3072));
        let Memory { used_bytes, limit_bytes } = Memory::of_process().unwrap();
        assert!((1 << 20..limit_bytes).contains(&used_bytes), "{used_bytes} of {limit_bytes}");
    }
}
