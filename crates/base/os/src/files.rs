//! Files of a data directory: written whole or not at all, and secret ones readable by their owner only.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;
use serde::de::DeserializeOwned;

/// The users who may read a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Secrecy {
    /// All users who may enter the directory (mode 0644).
    Public,
    /// The owner (mode 0600).
    Secret,
}

impl Secrecy {
    #[doc(hidden)]
    pub fn mode(self) -> u32 {
        match self {
            Secrecy::Public => 0o644,
            Secrecy::Secret => 0o600,
        }
    }
}

/// Writes `bytes` to `path`. After a crash at any moment, the file has its old or its new contents.
///
/// # Errors
/// The IO error, with the path.
pub fn write_atomically(path: &Path, bytes: &[u8], secrecy: Secrecy) -> Result<(), FileError> {
    write_beside(path, bytes, secrecy, |temporary| {
        fs::rename(temporary, path)?;
        sync_names(path)
    })
}

/// Creates a secret file, whole or not at all. Returns false, and changes nothing, if the file exists.
///
/// # Errors
/// The IO error, with the path.
pub fn write_new_secret(path: &Path, bytes: &[u8]) -> Result<bool, FileError> {
    write_beside(path, bytes, Secrecy::Secret, |temporary| {
        // Unlike a rename, a hard link never replaces a file.
        let linked = fs::hard_link(temporary, path);
        fs::remove_file(temporary)?;
        match linked {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            linked => linked.and_then(|()| sync_names(path)).map(|()| true),
        }
    })
}

/// Gives the file `from` the name `to`, durably.
#[doc(hidden)]
pub fn rename(from: &Path, to: &Path) -> Result<(), FileError> {
    fs::rename(from, to).and_then(|()| sync_names(to)).map_err(|error| FileError::io(to, error))
}

/// Calls `replace` to put another file at `path`, and then overwrites the earlier one with zeros. If that one
/// has another name as well, for example in a backup, it stays.
#[doc(hidden)]
pub fn erasing(path: &Path, replace: impl FnOnce() -> Result<(), FileError>) -> Result<(), FileError> {
    // A file that is missing, read-only or a symbolic link is only replaced.
    let earlier = nofollow().open(path).ok();
    replace()?;
    let overwrite = |mut file: File| {
        let found = file.metadata()?;
        let length = if found.nlink() == 0 { found.len() } else { 0 };
        io::copy(&mut io::repeat(0).take(length), &mut file)?;
        file.sync_all()
    };
    earlier.map_or(Ok(()), overwrite).map_err(|error| FileError::io(path, error))
}

/// Writes a temporary file beside `path`. Then `place` gives it its name.
fn write_beside<T>(
    path: &Path,
    bytes: &[u8],
    secrecy: Secrecy,
    place: impl FnOnce(&Path) -> io::Result<T>,
) -> Result<T, FileError> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.tmp", std::process::id()));
    let temporary = path.with_file_name(name);
    let write = || {
        // A file that an earlier process with this id left may have a looser mode.
        match fs::remove_file(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let mut options = OpenOptions::new();
        let mut file = options.write(true).create_new(true).mode(secrecy.mode()).open(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        place(&temporary)
    };
    write().map_err(|error| {
        let _ = fs::remove_file(&temporary);
        FileError::io(path, error)
    })
}

/// Syncs the directory of `path`, so that the names in it are durable.
#[doc(hidden)]
pub fn sync_names(path: &Path) -> io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
}

/// Options that open a file for writing, and create it with mode 0600. They do not follow a symbolic link,
/// which could lead to any other file of this user.
#[must_use]
pub fn nofollow() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).mode(Secrecy::Secret.mode()).custom_flags(OFlags::NOFOLLOW.bits().cast_signed());
    options
}

/// Opens a file to append to it, and creates it with mode 0600. Follows a symbolic link only if it belongs
/// to this user or to root.
///
/// # Errors
/// [`FileError::Owner`], or an IO error.
pub fn append(path: &Path) -> Result<File, FileError> {
    match nofollow().create(true).append(true).open(path) {
        Err(error) if error.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => {}
        opened => return opened.map_err(|error| FileError::io(path, error)),
    }
    let link = fs::symlink_metadata(path).map_err(|error| FileError::io(path, error))?;
    check_owner_or_root(path, &link)?;
    let mut options = OpenOptions::new();
    let opened = options.create(true).append(true).mode(Secrecy::Secret.mode()).open(path);
    opened.map_err(|error| FileError::io(path, error))
}

