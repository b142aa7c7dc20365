//! The number of threads that execute commands, which changes while the replica runs. It has no effect on any
//! order.
//!
//! A replica starts with a stated number, and a file in its directory may state a later one. In a container,
//! it runs only as many of them as the present processor limit can use.

use std::fs;
use std::io::ErrorKind;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use smr_os::cgroup;
use smr_os::files::{self, FileError, Secrecy};

const FILE: &str = "threads.json";
const FILE_BYTES_MAX: usize = 64;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// States another number for the replica that runs in `dir`.
///
/// # Errors
/// The file cannot be written.
pub fn state(dir: &Path, count: NonZeroUsize) -> Result<(), FileError> {
    if stated(dir) == Some(count) {
        return Ok(());
    }
    files::write_atomically(&dir.join(FILE), count.to_string().as_bytes(), Secrecy::Secret)
}

/// Has the next replica in `dir` keep the number with which it starts.
///
/// # Errors
/// The file cannot be removed.
pub fn reset(dir: &Path) -> Result<(), FileError> {
    let path = dir.join(FILE);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(FileError::io(&path, error)),
        _ => Ok(()),
    }
}

#[derive(Clone)]
pub(crate) struct Threads {
    pub(crate) at_start: NonZeroUsize,
    dir: PathBuf,
    next_look: Instant,
}

impl Threads {
    pub(crate) fn new(at_start: NonZeroUsize, dir: &Path) -> Threads {
        Threads { at_start, dir: dir.to_owned(), next_look: Instant::now() }
    }

    /// The number that should run. `None` if the last look was a moment ago.
    pub(crate) fn look(&mut self, now: Instant) -> Option<NonZeroUsize> {
        (now >= self.next_look).then(|| {
            self.next_look = now + LOOK_EVERY;
            self.wanted(Path::new(cgroup::ROOT))
        })
    }

    /// The threads can use more than the limit. Otherwise a replica that needs a higher one would never be
    /// throttled, and so never get it.
    fn wanted(&self, groups: &Path) -> NonZeroUsize {
        let stated = stated(&self.dir).unwrap_or(self.at_start);
        whole_cores(groups).map_or(stated, |cores| stated.min(NonZeroUsize::MIN.saturating_add(cores)))
    }
}

fn stated(dir: &Path) -> Option<NonZeroUsize> {
    files::read_json(&dir.join(FILE), FILE_BYTES_MAX).ok()?
}

fn whole_cores(groups: &Path) -> Option<usize> {
    Some(cgroup::limit_millicores(|file| fs::read_to_string(groups.join(file)).ok())? as usize / 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn threads_follow_the_stated_number_and_the_limit_in_both_versions_of_control_groups() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path();
        let threads = Threads::new(NonZeroUsize::new(8).unwrap(), dir);
        assert_eq!(threads.wanted(dir).get(), 8);
        fs::create_dir(dir.join("cpu")).unwrap();
        fs::write(dir.join("cpu/cpu.cfs_period_us"), "100000\n").unwrap();
        for (file, limit, count) in [
            ("cpu/cpu.cfs_quota_us", "-1\n", 8),
            ("cpu/cpu.cfs_quota_us", "200000\n", 3),
            ("cpu.max", "max 100000\n", 8),
            ("cpu.max", "12500 100000\n", 1),
            ("cpu.max", "350000 100000\n", 4),
            ("cpu.max", "800000 100000\n", 8),
        ] {
            fs::write(dir.join(file), limit).unwrap();
            assert_eq!(threads.wanted(dir).get(), count, "{limit}");
        }
        state(dir, NonZeroUsize::new(2).unwrap()).unwrap();
        assert_eq!(threads.wanted(dir).get(), 2);
        reset(dir).unwrap();
        assert_eq!(threads.wanted(dir).get(), 8);
    }
}
