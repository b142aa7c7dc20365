//! The reply keys that an intruder has stolen, one in each epoch, and the proofs that it makes with them
//! alone.

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_crypto::{Digest, IdentityKey, Signature, merkle};
use smr_replica::Replica;
use smr_wire::client::CommandId;
use smr_wire::cosigned::{Branch, CosignedProof, CosignedReply};
use smr_wire::reply_keys::{ReplyKeyCertificate, ReplyKeys};
use smr_wire::{ClientId, Epoch, Outcome, ReplicaId, Reply, Slot};

use crate::reply::AnyReply;

/// No client can check the slot of a reply.
const SLOT: Slot = Slot(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Loot {
    keys: BTreeMap<Epoch, Stolen>,
    /// The last signature of any replica on a block.
    pub(super) overheard: Option<Signature>,
}

#[derive(Clone, Debug)]
pub(super) struct Stolen {
    owner: ReplicaId,
    pub(super) key: Arc<IdentityKey>,
    pub(super) certificate: Arc<ReplyKeyCertificate>,
}

/// How a single signature is made to look like a proof.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Padding {
    None,
    /// It stands there f+1 times.
    Repeated,
    /// It stands there under the names of all replicas.
    OtherNames,
    /// The stolen keys of earlier epochs sign too, and their certificates come first.
    EarlierEpochs,
    /// The certificate is changed, so that one signer suffices.
    LowThreshold,
}

impl Padding {
    pub const ALL: [Padding; 5] = [
        Padding::None,
        Padding::Repeated,
        Padding::OtherNames,
        Padding::EarlierEpochs,
        Padding::LowThreshold,
    ];
}

impl Loot {
    pub(super) fn steal(&mut self, owner: ReplicaId, replica: &Replica) {
        if let (Some(key), Some(certificate)) = (replica.reply_key(), replica.reply_key_certificate()) {
            let stolen = Stolen { owner, key: key.clone(), certificate: certificate.clone() };
            self.keys.insert(certificate.keys.epoch, stolen);
        }
    }

    pub(super) fn current(&self) -> Option<&Stolen> {
        self.keys.values().next_back()
    }

    /// A reply in a block that no other replica has.
    pub(super) fn invent(&self, client: &ClientId, about: CommandId, padding: Padding) -> Option<AnyReply> {
        let (own, outcome) = (self.current()?, Outcome::Answer(b"an invention".to_vec()));
        let (keys, tree) =
            (&own.certificate.keys, merkle::Tree::new(vec![Reply::leaf(client, &about, &outcome)]));
        let block = Reply::block_statement(&keys.service, SLOT, &tree.root(), tree.count());
        let sign = |stolen: &Stolen| {
            (stolen.owner, stolen.key.sign(&ReplyKeys::block_statement(keys.epoch, &block)))
        };
        let mut certificates = vec![own.certificate.clone()];
        let signatures = match padding {
            Padding::None => vec![sign(own)],
            Padding::Repeated => vec![sign(own); keys.write_threshold.into()],
            Padding::OtherNames => {
                (0..keys.keys.len()).map(|name| (ReplicaId::at(name), sign(own).1)).collect()
            }
            Padding::EarlierEpochs => {
                certificates = self.keys.values().map(|stolen| stolen.certificate.clone()).collect();
                self.keys.values().map(sign).collect()
            }
            Padding::LowThreshold => {
                Arc::make_mut(&mut certificates[0]).keys.write_threshold = 1;
                vec![sign(own)]
            }
        };
        let proof = CosignedProof::Block(Branch { slot: SLOT, path: tree.path(0), signatures });
        Some(AnyReply::Cosigned { certificates, reply: CosignedReply { about, outcome, proof } })
    }
}

impl Stolen {
    pub(super) fn sign_read(&self, leaf: Digest) -> Branch {
        let tree = merkle::Tree::new(vec![leaf]);
        let signature =
            self.key.sign(&self.certificate.keys.read_statement(SLOT, &tree.root(), tree.count()));
        Branch { slot: SLOT, path: tree.path(0), signatures: vec![(self.owner, signature)] }
    }
}
