//! The programs of an archive on this machine, for the time of one restore.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use smr_archive::Archive;
use smr_crypto::Digest;
use smr_os::files::{FileError, private_dir};
use smr_pack::{PROGRAMS_DIR, is_confined, named_engine};
use smr_records::service::{Home, remove_tree};

use super::Unrecovered;
use crate::backup::program::{Build, restoring_dir};

pub(super) struct Copies<'a> {
    archive: &'a Archive,
    dir: PathBuf,
    /// Whether only programs that confine themselves may run.
    pub(super) needs_confinement: bool,
    /// Shows other restores that the directory is in use.
    _lock: File,
}

impl<'a> Copies<'a> {
    pub(super) fn new(archive: &'a Archive, home: &Home) -> Result<Copies<'a>, FileError> {
        let parent = restoring_dir(home);
        private_dir(&parent)?;
        let (dir, lock) = claim_in(&parent).map_err(|error| FileError::io(&parent, error))?;
        private_dir(&dir.join(PROGRAMS_DIR))?;
        Ok(Copies { archive, dir, needs_confinement: false, _lock: lock })
    }

    /// An empty directory for a process.
    pub(super) fn workplace(&self) -> Result<PathBuf, Unrecovered> {
        let dir = self.dir.join("replay");
        remove_tree(&dir).map_err(|error| FileError::io(&dir, io::Error::other(error)))?;
        private_dir(&dir)?;
        Ok(dir)
    }

    /// The file of a build. All builds and their engines are in one directory.
    pub(super) fn file(&self, build: Digest) -> Result<PathBuf, Unrecovered> {
        let path = self.fetch(build)?;
        if let Some(engine) = named_engine(&path) {
            self.fetch(engine)?;
        }
        if self.needs_confinement && !is_confined(&path) {
            Err(Unrecovered::Unconfined(build))
        } else {
            Ok(path)
        }
    }

    fn fetch(&self, build: Digest) -> Result<PathBuf, Unrecovered> {
        let path = self.dir.join(PROGRAMS_DIR).join(build.to_string());
        if path.exists() {
            return Ok(path);
        }
        if !self.archive.programs()?.contains(&build) {
            return Err(Unrecovered::NoProgram(build));
        }
        let bytes = self.archive.program(&build)?;
        let file = File::options().write(true).create_new(true).mode(0o700).open(&path);
        file.and_then(|mut file| file.write_all(&bytes)).map_err(|error| FileError::io(&path, error))?;
        Ok(path)
    }

    /// They outlast the directory. Of an earlier release, it gives only [upgradable](Build::upgradable) ones.
    pub(super) fn builds(&self, digests: &[Digest], are_outdated: bool) -> Result<Vec<Build>, Unrecovered> {
        let open = |build: &Digest| -> Result<Build, Unrecovered> {
            let path = self.file(*build)?;
            Ok(Build::open(&path, *build).map_err(|error| FileError::io(&path, error))?)
        };
        let builds = digests.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        Ok(if are_outdated { Build::upgradable(builds) } else { builds })
    }
}

impl Drop for Copies<'_> {
    fn drop(&mut self) {
        // The next restore deletes what stays.
        let _ = remove_tree(&self.dir);
    }
}

/// Creates and locks a directory, and deletes those of restores that were killed.
fn claim_in(parent: &Path) -> io::Result<(PathBuf, File)> {
    let turn = File::open(parent)?;
    turn.lock()?;
    for entry in fs::read_dir(parent)? {
        let path = entry?.path();
        if path.is_dir() && File::open(&path).is_ok_and(|dir| dir.try_lock().is_ok()) {
            let _ = remove_tree(&path);
        }
    }
    let dir = tempfile::tempdir_in(parent)?.keep();
    let lock = File::open(&dir)?;
    lock.lock()?;
    Ok((dir, lock))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_directory_of_a_killed_restore_is_deleted() {
        let parent = tempfile::tempdir().unwrap();
        let [(running, _lock), (killed, lock)] = [(); 2].map(|()| claim_in(parent.path()).unwrap());
        lock.unlock().unwrap();
        claim_in(parent.path()).unwrap();
        assert_eq!([running.exists(), killed.exists()], [true, false]);
    }
}