/// Whether an IO error means that the file or its disk is missing.
#[must_use]
pub fn is_gone(error: &io::Error) -> bool {
    let lost =
        [Errno::IO, Errno::STALE, Errno::NXIO, Errno::NODEV, Errno::NOTCONN, Errno::LOOP, Errno::NOTDIR];
    error.kind() == io::ErrorKind::NotFound
        || lost.iter().any(|lost| error.raw_os_error() == Some(lost.raw_os_error()))
}

/// Reads a file of at most `bytes_max` bytes; `None` if there is no such file.
///
/// # Errors
/// [`FileError::TooLarge`], or an IO error.
pub fn read(path: &Path, bytes_max: usize) -> Result<Option<Vec<u8>>, FileError> {
    open(path)?.map(|file| read_open(&file, path, bytes_max)).transpose()
}

/// Reads a file of JSON, of at most `bytes_max` bytes; `None` if there is no such file.
///
/// # Errors
/// [`FileError::Malformed`], and those of [`read`].
pub fn read_json<T: DeserializeOwned>(path: &Path, bytes_max: usize) -> Result<Option<T>, FileError> {
    read(path, bytes_max)?.map(|bytes| parse_json(path, &bytes)).transpose()
}

/// Parses `bytes`, the contents of the file at `path`.
#[doc(hidden)]
pub fn parse_json<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<T, FileError> {
    serde_json::from_slice(bytes).map_err(|error| FileError::malformed(path, &error))
}

/// Opens a file for reading; `None` if there is no such file.
///
/// # Errors
/// An IO error.
pub fn open(path: &Path) -> Result<Option<File>, FileError> {
    // Otherwise opening a named pipe blocks until it has a writer.
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    match OpenOptions::new().read(true).custom_flags(flags).open(path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(FileError::io(path, error)),
    }
}

/// As [`read`], but refuses a file that other users may read or write.
///
/// # Errors
/// [`FileError::Exposed`], and those of [`read`].
pub fn read_secret(path: &Path, bytes_max: usize) -> Result<Option<Vec<u8>>, FileError> {
    let Some(file) = open(path)? else { return Ok(None) };
    check_secret(&file, path)?;
    read_open(&file, path, bytes_max).map(Some)
}

/// Checks that only its owner may read and write the file that was opened at `path`. The owner is this user
/// or root, and any user where root reads. The check is on the open file, so the file cannot be exchanged
/// between check and read.
///
/// # Errors
/// [`FileError::Exposed`], [`FileError::Owner`], or an IO error.
pub fn check_secret(file: &File, path: &Path) -> Result<(), FileError> {
    let metadata = file.metadata().map_err(|error| FileError::io(path, error))?;
    check_reader(path, &metadata)?;
    check_mode(path, &metadata, "600")
}

/// Creates a directory with mode 0700 and its parents, or checks that only its owner may enter it.
///
/// # Errors
/// [`FileError::Exposed`], [`FileError::Owner`], or an IO error.
pub fn private_dir(path: &Path) -> Result<(), FileError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(|e| FileError::io(path, e))?;
    let metadata = found(path)?.ok_or_else(|| FileError::io(path, io::ErrorKind::NotFound.into()))?;
    check_owner(path, &metadata)?;
    check_mode(path, &metadata, "700")
}

/// Checks that root does not change a directory of another user, whose processes could not use the new files.
///
/// # Errors
/// [`FileError::Owner`].
pub fn check_root(path: &Path) -> Result<(), FileError> {
    let found = [fs::symlink_metadata(path), fs::metadata(path)];
    let is_root = rustix::process::geteuid().is_root();
    found.iter().flatten().filter(|_| is_root).try_for_each(|found| check_owner(path, found))
}

/// Checks that only this user may write to a directory, if it exists. Root may read the directories of all
/// users.
///
/// # Errors
/// [`FileError::Writable`], [`FileError::Owner`], or an IO error.
pub fn check_writers(path: &Path) -> Result<(), FileError> {
    check_directory(path, |_| false)
}

/// As [`check_writers`], but other users may write to a sticky directory such as `/tmp`, where they cannot
/// replace entries of this user. Each entry needs a check of its own.
///
/// # Errors
/// The same.
pub fn check_writers_or_sticky(path: &Path) -> Result<(), FileError> {
    check_directory(path, |mode| mode & STICKY != 0)
}

/// Mode bit of a directory in which only the owner of an entry may remove or rename it.
const STICKY: u32 = 0o1000;

fn check_directory(path: &Path, may_be_shared: impl Fn(u32) -> bool) -> Result<(), FileError> {
    let Some(metadata) = found(path)? else { return Ok(()) };
    check_reader(path, &metadata)?;
    let is_private = metadata.mode() & 0o022 == 0 || may_be_shared(metadata.mode());
    if is_private { Ok(()) } else { Err(FileError::Writable { path: path.to_owned() }) }
}

