//! Stops a service. Its state stays on disk, unless the service is in memory or the user erases it. Erasing
//! also deletes the keys.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use serde::Serialize;
use smr_machines::agent::search::search;
use smr_machines::machine::{Location, Seen};
use smr_machines::process::{is_seen, this};
use smr_machines::{Away, Ending, Handle, Left, Provider, ProviderError, Remains, stop_all};
use smr_node::clock;
use smr_node::operator::Client;
use smr_plan::{PlaceName, ServiceName};
use smr_records::blueprint::{is_on_disk, is_pod};
use smr_records::disks::Disk;
use smr_records::endpoints::spot;
use smr_records::options::Losses;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir, ServiceError};
use smr_records::sightings::{Presence, Sighting};
use smr_text::replicas::names;
use smr_wire::ReplicaId;

use super::locked;
use crate::inventory::collection::{ASK_TIMEOUT, check_current, places, reach, running};
use crate::inventory::replica_health::out_of_reach;
use crate::planner::recovery::is_empty;
use crate::reconciler::abandoned;
use crate::reconciler::delivery::unrecorded;
use crate::reconciler::deposit::supersede;
use crate::reconciler::dump::{DumpError, dump};
use crate::reconciler::finish::{self, finish};

/// Stops the service `name`. Replicas have `time_limit` to end before they are killed. Deletes the directory
/// of the service if `erase` is set, or if it contains no state. Only `erase` deletes its earlier states,
/// unless an interrupted rescue still needs them.
///
/// # Errors
/// There is no such service, or it cannot be stopped.
pub async fn remove(
    home: &Home,
    name: &ServiceName,
    provider: &dyn Provider,
    time_limit: Duration,
    erase: bool,
    losses: Losses,
) -> Result<Removed, RemoveError> {
    let service = home.service(name);
    let _lock = service.lock_between_repairs().await?;
    if !(service.exists() || erase && service.has_earlier()) {
        return Err(RemoveError::Unknown { name: name.clone(), known: home.services()? });
    }
    // These files are the only copy of the service that the attempt was to continue.
    let unrescued = service.revocable_rescue().filter(|_| erase);
    let removed = remove_locked(service.clone(), provider, time_limit, erase, losses).await?;
    if erase && unrescued.is_none() {
        service.erase_earlier()?;
    }
    Ok(Removed { unrescued, ..removed })
}

/// Stops a service, and keeps its state on disk even if it was in memory. Replicas that count as `lost` need
/// not write theirs.
///
/// # Errors
/// The state cannot be written, or the service cannot be stopped.
pub async fn stop_for_rescue(
    service: &ServiceDir,
    provider: &dyn Provider,
    time_limit: Duration,
    lost: &BTreeSet<ReplicaId>,
) -> Result<(), RemoveError> {
    let _lock = service.lock_between_repairs().await?;
    let record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: service.name().clone() })?;
    // The rescue erases such an attempt, and reads the previous files again.
    if service.revocable_rescue().is_some() && is_empty(&record, running(provider, &record).await.len()) {
        return Ok(());
    }
    let losses = if is_on_disk(&record.blueprint) {
        Losses::Refused
    } else {
        // It fails for a replica that is out of reach, and does not count as lost.
        dump(service, record, provider, lost).await?;
        Losses::Allowed
    };
    remove_locked(service.clone(), provider, time_limit, false, losses).await.map(drop)
}

/// Removes a new, empty service whose creation was killed. Any other service stays as it is, and so does one
/// that another command is creating.
///
/// # Errors
/// Its replicas cannot be stopped.
pub async fn remove_unfinished(
    service: &ServiceDir,
    provider: &dyn Provider,
    time_limit: Duration,
) -> Result<(), RemoveError> {
    let is_unfinished = || -> Result<bool, ServiceError> {
        let is_empty = |record: Record| record.descriptor.is_none() && !record.has_initial_state;
        Ok(service.exists()
            && service.record()?.is_none_or(is_empty)
            && service.interrupted_rescue().is_none())
    };
    if is_unfinished()?
        && let Some(_lock) = service.try_lock()?
        && is_unfinished()?
    {
        remove_locked(service.clone(), provider, time_limit, true, Losses::Refused).await?;
    }
    Ok(())
}

