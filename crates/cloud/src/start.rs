//! Starts replicas. Each process is recorded before it may outlive the command that started it. An unrecorded
//! process would occupy the address of the next one, and the administrator could not readmit its trusted
//! core.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::num::NonZeroUsize;
use std::time::Duration;

use smr_node::trusted::BackingName;
use smr_plan::{Application, Blueprint, Place, PlaceKind};
use smr_replica::programs::Right;
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use crate::addresses::any;
use crate::error::DeployError;
use crate::local::local;
use crate::look::exit_report;
use crate::machine::Request;
use crate::options::DeployOptions;
use crate::programs::Programs;
use crate::provider::{Handle, Launch, Provider, Spot};
use crate::record::{CoreKind, Record, ReplicaRecord};
use crate::releases::needs;
use crate::service::ServiceDir;

/// How long a new replica waits for the port of its predecessor, before it takes another one.
const PORT_PATIENCE: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(20);

/// Starts the process of a replica, given by its index, and stores the record. A known replica listens at its
/// old address.
pub(crate) async fn start(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
    record: &mut Record,
    replica: usize,
) -> Result<Handle, DeployError> {
    let (known, before) = (address(record, replica), record.replicas.get(replica).cloned());
    start_at(service, options, provider, record, (replica, known, before)).await
}

/// Starts a new replica. If it takes the place of one that has ended, it listens at the same address if that
/// is free, so clients with an old descriptor find it.
pub(crate) async fn start_anew(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
    record: &mut Record,
    replica: usize,
) -> Result<Handle, DeployError> {
    let mut known = address(record, replica).filter(|_| spot(record, replica, None).is_none());
    if let Some(address) = &known
        && !becomes_free(address, PORT_PATIENCE).await
    {
        known = None;
    }
    start_at(service, options, provider, record, (replica, known, None)).await
}

/// Whether a replica can listen at this address within `patience`. Its predecessor counts as ended before its
/// process has closed the socket.
async fn becomes_free(address: &str, patience: Duration) -> bool {
    let (Ok(at), began) = (address.parse::<SocketAddr>(), Instant::now()) else { return false };
    loop {
        match TcpListener::bind(at) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && began.elapsed() < patience => {
                sleep(POLL).await;
            }
            bound => return bound.is_ok(),
        }
    }
}

/// Where the last replica with this index listened.
fn address(record: &Record, replica: usize) -> Option<String> {
    Some(record.replicas.get(replica)?.public.as_ref()?.address.clone())
}

/// As [`start`], for a replica that listens at a `known` address, and was there `before`.
async fn start_at(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
    record: &mut Record,
    (replica, known, before): (usize, Option<String>, Option<ReplicaRecord>),
) -> Result<Handle, DeployError> {
    let (id, blueprint) = (ReplicaId::at(replica), &record.blueprint);
    let place = blueprint.place_of(replica);
    let (listen, advertised) = listen(options.host, place, known.as_deref())
        .ok_or_else(|| DeployError::unclear(id, format!("{known:?} is no address")))?;
    let programs = Programs::of(service);
    let runs = programs.runs()?.ok_or_else(|| DeployError::NoProgram { name: service.name().clone() })?;
    let ended = match &before {
        Some(before) => exit_report(record, &provider.look(&before.handle).await?),
        None => None,
    };
    let program = programs.file_for(replica, &runs, needs(ended.as_ref()))?;
    let cores = std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN);
    // Trusted cores run in processes of their own if the protocol relies on them.
    let kind = record.needed_core();
    let core = if kind == CoreKind::InProcess { BackingName::InProcess } else { BackingName::Process };
    let launch = Launch {
        program,
        dir: service.replica(replica),
        listen,
        advertised,
        metrics: None,
        workers: share(blueprint, cores),
        command_threads: command_threads(blueprint, place, cores),
        lifetime: options.lifetime,
        core,
        tpm: (kind == CoreKind::Tpm).then(|| options.tpm.clone()),
        local: local(record),
        spot: spot(record, replica, before.as_ref()),
        right: if runs.replaces { Right::All } else { Right::Released },
    };
    let handle = provider.start(&launch).await?;
    record.untold.remove(&id);
    match (record.replicas.get_mut(replica), before) {
        (Some(kept), Some(_)) => kept.restarted(handle.clone(), ended),
        (Some(kept), None) => *kept = ReplicaRecord::new(handle.clone()),
        (None, _) => record.replicas.push(ReplicaRecord::new(handle.clone())),
    }
    record.replicas[replica].core = Some(kind);
    if let Err(error) = service.keep(record) {
        provider.tell(&handle, Request::Kill).await?;
        return Err(error.into());
    }
    provider.let_go(&handle);
    Ok(handle)
}

