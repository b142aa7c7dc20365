//! Takes over a running service on a machine whose record is lost or behind.
//!
//! ```text
//!   search the places for agents --> take the latest deposit --> ask the agents that it names, until
//!     none has a later one --> n-f of its members have answered --> store it, with the next revision
//! ```
//!
//! The next revision makes the record of the previous machine an old one, so its supervisor stands down.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use smr_crypto::PublicKey;
use smr_machines::agent::search::search;
use smr_machines::{Provider, Transfer};
use smr_node::{administrator, clock, members};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::ServiceName;
use smr_records::builds::Runs;
use smr_records::deposit::Deposit;
use smr_records::error::DeployError;
use smr_records::programs::{self, Programs};
use smr_records::record::{Record, ReplicaRecord};
use smr_records::record_store::RecordStore;
use smr_records::revision::Revision;
use smr_records::service::{Home, ServiceDir, ServiceError};
use smr_replica::Genesis;
use smr_replica::genesis::UnreadableGenesis;
use smr_transport::tls::ChannelKey;
use smr_wire::{ServiceId, Timestamp};
use zeroize::Zeroizing;

use super::locked;
use crate::inventory::deposits::{addresses, quorum};
use crate::reconciler::deposit::deposit;

const SEARCH_TIMEOUT: Duration = Duration::from_secs(6);

/// The seed of an administrator's key.
pub type Key = Zeroizing<[u8; 32]>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Adopted {
    /// The revision that was found.
    pub from: Option<Revision>,
    /// Whether no agent has handed out a build of the program. The next release brings it back.
    pub lacks_program: bool,
}

/// Stores the current record and program of a service on this machine, and changes nothing in the service.
/// The `lead` is an earlier record, or a new one with the places. Without a `key`, this machine has to
/// have it.
///
/// # Errors
/// Too few agents of the service are found, or another service has its name here.
pub async fn adopt(
    home: &Home,
    lead: &Record,
    key: Option<Key>,
    is_supervised: bool,
    provider: &dyn Provider,
) -> Result<Adopted, AdoptError> {
    let (service, name) = (home.service(&lead.blueprint.name), lead.blueprint.name.clone());
    let _lock = locked(&service).await?;
    let own = service.record()?;
    let key = match key {
        Some(key) => key,
        None if own.is_some() => service.administrator_seed()?,
        None => return Err(AdoptError::NoKey),
    };
    let id = lead.service.or(own.as_ref().and_then(|own| own.service));
    let leads = own.iter().chain([lead]).flat_map(addresses).collect();
    let (found, agents) = find(&name, id, leads, &key).await?;
    if own.as_ref().is_some_and(|own| own.service != found.record.service) {
        return Err(AdoptError::Taken { name });
    }
    let needed = confirm(&found.record, &agents)?;
    let from = found.record.revision.clone();
    let mut next = taken_over(found, own, &service.machine(), clock());
    next.record.is_supervised = is_supervised;
    store(&service, &next, &key)?;
    service.keep_owner()?;
    deposit(&service, provider, &next.record, &next, needed).await?;
    Ok(Adopted { from, lacks_program: !fetch_programs(&service, &next.record, provider).await? })
}

/// The latest deposit that these addresses lead to, and the agents that have answered.
async fn find(
    name: &ServiceName,
    id: Option<ServiceId>,
    mut leads: BTreeSet<String>,
    key: &Key,
) -> Result<(Deposit, BTreeSet<PublicKey>), AdoptError> {
    if leads.is_empty() {
        return Err(AdoptError::NoPlaces { name: name.clone() });
    }
    let (mut asked, mut agents, mut last) = (BTreeSet::new(), BTreeMap::new(), None::<Deposit>);
    while !leads.is_empty() {
        asked.extend(leads.clone());
        agents.extend(search(leads, &ChannelKey::from_seed(key), SEARCH_TIMEOUT).await);
        let opened = agents.values().flatten().map(|text| Deposit::open(text, key));
        let mut deposits: Vec<Deposit> = opened.filter_map(Result::transpose).collect::<Result<_, _>>()?;
        deposits.retain(|Deposit { record, .. }| {
            id.map_or(record.blueprint.name == *name, |id| record.service == Some(id))
        });
        last = latest(&deposits).cloned();
        leads = last.iter().flat_map(|deposit| &addresses(&deposit.record) - &asked).collect();
    }
    let last = last.ok_or_else(|| AdoptError::NotFound { name: name.clone() })?;
    Ok((last, agents.into_keys().collect()))
}

