//! A process of the application, from its start to its end.

mod frames;
mod group;
mod sdk_check;
mod socket;

pub use sdk_check::OUTDATED_SDK;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, io};

use smr_os::process::{Stat, State, family};
use smr_proto::v1::{FromApplication, FromHost};
use smr_schema::Builds;
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use tokio_stream::StreamExt;

use crate::declaration::Declared;
use crate::limits::{ANSWER_TIMEOUT, STOPPED_MAX};
use crate::note::OnNote;
use crate::rules::Secret;
pub(crate) use group::GRACE;
use group::Group;
use socket::{Socket, Stream};

/// How an application is started.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Launch {
    /// The program and its arguments.
    pub command: Vec<OsString>,
    /// The directory in which it runs.
    pub dir: PathBuf,
    /// How it reaches the host.
    pub transport: Transport,
    /// Whether other replicas run other code.
    pub builds: Builds,
    /// It is mixed into the seeds of the runs.
    pub secret: Option<Secret>,
    /// They are added to the environment. The process needs those of [`variables`](crate::variables).
    pub variables: BTreeMap<String, String>,
}

/// The connection between an application and its host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transport {
    /// A Unix socket in a private directory.
    Unix,
    /// A port of 127.0.0.1, for runtimes without Unix sockets.
    Tcp,
}

/// Why an application did not start.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub struct StartError {
    /// The reason.
    pub why: String,
    /// The last lines that it printed.
    pub output: Vec<String>,
    /// The code with which it has exited, if it has.
    pub exit_code: Option<i32>,
}

impl StartError {
    pub(crate) fn new(why: impl Into<String>) -> StartError {
        StartError { why: why.into(), output: Vec::new(), exit_code: None }
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the application did not start: {}", self.why)?;
        self.output.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

pub(crate) const STOPPED: &str = "a signal has stopped it";

/// Whether a signal has stopped a process, or one that it has started. A debugger does not count.
pub(crate) fn is_stopped(id: u32) -> bool {
    family(id).into_iter().filter_map(Stat::of_thread).any(|stat| stat.state == State::Stopped)
}

async fn until_stopped(id: u32) {
    loop {
        sleep(STOPPED_MAX).await;
        if is_stopped(id) {
            return;
        }
    }
}

/// A process that has attached. Dropping it kills the process.
pub(crate) struct Process {
    group: Group,
    stream: Stream,
}

impl Process {
    pub(crate) async fn start(launch: &Launch, on_note: OnNote) -> Result<(Process, Declared), StartError> {
        let no_socket = |error| format!("there is no socket for it ({error}); check TMPDIR");
        let socket =
            Socket::open(launch.transport).await.map_err(|error| StartError::new(no_socket(error)))?;
        let mut group = spawn(launch, &socket, on_note).map_err(StartError::new)?;
        let (id, mut exit_code) = (group.id(), None);
        let attached = tokio::select! {
            attached = socket.attached() => attached.map_err(no_socket),
            ended = group.ended() => {
                exit_code = ended.as_ref().ok().and_then(ExitStatus::code);
                Err(format!("{} before it called `run` of its SDK", end(ended)))
            }
            () = until_stopped(id) => Err(STOPPED.to_owned()),
            () = sleep(ANSWER_TIMEOUT) => Err(format!("it has not called `run` of its SDK within {ANSWER_TIMEOUT:?}")),
        };
        let checked = async {
            let (declaration, mut stream) = attached?;
            sdk_check::check(&declaration, &mut stream).await?;
            Ok((Declared::new(declaration, launch.builds)?, stream))
        };
        let checked = tokio::select! {
            checked = checked => checked,
            () = until_stopped(id) => Err(STOPPED.to_owned()),
        };
        match checked {
            Ok((declared, stream)) => Ok((Process { group, stream }, declared)),
            Err(why) => Err(StartError { why, output: group.last_output().await, exit_code }),
        }
    }

    pub(crate) fn id(&self) -> u32 {
        self.group.id()
    }

    /// If the stream has ended, [`Process::receive`] reports that.
    pub(crate) fn send(&self, message: FromHost) {
        let _ = self.stream.outgoing.send(message);
    }

    /// The next message. `None` if there will be no further one.
    pub(crate) async fn receive(&mut self) -> Option<FromApplication> {
        self.stream.incoming.next().await
    }

    /// Cuts the connection, and gives the process this time to end by itself. Returns how it did.
    pub(crate) async fn leave(self, time_limit: Duration) -> Option<String> {
        let Process { mut group, stream } = self;
        drop(stream);
        let ended = timeout(time_limit, group.ended()).await;
        group.last_output().await;
        ended.ok().map(end)
    }
}

fn spawn(launch: &Launch, socket: &Socket, on_note: OnNote) -> Result<Group, String> {
    let (program, arguments) = launch.command.split_first().ok_or("its command is empty")?;
    let mut command = Command::new(program);
    command.args(arguments).current_dir(&launch.dir).envs(&launch.variables);
    command.env("SMRCLOUD_HOST", &socket.address).env("SMRCLOUD_TOKEN", &socket.token);
    command.env("SMRCLOUD_FRAMES", "1");
    Group::start(command, on_note).map_err(|error| format!("cannot run `{}`: {error}", program.display()))
}

fn end(ended: io::Result<ExitStatus>) -> String {
    ended.map_or_else(|error| format!("it was lost ({error})"), |status| format!("it ended ({status})"))
}
