//! The process of a replica in a trial: it applies requests to one host.

mod requests;

use std::io::{self, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::Duration;
use std::{env, panic, thread};

use borsh::BorshDeserialize;
use smr_exec::host::release::driver::Inbox;
use smr_exec::{AnyHost, Application, EventSink, Host, HostConfig};

use crate::error::NotStarted;
use crate::interleavings::Schedule;
use crate::local::LocalReplica;
pub use crate::local::Process;
use crate::messages::{Hello, Request, SEQUENTIAL, VARIABLE, VERSION};
use requests::Responder;

/// The exit code of a Rust program that a trial has started like the program of an SDK. Its command does not
/// show the language.
pub const IS_RUST: u8 = 85;

/// Time for the current request once the trial is gone. A snapshot of the application may never return.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(1);

/// An application that has started.
pub struct Hosted {
    /// As it has declared.
    pub name: String,
    /// A host before slot 1.
    pub host: Box<dyn AnyHost>,
    /// `None` if the application is part of this process.
    pub process: Option<Box<dyn Process>>,
}

/// Whether a trial has started this process.
#[must_use]
pub fn is_wanted() -> bool {
    env::var_os(VARIABLE).is_some()
}

/// As [`serve`], for a Rust program.
pub fn serve_application<A: Application>(name: &str, make: impl FnOnce() -> A) -> ExitCode {
    if env::var_os("SMRCLOUD_TOKEN").is_some() {
        return ExitCode::from(IS_RUST);
    }
    serve(|config, sink| {
        let host = Box::new(Host::new(make(), config, sink).map_err(NotStarted::new)?);
        Ok(Hosted { name: name.to_owned(), host, process: None })
    })
}

/// Serves the trial on standard input, until it is gone. `start` may replace this process by another server.
pub fn serve(start: impl FnOnce(HostConfig, EventSink) -> Result<Hosted, NotStarted>) -> ExitCode {
    note_panics();
    // As in a real replica. With huge pages, the fuzzer would see the memory of a correct program grow.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let is_sequential = env::var_os(VARIABLE).is_some_and(|value| value == SEQUENTIAL);
    let schedule = if is_sequential { Schedule::Sequential } else { Schedule::Auto };
    let inbox = Inbox::default();
    let started = start(schedule.host_config(), inbox.sink()).and_then(|Hosted { name, host, process }| {
        let hello = Hello { name, is_atomic: host.observe().is_atomic(), has_process: process.is_some() };
        Ok((hello, LocalReplica::threaded(host, inbox, process).map_err(NotStarted::new)?))
    });
    match answer_all(started) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(io::stderr(), "{VARIABLE} is set, but no trial is on standard input: {error}");
            ExitCode::FAILURE
        }
    }
}

fn answer_all(started: Result<(Hello, LocalReplica), NotStarted>) -> io::Result<()> {
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.local_addr()?;
    socket.write_all(&borsh::to_vec(&(VERSION, started.as_ref().map(|(hello, _)| hello)))?)?;
    let Ok((_, replica)) = started else { return Ok(()) };
    let mut responder = Responder::new(replica);
    for request in requests(socket.try_clone()?) {
        socket.write_all(&responder.answer(request)?)?;
    }
    Ok(())
}

/// Reads on a thread of its own, which exits the process when the trial is gone.
fn requests(socket: UnixStream) -> mpsc::Receiver<Request> {
    let (sender, requests) = mpsc::channel();
    thread::spawn(move || {
        let mut socket = BufReader::new(socket);
        while let Ok(request) = Request::deserialize_reader(&mut socket) {
            let _ = sender.send(request);
        }
        drop(sender);
        thread::sleep(ORPHAN_TIMEOUT);
        std::process::exit(1);
    });
    requests
}

/// A panic of a delayed command has no other effect that the host reports.
fn note_panics() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        let _ = smr_state::note_failure(&panic.to_string().replace('\n', " "));
        print(panic);
    }));
}
