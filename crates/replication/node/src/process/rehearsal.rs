//! Tries a program on a copy of a service's state, before the service changes to it; see
//! [`smr_exec::host::release`]. `up` calls the programs with the directory of a replica, which may run:
//!
//! ```text
//!   next rehearse DIR                      tries the newest state on disk, or exits with MUST_REVERSE; then
//!   current rehearse DIR --reverse NAME    writes that state without the migrations from NAME on to a file
//!   next rehearse DIR --reversed           tries the state in that file, and deletes it
//! ```
//!
//! Conversions run in two processes, one after the other, and their results are compared. The first one
//! tries them [online](smr_exec::host::swap). A reversal also reports the values that do not survive a round
//! trip.

mod findings;
pub(super) mod offline;
mod round_trip;
mod second;
mod tried;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{Write, stderr, stdout};
use std::panic;
use std::path::Path;
use std::process::{ExitCode, exit};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::retry_on_intr;
use smr_exec::host::release::{self, Driven, Rehearsal, Report};
use smr_exec::host::{HostState, swap, with_time};
use smr_state::{Chunk, MigrationReport};
use smr_text::untrusted::one_line;

use crate::clock::clock;
use crate::dir::initial_state::{read_chunks, write_chunks};
pub use crate::dir::{PREPARED_FILE, REVERSED_FILE};
use crate::process::core_dumps;
use crate::process::serve::{GENESIS_FILE, NodeError, read_genesis};
use crate::run::applications::Applications;
use crate::store::paging::{self, Share};
use crate::store::read_only::read_newest_state;
use crate::store::recovery::DiskError;
pub use findings::Findings;
pub use tried::{MIGRATING, PROGRESS};
use tried::{Task, Tried};

/// The first argument.
pub const VERB: &str = "rehearse";

/// Exit code if the replica has no state on disk that could be tried.
pub const NO_STATE: u8 = 3;

/// Exit code if the program is an earlier version. The last line on standard output names the oldest
/// migration that the current program has to reverse.
pub const MUST_REVERSE: u8 = 4;

/// Exit code if the program can continue, but its [`REPORT`] needs the consent of the operator.
pub const NEEDS_CONSENT: u8 = 5;

/// Has the current program reverse the migration in the next argument, and the later ones.
pub const REVERSE: &str = "--reverse";

/// Has the next program try the result of [`REVERSE`].
pub const REVERSED: &str = "--reversed";

/// Begins a line on standard output with a [`Report`] in JSON. The first one shows that the program can start
/// with the state, and the last one is complete.
pub const REPORT: &str = "smrcloud: report ";

/// Whether the copy is restored, and commands run on it. A migration reports its own panic, with the key.
static RUNS_COMMANDS: AtomicBool = AtomicBool::new(false);

/// The first panic before that. A restore that panics reports no message.
static PANIC: OnceLock<String> = OnceLock::new();

pub(super) const FAILED: u8 = 1;

pub(super) const USAGE: u8 = 2;

/// Pause between the two processes. A clock that is read in whole seconds differs after it.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs the command with the arguments after [`VERB`]. It returns 0 if the program can continue, and
/// otherwise writes the reason to standard error.
pub fn run(arguments: impl IntoIterator<Item = OsString>, applications: &Applications) -> ExitCode {
    if second::is_this() {
        return second::serve(&arguments.into_iter().next().unwrap_or_default(), applications);
    }
    run_as(Runs::InThisProcess, arguments, |_| Ok(applications.clone()))
}

/// As [`run`], for an application that has to be started first. `start` gets the directory of the replica, if
/// that has a state.
pub fn run_with(
    arguments: impl IntoIterator<Item = OsString>,
    start: impl FnOnce(&Path) -> Result<Applications, NodeError>,
) -> ExitCode {
    run_as(Runs::BesideEachHost, arguments, start)
}

