//! A further process of a Rust program, which only runs the migrations. It gets the copy over a socket on its
//! standard input, because the replica may have a later state on disk by then.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::{ExitCode, exit};
use std::{env, thread};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_exec::host::release::{self, Driven};
use smr_state::MigrationReport;

use super::tried::{Task, Tried};
use crate::dir::program;
use crate::process::core_dumps;
use crate::run::applications::Applications;

/// Its last argument, after those of its parent.
const FLAG: &str = "--only-migrate";

type Answer = Result<Vec<MigrationReport>, String>;

pub(super) fn migrate(task: &Task) -> Answer {
    let start = || {
        let (socket, other_end) = UnixStream::pair()?;
        let mut command = program::command(&program::this());
        io::Result::Ok((
            command.args(env::args_os().skip(1)).arg(FLAG).stdin(OwnedFd::from(other_end)).spawn()?,
            socket,
        ))
    };
    let (mut child, socket) =
        start().map_err(|error| format!("cannot start a process for its migrations: {error}"))?;
    let answer = send(&socket, task).and_then(|()| Answer::deserialize_reader(&mut BufReader::new(&socket)));
    drop(socket);
    let status = child.wait().map_err(|error| error.to_string())?;
    answer.map_err(|_| format!("the process of its migrations ended with {status}"))?
}

pub(super) fn is_this() -> bool {
    env::args_os().next_back().is_some_and(|last| last == FLAG)
}

pub(super) fn serve(applications: &Applications) -> ExitCode {
    let _ = core_dumps::forbid();
    let serve = || {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut parent = BufReader::new(socket.try_clone()?);
        let task = Task::deserialize_reader(&mut parent)?;
        // The parent is killed if a migration does not end.
        thread::spawn(move || {
            let _ = parent.read_exact(&mut [0]);
            exit(1)
        });
        let migrate = |mut tried: Tried| tried.migrate(&task).map(|_| release::migrations(tried.host()));
        send(&socket, &Tried::start(applications, &task).and_then(migrate))
    };
    serve().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn send(socket: &UnixStream, message: &impl BorshSerialize) -> io::Result<()> {
    let mut socket = BufWriter::new(socket);
    message.serialize(&mut socket)?;
    socket.flush()
}
