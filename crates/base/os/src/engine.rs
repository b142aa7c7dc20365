//! Starts programs that name their *engine*, the `smrcloud` that runs them, instead of containing it.
//!
//! ```text
//!   DIR/PACK     #!/dev/null engine DIGEST, and then the application
//!   DIR/DIGEST   the engine, which is started as `DIGEST --pack DIR/PACK ARGUMENTS`
//! ```
//!
//! Every other file is its own engine.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{self, Path, PathBuf};
use std::process::Command;

/// The first argument of an engine. The pack follows it.
pub const FLAG: &str = "--pack";

/// The system refuses this interpreter. Without one, `execvp` would give the application's files to a shell.
const PREFIX: &str = "#!/dev/null engine ";

const DIGITS: usize = 64;

const HEADER_BYTES: usize = PREFIX.len() + DIGITS + 1;

/// The first line of a pack whose engine has this digest.
pub fn header(digest: impl std::fmt::Display) -> String {
    format!("{PREFIX}{digest}\n")
}

/// The place of the engine that `program` names. `None` if it names none, or cannot be read.
pub fn of(program: &Path) -> Option<PathBuf> {
    let mut header = [0; HEADER_BYTES];
    File::open(program).ok()?.read_exact(&mut header).ok()?;
    let digest = str::from_utf8(&header).ok()?.strip_prefix(PREFIX)?.strip_suffix('\n')?;
    digest.bytes().all(|digit| digit.is_ascii_hexdigit()).then(|| program.with_file_name(digest))
}

/// The words that start `program`. Those of a pack hold in any working directory.
pub fn words(program: &Path) -> Vec<OsString> {
    let pack = path::absolute(program).unwrap_or_else(|_| program.to_owned());
    of(&pack).map_or_else(|| vec![program.into()], |engine| vec![engine.into(), FLAG.into(), pack.into()])
}

pub fn command(program: &Path) -> Command {
    let words = words(program);
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    command
}

/// The bytes of one executable that runs like `program`, for a machine that lacks its engine.
///
/// # Errors
/// The program or its engine cannot be opened.
pub fn self_contained(program: &Path) -> io::Result<Box<dyn Read + Send>> {
    let mut file = File::open(program)?;
    let Some(engine) = of(program) else { return Ok(Box::new(file)) };
    file.seek(SeekFrom::Start(HEADER_BYTES as u64))?;
    Ok(Box::new(File::open(engine)?.chain(file)))
}

/// Gives the engine in `from` the further name `to`, unless that exists. A link cannot lead to another file
/// system or to the file of another user, so it may become a copy.
///
/// # Errors
/// An IO error. A part of an engine never gets its name.
pub fn share(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() || fs::hard_link(from, to).is_ok() {
        return Ok(());
    }
    let copy = tempfile::NamedTempFile::new_in(to.parent().unwrap_or(to))?.into_temp_path();
    fs::copy(from, &copy)?;
    File::open(&copy)?.sync_all()?;
    Ok(copy.persist(to)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pack_starts_with_the_engine_beside_it_and_any_other_file_by_itself() {
        let (dir, digest) = (tempfile::tempdir().unwrap(), "a".repeat(DIGITS));
        let (engine, pack) = (dir.path().join(&digest), dir.path().join("pack"));
        fs::write(&engine, "engine ").unwrap();
        fs::write(&pack, header(&digest) + "application").unwrap();
        assert_eq!(words(&pack), [engine.as_os_str(), FLAG.as_ref(), pack.as_os_str()]);
        assert_eq!(words(&engine), [engine.as_os_str()]);
        let whole = |program| io::read_to_string(self_contained(program).unwrap()).unwrap();
        assert_eq!([whole(&pack), whole(&engine)], ["engine application", "engine "]);
    }

    #[test]
    fn a_pack_names_no_file_of_another_directory() {
        let pack = tempfile::NamedTempFile::new().unwrap();
        fs::write(&pack, header(format!("{}bin/bash", "/".repeat(DIGITS - 8)))).unwrap();
        assert_eq!(of(pack.path()), None);
    }
}
