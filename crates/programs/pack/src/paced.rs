//! Writes an executable on a disk that replicas use. Their logs wait while a file is synced, so a large one
//! is synced in parts.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use smr_os::files::{FileError, is_gone};

pub const UNSYNCED_BYTES_MAX: u64 = 4 << 20;

/// Its last part is not synced.
pub struct Paced {
    pub file: File,
    unsynced: u64,
    unsynced_max: u64,
}

impl Paced {
    /// # Errors
    /// The file cannot be created.
    pub fn create(path: &Path) -> io::Result<Paced> {
        let file = OpenOptions::new().write(true).create_new(true).mode(0o700).open(path)?;
        Ok(Paced { file, unsynced: 0, unsynced_max: UNSYNCED_BYTES_MAX })
    }

    /// For a temporary file, or the first one of a service.
    pub(crate) fn without_syncs(self) -> Paced {
        Paced { unsynced_max: u64::MAX, ..self }
    }

    /// Unlike [`Write`], it lets the kernel copy or share the blocks of a file.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn append(&mut self, mut from: impl Read) -> io::Result<()> {
        while let bytes @ 1.. = io::copy(&mut (&mut from).take(UNSYNCED_BYTES_MAX), &mut self.file)? {
            self.count(bytes)?;
        }
        Ok(())
    }

    fn count(&mut self, bytes: u64) -> io::Result<()> {
        self.unsynced += bytes;
        if self.unsynced < self.unsynced_max {
            return Ok(());
        }
        self.unsynced = 0;
        self.file.sync_data()
    }
}

impl Write for Paced {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.count(written as u64).map(|()| written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Replaces `to` by a synced copy. A hard link would change with the original.
///
/// # Errors
/// An IO error. No part of the copy stays.
pub fn write_copy(from: impl Read, to: &Path) -> Result<(), FileError> {
    let write = || {
        fs::remove_file(to).or_else(|error| if is_gone(&error) { Ok(()) } else { Err(error) })?;
        let mut copy = Paced::create(to)?;
        let copied = copy.append(from).and_then(|()| copy.file.sync_all());
        copied.inspect_err(|_| drop(fs::remove_file(to)))
    };
    write().map_err(|error| FileError::io(to, error))
}
