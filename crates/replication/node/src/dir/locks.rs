//! Locks of files. They show other processes that this one runs. The operating system releases them however
//! the process ends.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use smr_os::files::{FileError, is_gone, nofollow};

/// Time limit for taking a lock. It is not zero because [`is_locked`] holds the lock for a moment.
const LOCK_TIMEOUT: Duration = Duration::from_millis(500);

/// Pause between two attempts.
const LOCK_POLL: Duration = Duration::from_millis(5);

/// Locks the file at `path` until the result is dropped, and creates the file if it is missing. `None` if
/// another process holds the lock.
pub(crate) fn lock(path: &Path) -> Result<Option<File>, FileError> {
    let open = nofollow().read(true).create(true).truncate(false).open(path);
    let file = open.map_err(|error| FileError::io(path, error))?;
    let began = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(Some(file)),
            Err(TryLockError::WouldBlock) if began.elapsed() < LOCK_TIMEOUT => sleep(LOCK_POLL),
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(FileError::io(path, error)),
        }
    }
}

/// Whether a process holds the lock at `path`. `None` if there is no such file. If the system reports another
/// error, the answer is true, because a process may hold it.
pub(crate) fn is_locked(path: &Path) -> Option<bool> {
    match File::open(path) {
        // A shared lock, so that two processes that check at the same time do not see each other.
        Ok(file) => Some(file.try_lock_shared().is_err()),
        Err(error) if is_gone(&error) => None,
        Err(_) => Some(true),
    }
}
