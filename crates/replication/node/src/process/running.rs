//! Whether a replica runs. A replica holds a lock in its directory from its first moment to its end. The
//! operating system releases the lock however the process ends. So a command in another container that shares
//! the directory also sees a running replica, though not its process.

use std::fs::File;
use std::path::Path;

use smr_os::files::{FileError, private_dir};

use crate::dir::locks;
use crate::store;

const LOCK_FILE: &str = "lock";

/// Marks the replica or agent in `dir` as running until the result is dropped. `None` if another process
/// already runs it.
///
/// # Errors
/// An IO error.
pub fn begin(dir: &Path) -> Result<Option<File>, FileError> {
    private_dir(dir)?;
    locks::lock(&dir.join(LOCK_FILE))
}

/// Whether a replica runs in `dir`. `None` if no lock file exists. The lock of its store counts too.
#[must_use]
pub fn runs(dir: &Path) -> Option<bool> {
    let held = [locks::is_locked(&dir.join(LOCK_FILE)), store::is_in_use(dir)];
    held.into_iter().flatten().reduce(|one, other| one || other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_replica_runs_in_a_directory_and_is_seen_until_it_ends() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("replica");
        assert_eq!(runs(&dir), None);
        let first = begin(&dir).unwrap();
        assert!(first.is_some());
        assert_eq!(runs(&dir), Some(true));
        assert!(begin(&dir).unwrap().is_none());
        drop(first);
        assert_eq!(runs(&dir), Some(false));
        assert!(begin(&dir).unwrap().is_some());
    }
}
