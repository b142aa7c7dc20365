//! Finds out whether a replica ended for lack of memory. It cannot write an exit report then.
//!
//! - If an allocation fails, Rust prints a line to the log and aborts.
//! - If a machine or a container has no memory left, Linux kills a process and counts that.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::process::Signal;
use smr_node::log::{BEGINS, LOG_FILE};
use smr_node::{Cause, ExitReport};
use smr_os::files;

/// The end of the log in which the line is looked for. Backtraces may follow it.
const TAIL_BYTES: u64 = 64 << 10;

const ABORTED: Cause = Cause::Killed { signal: Signal::ABORT.as_raw() };

const KILLED: Cause = Cause::Killed { signal: Signal::KILL.as_raw() };

/// The report of the ended process `pid`. The log in `dir` may say more than its parent, if it had one.
pub(super) fn with_cause_from_log(report: Option<ExitReport>, dir: &Path, pid: u32) -> Option<ExitReport> {
    let may_have_aborted = report.as_ref().is_none_or(|report| report.cause == ABORTED);
    if may_have_aborted && tail(&dir.join(LOG_FILE)).is_some_and(|tail| ends_with_failed_allocation(&tail)) {
        return Some(ExitReport::out_of_memory(pid, ABORTED));
    }
    report
}

fn tail(path: &Path) -> Option<String> {
    let file = files::open(path).ok()??;
    let length = file.metadata().ok()?.len();
    let start = length.saturating_sub(TAIL_BYTES);
    let mut bytes = vec![0; usize::try_from(length - start).ok()?];
    file.read_exact_at(&mut bytes, start).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Entries begin with their time, so text of clients cannot stand at the beginning of a line.
fn ends_with_failed_allocation(log: &str) -> bool {
    let mut of_last_process = log.lines().rev().take_while(|line| !line.contains(BEGINS));
    of_last_process.any(|line| line.starts_with("memory allocation of "))
}

/// The number of processes that Linux has killed for lack of memory since its start.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kills(Option<u64>);

impl Kills {
    pub(super) fn now() -> Kills {
        let counters = fs::read_to_string("/proc/vmstat").unwrap_or_default();
        Kills(counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok()))
    }

    /// The report of a process that still ran at this count, and has ended at the count `now`.
    pub(super) fn report(self, now: Kills, pid: u32, cause: Cause) -> ExitReport {
        if cause == KILLED && self.0.zip(now.0).is_some_and(|(before, now)| now > before) {
            return ExitReport::out_of_memory(pid, cause);
        }
        ExitReport::new(pid, cause, "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_allocation_counts_only_for_the_last_process_and_only_without_another_cause() {
        let dir = tempfile::tempdir().unwrap();
        let is_memory = |log: &str, cause: Option<Cause>| {
            fs::write(dir.path().join(LOG_FILE), log).unwrap();
            let report = cause.map(|cause| ExitReport::new(7, cause, ""));
            with_cause_from_log(report, dir.path(), 7).is_some_and(|report| report.is_out_of_memory())
        };
        let failed = format!("T INFO {BEGINS}\nmemory allocation of 9 bytes failed\nstack backtrace:\n");
        assert!(is_memory(&failed, None) && is_memory(&failed, Some(ABORTED)));
        assert!(!is_memory(&failed, Some(Cause::DiskFull)));
        assert!(!is_memory(&format!("{failed}T INFO {BEGINS}\n"), None));
        assert!(!is_memory("T WARN text=\"memory allocation of 9 bytes failed\"\n", None));
    }

    #[test]
    fn a_kill_is_for_lack_of_memory_if_linux_has_counted_one_meanwhile() {
        let is_memory = |now, cause| Kills(Some(3)).report(Kills(Some(now)), 7, cause).is_out_of_memory();
        assert_eq!([is_memory(4, KILLED), is_memory(3, KILLED), is_memory(4, ABORTED)], [true, false, false]);
        assert!(Kills::now().0.is_some());
    }
}