async fn remove_locked(
    service: ServiceDir,
    provider: &dyn Provider,
    time_limit: Duration,
    erase: bool,
    losses: Losses,
) -> Result<Removed, RemoveError> {
    let name = service.name();
    // The record is written before the first replica starts. Without a record, nothing runs.
    let Some(mut record) = service.record()? else {
        service.erase()?;
        return Ok(Removed {
            name: name.clone(),
            endings: Vec::new(),
            kept: None,
            left: Vec::new(),
            disks: Vec::new(),
            archive_lags: false,
            unrescued: None,
        });
    };
    let strangers = if erase { wake_agents(&service, &record, provider).await? } else { 0 };
    check_current(&service, &record, provider).await?;
    if strangers > record.blueprint.faults.into() && losses == Losses::Refused {
        return Err(RemoveError::Disobeyed { name: name.clone() });
    }
    let mut places = places(&service, &record, provider).await?;
    let mut lost = out_of_reach(&record, &places, losses);
    lost.iter().for_each(|replica| places[replica.index()].location = Location::Ended);
    let is_away = |seen: &Seen| seen.location.is_away();
    if erase && places.iter().any(is_away) {
        let replicas =
            (0..places.len()).filter(|index| is_away(&places[*index])).map(ReplicaId::at).collect();
        return Err(RemoveError::RunsElsewhere { name: name.clone(), replicas });
    }
    // Fails before anything has changed.
    let clients = reach_away(&service, &record, &places).await?;
    let resumes = is_on_disk(&record.blueprint) && record.descriptor.is_some();
    let kept = ((resumes || record.is_dumped) && !erase).then(|| service.path());
    if resumes && !erase {
        if places.iter().any(|seen| seen.location == Location::Here) {
            // A full disk must not prevent the stop.
            let _ = supersede(&service, provider, &mut record).await;
        }
        finish(&service, &record, provider, finish::TIMEOUT).await;
    }
    let was_running = !record.stopped && places.iter().any(|seen| seen.location.runs());
    let archive_lags = match was_running && service.has_archiver() {
        true => !service.await_archive().await,
        false => was_running && record.blueprint.archive().is_some(),
    };
    for away in record.abandoned.clone() {
        // The result names those that stay.
        let _ = abandoned::erase(&mut record, &away, provider).await;
    }
    // The supervisor would restart the replicas if the record did not say that the service is stopped.
    // Without a supervisor, a full disk must not prevent the stop.
    let is_watched = record.watcher.as_ref().is_some_and(|it| *it != this() && is_seen(it));
    record.stopped = true;
    let noted = service.keep(&record);
    if kept.is_some() && (is_watched || !clients.is_empty()) {
        noted?;
    }
    for mut client in clients {
        // A replica that has ended meanwhile does not answer.
        let _ = client.stop().await;
    }
    let handles = record.handles_without(&lost);
    let mut ended = stop_all(provider, &handles, time_limit).await?.into_iter();
    let ending = |index| if lost.contains(&ReplicaId::at(index)) { None } else { ended.next() };
    let mut endings: Vec<Ending> =
        (0..record.replicas.len()).map(ending).map(|ending| ending.unwrap_or(Ending::OutOfReach)).collect();
    // A replica that got the administrator's order may have ended before it was checked again.
    let ordered = endings.iter_mut().zip(&places).filter(|(_, seen)| is_away(seen));
    ordered.filter(|(ending, _)| **ending == Ending::Gone).for_each(|(ending, _)| *ending = Ending::Asked);
    let remains = if kept.is_some() { Remains::Data } else { Remains::Nothing };
    // A cluster also removes a pod that is pending, or whose agent is out of reach.
    for replica in lost.clone().into_iter().filter(|replica| is_pod(&record.blueprint, *replica)) {
        if provider.clear(&record.replicas[replica.index()].handle, remains).await.is_ok() {
            lost.remove(&replica);
            endings[replica.index()] = Ending::Forced;
        }
    }
    let mut left = left(&service, &record, &lost)?;
    if let Some(partner) = record.partner() {
        let stopped = stop_all(provider, std::slice::from_ref(partner), time_limit).await;
        match partner.agent() {
            None => drop(stopped?),
            // A replica also ends with its agent.
            Some(_) if provider.clear(partner, remains).await.is_ok() => {}
            Some(away) => left.push(away.left(service.first_administrator()?)),
        }
    }
    for handle in &handles {
        provider.clear(handle, remains).await?;
    }
    // The record of an unfinished service may be a copy from before the later starts.
    let later = record.replicas.len() + 1..record.blueprint.replicas.into();
    let later = later.filter(|_| record.descriptor.is_none()).filter_map(|index| spot(&record, index, None));
    for handle in unrecorded(&record).into_iter().chain(later.map(|spot| spot.unfinished())) {
        // Its place may be out of reach, which is why the replica never started there.
        let _ = provider.clear(&handle, remains).await;
    }
    let disks = if kept.is_none() { service.disks(&record) } else { Vec::new() };
    let is_gone = kept.is_none() && left.is_empty() && lost.is_empty() && strangers == 0;
    let presence = if is_gone { Presence::Erased } else { Presence::Unknown };
    let last = Sighting::in_dir(&service, &record, clock(), presence);
    if kept.is_none() {
        service.erase()?;
    }
    // A full disk must not prevent the stop.
    let _ = last.keep(service.home());
    Ok(Removed { name: name.clone(), endings, kept, left, disks, archive_lags, unrescued: None })
}

