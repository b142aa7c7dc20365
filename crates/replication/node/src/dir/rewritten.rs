//! Files that are rewritten often, also while the disk is full. The previous version stays as room for the
//! next one.
//!
//! ```text
//!   NAME.json    the current version
//!   NAME.spare   the previous version; the next one is written over it, and then both exchange their names
//! ```
//!
//! A reader may have opened a file that becomes the spare before it is read. So readers and writers lock the
//! file itself.

use std::fs::{self, File, Permissions, TryLockError};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;

use rustix::fs::{CWD, FallocateFlags, RenameFlags, fallocate, renameat_with};
use smr_os::files::{self, FileError, Secrecy, check_secret, is_at, read_open, sync_names};

use crate::dir::locks::lock;

/// A version that is larger than the current one by up to this many bytes also fits on a full disk.
const GROWTH_BYTES: u64 = 8 << 10;

/// Writes the next version. After a crash at any moment, [`read()`] returns the previous or the new version.
/// Only one process may write at a time.
///
/// # Errors
/// The IO error, with the path.
pub fn write(path: &Path, bytes: &[u8], secrecy: Secrecy) -> Result<(), FileError> {
    let spare = path.with_extension("spare");
    let file = open_spare(&spare)?;
    let write = || {
        file.set_permissions(Permissions::from_mode(secrecy.mode()))?;
        file.write_all_at(bytes, 0)?;
        file.set_len(bytes.len() as u64)?;
        file.sync_all()?;
        // The lock ends before the exchange of names, so that no reader finds the current version locked.
        file.unlock()?;
        // Some file systems cannot exchange two files, and at the first write there is only one.
        let is_file = fs::symlink_metadata(path).is_ok_and(|found| found.is_file());
        let exchanged = is_file && renameat_with(CWD, &spare, CWD, path, RenameFlags::EXCHANGE).is_ok();
        if !exchanged {
            fs::rename(&spare, path)?;
        }
        sync_names(path)
    };
    write().map_err(|error| FileError::io(path, error))?;
    // If the disk is full, the spare keeps the size of the previous version.
    let room = bytes.len() as u64 + GROWTH_BYTES;
    let _ = open_spare(&spare).map(|file| fallocate(file, FallocateFlags::KEEP_SIZE, 0, room));
    Ok(())
}

/// Reads the current version, of at most `bytes_max` bytes. `None` if there is no such file. A secret file is
/// refused if other users can read or write it.
///
/// # Errors
/// [`FileError::TooLarge`], [`FileError::Exposed`], or an IO error.
pub fn read(path: &Path, bytes_max: usize, secrecy: Secrecy) -> Result<Option<Vec<u8>>, FileError> {
    let Some(file) = open(path)? else { return Ok(None) };
    if secrecy == Secrecy::Secret {
        check_secret(&file, path)?;
    }
    read_open(&file, path, bytes_max).map(Some)
}

/// Opens the current version. It is not overwritten until the result is dropped.
fn open(path: &Path) -> Result<Option<File>, FileError> {
    loop {
        let Some(file) = files::open(path)? else { return Ok(None) };
        match file.try_lock_shared() {
            Ok(()) if is_at(&file, path)? => return Ok(Some(file)),
            // The file became the spare after it was opened.
            Ok(()) | Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(FileError::io(path, error)),
        }
    }
}

/// Opens and locks the spare. If a stopped reader holds the lock, the reader keeps that file and a new spare
/// replaces it.
fn open_spare(spare: &Path) -> Result<File, FileError> {
    loop {
        match lock(spare)? {
            Some(file) => return Ok(file),
            None => fs::remove_file(spare).map_err(|error| FileError::io(spare, error))?,
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_os::files::read_secret;

    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn the_next_version_takes_room_that_was_kept_for_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        let place = |path: &Path| fs::metadata(path).unwrap().ino();
        write(&path, b"one", Secrecy::Public).unwrap();
        for version in [&b"longer than one"[..], b"two", b"three"] {
            let spare = path.with_extension("spare");
            let kept = place(&spare);
            write(&path, version, Secrecy::Secret).unwrap();
            assert_eq!(place(&path), kept);
            assert_eq!(read_secret(&path, 20).unwrap().unwrap(), version);
            assert!(fs::metadata(&spare).unwrap().blocks() * 512 > GROWTH_BYTES);
        }
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        write(&path, b"four", Secrecy::Public).unwrap_err();
    }

    #[test]
    fn a_version_that_is_being_read_is_not_written_over() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        write(&path, b"one", Secrecy::Public).unwrap();
        let opened = open(&path).unwrap().unwrap();
        for version in [b"two", b"six"] {
            write(&path, version, Secrecy::Public).unwrap();
        }
        assert_eq!(read_open(&opened, &path, 3).unwrap(), b"one");
        assert_eq!(read(&path, 3, Secrecy::Public).unwrap().unwrap(), b"six");
    }

    #[test]
    fn a_file_that_is_written_over_before_it_is_read_is_left_for_the_version_that_holds() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.json");
        write(&path, b"one", Secrecy::Public).unwrap();
        let written_over = File::open(&path).unwrap();
        written_over.lock().unwrap();
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| read(&path, 3, Secrecy::Public).unwrap().unwrap());
            write(&path, b"two", Secrecy::Public).unwrap();
            assert_eq!(reader.join().unwrap(), b"two");
        });
    }
}
