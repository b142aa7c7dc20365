//! The `main` of a [pack](smr_pack). It has the verbs of `smr_node::main`, for an application in a
//! process of its own.

mod container;
mod secrets;

use std::cell::OnceCell;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use smr_node::atomicity::{self, Declared};
use smr_node::trusted::inside;
use smr_node::{Applications, NodeError, comparison, entry, program, rehearsal, replay};
use smr_pack::confinement::{self, CannotConfine, Purpose};
use smr_pack::hiding::Hiding;
use smr_pack::{CommandLine, Manifest, PACKAGES_FLAG, Pack, TRIAL_VERB, Unpacked, WARNING, packages_of};
use smr_sdk_host::{Builds, Launch, Remote, Secret, Transport};
use smr_trial::NotStarted;

use crate::{output, trial_host};

/// The verb by which a host starts each process of the application. A warning for the log may follow it.
const LAUNCH: &str = "launch";

/// The variable by which that verb learns whether its host uses the secret of the service.
const HAS_SECRET: &str = "SMRCLOUD_HAS_SECRET";

/// The folder with the files of the application, in the directory that a verb is given.
const FILES_DIR: &str = "application";

/// Has such a folder for each application that a staged release starts.
const STAGED_DIR: &str = "staged";

/// The folder of a rehearsal, which runs beside the replica.
const REHEARSAL_DIR: &str = "rehearsal";

/// Runs the verb in the arguments. `None` if this process runs no pack.
pub(crate) fn main() -> Option<ExitCode> {
    let file = program::named();
    let ran = match File::open(&file).and_then(Pack::read) {
        Ok(pack) => Packed::new(pack?, file).run(),
        Err(error) => Err(format!("cannot read the application in {}: {error}", file.display())),
    };
    Some(ran.unwrap_or_else(|why| {
        output::to_stderr(&why);
        ExitCode::FAILURE
    }))
}

/// Where the packages are unpacked: where the arguments say, or else beside the programs of the service.
fn cache() -> Option<PathBuf> {
    let named = std::env::args_os().skip_while(|word| word != PACKAGES_FLAG).nth(1);
    named.map(PathBuf::from).or_else(|| packages_of(&program::location()))
}

struct Packed {
    pack: Pack,
    file: PathBuf,
    cache: Option<PathBuf>,
    /// The process ends before its files are removed.
    started: OnceCell<(Arc<Remote>, Unpacked)>,
}

impl Packed {
    fn new(pack: Pack, file: PathBuf) -> Packed {
        Packed { pack, file, cache: cache(), started: OnceCell::new() }
    }

