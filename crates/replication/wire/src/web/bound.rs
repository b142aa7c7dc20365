//! An outcome whose proof names its question.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::threshold::ServiceKey;
use smr_crypto::{Digest, merkle};

use crate::client::{Outcome, Reply, ReplyProof};
use crate::ids::ServiceId;

/// The answer to an [`Envelope`](super::Envelope).
///
/// A proof shows that the service gave this outcome to these bytes once. A gateway may have sent them more
/// than once, so an outcome that says "not executed" does not exclude that another copy has run.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Bound {
    /// The [digest](super::Envelope::digest) of the envelope.
    pub question: Digest,
    /// An answer, or a fault such as a [`Denial`](super::Denial).
    pub outcome: Outcome,
    /// [`ReplyProof::Channel`] proves nothing beyond the gateway.
    pub proof: ReplyProof,
}

impl Bound {
    /// Whether the outcome belongs to the envelope. The others concern the session that has carried it, and
    /// have the usual leaf.
    #[must_use]
    pub fn covers(outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::Answer(_) | Outcome::Fault(_))
    }

    /// The leaf in the block of replies: `SHA-256(0x00 "SMRCLOUD-BOUND-V1" question SHA-256(outcome))`. It
    /// has one byte more than [`Reply::leaf`], so no answer of an application can pass for it.
    #[must_use]
    pub fn leaf(question: &Digest, outcome: &Outcome) -> Digest {
        let outcome = Digest::plain(&[&crate::encode(outcome)]);
        merkle::leaf(&[&b"SMRCLOUD-BOUND-V1"[..], &question.0, &outcome.0].concat())
    }

    /// Whether the service with `key` has signed this outcome for the question.
    #[must_use]
    pub fn verify(&self, service: &ServiceId, key: &ServiceKey) -> bool {
        let ReplyProof::Certified { slot, path, signature } = &self.proof else { return false };
        path.root_from(Bound::leaf(&self.question, &self.outcome)).is_some_and(|root| {
            key.verify(&Reply::block_statement(service, *slot, &root, path.count), signature)
        })
    }
}
