//! Tries a program on a copy of a service's state, before the service changes to it; see
//! [`smr_app::host::release`]. `up` calls the programs with the directory of a replica, which may run:
//!
//! ```text
//!   next rehearse DIR                      tries the newest state on disk, or exits with MUST_REVERSE; then
//!   current rehearse DIR --reverse NAME    writes that state without the migrations from NAME on to a file
//!   next rehearse DIR --reversed           tries the state in that file, and deletes it
//! ```

mod findings;

use std::ffi::OsString;
use std::fs;
use std::io::{Write, stderr, stdout};
use std::num::NonZeroUsize;
use std::panic;
use std::path::Path;
use std::process::{ExitCode, exit};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, OnceLock};
use std::thread::available_parallelism;
use std::time::Duration;

use smr_app::host::HostState;
use smr_app::host::release::{self, Driven, StateCopy};
use smr_app::{AnyHost, HostEvent};
use smr_transport::untrusted::one_line;
use smr_uds::Workers;

use crate::clock::clock;
use crate::dir::initial_state::{read_chunks, write_chunks};
use crate::process::core_dumps;
use crate::process::serve::{GENESIS_FILE, NodeError, read_genesis};
use crate::run::applications::Applications;
use crate::store::read_only::read_newest_state;
use crate::store::recovery::DiskError;
pub use findings::Findings;

/// The first argument.
pub const VERB: &str = "rehearse";

/// Exit code if the replica has no state on disk that could be tried.
pub const NO_STATE: u8 = 3;

/// Exit code if the program is an earlier version. The last line on standard output names the oldest
/// migration that the current program has to reverse.
pub const MUST_REVERSE: u8 = 4;

/// Has the current program reverse the migration in the next argument, and the later ones.
pub const REVERSE: &str = "--reverse";

/// Has the next program try the result of [`REVERSE`].
pub const REVERSED: &str = "--reversed";

/// The file with that result, in the directory of the replica.
pub const REVERSED_FILE: &str = "reversed.state";

/// A line on standard output, whenever migrations have made progress.
pub const MIGRATING: &str = "smrcloud: migrating";

/// Whether the copy is restored, and commands run on it. A migration reports its own panic, with the key.
static RUNS_COMMANDS: AtomicBool = AtomicBool::new(false);

/// The first panic before that. A restore that panics reports no message.
static PANIC: OnceLock<String> = OnceLock::new();

pub(super) const FAILED: u8 = 1;

pub(super) const USAGE: u8 = 2;

/// Pause between looks whether the commands wait for a fill marker.
const LOOK: Duration = Duration::from_millis(5);

/// Runs the command with the arguments after [`VERB`]. It returns 0 if the program can continue, and
/// otherwise writes the reason to standard error.
pub fn run(arguments: impl IntoIterator<Item = OsString>, applications: &Applications) -> ExitCode {
    run_with(arguments, |_| Ok(applications.clone()))
}

/// As [`run`], for an application that has to be started first. `start` gets the directory of the replica, if
/// that has a state.
pub fn run_with(
    arguments: impl IntoIterator<Item = OsString>,
    start: impl FnOnce(&Path) -> Result<Applications, NodeError>,
) -> ExitCode {
    let arguments: Vec<OsString> = arguments.into_iter().collect();
    let (dir, stage) = match &arguments[..] {
        [dir] => (dir, Stage::First),
        [dir, flag, name] if flag == REVERSE => (dir, Stage::Reverse(name.to_string_lossy().into_owned())),
        [dir, flag] if flag == REVERSED => (dir, Stage::Reversed),
        _ => return ended(USAGE, "name the directory of a replica"),
    };
    // The memory contains the data of clients.
    let _ = core_dumps::forbid();
    // A panic of a timed command has no other effect that the host reports.
    panic::set_hook(Box::new(|panic| {
        ended(FAILED, &panic.to_string());
        PANIC.get_or_init(|| panic.to_string());
        if RUNS_COMMANDS.load(Ordering::Relaxed) {
            exit(FAILED.into());
        }
    }));
    match rehearse(Path::new(dir), stage, start) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::NoState(why)) => ended(NO_STATE, &why),
        Err(Failure::Program(why)) => ended(FAILED, &why),
        Err(Failure::MustReverse(migration)) => {
            let _ = writeln!(stdout(), "\n{migration}");
            ended(
                MUST_REVERSE,
                &format!("it does not have migration `{migration}`, which has changed the state"),
            )
        }
    }
}

/// Writes the reason to standard error, and returns the exit code.
pub(super) fn ended(code: u8, why: &str) -> ExitCode {
    let _ = writeln!(stderr(), "{}", one_line(why));
    ExitCode::from(code)
}

enum Failure {
    /// The disk has no state that could be tried.
    NoState(String),
    /// The program cannot continue with the state.
    Program(String),
    /// It can only continue with the state before this migration.
    MustReverse(String),
}

