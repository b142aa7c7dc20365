//! How members erase their earlier shares of the service key.
//!
//! Dealings are public, so a decryption key reveals every share that was encrypted to it. If members kept
//! their keys, f+1 disks would give away the service key, however far apart they were stolen or discarded.
//!
//! ```text
//!   order of the administrator --> each member makes a decryption key, and offers `NextKey`
//!     n-f `NextKey`: the log accepts the order --> barrier --> resharing, encrypted to these keys
//!     Close in slot s --> checkpoint of s --> on disk: each member erases its earlier key
//! ```
//!
//! - A member makes its next key only after it has erased the one before its current key. So `NextKey`
//!   confirms that erasure, and no change begins without n-f confirmations.
//! - A member that announces no key before the barrier gets its share under its current key. It reports
//!   [`OldShares::Kept`] until a later resharing. If it has lost that key, it announces one during the
//!   resharing, which then begins again. Its confirmation may be needed.
//! - The key stays until the checkpoint, because a rescue from an earlier state needs the earlier shares.
//!
//! Source: Herzberg, Jarecki, Krawczyk and Yung, "Proactive Secret Sharing", CRYPTO 1995, on the renewal of
//! private keys.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::dkg::{EncryptionKey, Resharing};
use smr_genesis::genesis::Genesis;
use smr_wire::{Epoch, ReplicaId, Timestamp};

use crate::state::system::SystemState;

/// Age after which a [`NextKey`] has no effect, in units of `skew_max_ms`.
const AGE_MAX: u64 = 3;

/// Part of the replicated state.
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
    /// By the author's clock. A service that was restored from a backup is in an earlier epoch again. A
    /// faulty primary must not repeat old announcements there, since their keys are gone.
    pub at: Timestamp,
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
    /// The key to which the current share of a member is encrypted.
    pub fn receiver(&self, member: ReplicaId) -> Option<EncryptionKey> {
        let ceremony = self.resharing.shares.as_ref().map_or(&self.ceremony, |shares| shares.ceremony());
        ceremony.setup().encryption_keys.get(member.index()).copied()
    }

    /// Whether a member can announce a key now.
    pub(crate) fn takes_key_of(&self, member: ReplicaId) -> bool {
        let is_late = |pending: &Resharing| {
            self.erasure.reused.contains(&member) && !pending.ceremony().has_confirmed(member.0)
        };
        self.key.is_some() && self.resharing.pending.as_ref().is_none_or(is_late)
    }

    /// Notes the next key of a member. Returns whether it counts. A later one replaces it, because a member
    /// that was restored from a backup may lack the first.
    pub(crate) fn announce(&mut self, author: ReplicaId, next: NextKey, genesis: &Genesis) -> bool {
        let NextKey { epoch, key, at } = next;
        let is_recent = self.time.since(at) <= AGE_MAX * genesis.config.consensus.skew_max_ms;
        if !(self.takes_key_of(author) && epoch == self.epoch() && is_recent && key.is_valid()) {
            return false;
        }
        let Some(pending) = &self.resharing.pending else {
            return self.erasure.announced.insert(author, key) != Some(key);
        };
        let (barred, mut receivers) =
            (pending.barred_next(), pending.ceremony().setup().encryption_keys.clone());
        receivers[author.index()] = key;
        // So each member causes at most one further attempt.
        self.erasure.reused.remove(&author);
        self.reshare(barred, receivers, genesis);
        true
    }

    /// The keys for the resharing of a configuration that begins. The members in `new` have joined with it.
    pub(crate) fn take_receivers(&mut self, new: &BTreeSet<u16>) -> Vec<EncryptionKey> {
        let members = &self.configurations.current().members;
        let mut keys: Vec<EncryptionKey> = members.values().map(|member| member.encryption).collect();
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
    use smr_genesis::membership::reconfiguration::{Misfit, Reconfiguration};

    use super::*;
    use crate::common::{genesis, key, secrets};

    const NOW: Timestamp = Timestamp(1_000_000);

    fn announce(state: &mut SystemState, member: u16, next: NextKey) -> bool {
        state.announce(ReplicaId(member), next, &genesis(ProtocolName::Pbft, 1))
    }

    fn with_key() -> SystemState {
        let key = Some(GroupKey { threshold: 2, service_key: ServiceKey([0; 48]), share_keys: Vec::new() });
        SystemState { time: NOW, key, ..SystemState::new(&genesis(ProtocolName::Pbft, 1)) }
    }

    fn next(seed: u8) -> NextKey {
        NextKey { epoch: Epoch(1), key: secrets(seed).decryption.public(), at: NOW }
    }

    #[test]
    fn members_change_only_after_enough_of_them_have_confirmed_with_a_valid_key() {
        let (genesis, mut state) = (genesis(ProtocolName::Pbft, 1), with_key());
        let current = state.configurations.current();
        let (number, group) = (current.number, current.membership());
        let order = Reconfiguration::sign(&key(99), genesis.service(), number, group.voters(), group);
        for (member, seed) in [(0, 50), (1, 51), (1, 52)] {
            assert!(announce(&mut state, member, next(seed)));
        }
        assert!(!announce(&mut state, 2, NextKey { epoch: Epoch(0), ..next(53) }), "an old one");
        assert!(!announce(&mut state, 2, NextKey { at: Timestamp(0), ..next(53) }), "from before a restore");
        assert!(!announce(&mut state, 2, NextKey { key: EncryptionKey([0; 48]), ..next(53) }));
        assert_eq!(state.may_become(&order, &genesis), Err(Misfit::Unerased { confirmed: 2, needed: 3 }));
        assert!(announce(&mut state, 2, next(53)));
        assert_eq!(state.may_become(&order, &genesis), Ok(()));
    }

    #[test]
    fn a_silent_member_keeps_its_key_and_a_new_one_does_not_get_that_of_its_predecessor() {
        let mut state = with_key();
        let first = state.ceremony.setup().encryption_keys.clone();
        for (member, seed) in [(0, 50), (1, 51), (3, 53)] {
            announce(&mut state, member, next(seed));
        }
        assert_eq!(state.take_receivers(&[3].into()), [next(50).key, next(51).key, first[2], first[3]]);
        assert_eq!(state.erasure, Erasure { announced: BTreeMap::new(), reused: [ReplicaId(2)].into() });
    }

    #[test]
    fn a_member_that_lost_its_key_has_the_resharing_begin_again_once() {
        let mut state = with_key();
        announce(&mut state, 0, next(50));
        let mut receivers = state.take_receivers(&BTreeSet::new());
        state.reshare(BTreeSet::new(), receivers.clone(), &genesis(ProtocolName::Pbft, 1));
        assert!(!announce(&mut state, 0, next(60)), "it has a new key");
        assert!(announce(&mut state, 2, next(52)) && !announce(&mut state, 2, next(62)));
        receivers[2] = next(52).key;
        assert_eq!((state.attempt, &state.last_ceremony().setup().encryption_keys), (2, &receivers));
    }
}