    fn run(self) -> Result<ExitCode, String> {
        let mut arguments = program::arguments().peekable();
        let verb = arguments.next().unwrap_or_default();
        if self.pack.manifest.is_confined() {
            limit(&verb.to_string_lossy()).map_err(|error| error.to_string())?;
        }
        let start = |dir: &Path| self.start(dir.join(FILES_DIR));
        match (verb.to_str(), arguments.peek().map(PathBuf::from)) {
            (Some("replica"), _) => Ok(self.replica(arguments)),
            (Some(inside::VERB), _) => Ok(inside::run(arguments)),
            (Some(rehearsal::VERB), _) => self.rehearse(arguments),
            (Some(replay::VERB), Some(dir)) => {
                Ok(replay::run(arguments, &self.start_first(&dir).map_err(|error| error.to_string())?))
            }
            (Some(comparison::VERB), Some(dir)) => {
                Ok(comparison::run(arguments, &start(&dir).map_err(|error| error.to_string())?))
            }
            (Some(TRIAL_VERB), Some(dir)) => Ok(self.serve_trial(&dir)),
            (Some("name"), Some(dir)) => {
                let name: String = start(&dir).map_err(|error| error.to_string())?.names().collect();
                self.started.get().iter().flat_map(|(_, files)| &files.warning).for_each(|why| warn(why));
                if matches!(&self.pack.manifest, Manifest::Command(_)) && !self.pack.manifest.is_confined() {
                    Hiding::new().err().iter().for_each(|why| warn(&why.to_string()));
                }
                let remote = self.started.get().filter(|_| arguments.any(|flag| flag == atomicity::FLAG));
                let declared = remote.map(|(remote, _)| Declared {
                    is_atomic: remote.is_atomic(),
                    has_own_snapshot: remote.has_own_snapshot(),
                    ..Declared::PLAIN
                });
                let answer = declared.map_or_else(|| name.clone(), |declared| declared.answer(&name));
                Ok(output::print(&answer).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS))
            }
            (Some(LAUNCH), warning) => {
                warning.iter().for_each(|why| warn(&why.to_string_lossy()));
                self.launch()
            }
            (Some(container::GUARD), Some(image)) => {
                container::guard(&image.to_string_lossy(), arguments).map_err(|error| error.to_string())?;
                Ok(ExitCode::SUCCESS)
            }
            _ => Err("This program has the application of a service. `smrcloud up` starts it.".to_owned()),
        }
    }

    fn replica(self, arguments: impl Iterator<Item = OsString>) -> ExitCode {
        let code = entry::replica_with(arguments, |dir| self.start_first(dir));
        // The lock of the replica is free now, so the files may already be those of its next process.
        if let Some((_, files)) = self.started.into_inner() {
            files.dir.keep();
        }
        code
    }

    fn rehearse(&self, arguments: impl Iterator<Item = OsString>) -> Result<ExitCode, String> {
        let code = rehearsal::run_with(arguments, |dir| self.start(dir.join(REHEARSAL_DIR)));
        let Some((remote, _)) = self.started.get() else { return Ok(code) };
        rehearsal::Findings { absent_fields: remote.absent_fields(), ..rehearsal::Findings::default() }
            .print();
        remote.check_rehearsal().map(|()| code)
    }

    fn serve_trial(&self, dir: &Path) -> ExitCode {
        let mut kept = None;
        smr_trial::server::serve(|config, sink| {
            let (launch, files) =
                self.unpack(dir.join(std::process::id().to_string()), None).map_err(NotStarted::new)?;
            kept = Some(files);
            trial_host::start(launch, config, sink).map_err(trial_host::not_started)
        })
    }

    /// Unpacks the application into `dir`. Returns how it starts there.
    fn unpack(&self, dir: PathBuf, secret: Option<Secret>) -> Result<(Launch, Unpacked), NodeError> {
        let files = self.pack.unpack(dir, self.cache.as_deref())?;
        let transport = match self.pack.manifest.transport() {
            smr_plan::Transport::Tcp => Transport::Tcp,
            smr_plan::Transport::Unix => Transport::Unix,
        };
        let mut command = program::command_line(&self.file);
        command.extend([LAUNCH].into_iter().chain(files.warning.as_deref()).map(OsString::from));
        let builds = if self.pack.manifest.has_siblings() { Builds::Several } else { Builds::One };
        let replica = replica_dir().map(|dir| (secrets::REPLICA_DIR.to_owned(), dir.display().to_string()));
        let variables =
            replica.into_iter().chain([(HAS_SECRET.to_owned(), secret.is_some().to_string())]).collect();
        Ok((
            Launch { command, dir: files.dir.path().to_owned(), transport, builds, secret, variables },
            files,
        ))
    }

    /// Starts the application for a log, which may change to those of other packs.
    fn start_first(&self, dir: &Path) -> Result<Applications, NodeError> {
        let (staged, count) = (dir.join(STAGED_DIR), AtomicU32::new(0));
        // What an earlier process has left only takes up space.
        let _ = std::fs::remove_dir_all(&staged);
        let name = move || format!("{}-{}", std::process::id(), count.fetch_add(1, Ordering::Relaxed));
        Ok(self.start(dir.join(FILES_DIR))?.loading(move |file| load(file, staged.join(name()))))
    }

    fn start(&self, dir: PathBuf) -> Result<Applications, NodeError> {
        let (remote, files) = self.start_in(dir)?;
        let remote = Arc::new(remote);
        let (kept, _) = self.started.get_or_init(|| (remote.clone(), files));
        Ok(Applications::hosted(kept.name(), move |config, sink| remote.host(config, sink)))
    }

    /// Unpacks the application into `dir`, and starts it there.
    fn start_in(&self, dir: PathBuf) -> Result<(Remote, Unpacked), NodeError> {
        let (launch, files) = self.unpack(dir, self.pack.secret)?;
        let remote = match self.pack.manifest.is_confined() {
            true => Remote::with_notes(launch, smr_sdk_host::log_at_limited_rate),
            false => Remote::start(launch),
        };
        Ok((remote.map_err(|error| NodeError::Application(error.to_string()))?, files))
    }

    /// Turns this process into the application, or runs that in its sandbox.
    fn launch(&self) -> Result<ExitCode, String> {
        let secret = self.pack.secret.filter(|_| std::env::var(HAS_SECRET).is_ok_and(|it| it == "true"));
        let mut command = match &self.pack.manifest {
            Manifest::Command(line) if self.pack.manifest.is_confined() => {
                return confine(&line.with_variables(secret))
                    .map_err(|error| format!("cannot confine the application: {error}"));
            }
            Manifest::Command(line) => without_keys(&line.with_variables(secret), self.cache.as_deref())
                .map_err(|error| format!("cannot hide the keys from the application: {error}"))?,
            Manifest::Image(image) => container::prepare(image, secret).map_err(|error| error.to_string())?,
        };
        let error = command.exec();
        Err(format!("cannot run {}: {error}", command.get_program().display()))
    }
}

