//! Remembers that the process ended while a read ran in it. That read may be the cause, and its client
//! repeats it. So reads then go through the log for a while, which finds a culprit and pauses its verb.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;

/// In the directory of a replica. It is never synced: its loss costs a further exit.
pub(in crate::run::node) const FILE: &str = "reading.bin";

const ORDERED_FOR: Duration = Duration::from_secs(60);

pub(super) struct CrashMark {
    path: PathBuf,
    file: Option<File>,
    is_set: bool,
    ordered_until: Instant,
}

impl CrashMark {
    pub(super) fn open(dir: &Path, now: Instant) -> CrashMark {
        let path = dir.join(FILE);
        let is_set = fs::read(&path).is_ok_and(|bytes| bytes == [1]);
        CrashMark { path, file: None, is_set, ordered_until: if is_set { now + ORDERED_FOR } else { now } }
    }

    /// Returns whether reads may run.
    pub(super) fn set(&mut self, now: Instant) -> bool {
        if !self.is_set {
            self.toggle();
        }
        now >= self.ordered_until
    }

    /// No read runs.
    pub(super) fn clear(&mut self, now: Instant) {
        if self.is_set && now >= self.ordered_until {
            self.toggle();
        }
    }

    /// The store reports a disk that fails.
    fn toggle(&mut self) {
        self.is_set = !self.is_set;
        let open =
            || File::options().write(true).create(true).truncate(false).mode(0o600).open(&self.path).ok();
        self.file = self.file.take().or_else(open);
        let _ = self.file.as_ref().map(|file| file.write_all_at(&[self.is_set.into()], 0));
    }
}

/// A replica that stops in order was not killed by a read.
impl Drop for CrashMark {
    fn drop(&mut self) {
        self.clear(self.ordered_until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exit_during_a_read_sends_reads_to_the_log_and_only_for_a_while() {
        let (dir, now) = (tempfile::tempdir().unwrap(), Instant::now());
        assert!(CrashMark::open(dir.path(), now).set(now));
        let mut killed = CrashMark::open(dir.path(), now);
        assert!(killed.set(now));
        let mut next = CrashMark::open(dir.path(), now);
        next.clear(now);
        assert!(!next.set(now) && next.set(now + ORDERED_FOR));
    }
}