enum Stage {
    First,
    Reverse(String),
    Reversed,
}

fn rehearse(
    dir: &Path,
    stage: Stage,
    start: impl FnOnce(&Path) -> Result<Applications, NodeError>,
) -> Result<(), Failure> {
    let no_state = |error: &dyn ToString| Failure::NoState(error.to_string());
    let program = |error: &dyn ToString| Failure::Program(error.to_string());
    let genesis = read_genesis(&dir.join(GENESIS_FILE)).map_err(|error| no_state(&error))?;
    let genesis = genesis.ok_or_else(|| no_state(&"the replica belongs to no service yet"))?;
    let (certificate, state) = match read_newest_state(dir, &genesis) {
        Ok(found) => found.ok_or_else(|| no_state(&"there is no checkpoint on disk yet"))?,
        Err(error @ DiskError::Foreign { .. }) => return Err(program(&error)),
        Err(error) => return Err(no_state(&error)),
    };
    let (system, chunks) = state.read(&genesis).map_err(|error| program(&error))?;
    let applications = start(dir).map_err(|error| program(&error))?;
    let (sender, events) = channel();
    let sink = Arc::new(move |event| drop(sender.send(event)));
    let config = genesis.host_config_for(&system.configurations.current().scheduling);
    let host = applications.start(&genesis.application, config, sink);
    let host = host.ok_or_else(|| program(&format!("it has no application `{}`", genesis.application)))?;
    let host = host.map_err(|error| program(&error))?;
    let cores = available_parallelism().unwrap_or(NonZeroUsize::MIN);
    let _workers = Workers::start(host.scheduler(), cores).map_err(|error| no_state(&error))?;
    let (slot, time, seed) = (certificate.checkpoint.slot, system.time.max(clock()), system.history);
    let mut copy = StateCopy { slot, chunks, time, seed, json_numbers: system.version.json_numbers() };
    let (mut tried, file) = (Tried { host: &*host, events, batches: 0 }, dir.join(REVERSED_FILE));
    match stage {
        Stage::First => {
            let first = release::first_to_reverse(&*host, &copy.chunks).map_err(Failure::Program)?;
            first.map_or(Ok(()), |first| Err(Failure::MustReverse(first)))?;
        }
        Stage::Reverse(first) => {
            let reversed = release::reverse(&mut tried, &copy, &first).map_err(Failure::Program)?;
            return write_chunks(&file, &reversed).map_err(|error| program(&error));
        }
        Stage::Reversed => {
            let reversed = read_chunks(&file).map_err(|error| program(&error))?;
            let _ = fs::remove_file(&file);
            release::check_reversed(&*host, &copy.chunks, &reversed).map_err(Failure::Program)?;
            copy.chunks = reversed;
        }
    }
    release::rehearse(&mut Rehearsing(tried, &copy), &copy).map_err(|why| {
        let panic = PANIC.get().filter(|_| host.migration_progress().failure.is_none());
        Failure::Program(panic.cloned().unwrap_or(why))
    })
}

/// A host with threads.
struct Tried<'a> {
    host: &'a dyn AnyHost,
    events: Receiver<HostEvent>,
    /// Batches of migrations at the last look.
    batches: u64,
}

impl Driven for Tried<'_> {
    fn host(&self) -> &dyn AnyHost {
        self.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        loop {
            match self.events.recv_timeout(LOOK) {
                Ok(event) => return Ok(Some(event)),
                Err(RecvTimeoutError::Timeout) if self.host.scheduler().is_starving() => return Ok(None),
                Err(RecvTimeoutError::Timeout) => {}
                Err(error) => return Err(error.to_string()),
            }
            let batches = self.host.migration_progress().batches;
            if std::mem::replace(&mut self.batches, batches) < batches {
                let _ = writeln!(stdout(), "\n{MIGRATING}");
            }
        }
    }
}

/// The host of the next program, and the copy that it tries. A panic of its commands ends the process.
struct Rehearsing<'a>(Tried<'a>, &'a StateCopy);

impl Rehearsing<'_> {
    fn print_findings(&self) {
        if let (Some(state), Ok((_, chunks))) = (self.0.host.containers(), HostState::read(&self.1.chunks)) {
            let _ = write!(stdout(), "\n{}", Findings::of(state, chunks));
        }
    }
}

impl Driven for Rehearsing<'_> {
    fn host(&self) -> &dyn AnyHost {
        self.0.host
    }

    fn event(&mut self) -> Result<Option<HostEvent>, String> {
        let event = self.0.event()?;
        if matches!(event, Some(HostEvent::Restored { result: Ok(()), .. })) {
            self.print_findings();
        }
        RUNS_COMMANDS.fetch_or(matches!(event, Some(HostEvent::Restored { .. })), Ordering::Relaxed);
        Ok(event)
    }
}
