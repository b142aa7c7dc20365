//! The links between replicas that are down, according to the replicas at their ends.
//!
//! A faulty replica can break its own links, or report them as broken. So a broken link lowers the number of
//! replicas that can work together, but makes neither end a suspect. A replica is cut off only by its own
//! report, or by those of f+1 others.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_wire::ReplicaId;

use crate::inventory::replica_health::ReplicaHealth;

/// Two replicas, the lower number first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
pub struct Link(pub ReplicaId, pub ReplicaId);

/// The reports of broken links among some replicas.
pub(crate) struct BrokenLinks<'a> {
    replicas: Vec<&'a ReplicaHealth>,
    /// The replica that reports, and its peer.
    claims: BTreeSet<(ReplicaId, ReplicaId)>,
}

impl<'a> BrokenLinks<'a> {
    pub(crate) fn among(replicas: impl IntoIterator<Item = &'a ReplicaHealth>) -> BrokenLinks<'a> {
        let replicas: Vec<&ReplicaHealth> = replicas.into_iter().collect();
        let claims = replicas.iter().flat_map(|health| unlinked(health).map(|peer| (health.replica, peer)));
        let claims = claims.filter(|(_, peer)| replicas.iter().any(|health| health.replica == *peer));
        BrokenLinks { claims: claims.collect(), replicas }
    }

    /// The links that are down in at least one direction.
    pub(crate) fn all(&self) -> BTreeSet<Link> {
        self.claims.iter().map(|&(one, other)| Link(one.min(other), one.max(other))).collect()
    }

    /// The replicas that lack links to a quorum. A replica whose missing peers have all ended is not cut off.
    pub(crate) fn cut_off(&self, faults: u16) -> BTreeSet<ReplicaId> {
        let is_cut_off = |health: &&&ReplicaHealth| {
            let witnesses = self.claims.iter().filter(|(_, peer)| *peer == health.replica).count();
            let admits = self.reported_by(health.replica) > 0 && unlinked(health).count() > faults.into();
            admits || witnesses > faults.into()
        };
        self.replicas.iter().filter(is_cut_off).map(|health| health.replica).collect()
    }

    /// Few replicas without which all others are linked with each other. Only those others can be relied on
    /// to form a quorum. The replica with most broken links comes first, then the one that reports most.
    pub(crate) fn left_out(&self) -> BTreeSet<ReplicaId> {
        let (mut links, mut left_out) = (self.all(), BTreeSet::new());
        loop {
            let ends = links.iter().flat_map(|link| [link.0, link.1]);
            let count = |end: &ReplicaId| ends.clone().filter(|other| other == end).count();
            let Some(worst) = ends.clone().max_by_key(|end| (count(end), self.reported_by(*end))) else {
                return left_out;
            };
            links.retain(|link| !link.ends_at(worst));
            left_out.insert(worst);
        }
    }

    fn reported_by(&self, replica: ReplicaId) -> usize {
        self.claims.iter().filter(|(reporter, _)| *reporter == replica).count()
    }
}

impl Link {
    pub(crate) fn ends_at(self, replica: ReplicaId) -> bool {
        self.0 == replica || self.1 == replica
    }
}

/// The peers to which a replica reports no link.
fn unlinked(health: &ReplicaHealth) -> impl Iterator<Item = ReplicaId> {
    let peers = health.status().into_iter().flat_map(|status| &status.peers);
    peers.filter(|peer| !peer.connected && peer.replica != health.replica).map(|peer| peer.replica)
}

#[cfg(test)]
pub(crate) mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::this;
    use smr_node::NodeStatus;
    use smr_node::metrics::Metrics;
    use smr_records::record::{Record, ReplicaRecord};

    use super::*;
    use crate::inventory::diagnosis::Diagnosis;
    use crate::inventory::diagnosis::tests::{four_with, gone};
    use crate::inventory::problem::{Verdict, Watch};
    use crate::inventory::status::ServiceStatus;

    /// Has a replica of `size` report that its links to the peers that are `lost` are down.
    pub(crate) fn unlink(status: &mut NodeStatus, size: usize, lost: impl Fn(ReplicaId) -> bool) {
        status.peers = Metrics::new(status.replica, size).peers();
        status.peers.iter_mut().for_each(|peer| peer.connected = !lost(peer.replica));
    }

    /// Four replicas, of which each reports no link to the peers in its list.
    pub(crate) fn without(lists: [&[u16]; 4]) -> Vec<ReplicaHealth> {
        four_with(|status| {
            let lost = lists[status.replica.index()];
            unlink(status, 4, |peer| lost.contains(&peer.0));
        })
    }

    fn judged(replicas: Vec<ReplicaHealth>) -> Diagnosis {
        Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas)
    }

    #[test]
    fn a_replica_is_cut_off_by_its_own_report_or_by_those_of_more_than_f_others() {
        for lists in [[&[1, 2, 3][..], &[0], &[0], &[0]], [&[], &[0], &[0], &[]], [&[1, 2], &[], &[], &[]]] {
            let health = judged(without(lists));
            assert_eq!(health.summary, "3 of 4 up, 1 cut off: serving, but tolerates no further failure");
            assert_eq!((health.verdict, &health.cut_off), (Verdict::Degraded, &[ReplicaId(0)].into()));
            assert!(matches!(&health.advice[..], [only] if only.starts_with("Replica 0 is cut off")));
            let mut record = Record::new(blueprint("kv", 1));
            record.replicas = vec![ReplicaRecord::new(this()); 4];
            assert_eq!(ServiceStatus::new(health, &record, None, None).replicas[0].state, "cut off");
        }
        let halves = judged(without([&[2, 3], &[2, 3], &[0, 1], &[0, 1]]));
        assert_eq!(halves.verdict, Verdict::Stopped);
    }

    #[test]
    fn one_broken_link_is_named_and_uses_up_a_failure() {
        let health = judged(without([&[], &[3], &[], &[1]]));
        assert_eq!(health.summary, "4 of 4 up, 1 broken link: serving, but tolerates no further failure");
        assert_eq!(health.verdict, Verdict::Degraded);
        assert!(health.advice[0].starts_with("These links between replicas are down: 1-3."), "{health:?}");
        assert_eq!(serde_json::to_value(health).unwrap()["broken_links"], serde_json::json!([[1, 3]]));
    }

    #[test]
    fn a_liar_has_only_itself_left_out() {
        for lie in [&[2][..], &[0, 2], &[0, 1, 2, 3]] {
            let replicas = without([&[], lie, &[], &[]]);
            let links = BrokenLinks::among(&replicas);
            assert_eq!(links.left_out(), [ReplicaId(1)].into());
            assert!(links.cut_off(1).is_subset(&[ReplicaId(1)].into()));
        }
    }

    #[test]
    fn links_to_replicas_that_have_ended_are_not_broken() {
        let mut replicas = without([&[2, 3], &[2, 3], &[], &[]]);
        replicas.splice(2.., [gone(2), gone(3)]);
        let health = judged(replicas);
        assert_eq!((health.up, health.broken_links.len(), health.cut_off.len()), (2, 0, 0));
    }
}
