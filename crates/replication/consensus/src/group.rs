//! The voters of a configuration, and the sizes of their quorums.

use std::sync::Arc;

use smr_crypto::{Claim, Digest, IdentityKey, PublicKey, Signature, Verifier};
use smr_wire::client::FaultModel;
use smr_wire::{ConfigurationNumber, ReplicaId, ServiceId, View};

/// The voters of one configuration. All quorum sizes are computed here.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Group {
    pub service: ServiceId,
    pub configuration: ConfigurationNumber,
    pub model: FaultModel,
    /// How many members may be faulty at the same time (f).
    pub faults: u16,
    /// Identity keys, by replica.
    pub keys: Vec<PublicKey>,
    /// Incarnation keys, by replica. An *incarnation* is the span for which a replica remembers its votes.
    /// Each has its own key: that of the trusted core if the protocol uses cores, else that of the process
    /// that started with an empty store.
    pub incarnations: Vec<PublicKey>,
    /// The [`crate::checkpoint::Checkpoint::statement`] about the state with which the configuration began.
    /// Voters of the previous one have proven it, and may have left. `None` for the first configuration.
    pub opening: Option<Digest>,
}

impl Group {
    /// Whether a replica's disk remembers its votes. Otherwise its trusted core does. A core starts empty
    /// whenever its replica starts, so its votes count only from the configuration that names it.
    pub fn is_bound_by_disk(&self) -> bool {
        self.model != FaultModel::Hybrid
    }

    /// Number of replicas (n).
    pub fn size(&self) -> usize {
        self.keys.len()
    }

    pub fn members(&self) -> impl Iterator<Item = ReplicaId> + use<> {
        (0..self.keys.len()).map(ReplicaId::at)
    }

    /// Fewest votes such that any two such sets share a correct replica (Byzantine), or any replica (crash
    /// and hybrid, where none can vote twice): 2f+1 of 3f+1, f+1 of 2f+1.
    pub fn quorum(&self) -> usize {
        match self.model {
            FaultModel::Byzantine => (self.size() + usize::from(self.faults)) / 2 + 1,
            FaultModel::Crash | FaultModel::Hybrid => self.size() / 2 + 1,
        }
    }

    /// Smallest number of replicas that surely includes a correct one: f+1.
    pub fn one_correct(&self) -> usize {
        usize::from(self.faults) + 1
    }

    /// Fewest replicas that contain one that does not lie.
    pub fn believed(&self) -> usize {
        if self.model == FaultModel::Crash { 1 } else { self.one_correct() }
    }

    /// Number of replicas that one may wait for: n-f.
    pub fn available(&self) -> usize {
        self.size() - usize::from(self.faults)
    }

    /// Replicas that must hold a state before the log below it may go: n-f.
    pub fn checkpoint_votes(&self) -> usize {
        self.available()
    }

    /// The primary of `view`; with proposers in turn, its coordinator.
    pub fn primary_of(&self, view: View) -> ReplicaId {
        let size = self.size() as u64;
        ReplicaId::at(usize::try_from(view.0 % size).expect("smaller than the group"))
    }

    pub fn contains(&self, replica: ReplicaId) -> bool {
        replica.index() < self.size()
    }

    /// The digest that a signature covers if it is valid in this configuration only: `content` with `tag`,
    /// service and configuration.
    pub fn statement<T: borsh::BorshSerialize>(&self, tag: &str, content: &T) -> Digest {
        Digest::of_value(tag, &(self.service, self.configuration, content))
    }

    /// The digest that a signature covers if it is valid in all configurations: `content` with `tag` and
    /// service. Members keep their identity keys from one configuration to the next.
    pub fn lasting_statement<T: borsh::BorshSerialize>(&self, tag: &str, content: &T) -> Digest {
        Digest::of_value(tag, &(self.service, content))
    }

    /// The key of a member's trusted core; `None` if the protocol uses no cores.
    pub fn core(&self, replica: ReplicaId) -> Option<&PublicKey> {
        self.incarnations.get(replica.index()).filter(|_| self.model == FaultModel::Hybrid)
    }

