//! Where the replicas of this machine listen.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use smr_machines::enrolment::{PORT_TIMEOUT, ports};
use smr_machines::{ProviderError, Tenancy, any};
use smr_node::monitoring::MonitoringAddress;
use smr_plan::Place;
use smr_records::endpoints::{is_in_range, is_open, port_for, split};
use smr_records::record::Record;
use smr_records::record::handover::Successor;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use smr_wire::ReplicaId;
use tokio::time::{Instant, sleep};

use super::administrator::Administrator;

const POLL: Duration = Duration::from_millis(20);

impl Administrator<'_> {
    /// The port of a new replica on this machine: that of its predecessor, so that clients with an old
    /// descriptor find it, or else a free one in the range of its place. With 0, the replica chooses.
    pub(super) async fn new_port(
        &mut self,
        record: &Record,
        replica: ReplicaId,
        successor: Successor,
    ) -> Result<u16, ProviderError> {
        let (place, host) = (record.blueprint.place_of(replica.index()), self.options.machine.host);
        // Other replicas may be down, or may not listen yet.
        let others =
            record.replica_ids().filter(|other| *other != replica || successor == Successor::Interim);
        let port_of = |other| match record.identity(other) {
            Some(_) => Some(split(record.endpoint(other)?)?.1),
            None => self.ports.get(&other).copied(),
        };
        let taken: BTreeSet<u16> = others
            .filter(|other| !record.replicas[other.index()].handle.is_agent())
            .filter_map(port_of)
            .chain(reserved(self.service))
            .collect();
        let known = record.endpoint(replica).filter(|_| successor == Successor::Final);
        let known = known.and_then(|endpoint| port_for(endpoint, place));
        let is_free = |port| !taken.contains(&port) && TcpListener::bind(listen(host, place, port).0).is_ok();
        let port = match (known.filter(|port| !taken.contains(port)), place.filter(|it| it.ports.is_some())) {
            (Some(port), _) if becomes_free(listen(host, place, port).0, PORT_TIMEOUT).await => port,
            (_, None) => 0,
            // As under an agent, the replica has the second of three ports, and its metrics have the third.
            (_, Some(place)) => {
                let mut free = ports(place, replica)
                    .map(|first| first + 1)
                    .filter(|port| is_free(*port) && is_free(port + 1));
                let port = match self.service.tenancy() {
                    Tenancy::Single => free.next(),
                    Tenancy::Shared => least_recent(free),
                };
                port.ok_or_else(|| ProviderError::NoPorts { place: place.name.clone() })?
            }
        };
        self.ports.insert(replica, port);
        Ok(port)
    }
}

/// The ports of the other services of an offer on this machine, which may be stopped.
fn reserved(service: &ServiceDir) -> Vec<u16> {
    if service.tenancy() == Tenancy::Single {
        return Vec::new();
    }
    let home = Home::at(service.home().to_owned());
    let others = home.services().into_iter().flatten().filter(|name| name != service.name());
    let replicas = others.filter_map(|name| home.service(&name).record().ok()?).flat_map(|it| it.replicas);
    replicas.filter_map(|replica| Some(split(&replica.public?.address)?.1)).collect()
}

/// An offer creates services side by side, and a port looks free until its replica has started.
fn least_recent(free: impl Iterator<Item = u16>) -> Option<u16> {
    static CHOSEN: Mutex<BTreeMap<u16, Instant>> = Mutex::new(BTreeMap::new());
    let mut chosen = CHOSEN.lock().unwrap_or_else(PoisonError::into_inner);
    let port = free.min_by_key(|port| chosen.get(port).copied())?;
    chosen.insert(port, Instant::now());
    Some(port)
}

/// Where a replica of this machine listens with this port, and the name under which others reach it.
pub(super) fn listen(host: IpAddr, place: Option<&Place>, port: u16) -> (SocketAddr, Option<String>) {
    let address = place.filter(|_| is_open(place)).map(|place| &place.address);
    let at = address.map_or_else(|| SocketAddr::new(host, port), |_| any(port));
    // A replica that advertises its port never takes another one, which would be outside the range.
    let advertised = match (address, is_in_range(port, place)) {
        (Some(address), true) => Some(address.with_port(port)),
        (None, true) => Some(at.to_string()),
        (address, false) => address.map(ToString::to_string),
    };
    (at, advertised)
}

/// Where a replica with this port offers its metrics, if the user has `asked` for that address.
pub(super) fn metrics(asked: MonitoringAddress, place: Option<&Place>, port: u16) -> MonitoringAddress {
    match asked {
        MonitoringAddress::At(at) if at.port() == 0 && is_in_range(port, place) => {
            MonitoringAddress::At(SocketAddr::new(at.ip(), port + 1))
        }
        asked => asked,
    }
}

/// Whether a replica can listen at this address within `time_limit`. Its predecessor counts as ended before
/// its process has closed the socket.
async fn becomes_free(at: SocketAddr, time_limit: Duration) -> bool {
    let began = Instant::now();
    loop {
        match TcpListener::bind(at) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && began.elapsed() < time_limit => {
                sleep(POLL).await;
            }
            bound => return bound.is_ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_is_closed_a_moment_later_is_waited_for() {
        let predecessor = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = predecessor.local_addr().unwrap();
        assert!(!becomes_free(address, Duration::ZERO).await);
        let (is_free, ()) =
            tokio::join!(biased; becomes_free(address, PORT_TIMEOUT), async { drop(predecessor) });
        assert!(is_free);
    }
}