/// Metadata of the file or directory at `path`, if it exists. A symbolic link must belong to this user or
/// root.
fn found(path: &Path) -> Result<Option<Metadata>, FileError> {
    let look = |found: io::Result<Metadata>| match found {
        Err(error) if is_gone(&error) => Ok(None),
        found => found.map(Some).map_err(|error| FileError::io(path, error)),
    };
    if let Some(link) = look(fs::symlink_metadata(path))?.filter(Metadata::is_symlink) {
        check_reader(path, &link)?;
    }
    look(fs::metadata(path))
}

/// Whether `path` still names the open file.
///
/// # Errors
/// An IO error.
pub fn is_at(file: &File, path: &Path) -> Result<bool, FileError> {
    let opened = file.metadata().map_err(|error| FileError::io(path, error))?;
    match fs::metadata(path) {
        Ok(named) => Ok((named.dev(), named.ino()) == (opened.dev(), opened.ino())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(FileError::io(path, error)),
    }
}

/// Why a file could not be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("{path}: {error}{}", remedy(error))]
    Io {
        path: PathBuf,
        #[source]
        error: io::Error,
    },
    #[error(
        "{path} is damaged, or another version of this program wrote it: {error}. Restore the file, or use that version"
    )]
    Malformed { path: PathBuf, error: String },
    #[error("{path} has more than {bytes_max} bytes, so it is damaged or another file: restore it")]
    TooLarge { path: PathBuf, bytes_max: usize },
    #[error(
        "other users may access {path}: run `chmod {wanted} {path}`, and treat its contents as known to them"
    )]
    Exposed { path: PathBuf, wanted: &'static str },
    #[error("other users may write to {path}: run `chmod go-w {path}`, and check what they changed in it")]
    Writable { path: PathBuf },
    #[error("{path} belongs to user {owner}, but this program runs as user {user}: {}", owner_remedy(path, *owner, *user))]
    Owner { path: PathBuf, owner: u32, user: u32 },
    #[error("another process uses {path}: stop it first, because each replica runs only once")]
    InUse { path: PathBuf },
}

/// The remedy for an IO error, if one is known.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        _ if error.raw_os_error() == Some(Errno::LOOP.raw_os_error()) => {
            ". It is a symbolic link, which this program does not follow here: remove the link"
        }
        io::ErrorKind::StorageFull => ". Make room on that disk, and try again",
        io::ErrorKind::QuotaExceeded => {
            ". Remove files of this user, or have the quota raised, and try again"
        }
        _ => "",
    }
}

/// Root must not take over the files of another user, whose processes could not use them any more.
fn owner_remedy(path: &Path, owner: u32, user: u32) -> String {
    match user {
        0 => format!("run it as that user, with `sudo -E -u '#{owner}'` before the command"),
        _ => format!(
            "run it as that user, or, if you know all that is in it, `chown -R {user} {}`",
            path.display()
        ),
    }
}

impl FileError {
    #[must_use]
    pub fn io(path: &Path, error: io::Error) -> FileError {
        FileError::Io { path: path.to_owned(), error }
    }

    #[doc(hidden)]
    pub fn malformed(path: &Path, error: &impl ToString) -> FileError {
        FileError::Malformed { path: path.to_owned(), error: error.to_string() }
    }
}

fn check_mode(path: &Path, metadata: &Metadata, wanted: &'static str) -> Result<(), FileError> {
    if metadata.mode() & 0o077 == 0 {
        Ok(())
    } else {
        Err(FileError::Exposed { path: path.to_owned(), wanted })
    }
}

/// Root reads the files of all users.
fn check_reader(path: &Path, metadata: &Metadata) -> Result<(), FileError> {
    if rustix::process::geteuid().is_root() { Ok(()) } else { check_owner_or_root(path, metadata) }
}

/// Root has all rights anyway, and owns the volumes of many containers.
fn check_owner_or_root(path: &Path, metadata: &Metadata) -> Result<(), FileError> {
    if metadata.uid() == 0 { Ok(()) } else { check_owner(path, metadata) }
}

fn check_owner(path: &Path, metadata: &Metadata) -> Result<(), FileError> {
    let (owner, user) = (metadata.uid(), rustix::process::geteuid().as_raw());
    if owner == user { Ok(()) } else { Err(FileError::Owner { path: path.to_owned(), owner, user }) }
}