    /// The same members in another configuration, with these incarnations.
    pub fn renewed(&self, configuration: ConfigurationNumber, incarnations: Vec<PublicKey>) -> Group {
        Group { configuration, incarnations, keys: self.keys.clone(), opening: None, ..*self }
    }

    pub fn signed_by(
        &self,
        replica: ReplicaId,
        statement: &Digest,
        signature: &Signature,
        verifier: &Verifier,
    ) -> bool {
        self.keys.get(replica.index()).is_some_and(|key| verifier.verify(key, statement, signature))
    }
}

/// The local replica: its group, its number and its key.
#[derive(Clone, Debug)]
pub struct LocalReplica {
    pub group: Arc<Group>,
    pub me: ReplicaId,
    pub key: Arc<IdentityKey>,
    pub verifier: Arc<Verifier>,
    /// Whether the configuration counts this replica's votes. It does not if the replica lost them, and so
    /// has another incarnation than the group names. Such a replica learns decisions, and is silent until a
    /// configuration names its new incarnation.
    pub votes: bool,
}

impl LocalReplica {
    /// The local replica, if the configuration counts its votes.
    pub fn new(
        group: Arc<Group>,
        me: ReplicaId,
        key: Arc<IdentityKey>,
        verifier: Arc<Verifier>,
    ) -> LocalReplica {
        LocalReplica { group, me, key, verifier, votes: true }
    }

    pub fn sign(&self, statement: &Digest) -> Signature {
        self.key.sign(statement)
    }

    /// The authors of wrong signatures among `shown` over `statement`. Those of this replica are right.
    pub fn forgers(&self, statement: &Digest, shown: &[(ReplicaId, Signature)]) -> Vec<ReplicaId> {
        let foreign = || shown.iter().filter(|(author, _)| *author != self.me);
        let claim = |(author, signature): &(ReplicaId, Signature)| Claim {
            key: self.group.keys[author.index()],
            statement: *statement,
            signature: *signature,
        };
        if self.verifier.verify_all(&foreign().map(claim).collect::<Vec<_>>()) {
            return Vec::new();
        }
        let is_wrong =
            |shown: &&(ReplicaId, Signature)| !self.verifier.verify_all(std::slice::from_ref(&claim(shown)));
        foreign().filter(is_wrong).map(|(author, _)| *author).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(size: usize, faults: u16, model: FaultModel) -> Group {
        Group {
            service: ServiceId(Digest::default()),
            configuration: ConfigurationNumber(0),
            model,
            faults,
            keys: (0..size).map(|i| PublicKey([u8::try_from(i).expect("small"); 32])).collect(),
            incarnations: Vec::new(),
            opening: None,
        }
    }

    #[test]
    fn two_quorums_share_a_correct_replica() {
        for faults in 0..6u16 {
            let f = usize::from(faults);
            for size in 3 * f + 1..3 * f + 4 {
                let group = group(size, faults, FaultModel::Byzantine);
                assert!(2 * group.quorum() - size > f, "n={size} f={f}");
                assert!(group.quorum() <= group.available(), "n={size} f={f}");
            }
            let crash = group(2 * f + 1, faults, FaultModel::Crash);
            assert_eq!((crash.quorum(), crash.available()), (f + 1, f + 1));
        }
    }

    #[test]
    fn one_replica_is_believed_only_if_none_may_lie() {
        let believed = |size, model| group(size, 2, model).believed();
        assert_eq!(believed(5, FaultModel::Crash), 1);
        assert_eq!(believed(5, FaultModel::Hybrid), 3);
        assert_eq!(believed(7, FaultModel::Byzantine), 3);
    }

    #[test]
    fn every_replica_becomes_primary() {
        let group = group(4, 1, FaultModel::Byzantine);
        let primaries: Vec<u16> = (0..5).map(|v| group.primary_of(View(v)).0).collect();
        assert_eq!(primaries, [0, 1, 2, 3, 0]);
    }

    #[test]
    fn a_group_contains_only_its_members() {
        let group = group(4, 1, FaultModel::Byzantine);
        assert_eq!(group.members().collect::<Vec<_>>(), (0..4).map(ReplicaId).collect::<Vec<_>>());
        assert!(group.members().all(|member| group.contains(member)));
        assert!(!group.contains(ReplicaId(4)) && !group.contains(ReplicaId(5)));
    }
}
