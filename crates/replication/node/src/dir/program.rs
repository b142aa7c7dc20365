//! The program of this process, and the commands that it may execute; see [`smr_replica::programs`].

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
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

/// The words that start a program with the C library of this process; see ld.so(8).
#[must_use]
pub fn command_line(program: &Path) -> Vec<OsString> {
    let libraries = Path::new(LOADER).parent().expect("the path is absolute");
    let loader = is_loaded().then(|| [LOADER.into(), "--library-path".into(), libraries.into()]);
    loader.into_iter().flatten().chain([program.into()]).collect()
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
            let program = noted().map_or_else(|| digest(&this()), Ok)?;
            *PROGRAM.get_or_init(|| program)
        }
    };
    let right = if dir.join(ALL_FILE).exists() { Right::All } else { Right::Released };
    Ok(Running { program, right })
}

/// The digest of a program, in a file beside it. Replicas that start at the same time would all read the
/// whole program, while clients wait for them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Note {
    digest: Digest,
    /// Device, inode, size and time of the last change. They differ for every other file, and after each
    /// write.
    file: (u64, u64, u64, i64, i64),
}

impl Note {
    fn of(program: &Path, digest: Digest) -> io::Result<Note> {
        let found = fs::metadata(program)?;
        Ok(Note { digest, file: (found.dev(), found.ino(), found.len(), found.ctime(), found.ctime_nsec()) })
    }
}

/// The file with the note on `program`.
#[must_use]
pub fn note_file(program: &Path) -> PathBuf {
    program.with_added_extension("known")
}

/// Notes the digest of a program, in whose directory only its owner can write.
///
/// # Errors
/// An IO error. Replicas then compute the digest themselves.
pub fn note(program: &Path, digest: Digest) -> Result<(), FileError> {
    let path = note_file(program);
    let note = Note::of(program, digest).and_then(|note| {
        let mut file = nofollow().create(true).truncate(true).open(&path)?;
        file.write_all(&serde_json::to_vec(&note)?)
    });
    note.map_err(|error| FileError::io(&path, error))
}

/// The noted digest of this program. `None` if there is no note, or it is of another file.
fn noted() -> Option<Digest> {
    let bytes = fs::read(note_file(&fs::read_link(THIS).ok()?)).ok()?;
    let note: Note = serde_json::from_slice(&bytes).ok()?;
    (Note::of(Path::new(THIS), note.digest).ok()? == note).then_some(note.digest)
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
