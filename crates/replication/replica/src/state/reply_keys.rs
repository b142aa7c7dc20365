//! The [reply keys](smr_wire::reply_keys) that the members have announced in the current epoch.
//!
//! The log gives all replicas the same list to certify, whatever a faulty member says to each. The list only
//! grows, by one key for each member, and ends with its epoch.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_crypto::threshold::{GroupKey, KeyShare};
use smr_crypto::{Claim, Digest, IdentityKey, PublicKey, Signature, Verifier};
use smr_wire::reply_keys::ReplyKeys;
use smr_wire::{Epoch, ReplicaId};

/// The reply key for a share. With f = 0, all epochs have the same share.
pub fn derive(share: &KeyShare, epoch: Epoch) -> IdentityKey {
    share.derive_key(&smr_wire::encode(&("reply key", epoch)))
}

/// The reply key of its author.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Announcement {
    pub key: PublicKey,
    /// Made with that key, so a faulty member cannot take the key of another one by announcing it first.
    pub possession: Signature,
}

impl Announcement {
    pub fn new(key: &IdentityKey, holder: Holder<'_>) -> Announcement {
        Announcement { key: key.public(), possession: key.sign(&holder.statement()) }
    }

    /// The keys that `group` has `announced`, with this one. `None` if it does not count.
    pub(crate) fn added_to(
        self,
        announced: Option<&ReplyKeys>,
        holder: Holder<'_>,
        group: &Group,
        verifier: &Verifier,
    ) -> Option<ReplyKeys> {
        let mut list = announced.cloned().unwrap_or_else(|| holder.empty_list(group));
        let claim = Claim { key: self.key, statement: holder.statement(), signature: self.possession };
        let counts = list.keys.get(holder.member.index()) == Some(&None)
            && !list.keys.contains(&Some(self.key))
            && verifier.verify_all(&[claim]);
        counts.then(|| {
            list.keys[holder.member.index()] = Some(self.key);
            list
        })
    }
}

/// A member as the holder of a share.
#[derive(Clone, Copy, Debug, BorshSerialize)]
pub struct Holder<'a> {
    pub member: ReplicaId,
    pub epoch: Epoch,
    /// After a restore, an epoch may have the number of a lost one, but other shares.
    pub shares: &'a GroupKey,
}

impl Holder<'_> {
    fn statement(self) -> Digest {
        Digest::of_value("SMRCLOUD-REPLY-KEY-V1", &self)
    }

    fn empty_list(self, group: &Group) -> ReplyKeys {
        // So many replicas have f+1 in common with each quorum.
        let readers = group.size() - group.quorum() + group.one_correct();
        ReplyKeys {
            service: group.service,
            epoch: self.epoch,
            write_threshold: self.shares.threshold,
            read_threshold: u16::try_from(readers).unwrap_or(u16::MAX),
            keys: vec![None; group.size()],
        }
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName::{self, Minbft, Pbft};
    use smr_crypto::threshold::{ServiceKey, SharePublicKey};

    use super::*;
    use crate::common::{genesis, key};

    static SHARES: GroupKey =
        GroupKey { threshold: 2, service_key: ServiceKey([0; 48]), share_keys: Vec::new() };

    fn holder(member: u16) -> Holder<'static> {
        Holder { member: ReplicaId(member), epoch: Epoch(2), shares: &SHARES }
    }

    fn after(protocol: ProtocolName, log: &[(u16, Announcement)]) -> Option<ReplyKeys> {
        let (group, mut list) = (genesis(protocol, 1).group(), None);
        for (author, announcement) in log {
            list = announcement.added_to(list.as_ref(), holder(*author), &group, &Verifier::new(0)).or(list);
        }
        list
    }

    fn own(member: u16, seed: u8) -> (u16, Announcement) {
        (member, Announcement::new(&key(seed), holder(member)))
    }

    #[test]
    fn writes_take_f_plus_one_keys_and_reads_two_f_plus_one() {
        for protocol in [Pbft, Minbft] {
            let list = after(protocol, &[own(0, 1)]).unwrap();
            assert_eq!((list.write_threshold, list.read_threshold), (2, 3));
        }
    }

    #[test]
    fn a_key_belongs_to_one_member_and_a_member_has_one_key() {
        let copy = (3, own(0, 1).1);
        let list = after(Pbft, &[copy, own(0, 1), own(1, 1), own(0, 2), own(4, 3)]).unwrap();
        assert_eq!(list.keys, [Some(key(1).public()), None, None, None]);
    }

    #[test]
    fn an_announcement_of_an_earlier_epoch_or_a_lost_history_does_not_count() {
        let lost = GroupKey { share_keys: vec![SharePublicKey([1; 48])], ..SHARES.clone() };
        for other in [Holder { epoch: Epoch(1), ..holder(0) }, Holder { shares: &lost, ..holder(0) }] {
            assert_eq!(after(Pbft, &[(0, Announcement::new(&key(1), other))]), None);
        }
    }
}