#[doc(hidden)]
pub fn read_open(file: &File, path: &Path, bytes_max: usize) -> Result<Vec<u8>, FileError> {
    let mut bytes = Vec::new();
    let read = file.take(bytes_max as u64 + 1).read_to_end(&mut bytes);
    read.map_err(|error| FileError::io(path, error))?;
    if bytes.len() > bytes_max {
        return Err(FileError::TooLarge { path: path.to_owned(), bytes_max });
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_file_is_replaced_whole_and_leaves_nothing_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        write_atomically(&path, b"one", Secrecy::Public).unwrap();
        write_atomically(&path, b"two", Secrecy::Secret).unwrap();
        assert_eq!(read_secret(&path, 3).unwrap().unwrap(), b"two");
        assert!(matches!(read(&path, 2), Err(FileError::TooLarge { .. })));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert!(read(&dir.path().join("b"), 9).unwrap().is_none());
    }

    #[test]
    fn a_secret_that_others_may_read_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        write_atomically(&path, b"one", Secrecy::Secret).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
        let error = read_secret(&path, 3).unwrap_err().to_string();
        assert!(error.contains("chmod 600"), "{error}");
    }

    #[test]
    fn a_new_secret_replaces_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a");
        assert!(write_new_secret(&path, b"one").unwrap());
        assert!(!write_new_secret(&path, b"two").unwrap());
        assert_eq!(read_secret(&path, 3).unwrap().unwrap(), b"one");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_link_is_not_followed_for_writing_and_a_pipe_does_not_block_a_reader() {
        let dir = tempfile::tempdir().unwrap();
        let (private, link) = (dir.path().join("private"), dir.path().join("link"));
        fs::write(&private, "kept").unwrap();
        std::os::unix::fs::symlink(&private, &link).unwrap();
        let error = nofollow().create(true).open(&link).map_err(|error| FileError::io(&link, error));
        assert!(error.unwrap_err().to_string().contains("remove the link"));
        let pipe = dir.path().join("pipe");
        rustix::fs::mkfifoat(rustix::fs::CWD, &pipe, 0o600.into()).unwrap();
        assert_eq!(read(&pipe, 9).unwrap().unwrap(), b"");
    }

    #[test]
    fn a_directory_that_others_write_to_has_to_be_sticky() {
        let dir = tempfile::tempdir().unwrap();
        let checked = |mode| {
            fs::set_permissions(dir.path(), fs::Permissions::from_mode(mode)).unwrap();
            (check_writers_or_sticky(dir.path()).is_ok(), check_writers(dir.path()).is_ok())
        };
        assert_eq!(
            [0o755, 0o1777, 0o777, 0o775].map(checked),
            [(true, true), (true, false), (false, false), (false, false)]
        );
    }

    #[test]
    fn files_of_another_user_are_refused_with_the_command_that_helps() {
        let dir = tempfile::tempdir().unwrap();
        // The umask may let the group write.
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o755)).unwrap();
        // Only root may give a directory away, and only root owns the other one.
        let is_given = std::os::unix::fs::chown(dir.path(), Some(1), None).is_ok();
        let error = private_dir(if is_given { dir.path() } else { Path::new("/") }).unwrap_err().to_string();
        let help = if is_given { "`sudo -E -u '#1'`" } else { "chown -R" };
        assert!(error.contains("belongs to user") && error.contains(help), "{error}");
        if is_given {
            assert!(check_writers(dir.path()).is_ok(), "root reads");
            assert!(matches!(check_root(dir.path()), Err(FileError::Owner { .. })));
        }
    }

    #[test]
    fn a_link_of_this_user_is_followed_to_append_and_an_error_names_its_path() {
        let dir = tempfile::tempdir().unwrap();
        let (target, link) = (dir.path().join("target"), dir.path().join("link"));
        std::os::unix::fs::symlink(&target, &link).unwrap();
        for line in [b"one", b"two"] {
            append(&link).unwrap().write_all(line).unwrap();
        }
        assert_eq!(fs::read(&target).unwrap(), b"onetwo");
        fs::remove_file(&link).unwrap();
        std::os::unix::fs::symlink(dir.path().join("no/such/file"), &link).unwrap();
        assert!(append(&link).unwrap_err().to_string().contains(&link.display().to_string()));
        if std::os::unix::fs::lchown(&link, Some(1), None).is_ok() {
            assert!(matches!(append(&link), Err(FileError::Owner { .. })));
        }
    }

    #[test]
    fn a_directory_whose_disk_cannot_be_read_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("loop");
        std::os::unix::fs::symlink(&path, &path).unwrap();
        check_writers(&path).unwrap();
        assert!([Errno::IO, Errno::STALE].into_iter().all(|lost| is_gone(&lost.into())));
        assert!(!is_gone(&io::ErrorKind::PermissionDenied.into()));
    }

    #[test]
    fn a_directory_that_others_may_enter_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b");
        private_dir(&path).unwrap();
        private_dir(&path).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(matches!(private_dir(&path), Err(FileError::Exposed { .. })));
    }
}
