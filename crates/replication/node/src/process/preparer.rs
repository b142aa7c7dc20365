//! The *preparer*: a child of a replica, which runs the next Rust program of a staged release. It converts
//! tables and builds indexes in passes, while the replica answers.

use std::ffi::OsStr;
use std::io::{self, BufReader};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{ExitCode, exit};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::{panic, thread};

use borsh::BorshDeserialize;
use smr_replica::swap::Standby;
use smr_state::hosting::{Needs, Stored};

use super::core_dumps;
use super::rehearsal::{FAILED, ended};
use super::serve::{GENESIS_FILE, read_genesis};
use crate::dir::prepared;
use crate::run::applications::Applications;
use crate::run::next_program::NextProgram;
use crate::run::parent_link;
use crate::run::preparer_messages::{Hello, Pass, Reply, Turn};
use crate::store::paging::{self, Share};

/// Runs until the replica closes its socket.
pub(super) fn run(applications: &Applications) -> ExitCode {
    // The memory contains the data of clients.
    let _ = core_dumps::forbid();
    serve(applications).map_or_else(|error| ended(FAILED, &error.to_string()), |()| ExitCode::SUCCESS)
}

fn serve(applications: &Applications) -> io::Result<()> {
    let socket = parent_link::to_parent()?;
    let mut replica = BufReader::new(socket.try_clone()?);
    let Hello { dir, standby } = Hello::deserialize_reader(&mut replica)?;
    let (dir, (sender, passes)) = (Path::new(OsStr::from_bytes(&dir)), channel());
    paging::install(dir, Share::Helper, paging::exit_on_loss());
    // A conversion that does not end must not outlive the replica.
    thread::spawn(move || {
        while Pass::deserialize_reader(&mut replica).is_ok_and(|pass| sender.send(pass).is_ok()) {}
        exit(0)
    });
    let mut next = start(applications, dir, &standby).map_err(io::Error::other)?;
    // A conversion reports its own panic, with the key.
    panic::set_hook(Box::new(|_| {}));
    parent_link::send(&socket, &next.host.observe().containers().map(Needs::of).unwrap_or_default())?;
    let (mut chunks, mut rows) = (Vec::new(), Stored::default());
    for pass in passes {
        let turn = pass.turn;
        chunks = pass.chunks(&chunks);
        rows = rows.read_later(&chunks).map_err(io::Error::other)?;
        let mut done = catch_up(&mut next, &rows, &socket);
        if turn == Turn::Last {
            let results = done.and_then(|()| next.transition.results());
            done = results.map(|results| prepared::write(dir, standby.current, &results));
        }
        parent_link::send(&socket, &Reply::Done(done))?;
    }
    Ok(())
}

fn start(applications: &Applications, dir: &Path, standby: &Standby) -> Result<NextProgram, String> {
    let genesis = read_genesis(&dir.join(GENESIS_FILE)).map_err(|error| error.to_string())?;
    let genesis = genesis.ok_or("the replica was erased")?;
    let config = genesis.host_config_for(&standby.scheduling);
    NextProgram::start(
        (applications, &genesis.application),
        standby.current,
        standby,
        &config,
        Arc::new(drop),
    )
}

fn catch_up(next: &mut NextProgram, rows: &Stored, socket: &UnixStream) -> Result<(), String> {
    next.transition.see(rows.clone());
    next.transition
        .catch_up(&|_, rows| parent_link::send(socket, &Reply::Rows(rows)).map_err(|it| it.to_string()))?;
    // The last pass then hashes only the pages that it changes.
    rows.digest().map(drop)
}
