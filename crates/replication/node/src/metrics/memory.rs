//! The memory that this process uses, and the most that it can get. The figures come from `/proc` and from
//! the files of its control groups.

use std::fs;
use std::path::Path;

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
        let of_groups = smr_os::cgroup::memory_limit_bytes();
        let limit_bytes = of_process.into_iter().flatten().chain(of_groups).fold(of_machine, u64::min);
        Some(Memory { used_bytes, limit_bytes })
    }
}

/// The value of a line such as `VmRSS:   1200 kB`.
fn bytes_of(name: &str, text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_uses_less_than_it_can_get() {
        assert_eq!(bytes_of("VmRSS:", "VmHWM:\t 9 kB\nVmRSS:\t   3 kB\n"), Some(3072));
        let Memory { used_bytes, limit_bytes } = Memory::of_process().unwrap();
        assert!((1 << 20..limit_bytes).contains(&used_bytes), "{used_bytes} of {limit_bytes}");
    }
}
