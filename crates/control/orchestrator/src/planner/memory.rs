//! Refuses a limit of memory that the state does not fit into. Each container that is created later would get
//! it, so the replicas would run out of memory one after the other.

use smr_machines::ProviderError;
use smr_plan::{Blueprint, Place};
use smr_records::record::Record;
use smr_text::units::{Kind, MIB};

use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;

/// A replica under load takes so many times its state; see docs/operating/capacity.md.
const STATE_FACTOR: u64 = 2;

/// Whether a container of a service that runs would get a limit that none has now.
pub(crate) fn lowers_memory(record: &Record, asked: &Blueprint) -> bool {
    let least = |blueprint| tightest(blueprint).map_or(u64::MAX, |(_, bytes)| bytes);
    !record.stopped && record.descriptor.is_some() && least(asked) < least(&record.blueprint)
}

pub(crate) fn check_memory(
    asked: &Blueprint,
    replicas: &[ReplicaHealth],
    faults: u16,
) -> Result<(), ProviderError> {
    let state_bytes =
        Reports::of(replicas, faults).reached(|status| status.state_bytes).flatten().unwrap_or(0);
    match tightest(asked).filter(|(_, bytes)| *bytes < state_bytes.saturating_mul(STATE_FACTOR)) {
        None => Ok(()),
        Some((place, bytes)) => Err(ProviderError::Site {
            place: place.name.clone(),
            why: format!(
                "`memory` of {} is too little for a state of {} MiB; give it three times as much, or add --yes",
                Kind::Size.show(bytes),
                state_bytes / MIB
            ),
        }),
    }
}

/// The place with the lowest limit.
fn tightest(blueprint: &Blueprint) -> Option<(&Place, u64)> {
    let places = (0..blueprint.replicas.into()).filter_map(|replica| blueprint.place_of(replica));
    let limited = places.filter(|place| blueprint.is_confined || place.has_containers());
    limited.filter_map(|place| Some((place, place.memory_bytes?))).min_by_key(|(_, bytes)| *bytes)
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_plan::{PlaceKind, PlaceName};

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    #[test]
    fn a_container_needs_twice_the_state_that_two_replicas_report() {
        let (mut asked, name) = (blueprint("kv", 1), PlaceName::new("a").unwrap());
        let kind = PlaceKind::Docker("unix:///a".parse().unwrap());
        asked.places = vec![Place { kind, memory_bytes: Some(200 * MIB), ..Place::here(name.clone()) }];
        asked.spread = vec![name; 4];
        let fits = |mib: [u64; 4]| {
            let replicas = four_with(|status| status.state_bytes = Some(mib[status.replica.index()] * MIB));
            check_memory(&asked, &replicas, 1).is_ok()
        };
        assert_eq!([[100; 4], [1, 1, 1, 900], [1, 1, 101, 900]].map(fits), [true, true, false]);
    }
}
