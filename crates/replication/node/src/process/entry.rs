//! The command line of a replica process. Programs of customers and the hidden command `smrcloud replica`
//! share it.
//!
//! ```no_run
//! # struct MyApp;
//! # impl MyApp { fn default() -> MyApp { MyApp } }
//! # impl smr_exec::Application for MyApp {
//! #     async fn execute(&self, _: &smr_exec::Context, _: &[u8]) -> Vec<u8> { Vec::new() }
//! #     fn snapshot(&self) -> Vec<u8> { Vec::new() }
//! #     fn restore(&self, _: &[u8]) -> Result<(), smr_state::RestoreError> { Ok(()) }
//! # }
//! fn main() -> std::process::ExitCode {
//!     smr_node::main("my-app", || MyApp::default())
//! }
//! ```

use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;

use smr_exec::Application;
use smr_text::untrusted::one_line;
use smr_transport::address::BadAddress;
use tracing::{info, warn};

use crate::admin::monitoring::MonitoringAddress;
use crate::alarm;
use crate::process::atomicity::{self, Declared};
use crate::process::comparison;
use crate::process::core_dumps;
use crate::process::exit_report::{self, ExitReport};
use crate::process::log::{self, LOG_FILE};
use crate::process::lost_page;
use crate::process::preparer;
use crate::process::rehearsal;
use crate::process::replacement;
use crate::process::replay;
use crate::process::running;
use crate::process::serve::{Listen, NodeError, NodeOptions, Stopped, run};
use crate::run::applications::Applications;
use crate::run::preparer_messages;
use crate::threads::Threads;
use crate::trusted::inside;
use crate::trusted::{Backing, CoreOptions, Program};

/// Exit code for wrong arguments.
const USAGE: u8 = 2;

/// The environment variable with the number of threads that execute commands, if it differs from `--workers`.
pub const COMMAND_THREADS: &str = "SMRCLOUD_COMMAND_THREADS";

/// The whole `main` of a program that serves the application `name`. `make` creates a new instance of the
/// application.
///
/// A service description names the program. The supervisor starts it as `program replica --dir D --listen A`.
/// As `program name`, it prints the name of the application; see also [`atomicity`].
pub fn main<A: Application>(name: &str, make: impl Fn() -> A + Send + Sync + 'static) -> ExitCode {
    let mut arguments = std::env::args_os().skip(1);
    match arguments.next().as_ref().and_then(|verb| verb.to_str()) {
        Some("replica") => replica(arguments, &Applications::of(name, make)),
        Some(inside::VERB) => inside::run(arguments),
        Some(rehearsal::VERB) => rehearsal::run(arguments, &Applications::of(name, make)),
        Some(preparer_messages::VERB) => preparer::run(&Applications::of(name, make)),
        Some(replay::VERB) => replay::run(arguments, &Applications::of(name, make)),
        Some(comparison::VERB) => comparison::run(arguments, &Applications::of(name, make)),
        Some("name") => {
            match arguments.next().filter(|flag| flag == atomicity::FLAG) {
                Some(_) => println!("{}", Declared::of(&make()).answer(name)),
                None => println!("{name}"),
            }
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!(
                "This program is the application `{name}` of a replicated service. Name it in a service \
                 description (application.program) and start it with `smrcloud up`."
            );
            ExitCode::from(USAGE)
        }
    }
}

/// Runs a replica with the arguments after the word `replica`. It logs to standard error, writes an exit
/// report into its directory, and returns the exit code.
pub fn replica(arguments: impl IntoIterator<Item = OsString>, applications: &Applications) -> ExitCode {
    replica_with(arguments, |_| Ok(applications.clone()))
}