/// Starts the agents that have ended, and returns how many of them do not obey the key of this machine.
/// Places erase by name, and only an agent that runs shows whether another machine has taken over.
async fn wake_agents(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<usize, ServiceError> {
    if record.descriptor.is_none() || record.agents().next().is_none() {
        return Ok(0);
    }
    let seen = places(service, record, provider).await?;
    // Without the directory of an agent, nothing is left to erase.
    let ended =
        record.replicas.iter().zip(seen).filter(|(_, seen)| !seen.location.runs() && seen.has_genesis);
    let wake = async |handle: &Handle| {
        let runs = matches!(provider.wake(handle).await, Ok(()) | Err(ProviderError::DataLost { .. }));
        handle.agent().filter(|_| runs).map(Away::address)
    };
    let woken =
        BTreeSet::from_iter(join_all(ended.map(|(kept, _)| wake(&kept.handle))).await.into_iter().flatten());
    Ok(woken.len() - search(woken, &service.administrator()?, ASK_TIMEOUT).await.len())
}

/// What stays at places that are out of reach: of the `lost` members, and of former ones.
fn left(
    service: &ServiceDir,
    record: &Record,
    lost: &BTreeSet<ReplicaId>,
) -> Result<Vec<Left>, ServiceError> {
    let members = lost.iter().filter_map(|replica| record.replicas[replica.index()].handle.agent());
    members.chain(&record.abandoned).map(|away| Ok(away.left(service.first_administrator()?))).collect()
}

/// Forgets the former replicas at a place that is lost for good. Returns what stays there.
///
/// # Errors
/// The record is behind, or cannot be changed.
pub async fn abandon(
    service: &ServiceDir,
    place: &PlaceName,
    provider: &dyn Provider,
) -> Result<Vec<Left>, ServiceError> {
    let _lock = locked(service).await?;
    let Some(mut record) = service.record()? else { return Ok(Vec::new()) };
    check_current(service, &record, provider).await?;
    let mut left = left(service, &record, &BTreeSet::new())?;
    left.retain(|left| left.place == *place);
    record.abandoned.retain(|away| away.place.name != *place);
    service.keep(&record)?;
    Ok(left)
}

/// The administrator's connections to all replicas whose processes are not visible from here.
async fn reach_away(
    service: &ServiceDir,
    record: &Record,
    places: &[Seen],
) -> Result<Vec<Client>, RemoveError> {
    let mut clients = Vec::new();
    for (index, seen) in places.iter().enumerate().filter(|(_, seen)| seen.location.is_away()) {
        let (name, replica) = (service.name().clone(), ReplicaId::at(index));
        let client = match seen.location {
            // Without a lock, nothing would show when the replica has ended.
            Location::Unlocked => None,
            _ => reach(service, record, replica).await?,
        };
        clients.push(client.ok_or(RemoveError::OutOfReach { name, replica })?);
    }
    Ok(clients)
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Removed {
    pub name: ServiceName,
    pub endings: Vec<Ending>,
    /// Where the state is kept; `None` if it was deleted.
    pub kept: Option<PathBuf>,
    /// What stays at places that are out of reach.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<Left>,
    /// Directories on other disks, which stay with their keys and data. A copy of the service may use them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<Disk>,
    /// Whether the archive may lack the last commands.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub archive_lags: bool,
    /// The files from before an interrupted rescue, from which a repeated one continues.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrescued: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub enum RemoveError {
    #[error("there is no service `{name}` here; {}", listed(known))]
    Unknown { name: ServiceName, known: Vec<ServiceName> },
    /// The service cannot be erased, because some replicas run where no signal reaches them.
    #[error(
        "nothing was erased: `{name}` may still run in another container, or on another machine ({})",
        names(replicas).unwrap_or_default().to_lowercase()
    )]
    RunsElsewhere { name: ServiceName, replicas: Vec<ReplicaId> },
    #[error(
        "nothing was erased: the agents of `{name}` do not obey the key of this machine. Another machine may have \
         taken the service over, and changed the key"
    )]
    Disobeyed { name: ServiceName },
    /// Neither a signal nor the administrator's order reaches a running replica.
    #[error(
        "nothing was changed: replica {replica} of `{name}` may run in another container, or on another machine, and \
         cannot be ended from here"
    )]
    OutOfReach { name: ServiceName, replica: ReplicaId },
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Dump(#[from] DumpError),
}

