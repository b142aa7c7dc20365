//! The program of this process, and the commands that it may execute; see [`smr_replica::programs`].

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::engine;
use smr_os::files::{FileError, Secrecy, is_gone, nofollow, write_atomically};
use smr_replica::programs::{Right, Running};

/// The file that this process runs, even if its name belongs to a later build by now.
const THIS: &str = "/proc/self/exe";

/// In a container from another's image, the loader of SMRCloud's own C library. Its libraries are beside it.
pub const LOADER: &str = "/smrcloud/loader";

/// In the directory of a replica, if it may execute all commands.
const ALL_FILE: &str = "executes-all";

/// Whether [`LOADER`] has started this process. The system then takes the loader for its executable.
#[must_use]
pub fn is_loaded() -> bool {
    fs::read_link(THIS).is_ok_and(|executable| executable == Path::new(LOADER))
}

/// The file that this process runs.
#[must_use]
pub fn this() -> PathBuf {
    std::env::args_os().next().filter(|_| is_loaded()).map_or_else(|| THIS.into(), PathBuf::from)
}

/// The pack that this process runs as an [engine](smr_os::engine).
fn pack() -> Option<PathBuf> {
    let mut words = std::env::args_os().skip(1);
    words.next().filter(|word| word == engine::FLAG).and(words.next()).map(PathBuf::from)
}

/// The file that the log names for this process: its pack, or else its executable.
#[must_use]
pub fn named() -> PathBuf {
    pack().unwrap_or_else(this)
}

/// Where the [named] file was when this process began.
#[must_use]
pub fn location() -> PathBuf {
    pack().or_else(|| fs::read_link(this()).ok()).unwrap_or_else(this)
}

/// The arguments of the [named] program.
pub fn arguments() -> impl Iterator<Item = OsString> {
    std::env::args_os().skip(if pack().is_some() { 3 } else { 1 })
}

/// The words that start a program with the C library of this process; see ld.so(8).
#[must_use]
pub fn command_line(program: &Path) -> Vec<OsString> {
    let libraries = Path::new(LOADER).parent().expect("the path is absolute");
    let loader = is_loaded().then(|| [LOADER.into(), "--library-path".into(), libraries.into()]);
    loader.into_iter().flatten().chain(engine::words(program)).collect()
}

/// The command for [`command_line`].
#[must_use]
pub fn command(program: &Path) -> Command {
    let words = command_line(program);
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    command
}

/// Gives the replica in `dir` this right from its next start on.
///
/// # Errors
/// An IO error.
pub fn give(dir: &Path, right: Right) -> Result<(), FileError> {
    let path = dir.join(ALL_FILE);
    match right {
        Right::All if path.exists() => Ok(()),
        Right::All => write_atomically(&path, b"", Secrecy::Public),
        Right::Released => match fs::remove_file(&path) {
            Err(error) if !is_gone(&error) => Err(FileError::io(&path, error)),
            _ => Ok(()),
        },
    }
}

/// This program, with the right of the replica in `dir`.
pub(crate) fn running(dir: &Path) -> Result<Running, FileError> {
    static PROGRAM: OnceLock<Digest> = OnceLock::new();
    let program = match PROGRAM.get() {
        Some(program) => *program,
        None => {
            let program = noted().map_or_else(|| digest(&named()), Ok)?;
            *PROGRAM.get_or_init(|| program)
        }
    };
    let right = if dir.join(ALL_FILE).exists() { Right::All } else { Right::Released };
    Ok(Running { program, right })
}

/// Differs for every other file, and after each write.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stamp {
    device: u64,
    inode: u64,
    bytes: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    /// # Errors
    /// There is no such file.
    pub fn of(program: &Path) -> Result<Stamp, FileError> {
        let found = fs::metadata(program).map_err(|error| FileError::io(program, error))?;
        Ok(Stamp {
            device: found.dev(),
            inode: found.ino(),
            bytes: found.len(),
            modified: (found.mtime(), found.mtime_nsec()),
            changed: (found.ctime(), found.ctime_nsec()),
        })
    }

    /// Each link to a file counts as a change. Only SMRCloud writes its copies, so their times of
    /// modification suffice.
    fn of_copy(program: &Path) -> Option<Stamp> {
        Stamp::of(program).ok().map(|stamp| Stamp { changed: (0, 0), ..stamp })
    }

    /// Notes the digest of the stamped file in `note`, in whose directory only its owner can write. After a
    /// failure, readers compute the digest themselves.
    pub fn note(self, digest: Digest, note: &Path) {
        let json = serde_json::to_vec(&(self, digest)).expect("plain data");
        let _ = nofollow().create(true).truncate(true).open(note).and_then(|mut file| file.write_all(&json));
    }

    /// The digest in `note`, unless that is about another file.
    #[must_use]
    pub fn noted(self, note: &Path) -> Option<Digest> {
        let (stamp, digest): (Stamp, Digest) = serde_json::from_slice(&fs::read(note).ok()?).ok()?;
        (stamp == self).then_some(digest)
    }
}

/// The file with the digest of `program`. Without it, replicas that start at the same time would all read the
/// whole program, while clients wait for them.
#[must_use]
pub fn note_file(program: &Path) -> PathBuf {
    program.with_added_extension("known")
}

/// Writes the [`note_file`] of a copy.
pub fn note(program: &Path, digest: Digest) {
    if let Some(stamp) = Stamp::of_copy(program) {
        stamp.note(digest, &note_file(program));
    }
}

fn noted() -> Option<Digest> {
    Stamp::of_copy(&named())?.noted(&note_file(&location()))
}

/// The digest of a file, as `sha256sum` prints it.
///
/// # Errors
/// The file cannot be read.
pub fn digest(path: &Path) -> Result<Digest, FileError> {
    let digest = || Digest::of_stream(File::open(path)?);
    digest().map_err(|error| FileError::io(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_known_by_its_file_and_executes_all_only_while_that_is_allowed() {
        let dir = tempfile::tempdir().unwrap();
        let this = Digest::plain(&[&fs::read(std::env::current_exe().unwrap()).unwrap()]);
        for right in [Right::Released, Right::All, Right::All, Right::Released] {
            give(dir.path(), right).unwrap();
            assert_eq!(running(dir.path()).unwrap(), Running { program: this, right });
        }
    }
}
