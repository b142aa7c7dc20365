//! The addresses that clients know from a descriptor, and which of them outlast a change of members.

use std::collections::BTreeSet;
use std::fmt;

use serde::Serialize;
use smr_machines::Spot;
use smr_plan::place::Host;
use smr_plan::{Blueprint, Place, PlaceKind, ServiceName};
use smr_wire::ReplicaId;

use crate::record::{Record, ReplicaRecord};

/// The addresses of a descriptor from before a change, if some lead to no replica after it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct OldEndpoints {
    #[serde(skip)]
    name: ServiceName,
    pub kept: Vec<String>,
    pub lost: Vec<String>,
}

impl OldEndpoints {
    /// What a change to `wanted` with these `replaced` replicas will leave.
    pub fn expected(
        record: &Record,
        wanted: &Blueprint,
        replaced: &BTreeSet<ReplicaId>,
    ) -> Option<OldEndpoints> {
        OldEndpoints::divided(record, |index, endpoint| {
            let stays = !replaced.contains(&ReplicaId::at(index)) && !wanted.places.is_empty();
            index < wanted.replicas.into() && (stays || port_for(endpoint, wanted.place_of(index)).is_some())
        })
    }

    /// What a change has left.
    pub fn after(before: &Record, after: &Record) -> Option<OldEndpoints> {
        let addresses = after.addresses()?;
        OldEndpoints::divided(before, |_, endpoint| {
            addresses.iter().enumerate().any(|(index, address)| {
                let port = port_for(endpoint, after.blueprint.place_of(index));
                address == endpoint || port.is_some() && port == split(address).map(|(_, port)| port)
            })
        })
    }

    fn divided(before: &Record, is_kept: impl Fn(usize, &str) -> bool) -> Option<OldEndpoints> {
        let (name, mut kept, mut lost) = (before.blueprint.name.clone(), Vec::new(), Vec::new());
        for (index, endpoint) in before.descriptor.as_ref()?.endpoints.iter().enumerate() {
            if is_kept(index, endpoint) { &mut kept } else { &mut lost }.push(endpoint.clone());
        }
        (!lost.is_empty()).then_some(OldEndpoints { name, kept, lost })
    }
}

impl fmt::Display for OldEndpoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, kept, all) = (&self.name, self.kept.len(), self.kept.len() + self.lost.len());
        match kept {
            0 => write!(f, "after this change, CLIENTS WITH AN EARLIER DESCRIPTOR CANNOT CONNECT: none"),
            _ => write!(f, "after this change, clients with an earlier descriptor can use only {kept}"),
        }?;
        let verb = if kept == 0 { " leads to a replica" } else { "" };
        write!(f, " of its {all} addresses{verb}. Give them the new one from `smrcloud descriptor {name}`")
    }
}

impl Record {
    /// Where clients know the last replica with this number, also after it was erased.
    pub fn endpoint(&self, replica: ReplicaId) -> Option<&str> {
        let kept = self.replicas.get(replica.index());
        let published =
            kept.and_then(|kept| kept.interim_for.as_ref().or(Some(&kept.public.as_ref()?.address)));
        let described = || self.descriptor.as_ref()?.endpoints.get(replica.index());
        published.or_else(described).map(String::as_str)
    }
}

/// The port at which a new replica at `place` has to listen, so that `endpoint` leads to it. `None` if there
/// is no such port.
pub fn port_for(endpoint: &str, place: Option<&Place>) -> Option<u16> {
    let (host, port) = split(endpoint)?;
    let is_at = |place: &Place| match host.to_string().split_once('.') {
        Some((_, domain)) if place.is_cluster_internal() => domain == place.address.to_string(),
        _ => place.address == host,
    };
    let leads_there = is_local(place) && host.is_loopback() || place.is_some_and(is_at);
    (leads_there && (place.is_none_or(|place| place.ports.is_none()) || is_in_range(port, place)))
        .then_some(port)
}

/// Whether the place has a range that contains this port of a replica, and the two beside it.
pub fn is_in_range(port: u16, place: Option<&Place>) -> bool {
    let ports = place.and_then(|place| place.ports).into_iter().flat_map(|ports| ports.iter());
    ports.filter(|other| other.abs_diff(port) <= 1).count() == usize::from(Place::PORTS_PER_REPLICA)
}

/// Whether the replicas of a place are processes of this machine. `None`: the service has no places.
pub fn is_local(place: Option<&Place>) -> bool {
    place.is_none_or(|place| place.kind == PlaceKind::Here)
}

/// Whether other machines can reach the replicas of a place.
pub fn is_open(place: Option<&Place>) -> bool {
    place.is_some_and(|place| !place.address.is_loopback())
}

/// The host and the port of an address.
pub fn split(address: &str) -> Option<(Host, u16)> {
    let (host, port) = address.rsplit_once(':')?;
    Some((host.parse().ok()?, port.parse().ok()?))
}

/// Where a replica runs that is not a process of this machine. `before` is its last start.
pub fn spot(record: &Record, replica: usize, before: Option<&ReplicaRecord>) -> Option<Spot> {
    let place = record.blueprint.place_of(replica).filter(|place| place.kind != PlaceKind::Here)?;
    Some(Spot {
        place: place.clone(),
        service: record.blueprint.name.clone(),
        replica: ReplicaId::at(replica),
        is_interim: before.is_some_and(ReplicaRecord::is_interim),
        before: before.map(|before| before.handle.clone()),
        port: record.endpoint(ReplicaId::at(replica)).and_then(|endpoint| port_for(endpoint, Some(place))),
    })
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{at_places, blueprint};

    use super::*;

    #[test]
    fn a_successor_takes_the_port_only_where_clients_still_find_it() {
        let far = at_places(blueprint("kv", 1), "a").places.remove(0);
        let own = Place { kind: PlaceKind::Here, ..far.clone() };
        let narrow = Place { ports: Some("7000-7005".parse().unwrap()), ..far.clone() };
        for (endpoint, place, port) in [
            ("a:17004", Some(&far), Some(17004)),
            ("b:17004", Some(&far), None),
            ("127.0.0.1:17004", Some(&far), None),
            ("a:17004", Some(&own), Some(17004)),
            ("[::1]:17004", Some(&own), Some(17004)),
            ("a:17004", None, None),
            ("a:7004", Some(&narrow), Some(7004)),
            ("a:7005", Some(&narrow), None),
        ] {
            assert_eq!(port_for(endpoint, place), port, "{endpoint} at {place:?}");
        }
    }
}
