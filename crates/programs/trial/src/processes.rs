//! The processes that a replica has started.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use smr_os::process::{self, Stat, family, main_threads};

/// The memory of a process and its descendants.
pub(crate) fn resident_bytes(root: u32) -> u64 {
    resident_bytes_of(&family(root))
}

/// For how long the living threads of these processes have run, and have waited for a core.
pub(crate) fn ran_and_waited(ids: &[u32]) -> [Duration; 2] {
    let times = ids.iter().copied().flat_map(process::threads).filter_map(process::ran_and_waited);
    times.fold([Duration::ZERO; 2], |sums, [ran, waited]| [sums[0] + ran, sums[1] + waited])
}

/// The memory of the descendants of a process.
pub(crate) fn resident_bytes_below(root: u32) -> u64 {
    resident_bytes_of(&family(root)[1..])
}

/// Kills the process groups that children of `parent` lead. An application that hangs would outlive its host.
pub(crate) fn kill_groups_of(parent: u32) {
    let leaders =
        main_threads().into_iter().filter(|process| process.parent == parent && process.group == process.id);
    for group in leaders.filter_map(|leader| Pid::from_raw(leader.id.cast_signed())) {
        let _ = kill_process_group(group, Signal::KILL);
    }
}

fn resident_bytes_of(ids: &[u32]) -> u64 {
    ids.iter().copied().filter_map(Stat::of).map(|stat| stat.resident_bytes).sum()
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
