//! The spans for which a replica remembers its votes; see [`Group::incarnations`].

use serde::{Deserialize, Serialize};
use smr_consensus::Group;
use smr_crypto::PublicKey;
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;

/// The keys of a replica's present incarnation: a configuration names the one that its protocol counts on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Incarnations {
    /// Key of the trusted core, which is new with each start of the replica.
    pub core: PublicKey,
    /// The incarnation of the store. For a service in memory, that of the process.
    pub store: PublicKey,
}

impl Incarnations {
    /// The one that protocols of this kind count on.
    pub fn under(&self, model: FaultModel) -> PublicKey {
        match model {
            FaultModel::Hybrid => self.core,
            FaultModel::Crash | FaultModel::Byzantine => self.store,
        }
    }

    /// Whether the votes of `me` count in `group`.
    pub fn votes(&self, me: ReplicaId, group: &Group) -> bool {
        group.incarnations.get(me.index()) == Some(&self.under(group.model))
    }
}

/// For a replica whose store is as old as its trusted core, or whose protocol never changes.
impl From<PublicKey> for Incarnations {
    fn from(key: PublicKey) -> Incarnations {
        Incarnations { core: key, store: key }
    }
}