/// Starts the application of another pack in `dir`. Its files stay for as long as the result.
fn load(file: &Path, dir: PathBuf) -> Result<Applications, String> {
    let pack = Pack::open(file).map_err(|error| format!("cannot read {}: {error}", file.display()))?;
    let started =
        Arc::new(Packed::new(pack, file.to_owned()).start_in(dir).map_err(|error| error.to_string())?);
    let name = started.0.name().to_owned();
    Ok(Applications::hosted(&name, move |config, sink| started.0.host(config, sink)))
}

/// Limits this process if its verb starts an application.
fn limit(verb: &str) -> Result<(), CannotConfine> {
    let Some(purpose) = purpose_of(verb) else { return Ok(()) };
    let dir = match purpose {
        Purpose::Replica => replica_dir(),
        Purpose::Trial | Purpose::Replay => program::arguments().nth(1).map(PathBuf::from),
    };
    close_fds::set_fds_cloexec(crate::FIRST_OTHER_FILE, &[]);
    dir.map_or(Ok(()), |dir| confinement::limit_this_process(&dir, purpose))?;
    // The failure of a sandbox would look like one of the application.
    if verb == "name" { confinement::check() } else { Ok(()) }
}

/// The directory of the replica that this process is or rehearses for.
fn replica_dir() -> Option<PathBuf> {
    std::path::absolute(std::env::args_os().skip_while(|word| word != "--dir").nth(1)?).ok()
}

fn purpose_of(verb: &str) -> Option<Purpose> {
    match verb {
        // They are within the limits of their parent.
        LAUNCH | inside::VERB => None,
        "replica" => Some(Purpose::Replica),
        replay::VERB => Some(Purpose::Replay),
        _ => Some(Purpose::Trial),
    }
}

/// The command of an application without a sandbox. This thread can read no key afterwards.
fn without_keys(line: &CommandLine, cache: Option<&Path>) -> std::io::Result<Command> {
    let copy = std::env::current_dir()?;
    let mut command = line.command(&copy);
    match Hiding::new() {
        Ok(hiding) => hiding.apply(&secrets::all(cache), &copy, &mut command)?,
        Err(why) => warn(&why.to_string()),
    }
    Ok(command)
}

fn confine(line: &CommandLine) -> std::io::Result<ExitCode> {
    close_fds::set_fds_cloexec(crate::FIRST_OTHER_FILE, &[]);
    let code = line.sandbox(&std::env::current_dir()?)?.attach()?.code();
    Ok(code.and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

fn warn(why: &str) {
    output::to_stderr(&format!("{WARNING}{why}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_beside_a_replica_gets_no_more_memory_than_that() {
        assert_eq!([rehearsal::VERB, comparison::VERB].map(purpose_of), [Some(Purpose::Trial); 2]);
    }
}
