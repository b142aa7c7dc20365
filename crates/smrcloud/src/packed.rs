//! The `main` of a [pack](smr_cloud::pack). It has the verbs of `smr_node::main`, for an application in a
//! process of its own.

mod container;

use std::cell::OnceCell;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;

use smr_cloud::pack::{Manifest, Pack, Scratch};
use smr_node::atomicity::{self, Declared};
use smr_node::trusted::inside;
use smr_node::{Applications, NodeError, entry, program, rehearsal, replay};
use smr_remote::{Launch, Remote, Transport};

use crate::output;

/// The verb by which a host starts each process of the application.
const LAUNCH: &str = "launch";

/// The folder with the files of the application, in the directory that a verb is given.
const FILES_DIR: &str = "application";

/// The same for a rehearsal, which runs beside the replica.
const REHEARSAL_DIR: &str = "rehearsal";

/// Runs the verb in the arguments. `None` if this executable is no pack.
pub(crate) fn main() -> Option<ExitCode> {
    let ran = match Pack::read(File::open(program::this()).ok()?) {
        Ok(pack) => Packed { pack: pack?, started: OnceCell::new() }.run(),
        Err(error) => Err(format!("cannot read the application in this executable: {error}")),
    };
    Some(ran.unwrap_or_else(|why| {
        output::to_stderr(&why);
        ExitCode::FAILURE
    }))
}

struct Packed {
    pack: Pack,
    /// The process ends before its files are removed.
    started: OnceCell<(Arc<Remote>, Scratch)>,
}

impl Packed {
    fn run(self) -> Result<ExitCode, String> {
        let mut arguments = std::env::args_os().skip(1).peekable();
        let verb = arguments.next().unwrap_or_default();
        let start = |dir: &Path| self.start(dir.join(FILES_DIR));
        match (verb.to_str(), arguments.peek().map(PathBuf::from)) {
            (Some("replica"), _) => Ok(self.replica(arguments)),
            (Some(inside::VERB), _) => Ok(inside::run(arguments)),
            (Some(rehearsal::VERB), _) => self.rehearse(arguments),
            (Some(replay::VERB), Some(dir)) => {
                Ok(replay::run(arguments, &start(&dir).map_err(|error| error.to_string())?))
            }
            (Some("name"), Some(dir)) => {
                let name: String = start(&dir).map_err(|error| error.to_string())?.names().collect();
                let is_atomic = self.started.get().is_some_and(|(remote, _)| remote.is_atomic());
                let is_asked = arguments.any(|flag| flag == atomicity::FLAG);
                let declared = if is_atomic && is_asked { Declared::Atomic } else { Declared::NotAtomic };
                Ok(output::print(&declared.answer(&name)).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
            }
            (Some(LAUNCH), None) => self.launch(),
            (Some(container::GUARD), Some(image)) => {
                container::guard(&image.to_string_lossy()).map_err(|error| error.to_string())?;
                Ok(ExitCode::SUCCESS)
            }
            _ => Err("This program has the application of a service. `smrcloud up` starts it.".to_owned()),
        }
    }

    fn replica(self, arguments: impl Iterator<Item = OsString>) -> ExitCode {
        let code = entry::replica_with(arguments, |dir| self.start(dir.join(FILES_DIR)));
        // The lock of the replica is free now, so the files may already be those of its next process.
        if let Some((_, files)) = self.started.into_inner() {
            files.keep();
        }
        code
    }

    fn rehearse(&self, arguments: impl Iterator<Item = OsString>) -> Result<ExitCode, String> {
        let code = rehearsal::run_with(arguments, |dir| self.start(dir.join(REHEARSAL_DIR)));
        self.started.get().map_or(Ok(()), |(remote, _)| remote.check_rehearsal()).map(|()| code)
    }

    /// Unpacks the application into `dir`, and starts it there.
    fn start(&self, dir: PathBuf) -> Result<Applications, NodeError> {
        let files = self.pack.unpack(dir)?;
        let transport = match self.pack.manifest {
            Manifest::Command { transport: smr_plan::Transport::Tcp, .. } => Transport::Tcp,
            Manifest::Command { .. } | Manifest::Image { .. } => Transport::Unix,
        };
        let mut command = program::command_line(&program::this());
        command.push(LAUNCH.into());
        let remote = Remote::start(Launch {
            command,
            dir: files.path().to_owned(),
            transport,
            builds: smr_remote::Builds::One,
        });
        let remote = Arc::new(remote.map_err(|error| NodeError::Application(error.to_string()))?);
        let (kept, _) = self.started.get_or_init(|| (remote.clone(), files));
        Ok(Applications::hosted(kept.name(), move |config, sink| remote.host(config, sink)))
    }

    /// Turns this process into the application. Returns only with an error.
    fn launch(&self) -> Result<ExitCode, String> {
        let mut command = match &self.pack.manifest {
            Manifest::Command { program, found_at, arguments, .. } => {
                // Another machine may have the interpreter elsewhere. An image may have a second one there.
                let is_there = |path: &&PathBuf| path.exists() && !program::is_loaded();
                let program = found_at.as_ref().filter(is_there).unwrap_or(program);
                let mut command = Command::new(program);
                // Python would keep what is printed from the log until a buffer is full.
                command.args(arguments).env("PYTHONUNBUFFERED", "1");
                command
            }
            Manifest::Image { contents } => {
                container::prepare(*contents).map_err(|error| error.to_string())?
            }
        };
        let error = command.exec();
        Err(format!("cannot run {}: {error}", command.get_program().display()))
    }
}
