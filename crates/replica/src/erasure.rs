//! How members erase their earlier shares of the service key.
//!
//! Dealings are public, so a decryption key reveals every share that was encrypted to it. If members kept
//! their keys, f+1 disks would give away the service key, however far apart they were stolen or discarded.
//!
//! ```text
//!   order of the administrator --> each member makes a decryption key, and has `NextKey` ordered
//!     n-f `NextKey`: the log accepts the order --> barrier --> resharing, encrypted to these keys
//!     Close in slot s --> checkpoint of s --> on disk: each member erases its earlier key
//! ```
//!
//! - A member makes its next key only after it has erased the one before its present key. So `NextKey`
//!   confirms that erasure, and no change begins without n-f confirmations.
//! - A member that announces no key before the barrier gets its share under its present key. It reports
//!   [`OldShares::Kept`] until a later resharing.
//! - The key stays until the checkpoint, because a rescue from an earlier state needs the earlier shares.
//!
//! Source: Herzberg, Jarecki, Krawczyk and Yung, "Proactive Secret Sharing", CRYPTO 1995, on the renewal of
//! private keys.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::dkg::EncryptionKey;
use smr_wire::{Epoch, ReplicaId};

use crate::system::SystemState;
use crate::version::Version;

/// Part of the state since [`Version::ERASURE`].
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Erasure {
    /// The keys for the next resharing.
    pub announced: BTreeMap<ReplicaId, EncryptionKey>,
    /// Members whose key in the last resharing also decrypts an earlier share.
    pub reused: BTreeSet<ReplicaId>,
}

/// "I have no key that is older than my key for `epoch`. Encrypt my next share to `key`."
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct NextKey {
    pub epoch: Epoch,
    pub key: EncryptionKey,
}

/// Whether the keys of a replica decrypt shares of earlier epochs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OldShares {
    #[default]
    Erased,
    /// They do until the checkpoint after the resharing is on disk.
    Erasing,
    /// They do until the next resharing.
    Kept,
}

impl SystemState {
    /// The key to which the present share of a member is encrypted.
    pub fn receiver(&self, member: ReplicaId) -> Option<EncryptionKey> {
        let ceremony = self.succession.shares.as_ref().map_or(&self.ceremony, |shares| shares.ceremony());
        ceremony.setup().encryption_keys.get(member.index()).copied()
    }

    /// Whether members can announce keys for the next resharing.
    pub(crate) fn takes_next_keys(&self) -> bool {
        self.version >= Version::ERASURE && self.key.is_some() && self.succession.pending.is_none()
    }

    /// Notes the next key of a member. Returns whether it counts. A later one replaces it, because a member
    /// that was restored from a backup may lack the first.
    pub(crate) fn announce(&mut self, author: ReplicaId, NextKey { epoch, key }: NextKey) -> bool {
        self.takes_next_keys()
            && epoch == self.epoch()
            && key.is_valid()
            && self.erasure.announced.insert(author, key) != Some(key)
    }

    /// The keys for the resharing of a configuration that begins. The members in `new` have joined with it.
    pub(crate) fn take_receivers(&mut self, new: &BTreeSet<u16>) -> Vec<EncryptionKey> {
        let members = &self.configurations.current().members;
        let mut keys: Vec<EncryptionKey> = members.values().map(|member| member.encryption).collect();
        if self.version < Version::ERASURE {
            return keys;
        }
        let (last, mut reused) = (&self.last_ceremony().setup().encryption_keys, BTreeSet::new());
        for ((member, key), last) in members.keys().zip(&mut keys).zip(last) {
            if !new.contains(&member.0) {
                *key = *self.erasure.announced.get(member).unwrap_or(last);
                reused.extend((key == last).then_some(*member));
            }
        }
        self.erasure = Erasure { announced: BTreeMap::new(), reused };
        keys
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::threshold::{GroupKey, ServiceKey};

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::reconfiguration::{Misfit, Reconfiguration};

    fn with_key() -> SystemState {
        let key = Some(GroupKey { threshold: 2, service_key: ServiceKey([0; 48]), share_keys: Vec::new() });
        SystemState { version: Version::ERASURE, key, ..SystemState::new(&genesis(ProtocolName::Pbft, 1)) }
    }

    fn next(seed: u8) -> NextKey {
        NextKey { epoch: Epoch(1), key: secrets(seed).decryption.public() }
    }

    #[test]
    fn members_change_only_after_enough_of_them_have_confirmed_with_a_valid_key() {
        let (genesis, mut state) = (genesis(ProtocolName::Pbft, 1), with_key());
        let current = state.configurations.current();
        let (number, group) = (current.number, current.membership());
        let order = Reconfiguration::sign(&key(99), genesis.service(), number, group.voters(), group);
        for (member, seed) in [(0, 50), (1, 51), (1, 52)] {
            assert!(state.announce(ReplicaId(member), next(seed)));
        }
        assert!(!state.announce(ReplicaId(2), NextKey { epoch: Epoch(0), ..next(53) }), "an old one");
        assert!(!state.announce(ReplicaId(2), NextKey { key: EncryptionKey([0; 48]), ..next(53) }));
        assert_eq!(state.may_become(&order, &genesis), Err(Misfit::Unerased { confirmed: 2, needed: 3 }));
        assert!(state.announce(ReplicaId(2), next(53)));
        assert_eq!(state.may_become(&order, &genesis), Ok(()));
    }

    #[test]
    fn a_silent_member_keeps_its_key_and_a_new_one_does_not_get_that_of_its_predecessor() {
        let mut state = with_key();
        let first = state.ceremony.setup().encryption_keys.clone();
        for (member, seed) in [(0, 50), (1, 51), (3, 53)] {
            state.announce(ReplicaId(member), next(seed));
        }
        assert_eq!(state.take_receivers(&[3].into()), [next(50).key, next(51).key, first[2], first[3]]);
        assert_eq!(state.erasure, Erasure { announced: BTreeMap::new(), reused: [ReplicaId(2)].into() });
    }
}
