//! Performs requests for a replica on this machine, in its directory.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statvfs;
use smr_node::delivered;
use smr_node::identity::sealed_seeds;
use smr_node::log::LOG_FILE;
use smr_node::node::finished::finished;
use smr_node::running::runs;
use smr_node::serve::{GENESIS_FILE, PublicFile};
use smr_node::store::{adopt, discard, is_copy, stored_bytes, waits_for_disk};
use smr_node::trusted::boots::BOOTS_FILE;
use smr_node::{Damages, ExitReport, addresses, administrator, initial_state, members};
use smr_os::files::{FileError, Secrecy, is_gone, write_atomically};
use smr_pack::confinement::processor_time;
use smr_pack::digest_in_name;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Processes;
use super::out_of_memory::with_cause_from_log;
use crate::machine::control_group::container_use;
use crate::machine::{Beginning, Location, Reply, Request, Seen, Store, deposit, measuring};
use crate::rehearsal::{progress_in, rehearse_in};
use crate::{Handle, ProviderError, reachable};

/// Shorter than the time for which the administrator waits for an agent.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Performs a request for the replica in `dir`, whose process is that of `handle`.
pub(crate) async fn perform(
    processes: &Processes,
    handle: &Handle,
    dir: &Path,
    request: Request,
) -> Result<Reply, ProviderError> {
    match request {
        Request::Look => return Ok(Reply::Seen(Box::new(seen(processes, handle, dir)))),
        Request::Examine => {
            let has_ended = !processes.is_alive(handle);
            return Ok(Reply::Store(Store {
                is_copy: is_copy(dir),
                finished: has_ended.then(|| finished(dir)).flatten(),
                bytes: stored_bytes(dir),
            }));
        }
        Request::Rehearse { program, patience_ms, stage } => {
            let time_limit = Duration::from_millis(patience_ms);
            return Ok(Reply::Rehearsed(rehearse_in(dir, &program, &stage, time_limit).await));
        }
        Request::RehearsalProgress => return Ok(Reply::RehearsalProgress(progress_in(dir))),
        Request::Compare(compare) => return Ok(Reply::Compared(compare.perform(dir).await)),
        Request::Keys(key) => return Ok(Reply::Keys(sealed_seeds(dir, key)?)),
        Request::Log { after: mut position, lines_max } => {
            let entries = position.read(&dir.join(LOG_FILE), lines_max)?;
            return Ok(Reply::Log { entries, position });
        }
        Request::Addresses(addresses) => match addresses::write(dir, &addresses) {
            // A replica whose disk is gone has no use for them.
            Err(FileError::Io { error, .. }) if is_gone(&error) => {}
            written => written?,
        },
        Request::Begin(beginning) => begin(dir, &beginning)?,
        Request::Deposited => return Ok(Reply::Deposited(deposit::read(dir)?)),
        Request::Deposit { text, instead_of } => deposit::replace(dir, &text, instead_of)?,
        Request::Deliver(files) => {
            delivered::set(dir, files.iter().filter_map(|file| digest_in_name(file)).collect())?;
        }
        Request::Adopt => adopt(dir)?,
        Request::DiscardStore => discard(dir)?,
        Request::Connect(address) => {
            let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            connected.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into())).map_err(ProviderError::Connect)?;
        }
        Request::RoundTrip(address) => return measuring::round_trip(&address).await.map(Reply::RoundTrip),
        Request::Measure(durability) => {
            return measuring::measure(dir, durability).await.map(Reply::Measured);
        }
        Request::ProcessorTime => return Ok(Reply::ProcessorTime(processor_time(handle.pid()))),
        Request::ContainerUse => return Ok(Reply::ContainerUse(container_use())),
        Request::AskToEnd => processes.ask_to_end(handle)?,
        Request::Kill => processes.end(handle)?,
    }
    Ok(Reply::Done)
}

fn seen(processes: &Processes, handle: &Handle, dir: &Path) -> Seen {
    // First, because it writes the exit report of a process that was killed.
    let is_alive = processes.is_alive(handle);
    let location = if processes.reaches(handle) {
        Location::Here
    } else if is_alive {
        Location::Elsewhere
    } else if !handle.is_disowned() && runs(dir).is_none() {
        Location::Unlocked
    } else {
        Location::Ended
    };
    let public = PublicFile::read(dir).ok().flatten();
    let report = ExitReport::read(dir, handle.pid());
    Seen {
        waits_for_disk: location == Location::Here && waits_for_disk(handle.pid()),
        location,
        is_current: public.as_ref().is_some_and(|public| public.pid == handle.pid()),
        metrics: public.as_ref().and_then(|public| public.metrics).map(|at| reachable(at).to_string()),
        public,
        exit_report: if is_alive { report } else { with_cause_from_log(report, dir, handle.pid()) },
        damages: Damages::read(dir),
        has_genesis: dir.join(GENESIS_FILE).exists(),
        free_bytes: statvfs(dir).map_or(u64::MAX, |disk| disk.f_bavail * disk.f_frsize),
        pid: handle.pid(),
        process: Some(handle.clone()),
        dir: dir.to_owned(),
        obstacle: None,
    }
}

/// All is written before the genesis, because a replica joins as soon as it finds that.
fn begin(dir: &Path, beginning: &Beginning) -> Result<(), FileError> {
    let Beginning { genesis, local, boots, order, administrator, initial } = beginning;
    administrator.iter().try_for_each(|key| administrator::write(dir, key))?;
    local.write(dir)?;
    order.iter().try_for_each(|order| members::write(dir, order))?;
    initial.iter().try_for_each(|state| initial_state::write(dir, state))?;
    if let Some(boots) = boots {
        let json = serde_json::to_vec_pretty(boots).expect("plain data");
        write_atomically(&dir.join(BOOTS_FILE), &json, Secrecy::Public)?;
    }
    write_atomically(&dir.join(GENESIS_FILE), genesis, Secrecy::Public)
}