/// As [`replica`], for an application that has to be started first. `start` gets the directory of the
/// replica, once this process holds its lock.
pub fn replica_with(
    arguments: impl IntoIterator<Item = OsString>,
    start: impl FnOnce(&Path) -> Result<Applications, NodeError>,
) -> ExitCode {
    let threads = std::env::var_os(COMMAND_THREADS).map(|value| read_count(COMMAND_THREADS, &value));
    let (options, threads) = match parse(arguments).and_then(|options| Ok((options, threads.transpose()?))) {
        Ok(parsed) => parsed,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(USAGE);
        }
    };
    let dumps = core_dumps::forbid();
    crate::run::allocator::avoid_huge_pages();
    log::begin(&options.dir.join(LOG_FILE));
    alarm::log_panics();
    if let Err(error) = dumps {
        warn!(%error, "cannot prevent core dumps, which would contain the secret keys of this replica");
    }
    let monitoring = MonitoringAddress::from_env().unwrap_or_else(|error| {
        warn!(%error, "continuing without metrics");
        MonitoringAddress::Off
    });
    let options = NodeOptions { monitoring, on_lost_page: Some(lost_page::exit_replica), ..options };
    let (dir, listen) = (options.dir.clone(), options.listen.at);
    // The lock is held until the exit report is written.
    let (_lock, ended) = match running::begin(&dir) {
        Ok(None) => {
            let _ =
                writeln!(std::io::stderr(), "error: another process runs the replica in {}", dir.display());
            return ExitCode::FAILURE;
        }
        Ok(lock) => {
            let _ = exit_report::make_room(&dir);
            info!(pid = std::process::id(), "{}", log::BEGINS);
            let run = |mut applications: Applications| {
                applications.threads = threads.map(|count| Threads::new(count, &dir));
                run_in_runtime(options, &applications)
            };
            (lock, start(&dir).and_then(run))
        }
        Err(error) => (None, Err(error.into())),
    };
    if let Err(NodeError::Ended(why)) = &ended
        && let Some(program) = why.replacement(&dir)
    {
        info!(%program, "another program continues this replica");
        let error = replacement::exec(program, replacement::arguments(&dir, listen));
        warn!(%program, %error, "cannot start the other program");
    }
    let _ = ExitReport::of(&ended).leave(&dir);
    match ended {
        Ok(_) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {}", one_line(&error.to_string()));
            ExitCode::FAILURE
        }
    }
}

/// The runtime has a thread for each processor core of this replica (`--workers`). Further threads would only
/// wake each other for each message.
fn run_in_runtime(options: NodeOptions, applications: &Applications) -> Result<Stopped, NodeError> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(options.workers.get())
        .thread_name("runtime")
        .enable_all()
        .build()
        .map_err(NodeError::Runtime)?;
    let result = runtime.block_on(run(options, applications));
    // A read of standard input cannot be interrupted, so the runtime does not wait for it.
    runtime.shutdown_background();
    result
}

/// Parses the arguments of a replica process.
///
/// # Errors
/// A missing, unknown or wrong argument.
pub fn parse(arguments: impl IntoIterator<Item = OsString>) -> Result<NodeOptions, BadArguments> {
    let mut arguments = arguments.into_iter();
    let (mut dir, mut listen, mut advertised, mut workers) = (None, None, None, None);
    let (mut die_with_parent, mut core) = (false, CoreOptions::default());
    #[cfg(feature = "misbehave")]
    let mut misbehaviour = None;
    while let Some(name) = arguments.next() {
        let name = name.to_string_lossy().into_owned();
        let mut value = || arguments.next().ok_or_else(|| BadArguments::NoValue(name.clone()));
        match name.as_str() {
            "--dir" => dir = Some(PathBuf::from(value()?)),
            "--listen" => listen = Some(read(&name, &value()?, ADDRESS, parsed)?),
            "--advertise" => advertised = Some(value()?.to_string_lossy().parse()?),
            "--workers" => workers = Some(read_count(&name, &value()?)?),
            "--die-with-parent" => die_with_parent = true,
            "--core" => {
                core.backing = read(&name, &value()?, "in-process or process", |text| match text {
                    "in-process" => Some(Backing::InProcess),
                    "process" => Some(Backing::Process(Program::this())),
                    _ => None,
                })?;
            }
            "--tpm" => core.tpm = Some(read(&name, &value()?, "a path such as /dev/tpmrm0", parsed)?),
            #[cfg(feature = "misbehave")]
            "--misbehave" => {
                misbehaviour = Some(read(&name, &value()?, crate::run::misbehave::NAMES, parsed)?);
            }
            _ => return Err(BadArguments::Unknown(name)),
        }
    }
    let dir = dir.ok_or(BadArguments::Missing("--dir"))?;
    let at = listen.ok_or(BadArguments::Missing("--listen"))?;
    let options = NodeOptions::new(dir, Listen { at, advertised });
    Ok(NodeOptions {
        workers: workers.unwrap_or(options.workers),
        die_with_parent,
        core,
        #[cfg(feature = "misbehave")]
        misbehaviour,
        ..options
    })
}

