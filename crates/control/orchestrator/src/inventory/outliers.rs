//! Replicas that differ from most others, in their clocks or in their history.
//!
//! A replica votes for no proposal whose time is too far from its own clock. So a replica with a wrong clock
//! answers and follows the others, but never votes. The histories of correct replicas never differ.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use smr_crypto::Digest;
use smr_plan::{Blueprint, FaultModel};
use smr_wire::{ReplicaId, Slot};

use crate::inventory::problem::Problem;
use crate::inventory::replica_health::{Part, ReplicaHealth};

/// Replicas whose clocks differ too much from the majority, and by how many ms they are ahead.
pub(crate) fn wrong_clocks(replicas: &[ReplicaHealth], skew_max_ms: u64) -> Vec<(ReplicaId, i64)> {
    let all: Vec<(ReplicaId, i64)> =
        replicas.iter().filter_map(|health| Some((health.replica, health.clock_ahead_ms?))).collect();
    let near = |clock: i64| all.iter().filter(|(_, other)| other.abs_diff(clock) <= skew_max_ms).count();
    // If two times have equally many clocks, the one closer to this machine's clock wins.
    let clocks = all.iter().map(|(_, clock)| *clock);
    let common = clocks.max_by_key(|clock| (near(*clock), Reverse(clock.unsigned_abs()))).unwrap_or_default();
    let ahead = all.iter().map(|(replica, clock)| (*replica, clock.saturating_sub(common)));
    ahead.filter(|(_, ahead)| ahead.unsigned_abs() > skew_max_ms).collect()
}

/// Replicas whose digest differs from that of most others at the same slot.
pub(crate) fn dissent(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> Option<Problem> {
    let mut digests = BTreeMap::<Slot, Vec<(ReplicaId, Digest)>>::new();
    // A replica that knows that its state is wrong reports a meaningless digest.
    let speak = replicas.iter().filter(|replica| replica.part() != Part::None);
    for status in speak.filter_map(ReplicaHealth::status) {
        digests.entry(status.executed).or_default().push((status.replica, status.digest));
    }
    digests.into_iter().find_map(|(slot, said)| {
        let count = |digest| said.iter().filter(|(_, other)| *other == digest).count();
        let (_, common) = said.iter().copied().max_by_key(|(_, digest)| count(*digest))?;
        let others = said.iter().filter(|(_, digest)| *digest != common);
        let replicas: Vec<ReplicaId> = others.map(|(replica, _)| *replica).collect();
        let is_survived = blueprint.against != FaultModel::Crash && replicas.len() <= blueprint.faults.into();
        (!replicas.is_empty()).then_some(Problem::Dissent { slot, replicas, is_survived })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::diagnosis::tests::up;

    fn of(clocks: &[i64]) -> Vec<(ReplicaId, i64)> {
        let replica =
            |(index, clock): (u16, &i64)| ReplicaHealth { clock_ahead_ms: Some(*clock), ..up(index) };
        wrong_clocks(&(0..).zip(clocks).map(replica).collect::<Vec<_>>(), 10_000)
    }

    #[test]
    fn a_clock_is_judged_by_those_of_most_replicas() {
        assert_eq!(of(&[0, 900, -900, 9_000]), []);
        assert_eq!(of(&[0, 0, 0, 3_600_000]), [(ReplicaId(3), 3_600_000)]);
        // Here the clock of this machine is wrong.
        assert_eq!(of(&[60_000, 60_000, 0]), [(ReplicaId(2), -60_000)]);
        assert_eq!(of(&[60_000, 0]), [(ReplicaId(0), 60_000)], "two that are both alone");
    }
}
