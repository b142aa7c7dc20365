//! A replica that has lost the role of the primary is no candidate for a while, and for twice as long each
//! further time. The cause does not matter. So one rule limits a load that swings, a faulty replica that
//! changes its round trips, and a candidate that fails as the primary.

use std::collections::BTreeMap;

use smr_wire::ReplicaId;

/// The first bar: 5 minutes.
const FIRST_ROUNDS: u64 = 64;

/// The longest bar lasts 11 hours.
const DOUBLINGS_MAX: u64 = 7;

/// Each 6 hours undo one doubling, so the primary can follow the time of day.
const FORGIVING_ROUNDS: u64 = 4500;

#[derive(Clone, Debug, Default)]
pub(super) struct Bars(BTreeMap<ReplicaId, Bar>);

impl Bars {
    pub(super) fn add(&mut self, replica: ReplicaId, round: u64) {
        let next = |last: &Bar| (last.doublings + 1).saturating_sub((round - last.began) / FORGIVING_ROUNDS);
        let doublings = self.0.get(&replica).map_or(0, next).min(DOUBLINGS_MAX);
        self.0.insert(replica, Bar { began: round, doublings });
    }

    pub(super) fn contains(&self, replica: ReplicaId, round: u64) -> bool {
        self.0.get(&replica).is_some_and(|bar| round - bar.began < FIRST_ROUNDS << bar.doublings)
    }
}

#[derive(Clone, Copy, Debug)]
struct Bar {
    began: u64,
    doublings: u64,
}