const ADDRESS: &str = "an address such as 127.0.0.1:0";

fn parsed<T: FromStr>(text: &str) -> Option<T> {
    text.parse().ok()
}

/// Reads the value of the argument `name`.
fn read<T>(
    name: &str,
    value: &OsStr,
    wanted: &'static str,
    read: impl FnOnce(&str) -> Option<T>,
) -> Result<T, BadArguments> {
    value.to_str().and_then(read).ok_or_else(|| {
        let (name, value) = (name.to_owned(), value.to_string_lossy().into_owned());
        BadArguments::Value { name, value, wanted }
    })
}

/// Reads a number of threads.
fn read_count(name: &str, value: &OsStr) -> Result<NonZeroUsize, BadArguments> {
    let count = |text: &str| parsed(text).filter(|count: &NonZeroUsize| count.get() <= WORKERS_MAX);
    read(name, value, "a number from 1 to 1024", count)
}

const WORKERS_MAX: usize = 1024;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadArguments {
    #[error(
        "unknown argument `{0}`; there are --dir, --listen, --advertise, --workers, --core, --tpm and --die-with-parent"
    )]
    Unknown(String),
    #[error("`{0}` is missing")]
    Missing(&'static str),
    #[error("`{0}` needs a value")]
    NoValue(String),
    #[error("`{name} {value}`: expected {wanted}")]
    Value { name: String, value: String, wanted: &'static str },
    #[error("`--advertise`: {0}")]
    Advertised(#[from] BadAddress),
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::trusted::tpm::Device;

    fn parse_line(line: &str) -> Result<NodeOptions, BadArguments> {
        parse(line.split_whitespace().map(OsString::from))
    }

    #[test]
    fn a_good_command_line_is_understood() {
        let options = parse_line("--dir /d --listen 127.0.0.1:0 --workers 3 --die-with-parent").unwrap();
        assert_eq!(options.dir, PathBuf::from("/d"));
        assert_eq!(options.listen, "127.0.0.1:0".parse::<SocketAddr>().unwrap().into());
        assert_eq!((options.workers.get(), options.die_with_parent), (3, true));
        assert_eq!(options.core, CoreOptions::default());
        let options = parse_line("--dir /d --listen 127.0.0.1:0 --core process --tpm /dev/tpmrm0").unwrap();
        assert_eq!(options.core.backing, Backing::Process(Program::this()));
        assert_eq!(options.core.tpm, Some(Device::File("/dev/tpmrm0".into())));
        let options = parse_line("--dir /d --listen 10.0.0.7:70 --advertise 192.0.2.1:7070").unwrap();
        assert_eq!(options.listen.advertised, Some("192.0.2.1:7070".parse().unwrap()));
        let options = parse_line("--dir /d --listen [::]:0 --advertise replica-1.example.org").unwrap();
        let advertised = options.listen.advertised.unwrap().at(7000);
        assert_eq!(advertised.to_string(), "replica-1.example.org:7000");
    }

    #[test]
    fn a_wrong_argument_is_refused_with_the_right_form() {
        let error = |line| parse_line(line).unwrap_err().to_string();
        assert_eq!(error("--dir /d"), "`--listen` is missing");
        assert_eq!(error("--dir"), "`--dir` needs a value");
        assert!(error("--dir /d --listen here").contains("127.0.0.1:0"));
        assert!(error("--advertise ::1").contains("`--advertise`: `::1`: write an IPv6 address in brackets"));
        assert!(error("--workers 0").contains("1 to 1024"));
        assert!(error("--tpm tpm0").contains("/dev/tpmrm0"));
        assert!(error("--core tpm").contains("in-process or process"));
        assert!(error("--fast").contains("--workers"));
    }
}
