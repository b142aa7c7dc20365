//! What the replicas of one service show an offer about its machines and its ledger.

use smr_machines::own_digest;
use smr_wire::ReplicaId;

use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::replica_health::{Part, ReplicaHealth, statuses};

impl Diagnosis {
    /// The replicas that vote. One that does not answer here counts if f+1 others have a link to it.
    pub fn alive(&self) -> impl Iterator<Item = ReplicaId> {
        let links = |replica: ReplicaId| {
            let others = statuses(&self.replicas);
            others.filter(|it| it.peers.iter().any(|peer| peer.replica == replica && peer.connected)).count()
        };
        let is_alive = move |health: &&ReplicaHealth| match health.status() {
            Some(_) => health.part() != Part::None,
            None => links(health.replica) > self.f.into(),
        };
        self.replicas.iter().filter(is_alive).map(|health| health.replica)
    }

    /// Whether the log lets no other build than that of this process execute commands.
    pub fn runs_only_this_program(&self) -> bool {
        let reports = self.reports();
        let last = reports.released().and_then(|all| all.last());
        last.zip(own_digest().ok()).is_some_and(|(last, own)| last.builds.iter().eq([&own]))
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::record::Record;

    use super::*;
    use crate::inventory::links::tests::without;
    use crate::inventory::problem::Watch;
    use crate::inventory::replica_health::ReplicaState;

    #[test]
    fn a_replica_out_of_reach_is_alive_by_the_links_of_more_than_f_others() {
        let alive = |mut replicas: Vec<ReplicaHealth>| {
            replicas[0].state = ReplicaState::Down { reason: String::new(), is_away: true };
            Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas).alive().count()
        };
        assert_eq!([without([&[], &[0], &[], &[]]), without([&[], &[0], &[0], &[]])].map(alive), [4, 3]);
    }
}
