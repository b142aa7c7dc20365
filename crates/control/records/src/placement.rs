//! Where a restored or rescued service runs, and its record before it starts there.
//!
//! The directories of its replicas are made on this machine. Each goes to its place with its first start.

use std::collections::BTreeSet;

use smr_crypto::PublicKey;
use smr_machines::enrolment::first_address;
use smr_machines::process::no_process;
use smr_machines::{Away, Spot};
use smr_node::{Public, clock};
use smr_plan::{Blueprint, PlaceKind, PlaceName};
use smr_wire::{Descriptor, ReplicaId};

use crate::blueprint::differences;
use crate::endpoints::spot;
use crate::record::{Record, ReplicaRecord};
use crate::revision::Revision;

/// The `old` service at the places of a description. All else stays, because the state depends on it.
///
/// # Errors
/// The description is of another service.
pub fn at_places_of(old: &Blueprint, described: &Blueprint) -> Result<Blueprint, Contradiction> {
    let mut placed = old.clone();
    (placed.provider, placed.places, placed.spread) =
        (described.provider, described.places.clone(), described.spread.clone());
    placed.wishes.clone_from(&described.wishes);
    // A provider or a gateway may have been removed after an attack. Without `[web]`, the old service may
    // lack the list of clients that it needs.
    placed.web = old.web.as_ref().and(described.web.clone());
    // They name the places.
    (placed.choices, placed.warnings) = (described.choices.clone(), described.warnings.clone());
    let mut differences = differences(&placed, described);
    // Only a release changes it.
    if old.is_confined != described.is_confined {
        differences.push(format!("confine is {}, not {}", old.is_confined, described.is_confined));
    }
    if differences.is_empty() { Ok(placed) } else { Err(Contradiction { differences }) }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the description contradicts the service, whose {}. Describe the service as it was, with other places; \
     `smrcloud apply` changes it afterwards, except for what is fixed at creation",
    differences.join("; ")
)]
pub struct Contradiction {
    differences: Vec<String>,
}

/// The replicas that run under agents.
pub fn spots(blueprint: &Blueprint) -> Vec<Spot> {
    let record = Record::new(blueprint.clone());
    (0..blueprint.replicas.into()).filter_map(|replica| spot(&record, replica, None)).collect()
}

/// The `old` agents as the new service has to stop them, because they resume their replicas when their
/// machines return. `first` is the key of the administrator that the old genesis names.
pub fn inherited<'a>(
    old: impl IntoIterator<Item = &'a Away>,
    blueprint: &Blueprint,
    first: PublicKey,
) -> Vec<Away> {
    old.into_iter().map(|away| away.inherited_by(&blueprint.name, first)).collect()
}

/// The places that stay drained: none if the service has another spread now.
pub fn drained(old: &Record, blueprint: &Blueprint) -> BTreeSet<PlaceName> {
    let is_same = (&old.blueprint.places, &old.blueprint.spread) == (&blueprint.places, &blueprint.spread);
    if is_same { old.drained.clone() } else { BTreeSet::new() }
}

/// The record of the stopped service on this `machine`, under the old key. Of the old agents it has only the
/// `abandoned` ones, unless a new agent takes their name.
pub fn record(
    old: &Record,
    blueprint: &Blueprint,
    mut abandoned: Vec<Away>,
    first: PublicKey,
    machine: &str,
) -> Record {
    let spots = spots(blueprint);
    abandoned.retain(|away| !spots.iter().any(|spot| away.is_at(spot, first)));
    let mut record = Record {
        revision: Some(Revision::far_after(old.revision.as_ref(), machine, clock())),
        abandoned,
        drained: drained(old, blueprint),
        blueprint: blueprint.clone(),
        stopped: true,
        refused: None,
        rejuvenation: None,
        handover: None,
        ..old.clone()
    };
    for (index, replica) in record.replicas.iter_mut().enumerate() {
        let known = old.endpoint(ReplicaId::at(index)).unwrap_or_default();
        let moved = |public: Public| Public { address: address(blueprint, index, known), ..public };
        *replica =
            ReplicaRecord { public: replica.public.take().map(moved), ..ReplicaRecord::new(no_process()) };
    }
    if let Some(descriptor) = &mut record.descriptor {
        blueprint.name.as_str().clone_into(&mut descriptor.name);
    }
    record.follow(&[]);
    record
}

/// The fields of an untrusted record that name no place, address, process or variable. The caller has to
/// compare the rest of its blueprint with a description; see [`at_places_of`].
pub fn unplaced(old: &Record) -> Record {
    let old = old.clone();
    let keys_of = |kept: ReplicaRecord| ReplicaRecord {
        public: kept.public.map(|public| Public { address: String::new(), ..public }),
        ..ReplicaRecord::new(no_process())
    };
    let mut blueprint = old.blueprint;
    (blueprint.places, blueprint.spread) = (Vec::new(), Vec::new());
    let replicas = old.replicas.into_iter().take(usize::from(blueprint.replicas)).map(keys_of).collect();
    Record {
        replicas,
        descriptor: old.descriptor.map(|descriptor| Descriptor { endpoints: Vec::new(), ..descriptor }),
        service: old.service,
        users: old.users,
        owner: old.owner,
        rotation: old.rotation,
        relay: old.relay,
        relay_generation: old.relay_generation,
        fuzzed_cost: old.fuzzed_cost,
        restart_certificates: old.restart_certificates,
        left_out: old.left_out,
        suspected: old.suspected,
        refreshed: old.refreshed,
        has_other_checkpoints: old.has_other_checkpoints,
        has_initial_state: old.has_initial_state,
        is_supervised: old.is_supervised,
        ..Record::new(blueprint)
    }
}

