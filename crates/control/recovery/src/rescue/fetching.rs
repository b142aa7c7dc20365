//! Brings what is left of replicas at places to this machine, which reads it like its own.
//!
//! ```text
//!   start the agent --> stores, as files --> seeds, encrypted for a key of this process --> end the agent
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::statvfs;
use smr_machines::agent::AgentError;
use smr_machines::machine::{Reply, Request};
use smr_machines::{Away, Handle, Provider, ProviderError, Remains, Transfer, stop_all};
use smr_node::identity::{IdentityError, write_seeds};
use smr_node::sealing::OpeningKey;
use smr_node::store::{adopt, is_copy};
use smr_orchestrator::check_current;
use smr_os::files::{FileError, private_dir};
use smr_records::record::Record;
use smr_records::service::{ServiceDir, entries, remove_tree};
use smr_wire::ReplicaId;

use super::{Draft, RescueError};

/// Begins the name of the directory with the copies. The id of the process follows, because another rescue
/// may run while this one waits for a confirmation.
const FETCHED: &str = "fetched-";

const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The directory of each replica on this machine: its own, or a copy that is deleted afterwards.
pub(super) struct Directories {
    pub(super) all: Vec<PathBuf>,
    fetched: Draft,
    /// The agents that have not answered, so they may resume their replicas.
    pub(super) unreached: Vec<Away>,
    /// The replicas whose places may have a store that this machine lacks.
    pub(super) uncopied: BTreeSet<ReplicaId>,
}

impl Directories {
    /// Fetches the replicas at places. Those in `without` are fetched only to be kept, so they may fail.
    pub(super) async fn gather(
        service: &ServiceDir,
        record: &Record,
        provider: &dyn Provider,
        without: &BTreeSet<ReplicaId>,
    ) -> Result<Directories, RescueError> {
        remove_abandoned(&service.rescued())?;
        let fetched = Draft(service.rescued().join(format!("{FETCHED}{}", std::process::id())));
        remove_tree(&fetched.0)?;
        let (mut all, mut unreached, mut uncopied) = (Vec::new(), Vec::new(), BTreeSet::new());
        let (mut woken, mut failed) = (Vec::new(), None);
        for (replica, kept) in record.replica_ids().zip(&record.replicas) {
            let Some(away) = kept.handle.agent() else {
                all.push(service.dir_of(replica.index(), kept));
                continue;
            };
            let dir = fetched.0.join(replica.to_string());
            let bytes_max = room(&fetched.0, record.replicas.len() - replica.index())?;
            let copied = match provider.wake(&kept.handle).await {
                Ok(()) => {
                    woken.push(&kept.handle);
                    fetch(provider, &kept.handle, &dir, bytes_max).await
                }
                Err(lost @ ProviderError::DataLost { .. }) => Err(lost),
                Err(error) => {
                    unreached.push(away.clone());
                    Err(error)
                }
            };
            match copied {
                Ok(()) | Err(ProviderError::DataLost { .. }) => {}
                Err(_) if without.contains(&replica) => uncopied.extend([replica]),
                Err(why) => {
                    failed = Some(RescueError::Unfetched { replica, why: why.to_string() });
                    break;
                }
            }
            all.push(dir);
        }
        // The agents of a stopped service show their deposits only now.
        let has_agents = record.agents().next().is_some();
        let current = if has_agents { check_current(service, record, provider).await } else { Ok(()) };
        // As `down` left them, because a running agent would hold its ports. A place ends agents by name, so
        // this spares each one that has not proven its key.
        for handle in woken {
            let _ = provider.clear(handle, Remains::Data).await;
        }
        current?;
        failed.map_or(Ok(Directories { all, fetched, unreached, uncopied }), Err)
    }

    pub(super) fn of(&self, replica: ReplicaId) -> &Path {
        // A state may name a member that the record does not have. This directory has no keys.
        self.all.get(replica.index()).unwrap_or(&self.fetched.0)
    }

    /// Keeps the fetched stores in `aside`, without the keys.
    pub(super) fn keep_in(self, aside: &Path) -> Result<(), FileError> {
        let to = aside.join("fetched");
        for dir in entries(&self.fetched.0)? {
            for store in entries(&dir)?.into_iter().filter(|path| path.is_dir()) {
                let kept = to.join(store.strip_prefix(&self.fetched.0).expect("it was found there"));
                kept.parent().map_or(Ok(()), private_dir)?;
                fs::rename(&store, &kept).map_err(|error| FileError::io(&kept, error))?;
            }
        }
        Ok(())
    }
}

async fn fetch(
    provider: &dyn Provider,
    handle: &Handle,
    to: &Path,
    bytes_max: u64,
) -> Result<(), ProviderError> {
    // An agent starts its replica again if `down` has not reached it.
    stop_all(provider, std::slice::from_ref(handle), STOP_TIMEOUT).await?;
    provider.transfer(handle, Transfer::FetchStores { to, bytes_max }).await?;
    // Only a store that is a copy at its place may lack votes.
    if provider.examine(handle).await?.is_copy != Some(true) && is_copy(to) == Some(true) {
        adopt(to)?;
    }
    let key = OpeningKey::random();
    match provider.ask(handle, Request::Keys(key.sealing())).await {
        Ok(Reply::Keys(sealed)) => {
            write_seeds(to, &key.open(&sealed).map_err(IdentityError::from)?)?;
            Ok(())
        }
        // Its keys are gone.
        Err(ProviderError::Agent { error: AgentError::Refused(_), .. }) => Ok(()),
        Ok(_) => Err(ProviderError::OtherReply),
        Err(error) => Err(error),
    }
}

/// The bytes that the next of so many `replicas` may take in `dir`. An equal share stays free, so no agent
/// fills the disk, or takes the room of the others.
fn room(dir: &Path, replicas: usize) -> Result<u64, FileError> {
    private_dir(dir)?;
    let disk = statvfs(dir).map_err(|error| FileError::io(dir, error.into()))?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize) / (replicas as u64 + 1))
}

/// Deletes the copies of rescues that were killed, which have keys.
fn remove_abandoned(rescued: &Path) -> Result<(), RescueError> {
    for path in entries(rescued)? {
        let process = path.file_name().and_then(|name| name.to_str()?.strip_prefix(FETCHED));
        if process.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
            remove_tree(&path)?;
        }
    }
    Ok(())
}