/// Where a replica runs that is not a process of this machine. `before` is its last start.
pub(crate) fn spot(record: &Record, replica: usize, before: Option<&ReplicaRecord>) -> Option<Spot> {
    let place = record.blueprint.place_of(replica).filter(|place| place.kind != PlaceKind::Here)?;
    Some(Spot {
        place: place.clone(),
        service: record.blueprint.name.clone(),
        replica: ReplicaId::at(replica),
        before: before.map(|before| before.handle.clone()),
    })
}

/// The part of this machine's cores for each replica.
fn share(blueprint: &Blueprint, cores: NonZeroUsize) -> NonZeroUsize {
    NonZeroUsize::new(cores.get() / usize::from(blueprint.replicas)).unwrap_or(NonZeroUsize::MIN)
}

/// The threads that execute the commands of a replica on this machine. Only the commands of a Rust program
/// compute in them for long. For other applications, each slot would wake further threads in vain.
fn command_threads(blueprint: &Blueprint, place: Option<&Place>, cores: NonZeroUsize) -> NonZeroUsize {
    let stated = place.and_then(|place| NonZeroUsize::new(place.cores?.into()));
    stated.unwrap_or_else(|| match blueprint.application {
        Application::Program(_) => cores,
        Application::Builtin(_) | Application::Command(_) | Application::Image(_) => share(blueprint, cores),
    })
}

/// Where a replica of this machine listens, and the name under which others reach it. It takes its `known`
/// port again. `None` if that is no address.
fn listen(host: IpAddr, place: Option<&Place>, known: Option<&str>) -> Option<(SocketAddr, Option<String>)> {
    match place.filter(|place| !place.address.is_loopback()) {
        None => Some((known.map_or(Ok(SocketAddr::new(host, 0)), str::parse).ok()?, None)),
        Some(place) => {
            let port = known.map_or(Some(0), |known| known.rsplit_once(':')?.1.parse().ok())?;
            Some((any(port), Some(place.address.to_string())))
        }
    }
}

/// Detects stores that are copies, for example from a backup. A copy lacks the later promises of its replica,
/// which could then break them. Only the user knows whether there were any.
///
/// Must be called before stopped replicas are started. Returns the replicas that continue from copies. Copies
/// are accepted if they are `trusted`, or if all stores are copies, as after a move to another machine.
pub(crate) async fn settle(
    record: &Record,
    provider: &dyn Provider,
    trusted: bool,
) -> Result<Vec<ReplicaId>, DeployError> {
    let (mut copies, mut has_others) = (Vec::new(), false);
    for (index, kept) in record.replicas.iter().enumerate() {
        let is_copy = if provider.runs(&kept.handle).await {
            Some(false)
        } else {
            // A replica whose machine is out of reach does not start.
            provider.examine(&kept.handle).await.unwrap_or_default().is_copy
        };
        match is_copy {
            Some(true) => copies.push(ReplicaId::at(index)),
            Some(false) => has_others = true,
            None => {}
        }
    }
    if let Some(replica) = copies.first().copied().filter(|_| has_others && !trusted) {
        let dir = provider.look(&record.replicas[replica.index()].handle).await?.dir;
        return Err(DeployError::Copies { replica, dir });
    }
    // Accepts all copies at once. Otherwise, if some replicas did not start, the next call would refuse the
    // other copies.
    for replica in &copies {
        let adopted = provider.tell(&record.replicas[replica.index()].handle, Request::Adopt).await;
        adopted.map_err(|error| DeployError::unclear(*replica, error))?;
    }
    Ok(copies)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_is_closed_a_moment_later_is_waited_for() {
        let predecessor = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = predecessor.local_addr().unwrap().to_string();
        assert!(!becomes_free(&address, Duration::ZERO).await);
        let (is_free, ()) =
            tokio::join!(biased; becomes_free(&address, PORT_PATIENCE), async { drop(predecessor) });
        assert!(is_free);
    }

    #[test]
    fn the_commands_of_a_rust_program_get_all_cores_unless_its_place_has_a_limit() {
        let (mut four, cores) = (crate::service::tests::blueprint("kv", 1), NonZeroUsize::new(8).unwrap());
        assert_eq!(command_threads(&four, None, cores).get(), 2);
        four.application = Application::Program("bank".to_owned());
        assert_eq!((command_threads(&four, None, cores).get(), share(&four, cores).get()), (8, 2));
        let name = smr_plan::PlaceName::new("here").unwrap();
        let place = Place {
            zone: smr_plan::ZoneName::from(&name),
            name,
            kind: PlaceKind::Here,
            address: "127.0.0.1".parse().unwrap(),
            ports: None,
            cores: Some(3),
            memory_bytes: None,
            replicas_max: None,
        };
        assert_eq!(command_threads(&four, Some(&place), cores).get(), 3);
    }
}