/// Of two revisions with one number, more agents have the one that counts.
pub(crate) fn latest(deposits: &[Deposit]) -> Option<&Deposit> {
    let count = |revision| deposits.iter().filter(|other| other.revision() == Some(revision)).count();
    deposits.iter().max_by_key(|&deposit| deposit.revision().map(|it| (it.number, count(it), it)))
}

/// Checks that a quorum of agents has answered, and at least f+1. Returns that number.
fn confirm(record: &Record, agents: &BTreeSet<PublicKey>) -> Result<usize, AdoptError> {
    let answer = record.agents().filter(|away| agents.contains(&away.agent)).count();
    let needed = quorum(record.agents().count(), record).max(usize::from(record.blueprint.faults) + 1);
    let name = record.blueprint.name.clone();
    if answer < needed { Err(AdoptError::TooFew { name, answer, needed }) } else { Ok(needed) }
}

/// The next revision of a deposit that was `found`. Processes of this machine come from its `own` record.
pub(crate) fn taken_over(mut found: Deposit, own: Option<Record>, machine: &str, now: Timestamp) -> Deposit {
    let record = &mut found.record;
    record.disown_processes();
    record.revision = Some(Revision::after(record.revision.as_ref(), true, machine, now));
    (record.stopped, record.refused) = (false, None);
    record.watcher = own.as_ref().and_then(|own| own.watcher.clone());
    let identity = |kept: &ReplicaRecord| kept.public.as_ref().map(|public| public.identity);
    for (kept, own) in record.replicas.iter_mut().zip(own.into_iter().flat_map(|own| own.replicas)) {
        if !kept.handle.is_agent() && identity(kept) == identity(&own) {
            *kept = own;
        }
    }
    found.runs.iter_mut().for_each(Runs::forget_originals);
    found
}

/// The record comes last: without it, the same command starts over.
fn store(service: &ServiceDir, deposit: &Deposit, key: &Key) -> Result<(), AdoptError> {
    let (genesis, path) = (Genesis::read(deposit.genesis.clone())?, service.path());
    service.create()?;
    files::write_atomically(&path.join("admin.key"), &key[..], Secrecy::Secret)?;
    administrator::write_later(&path, &genesis, &ChannelKey::from_seed(key).public())?;
    service.keep_genesis(&genesis)?;
    service.keep_later_revision(None)?;
    deposit.last_order.iter().try_for_each(|order| members::write(&path, order))?;
    if let Some(runs) = &deposit.runs {
        files::private_dir(&path.join(programs::DIR))?;
        Programs::of(service).select(runs)?;
    }
    Ok(service.keep(&deposit.record)?)
}

/// Fetches the builds that this machine lacks. Returns whether it has all current ones now. An agent keeps
/// only the builds of its own replica.
async fn fetch_programs(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<bool, FileError> {
    let programs = Programs::of(service);
    let Some(runs) = programs.runs()? else { return Ok(true) };
    let builds = runs.program.digests();
    let fetch = async |program| {
        let to = &programs.path(program);
        for kept in record.replicas.iter().take_while(|_| !to.exists()) {
            // The next agent may have it.
            let _ = provider.transfer(&kept.handle, Transfer::FetchProgram { program, to }).await;
        }
    };
    for program in &builds | &runs.staged.map(|staged| staged.program.digests()).unwrap_or_default() {
        fetch(program).await;
        if let Some(engine) = programs.engine_of(program) {
            fetch(engine).await;
        }
    }
    Ok(programs.with_engines(builds).iter().all(|program| programs.path(*program).exists()))
}

#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    #[error("the administrator's key is not on this machine: name a copy of `admin.key` with --key")]
    NoKey,
    #[error(
        "`{name}` has no replica at an `ssh` or `docker` place, so no other machine has its record. Move its \
         directory, or restore a backup"
    )]
    NoPlaces { name: ServiceName },
    #[error(
        "no agent at these places has a record of `{name}` for this key. Check that the description names a \
         current place with its `address` and `ports`, that the service runs, and that the key has not changed \
         since. Agents that wait for their upgrade may keep no record"
    )]
    NotFound { name: ServiceName },
    #[error(
        "the agents of {answer} replicas of `{name}` answer, but it takes {needed} to know that their record is \
         the current one. Nothing was changed. Repeat this when more machines are back"
    )]
    TooFew { name: ServiceName, answer: usize, needed: usize },
    #[error("another service `{name}` exists here; use another SMRCLOUD_HOME")]
    Taken { name: ServiceName },
    #[error(transparent)]
    Deposit(#[from] DeployError),
    #[error(transparent)]
    Genesis(#[from] UnreadableGenesis),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    File(#[from] FileError),
}
