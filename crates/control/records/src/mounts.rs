//! Directories that are mount points. They can be emptied, but neither renamed nor removed.

use std::path::Path;
use std::{fs, io};

use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};

/// Linux reports this since 5.8, also for a bind mount within one file system; see statx(2).
pub(super) fn is_mount_point(path: &Path) -> bool {
    statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty())
        .is_ok_and(|found| found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

/// Whether `path` is a mount point, or a directory with one at any depth.
pub(super) fn has_mount_point(path: &Path) -> bool {
    let is_dir = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    let mut dirs = fs::read_dir(path).into_iter().flatten().flatten().filter(is_dir);
    !path.is_symlink() && (is_mount_point(path) || dirs.any(|dir| has_mount_point(&dir.path())))
}

/// Removes a directory with all in it, except mount points and the directories that lead to them.
pub(super) fn remove_around(path: &Path) -> io::Result<()> {
    if !has_mount_point(path) {
        return fs::remove_dir_all(path);
    }
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            // It belongs to the file system, and to root.
            true if entry.file_name() == "lost+found" => {}
            true => remove_around(&entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    Ok(())
}
