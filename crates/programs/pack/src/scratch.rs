//! A temporary directory with a fixed path, so that its next user removes what a killed process left.

use std::fs;
use std::path::{Path, PathBuf};

use smr_os::files::{FileError, is_gone, private_dir};

/// Removes its directory when it is dropped.
#[derive(Debug)]
pub struct Scratch(PathBuf);

impl Scratch {
    /// An empty directory. The caller holds a lock that keeps other processes from this path.
    ///
    /// # Errors
    /// The directory cannot be emptied or created.
    pub fn create(path: PathBuf) -> Result<Scratch, FileError> {
        match fs::remove_dir_all(&path) {
            Err(error) if !is_gone(&error) => Err(FileError::io(&path, error)),
            _ => private_dir(&path).map(|()| Scratch(path)),
        }
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Leaves the directory to its next user.
    pub fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
