//! Moves and removes the directory of a store. A mount point can be neither renamed nor removed, so its files
//! are copied and deleted instead.
//!
//! A store counts only while its file `life` names an incarnation. That file is copied last and emptied
//! first. So after a crash, the original or the copy is complete, and a part of a store never counts.

use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use smr_os::files::{FileError, Secrecy, private_dir, sync_names, write_atomically};

use super::LIFE_FILE;

/// A bad sector makes at least so many bytes unreadable.
const PAGE_BYTES: usize = 4096;

/// Moves the store `from` to the place of `to`, which is deleted.
pub(super) fn replace(from: &Path, to: &Path) -> Result<(), FileError> {
    remove(to)?;
    match fs::rename(from, to) {
        Err(error) if matches!(error.kind(), ErrorKind::ResourceBusy | ErrorKind::CrossesDevices) => {
            // An incomplete copy would keep its disk full.
            copy(from, to).inspect_err(|_| drop(remove(to)))?;
            empty(from)
        }
        moved => moved.and_then(|()| sync_names(to)).map_err(|error| FileError::io(from, error)),
    }
}

/// Removes a directory with its contents. A mount point stays, empty.
pub(super) fn remove(dir: &Path) -> Result<(), FileError> {
    match fs::remove_dir(dir).map_err(|error| error.kind()) {
        Ok(()) | Err(ErrorKind::NotFound) => Ok(()),
        Err(ErrorKind::ResourceBusy) => empty(dir),
        Err(_) => fs::remove_dir_all(dir).map_err(|error| FileError::io(dir, error)),
    }
}

/// The paths in a directory, with `life` last. `lost+found` is left out: it belongs to the file system.
pub(super) fn contents(dir: &Path) -> Result<Vec<PathBuf>, FileError> {
    let list = || fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>();
    let mut paths = list().map_err(|error| FileError::io(dir, error))?;
    paths.retain(|path| !path.ends_with("lost+found"));
    paths.sort_by_key(|path| path.ends_with(LIFE_FILE));
    Ok(paths)
}

fn copy(from: &Path, to: &Path) -> Result<(), FileError> {
    if !to.exists() {
        private_dir(to)?;
    }
    for path in contents(from)? {
        let target = to.join(path.file_name().expect("an entry has a name"));
        if path.is_dir() {
            copy(&path, &target)?;
        } else {
            copy_file(&path, &target).map_err(|error| FileError::io(&target, error))?;
        }
    }
    sync_names(to).map_err(|error| FileError::io(to, error))
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::open(from)?;
    let target = File::options().write(true).create(true).truncate(true).mode(0o600).open(to)?;
    salvage(source.metadata()?.len(), |page, at| source.read_exact_at(page, at), BufWriter::new(&target))?;
    target.sync_all().and_then(|()| sync_names(to))
}

/// Copies all pages that can be read. The others get ones, since zeros could pass for the end of a log.
fn salvage(
    bytes: u64,
    mut read: impl FnMut(&mut [u8], u64) -> io::Result<()>,
    mut target: impl Write,
) -> io::Result<()> {
    let mut page = [0; PAGE_BYTES];
    for at in (0..bytes).step_by(PAGE_BYTES) {
        let page = &mut page[..usize::try_from(bytes - at).map_or(PAGE_BYTES, |rest| rest.min(PAGE_BYTES))];
        match read(page, at).or_else(|_| read(page, at)) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => page.fill(u8::MAX),
            other => other?,
        }
        target.write_all(page)?;
    }
    target.flush()
}

fn empty(dir: &Path) -> Result<(), FileError> {
    // Without the file, the next start would put the remains aside, in the place of the complete copy.
    write_atomically(&dir.join(LIFE_FILE), b"", Secrecy::Secret)?;
    for path in contents(dir)? {
        let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.and_then(|()| sync_names(&path)).map_err(|error| FileError::io(&path, error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bad_sector_costs_one_page_and_a_transient_error_none() {
        let (mut copy, mut is_first) = (Vec::new(), true);
        let read = |page: &mut [u8], at| {
            page.fill(7);
            if std::mem::take(&mut is_first) || at == 4096 { Err(Errno::IO.into()) } else { Ok(()) }
        };
        salvage(2 * 4096 + 5, read, &mut copy).unwrap();
        assert_eq!(copy, [&[7; 4096][..], &[u8::MAX; 4096], &[7; 5]].concat());
    }

    #[test]
    fn a_store_moves_to_another_file_system_whole_or_not_at_all() {
        let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
        let (from, to) = (here.path().join("store"), there.path().join("store"));
        fs::create_dir_all(from.join("lost+found")).unwrap();
        let names = ["log-1", LIFE_FILE];
        for name in names {
            fs::write(from.join(name), name).unwrap();
        }
        let unreadable = from.join("log-2");
        std::os::unix::fs::symlink("missing", &unreadable).unwrap();
        assert!(replace(&from, &to).is_err() && !to.exists());
        fs::remove_file(unreadable).unwrap();

        replace(&from, &to).unwrap();
        assert_eq!(names.map(|name| fs::read_to_string(to.join(name)).unwrap()), names);
        assert!(contents(&from).unwrap().is_empty() && from.join("lost+found").exists());
    }
}
