//! A further process of a Rust program, which only runs the migrations. It gets the copy from its parent,
//! because the replica may have a later state on disk by then.

use std::ffi::OsStr;
use std::io::{BufReader, Read};
use std::path::Path;
use std::process::{ExitCode, exit};
use std::{env, panic, thread};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_exec::host::release::{self, Driven};
use smr_state::MigrationReport;

use super::tried::{Task, Tried};
use crate::dir::program;
use crate::process::core_dumps;
use crate::run::applications::Applications;
use crate::run::parent_link;
use crate::store::paging::{self, Share};

/// Its last argument, after those of its parent.
const FLAG: &str = "--only-migrate";

#[derive(BorshSerialize, BorshDeserialize)]
enum Way {
    AtRest,
    Online,
}

pub(super) fn migrate(task: &Task) -> Result<Vec<MigrationReport>, String> {
    ask(Way::AtRest, task)
}

/// See [`Tried::migrate_online`].
pub(super) fn migrate_online(task: &Task) -> Result<Digest, String> {
    ask(Way::Online, task)
}

fn ask<T: BorshDeserialize>(way: Way, task: &Task) -> Result<T, String> {
    let mut command = program::command(&program::this());
    command.args(env::args_os().skip(1)).arg(FLAG);
    let (mut child, socket) = parent_link::spawn(command)
        .map_err(|error| format!("cannot start a process for its migrations: {error}"))?;
    let answer = parent_link::send(&socket, &(way, task))
        .and_then(|()| Result::<T, String>::deserialize_reader(&mut BufReader::new(&socket)));
    drop(socket);
    let status = child.wait().map_err(|error| error.to_string())?;
    answer.map_err(|_| format!("the process of its migrations ended with {status}"))?
}

pub(super) fn is_this() -> bool {
    env::args_os().next_back().is_some_and(|last| last == FLAG)
}

pub(super) fn serve(dir: &OsStr, applications: &Applications) -> ExitCode {
    let _ = core_dumps::forbid();
    paging::install(Path::new(dir), Share::Helper, paging::exit_on_loss());
    let serve = || {
        let socket = parent_link::to_parent()?;
        let mut parent = BufReader::new(socket.try_clone()?);
        let (way, task) = <(Way, Task)>::deserialize_reader(&mut parent)?;
        // The parent is killed if a migration does not end.
        thread::spawn(move || {
            let _ = parent.read_exact(&mut [0]);
            exit(1)
        });
        let tried = Tried::start(applications, &task);
        match way {
            Way::AtRest => {
                let migrate = |mut it: Tried| it.migrate(&task).map(|_| release::migrations(it.host()));
                parent_link::send(&socket, &tried.and_then(migrate))
            }
            Way::Online => {
                // A conversion that needs other containers may panic without them. It then runs at rest.
                panic::set_hook(Box::new(|_| {}));
                parent_link::send(&socket, &tried.and_then(|it| it.migrate_online(&task)))
            }
        }
    };
    serve().map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
