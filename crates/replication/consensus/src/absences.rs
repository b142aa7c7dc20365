//! Detects a replica that has ended or stands still, from the reports of the links to it.
//!
//! ```text
//!   its links are closed, or silent for a timeout --> Misses, to all --> f+1 miss it at once: it is gone
//! ```
//!
//! A view-change vote is never withdrawn, so votes upon unrelated failures of single links would add up to a
//! view change. `Misses` expires instead, and commits its sender to nothing. It has the purpose of the
//! pre-vote in Ongaro, Consensus: Bridging Theory and Practice, 2014, section 9.6.

use std::collections::BTreeMap;

use smr_wire::{ReplicaId, Timestamp};

use crate::group::Group;

/// The runtime repeats its report at this interval while a peer is absent, in ms.
pub const REPORT_MS: u64 = 100;

/// A report that is not repeated expires after this time, in ms.
const EXPIRY_MS: u64 = 3 * REPORT_MS;

/// The last reports, by absent replica.
#[derive(Clone, Debug, Default)]
pub struct Absences {
    own: BTreeMap<ReplicaId, (Absence, Timestamp)>,
    of_peers: BTreeMap<ReplicaId, BTreeMap<ReplicaId, Timestamp>>,
}

impl Absences {
    /// Takes a report of this replica's links. Returns whether the replica misses `peer`. It continues to
    /// miss a silent peer when a view change doubles `timeout_ms`.
    pub fn report(&mut self, peer: ReplicaId, absence: Absence, timeout_ms: u64, clock: Timestamp) -> bool {
        let misses = match absence {
            Absence::Closed => true,
            Absence::Silent { for_ms } => for_ms >= timeout_ms || self.own(peer, clock).is_some(),
        };
        if misses {
            self.own.insert(peer, (absence, clock));
        }
        misses
    }

    /// Notes that `from` misses `peer`.
    pub fn missed_by(&mut self, from: ReplicaId, peer: ReplicaId, clock: Timestamp) {
        self.of_peers.entry(peer).or_default().insert(from, clock);
    }

    pub fn heard(&mut self, peer: ReplicaId) {
        self.own.remove(&peer);
    }

    /// The absence of `peer`, if this replica and f others miss it.
    pub fn confirmed(&self, peer: ReplicaId, group: &Group, clock: Timestamp) -> Option<Absence> {
        let absence = self.own(peer, clock)?;
        let others = self.of_peers.get(&peer)?.values().filter(|at| is_fresh(**at, clock)).count();
        (others >= usize::from(group.faults)).then_some(absence)
    }

    fn own(&self, peer: ReplicaId, clock: Timestamp) -> Option<Absence> {
        self.own.get(&peer).filter(|(_, at)| is_fresh(*at, clock)).map(|(absence, _)| *absence)
    }
}

/// The state of the links to a peer that was connected before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Absence {
    /// Both links have ended, and a new connection has failed.
    Closed,
    /// No byte has arrived, not even a heartbeat.
    Silent { for_ms: u64 },
}

/// A clock that is set back must not keep a report.
fn is_fresh(reported: Timestamp, clock: Timestamp) -> bool {
    (reported..reported.plus_ms(EXPIRY_MS)).contains(&clock)
}