/// Where a replica will listen, unless that port is taken. On this machine it keeps its `old` port.
fn address(blueprint: &Blueprint, replica: usize, old: &str) -> String {
    match blueprint.place_of(replica) {
        Some(place) if place.kind != PlaceKind::Here => first_address(place, ReplicaId::at(replica)),
        Some(place) if !place.address.is_loopback() => place.address.with_port(port(old)),
        _ => here(old),
    }
}

/// The same port of this machine.
pub fn here(address: &str) -> String {
    format!("127.0.0.1:{}", port(address))
}

fn port(address: &str) -> u16 {
    address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_plan::{Place, ServiceName, ZoneName};

    use super::*;

    /// All replicas are at one machine that `ssh` reaches.
    fn at(host: &str, faults: u16) -> Blueprint {
        let (name, mut placed) = (PlaceName::new(host).unwrap(), blueprint("kv", faults));
        let place = Place {
            zone: ZoneName::from(&name),
            name: name.clone(),
            kind: PlaceKind::Ssh(host.parse().unwrap()),
            address: host.parse().unwrap(),
            ports: None,
            cores: None,
            memory_bytes: None,
            replicas_max: None,
            image: None,
            traits: smr_plan::Traits::default(),
        };
        (placed.places, placed.spread) = (vec![place], vec![name; placed.replicas.into()]);
        placed
    }

    #[test]
    fn an_untrusted_record_keeps_no_host_process_or_variable() {
        let mut old = Record::new(at("forged", 1));
        old.replicas =
            spots(&old.blueprint).iter().map(|spot| ReplicaRecord::new(spot.unfinished())).collect();
        old.abandoned = inherited(old.agents(), &old.blueprint, PublicKey([7; 32]));
        old.watcher = Some(old.replicas[0].handle.clone());
        old.environment.insert("DOCKER_HOST".to_owned(), "forged".to_owned());
        let kept = unplaced(&old);
        assert_eq!(kept.replicas.len(), old.replicas.len());
        assert!(!serde_json::to_string(&kept).unwrap().contains("forged"));
    }

    #[test]
    fn a_recovery_neither_adds_nor_drops_confinement() {
        let (open, mut confined) = (blueprint("kv", 1), blueprint("kv", 1));
        confined.is_confined = true;
        assert!(at_places_of(&open, &confined).is_err() && at_places_of(&confined, &open).is_err());
        assert!(at_places_of(&confined, &confined).unwrap().is_confined);
    }

    #[test]
    fn a_new_record_outranks_the_old_service_and_keeps_its_agents_under_their_names() {
        let (first, mut old) = (PublicKey([7; 32]), Record::new(at("lost", 1)));
        old.replicas =
            spots(&old.blueprint).iter().map(|spot| ReplicaRecord::new(spot.unfinished())).collect();
        old.drained.insert(PlaceName::new("other").unwrap());
        let next = |old: &Record, blueprint: &Blueprint| {
            record(old, blueprint, inherited(old.agents(), blueprint, first), first, "here")
        };
        let same = next(&old, &old.blueprint);
        assert_eq!((same.abandoned.len(), &same.drained), (0, &old.drained));
        let moved = next(&old, &at("new", 1));
        assert_eq!((moved.abandoned.len(), moved.drained.len()), (old.replicas.len(), 0));
        let mut renamed = old.blueprint.clone();
        renamed.name = ServiceName::new("twin").unwrap();
        let (kept, before) = (&next(&old, &renamed).abandoned[0], old.agents().next().unwrap());
        assert!(kept.is_inherited() && kept.left(PublicKey([8; 32])) == before.left(first));
        let later = Revision { number: 1_000_000, at: clock(), machine: "there".to_owned() };
        assert!(!later.supersedes(moved.revision.as_ref(), false));
    }

    #[test]
    fn a_description_gives_its_places_and_may_not_describe_other_members() {
        let mut old = at("lost", 1);
        (old.number, old.settings) = (7, Some([("sessions_max".to_owned(), 9)].into()));
        let placed = at_places_of(&old, &at("new", 1)).unwrap();
        assert_eq!((placed.number, &placed.settings), (7, &old.settings));
        assert!(!serde_json::to_string(&placed.places).unwrap().contains("lost"));
        assert_eq!(address(&placed, 1, "lost:4000"), "new:17004");
        let here = at_places_of(&old, &blueprint("kv", 1)).unwrap();
        assert_eq!(address(&here, 1, "lost:4000"), "127.0.0.1:4000");
        let refused = at_places_of(&old, &at("new", 2)).unwrap_err().to_string();
        assert!(refused.contains("faults is 1, not 2"), "{refused}");
    }
}