impl RemoveError {
    pub fn help(&self) -> Option<String> {
        match self {
            RemoveError::RunsElsewhere { name, .. } => Some(format!(
                "`smrcloud down {name}` asks them to end; then `smrcloud down {name} --erase` removes everything. For machines that \
                 are lost for good, add `--abandon`"
            )),
            RemoveError::OutOfReach { name, .. } => Some(format!(
                "run `smrcloud down {name}` where it runs. If its machine is down or cut off, run it again when the \
                     machine is back"
            )),
            RemoveError::Disobeyed { .. } => {
                Some("`--abandon` erases its data at the places nevertheless".to_owned())
            }
            _ => None,
        }
    }
}

fn listed(services: &[ServiceName]) -> String {
    let names: Vec<&str> = services.iter().map(ServiceName::as_str).collect();
    if names.is_empty() {
        "there are no services".to_owned()
    } else {
        format!("there are: {}", names.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::Handle;
    use smr_machines::process::Processes;
    use smr_node::running::runs;
    use smr_records::record::ReplicaRecord;

    use super::*;

    #[tokio::test]
    async fn an_erasure_takes_the_earlier_states_but_not_the_source_of_an_interrupted_rescue() {
        let dir = tempfile::tempdir().unwrap();
        let (home, name) = (Home::at(dir.path().join("home")), ServiceName::new("kv").unwrap());
        let (service, provider) = (home.service(&name), Processes::default());
        let erase = async || remove(&home, &name, &provider, Duration::ZERO, true, Losses::Allowed).await;
        service.create().unwrap();
        let failed = service.put_aside().unwrap();
        assert!(erase().await.is_ok() && !failed.exists());
        assert!(matches!(erase().await, Err(RemoveError::Unknown { .. })));

        service.create().unwrap();
        let aside = service.rescue_dir(service.next_rescue().unwrap());
        service.set_aside(&aside).unwrap();
        service.create().unwrap();
        for _ in 0..2 {
            assert_eq!(erase().await.unwrap().unrescued.as_ref(), Some(&aside));
            assert!(!service.exists() && service.revocable_rescue().is_some());
        }
        service.make_rescue_final().unwrap();
        assert!(erase().await.is_ok() && !service.rescued().exists());
    }

    #[tokio::test]
    async fn nothing_is_erased_or_stopped_while_a_replica_runs_out_of_reach() {
        let dir = tempfile::tempdir().unwrap();
        let (home, blueprint) = (Home::at(dir.path().join("home")), blueprint("kv", 1));
        let service = home.service(&blueprint.name);
        service.create().unwrap();
        smr_os::files::private_dir(&service.replica(0)).unwrap();
        let handle = Handle::Process { pid: 1, began: 0, boot: "another".to_owned(), dir: None };
        let mut record = Record::new(blueprint.clone());
        record.replicas.push(ReplicaRecord::new(handle));
        service.keep(&record).unwrap();
        let lock = std::fs::File::create(service.replica(0).join("lock")).unwrap();
        lock.lock().unwrap();
        let (provider, name) = (Processes::default(), &blueprint.name);
        let erased = remove(&home, name, &provider, Duration::ZERO, true, Losses::Refused).await.unwrap_err();
        assert!(erased.help().unwrap().contains("smrcloud down kv`"), "{erased}");
        let stopped =
            remove(&home, name, &provider, Duration::ZERO, false, Losses::Refused).await.unwrap_err();
        assert!(matches!(stopped, RemoveError::OutOfReach { replica: ReplicaId(0), .. }), "{stopped}");
        assert!(!service.record().unwrap().unwrap().stopped);
        drop(lock);
        // A process that another test is starting holds the lock as well until it runs its own program.
        while runs(&service.replica(0)) == Some(true) {
            tokio::task::yield_now().await;
        }
        remove(&home, name, &provider, Duration::ZERO, true, Losses::Refused).await.unwrap();
        assert!(!service.exists());
    }
}
