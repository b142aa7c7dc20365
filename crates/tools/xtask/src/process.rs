//! Runs other programs, and reads and writes files, with errors that name them.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::{env, fs, io};

use serde::de::DeserializeOwned;

/// Reasons why a measurement cannot be made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Trouble {
    #[error("{0}: {1}")]
    File(PathBuf, io::Error),
    #[error("`{0}` does not start: {1}; check that it is installed")]
    Start(String, io::Error),
    #[error("`{command}` failed: {said}")]
    Failed { command: String, said: String },
    #[error("{place} lacks {expected}")]
    Lacks { place: String, expected: String },
}

impl Trouble {
    pub(crate) fn start(command: &Command, error: io::Error) -> Trouble {
        Trouble::Start(command.get_program().display().to_string(), error)
    }

    pub(crate) fn not_installed(name: &str, package: &str) -> Trouble {
        let expected = format!("{name}; `apt-get install {package}` installs it");
        Trouble::Lacks { place: "this machine".to_owned(), expected }
    }
}

/// Cargo, in the root of the repository.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new(env!("CARGO"));
    // Build scripts watch these variables, which describe xtask here. Their crates would be built again.
    let is_own = |name: &String| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
    for name in env::vars_os().filter_map(|(name, _)| name.into_string().ok()).filter(is_own) {
        cargo.env_remove(name);
    }
    cargo.current_dir(crate::root());
    cargo
}

/// Runs a program to its end. Returns what it printed.
pub(crate) fn output(command: &mut Command) -> Result<String, Trouble> {
    let output = command.output().map_err(|error| Trouble::start(command, error))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = if output.stderr.is_empty() { &output.stdout } else { &output.stderr };
    let said = format!("{}\n{}", output.status, String::from_utf8_lossy(said).trim_end());
    Err(Trouble::Failed { command: format!("{command:?}"), said })
}

/// Runs a program to its end, and parses what it printed.
pub(crate) fn json<T: DeserializeOwned>(command: &mut Command) -> Result<T, Trouble> {
    serde_json::from_str(&output(command)?).map_err(|error| Trouble::Lacks {
        place: format!("the output of `{command:?}`"),
        expected: format!("the expected JSON: {error}"),
    })
}

pub(crate) fn read(path: impl AsRef<Path>) -> Result<String, Trouble> {
    fs::read_to_string(&path).map_err(|error| Trouble::File(path.as_ref().into(), error))
}

/// Writes a file, and creates its folder if needed.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), Trouble> {
    let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
    folder.and_then(|()| fs::write(path, text)).map_err(|error| Trouble::File(path.into(), error))
}

/// A folder below the build output that is removed with this value. `/tmp` may be in memory, where a sync
/// costs nothing.
pub(crate) struct Scratch(pub(crate) PathBuf);

impl Scratch {
    pub(crate) fn new(name: &str) -> Result<Scratch, Trouble> {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        let path = crate::target().join(format!("bench/{name}-{}-{number}", std::process::id()));
        let made = fs::create_dir_all(&path).and_then(|()| path.canonicalize());
        made.map(Scratch).map_err(|error| Trouble::File(path, error))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A process that ends with this value.
pub(crate) struct Running(pub(crate) Child);

impl Running {
    pub(crate) fn start(command: &mut Command, folder: &Path) -> Result<Running, Trouble> {
        let child = command.current_dir(folder).stdin(Stdio::piped()).stderr(log(folder)?).spawn();
        child.map(Running).map_err(|error| Trouble::start(command, error))
    }

    pub(crate) fn is_alive(&mut self) -> bool {
        matches!(self.0.try_wait(), Ok(None))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// Opens the file `log` in a folder for appending.
pub(crate) fn log(folder: &Path) -> Result<fs::File, Trouble> {
    let path = folder.join("log");
    fs::File::options().create(true).append(true).open(&path).map_err(|error| Trouble::File(path, error))
}
