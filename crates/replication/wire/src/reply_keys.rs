//! Reply keys: Ed25519 keys of the replicas that stand in for the service key, which certifies them.
//!
//! ```text
//!   service key --certifies--> ReplyKeys --sign--> Merkle root --path--> leaf of one reply
//! ```
//!
//! A client verifies one BLS signature for the certificate, and then a few Ed25519 signatures for each
//! [reply](crate::cosigned). A replica derives its reply key from its share of the service key, and erases
//! both together. So a certificate needs no expiry: a thief of f+1 of its keys has f+1 shares of one epoch.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::threshold::ServiceSignature;
use smr_crypto::{Digest, PublicKey};

use crate::ids::{Epoch, ReplicaId, ServiceId, Slot};

/// The reply keys of one epoch.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ReplyKeys {
    /// The service that the keys belong to.
    pub service: ServiceId,
    /// The epoch of the shares from which they are derived.
    pub epoch: Epoch,
    /// Signers of a reply from the log: f+1, so one of them is correct.
    pub write_threshold: u16,
    /// Signers of a read without a slot: 2f+1, so a correct one has voted for each decided slot.
    pub read_threshold: u16,
    /// By replica. A later certificate of the epoch may have keys that are missing here.
    pub keys: Vec<Option<PublicKey>>,
}

impl ReplyKeys {
    /// The digest that the service signs.
    #[must_use]
    pub fn statement(&self) -> Digest {
        Digest::of_value("SMRCLOUD-REPLY-KEYS-V1", self)
    }

    /// The reply key of `replica`.
    #[must_use]
    pub fn of(&self, replica: ReplicaId) -> Option<PublicKey> {
        *self.keys.get(replica.index())?
    }

    /// Number of replicas with a key.
    #[must_use]
    pub fn count(&self) -> usize {
        self.keys.iter().flatten().count()
    }

    /// The digest that a reply key of `epoch` signs for a block with this
    /// [statement](crate::Reply::block_statement).
    #[must_use]
    pub fn block_statement(epoch: Epoch, block: &Digest) -> Digest {
        Digest::of_value("SMRCLOUD-COSIGNED-BLOCK-V1", &(epoch, block))
    }

    /// The digest that one of these keys signs for `count` [reads](crate::cosigned::ReadRequest::leaf), which
    /// its replica has answered from the state after `slot` or a later one.
    #[must_use]
    pub fn read_statement(&self, slot: Slot, root: &Digest, count: u32) -> Digest {
        Digest::of_value("SMRCLOUD-COSIGNED-READS-V1", &(self.service, self.epoch, slot, root, count))
    }
}

/// Reply keys, signed by the service.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ReplyKeyCertificate {
    /// The signed content.
    pub keys: ReplyKeys,
    /// Signature of the service over [`ReplyKeys::statement`].
    pub signature: ServiceSignature,
}

impl ReplyKeyCertificate {
    /// The keys, if they belong to `service`, are distinct, and `is_signed` accepts the signature.
    #[must_use]
    pub fn check(
        self,
        service: ServiceId,
        is_signed: impl FnOnce(&Digest, &ServiceSignature) -> bool,
    ) -> Option<CertifiedKeys> {
        let ReplyKeyCertificate { keys, signature } = self;
        let is_valid = keys.service == service
            && (1..=keys.read_threshold).contains(&keys.write_threshold)
            && is_signed(&keys.statement(), &signature)
            && keys.keys.iter().flatten().collect::<BTreeSet<_>>().len() == keys.count();
        is_valid.then_some(CertifiedKeys(keys))
    }
}

/// Keys that have passed [`ReplyKeyCertificate::check`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CertifiedKeys(ReplyKeys);

impl std::ops::Deref for CertifiedKeys {
    type Target = ReplyKeys;

    fn deref(&self) -> &ReplyKeys {
        &self.0
    }
}