fn run_as(
    runs: Runs,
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
    spawn(exit_with_reader);
    paging::install(Path::new(dir), Share::Helper, paging::exit_on_loss());
    // A panic of a timed command has no other effect that the host reports.
    panic::set_hook(Box::new(|panic| {
        let _ = ended(FAILED, &panic.to_string());
        PANIC.get_or_init(|| panic.to_string());
        if RUNS_COMMANDS.load(Ordering::Relaxed) {
            exit(FAILED.into());
        }
    }));
    match rehearse(Path::new(dir), stage, runs, start) {
        Ok(report) => report.check().map_or_else(|why| ended(NEEDS_CONSENT, &why), |()| ExitCode::SUCCESS),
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

/// Exits once the pipe on standard output has no reader, because the administrator's command was killed. Its
/// repeat uses the same files, which this process would otherwise delete at its end.
fn exit_with_reader() {
    // Without events, `poll` waits for an error or a hangup.
    if retry_on_intr(|| poll(&mut [PollFd::new(&stdout(), PollFlags::empty())], None)).is_ok() {
        exit(FAILED.into());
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

/// Where the code of the application runs.
#[derive(Clone, Copy)]
enum Runs {
    InThisProcess,
    BesideEachHost,
}

fn rehearse(
    dir: &Path,
    stage: Stage,
    runs: Runs,
    start: impl FnOnce(&Path) -> Result<Applications, NodeError>,
) -> Result<Report, Failure> {
    let no_state = |error: &dyn ToString| Failure::NoState(error.to_string());
    let program = |error: &dyn ToString| Failure::Program(error.to_string());
    let genesis = read_genesis(&dir.join(GENESIS_FILE)).map_err(|error| no_state(&error))?;
    let genesis = genesis.ok_or_else(|| no_state(&"the replica belongs to no service yet"))?;
    let (certificate, stored) = match read_newest_state(dir) {
        Ok(found) => found.ok_or_else(|| no_state(&"there is no checkpoint on disk yet"))?,
        Err(error @ DiskError::Foreign { .. }) => return Err(program(&error)),
        Err(error) => return Err(no_state(&error)),
    };
    let (system, chunks) = smr_migrate::state(&stored, &genesis).map_err(|error| program(&error))?;
    let applications = start(dir).map_err(|error| program(&error))?;
    let mut task = Task {
        dir: dir.as_os_str().as_encoded_bytes().to_vec(),
        scheduling: system.configurations.current().scheduling.clone(),
        slot: certificate.checkpoint.slot,
        chunks,
        time: system.time.max(clock()),
        seed: system.history,
        reverses: None,
    };
    let (tried, file) =
        (Tried::start(&applications, &task).map_err(Failure::Program)?, dir.join(REVERSED_FILE));
    let stored = HostState::read(&task.chunks).map(|(_, chunks)| findings::containers(chunks));
    let stored = stored.unwrap_or_default();
    match stage {
        Stage::First => {
            let first = release::first_to_reverse(tried.host(), &task.chunks).map_err(Failure::Program)?;
            first.map_or(Ok(()), |first| Err(Failure::MustReverse(first)))?;
        }
        Stage::Reverse(first) => task.reverses = Some(first),
        Stage::Reversed => {
            let reversed = read_chunks(&file).map_err(|error| program(&error))?;
            let _ = fs::remove_file(&file);
            let reversed = smr_migrate::host(&reversed).map_err(|error| program(&error))?;
            release::check_reversed(tried.host(), &task.chunks, &reversed).map_err(Failure::Program)?;
            task.chunks = reversed;
        }
    }
    perform(&task, tried, (&applications, runs), &stored, &file).map_err(Failure::Program)
}

/// `stored` has the containers of the service. Writes the result of a reversal to `file`.
fn perform(
    task: &Task,
    mut tried: Tried,
    (applications, runs): (&Applications, Runs),
    stored: &BTreeSet<String>,
    file: &Path,
) -> Result<Report, String> {
    let (rehearsal, mut other, mut online) = (task.rehearsal(), None, None);
    let converts = rehearsal.converts(tried.host(), task.reverses.as_deref());
    let mut ordinal = "second";
    let mut next = || std::mem::replace(&mut ordinal, "third");
    let may_be_online = match runs {
        // The release of an earlier version stops the replicas, and conversions in Rust get no time.
        Runs::InThisProcess => task.reverses.is_none(),
        Runs::BesideEachHost => rehearsal.has_time(),
    };
    if converts && may_be_online {
        online = match runs {
            Runs::InThisProcess => second::migrate_online(task).ok(),
            Runs::BesideEachHost => tried.migrate_online(task).ok(),
        };
        tried = Tried::start(applications, task)?.again(next());
    }
    if converts && online.is_none() {
        other = Some(migrate_elsewhere(task.clone(), tried, runs)?);
        tried = Tried::start(applications, task)?.again(next());
    }
    if converts {
        sleep(PAUSE);
    }
    // A checkpoint has the state before the last migrations until a command has run.
    let before_reversal = match task.reverses {
        Some(_) if converts => rehearsal.migrate(&mut tried).and_then(|()| chunks_in(&tried))?,
        _ => Vec::new(),
    };
    let began = Instant::now();
    let reversed = tried.migrate(task).map_err(|why| {
        PANIC
            .get()
            .filter(|_| tried.host().observe().migration_progress().failure.is_none())
            .cloned()
            .unwrap_or(why)
    })?;
    let (took_ms, mut report) =
        (u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX), Report::default());
    // The conversion may depend on the order of its rows, and yet be deterministic.
    if online.is_some_and(|rows| Some(rows) != swap::rows_after(tried.host(), reversed.as_deref())) {
        sleep(PAUSE);
        other = Some(migrate_elsewhere(task.clone(), Tried::start(applications, task)?.again(next()), runs)?);
    }
    report.pause_ms = Some(if other.is_some() { took_ms.max(1) } else { 0 });
    report.migrations = release::migrations(tried.host());
    other.map_or(Ok(()), |other| compare(&rehearsal, &other, &report.migrations))?;
    if let Some(reversed) = reversed {
        write_chunks(file, &reversed).map_err(|error| error.to_string())?;
        // After a reversal, the host has run the migrations again.
        let lost_rows = round_trip::lost_rows(&before_reversal, &chunks_in(&tried)?).into_iter().collect();
        Findings { lost_rows, ..Findings::default() }.print();
        print_report(&report);
        return Ok(report);
    }
    if let (Some(state), Ok((_, chunks))) =
        (tried.host().observe().containers(), HostState::read(&task.chunks))
    {
        Findings::of(state, chunks, stored).print();
    }
    print_report(&report);
    RUNS_COMMANDS.store(true, Ordering::Relaxed);
    let mut complete = rehearsal.examine(&mut tried)?;
    complete.pause_ms = report.pause_ms;
    print_report(&complete);
    Ok(complete)
}

/// The chunks of the application, as its containers are now.
fn chunks_in(tried: &Tried) -> Result<Vec<Chunk>, String> {
    tried.host().observe().containers().map_or(Ok(Vec::new()), findings::chunks_of)
}

/// Runs the migrations in a process that ends afterwards, so that its memory is free for the next one.
fn migrate_elsewhere(mut task: Task, mut tried: Tried, runs: Runs) -> Result<Vec<MigrationReport>, String> {
    // A new migration that stores the agreed time then differs, instead of storing 1970 twice.
    if !task.rehearsal().has_time() && task.reverses.is_none() {
        task.chunks = with_time(&task.chunks, task.time).map_err(|error| error.to_string())?;
    }
    match runs {
        Runs::InThisProcess => second::migrate(&task),
        Runs::BesideEachHost => tried.migrate(&task).map(|_| release::migrations(tried.host())),
    }
}

fn compare(rehearsal: &Rehearsal, one: &[MigrationReport], other: &[MigrationReport]) -> Result<(), String> {
    release::compare(one, other).map_err(|why| match rehearsal.has_time() {
        true => why,
        false => {
            format!("{why}. An agreed time needs a command that the service has executed before this release")
        }
    })
}

fn print_report(report: &Report) {
    let _ = writeln!(stdout(), "\n{REPORT}{}", serde_json::to_string(report).expect("plain data"));
}
