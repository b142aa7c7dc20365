//! Replies that several replicas sign with their [reply keys](crate::reply_keys).
//!
//! A reply from the log has the same leaf and path as under the service's signature. A read without a slot
//! has a leaf of its own. Its signers answer a batch of reads from different states, so their trees may
//! differ in the other leaves.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Claim, Digest, Signature, merkle};

use crate::client::{CommandId, Outcome, Reply, Request};
use crate::ids::{ReplicaId, RequestNumber, Slot};
use crate::reply_keys::{CertifiedKeys, ReplyKeys};

/// The outcome of one command, signed with reply keys.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct CosignedReply {
    /// The command that this reply belongs to.
    pub about: CommandId,
    /// The result of the command.
    pub outcome: Outcome,
    /// It counts under the last certificate that the connection has carried.
    pub proof: CosignedProof,
}

/// Proof of a [`CosignedReply`].
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum CosignedProof {
    /// The reply is in the block of a slot, with [`Reply::leaf`] or [`crate::web::Bound::leaf`].
    Block(Branch),
    /// The command was a read without a slot, with [`ReadRequest::leaf`].
    Read(Vec<Branch>),
}

impl CosignedProof {
    /// Whether it proves a read without a slot.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, CosignedProof::Read(_))
    }

    /// One for each signed root.
    #[must_use]
    pub fn branches(&self) -> &[Branch] {
        match self {
            CosignedProof::Block(branch) => std::slice::from_ref(branch),
            CosignedProof::Read(branches) => branches,
        }
    }

    /// The signatures that prove `leaf` if all of them are valid.
    ///
    /// The caller verifies them by ZIP 215, as [`smr_crypto::Verifier::verify`] and the contact do. Under a
    /// stricter rule, a faulty signer could make a correct contact look faulty.
    ///
    /// # Errors
    /// The proof fails whatever its signatures are.
    pub fn claims(
        &self,
        keys: &CertifiedKeys,
        leaf: Digest,
        climber: &mut merkle::Climber,
    ) -> Result<Vec<Claim>, BadProof> {
        let threshold = if self.is_read() { keys.read_threshold } else { keys.write_threshold };
        let (mut claims, mut signers) = (Vec::new(), BTreeSet::new());
        for Branch { slot, path, signatures } in self.branches().iter().filter(|it| !it.signatures.is_empty())
        {
            let root = climber.root_from(path, leaf).ok_or(BadProof::Path)?;
            let statement = match self {
                CosignedProof::Block(_) => {
                    let block = Reply::block_statement(&keys.service, *slot, &root, path.count);
                    ReplyKeys::block_statement(keys.epoch, &block)
                }
                CosignedProof::Read(_) => keys.read_statement(*slot, &root, path.count),
            };
            for &(signer, signature) in signatures {
                let key = keys.of(signer).ok_or(BadProof::UnknownSigner)?;
                if !signers.insert(signer) {
                    return Err(BadProof::RepeatedSigner);
                }
                claims.push(Claim { key, statement, signature });
            }
        }
        if claims.len() < threshold.into() { Err(BadProof::TooFewSigners) } else { Ok(claims) }
    }

    /// The slot that decided the command. For a read it is the median of the signers' slots, which lies
    /// between those of two correct signers.
    #[must_use]
    pub fn slot(&self) -> Slot {
        match self {
            CosignedProof::Block(branch) => branch.slot,
            CosignedProof::Read(branches) => {
                let of_signers = |branch: &Branch| std::iter::repeat_n(branch.slot, branch.signatures.len());
                let mut slots: Vec<Slot> = branches.iter().flat_map(of_signers).collect();
                slots.sort_unstable();
                slots.get(slots.len() / 2).copied().unwrap_or_default()
            }
        }
    }
}

/// The way from a leaf to one root, and the replicas that have signed this root.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Branch {
    /// The slot in the signed statement.
    pub slot: Slot,
    /// Merkle path from the leaf to the root.
    pub path: merkle::Path,
    /// Signatures over [`ReplyKeys::block_statement`] or [`ReplyKeys::read_statement`].
    pub signatures: Vec<(ReplicaId, Signature)>,
}

/// The digest of a whole request of reads.
///
/// It covers the client's signature, so a contact cannot collect answers before the client asks. It covers
/// the commands too, because a signer need not verify that the signature belongs to them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ReadRequest(Digest);

impl ReadRequest {
    /// The digest of `request`. An [unsigned](Request::unsigned) one is predictable, so a client must accept
    /// no [`CosignedProof::Read`] for it.
    #[must_use]
    pub fn of(request: &Request) -> ReadRequest {
        ReadRequest(Digest::of_value("SMRCLOUD-READ-REQUEST-V1", request))
    }

    /// The leaf of one of its commands: [`Digest::of_bulk`] of request, number and outcome, in their borsh
    /// encodings. Each signer hashes the whole answer in its event loop, for which SHA-256 is too slow.
    #[must_use]
    pub fn leaf(&self, number: RequestNumber, outcome: &Outcome) -> Digest {
        Digest::of_bulk(b"SMRCLOUD-READ-OUTCOME-V1", &crate::encode(&(self.0, number, outcome)))
    }
}

/// Reason to refuse a [`CosignedProof`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadProof {
    /// A path does not have the shape that its index and count require.
    #[error("a Merkle path of the proof is malformed")]
    Path,
    /// The certificate has no key of a signer.
    #[error("a signer of the proof has no certified reply key")]
    UnknownSigner,
    /// A replica signs twice.
    #[error("the proof names a signer twice")]
    RepeatedSigner,
    /// The signers are fewer than the certificate's threshold.
    #[error("the proof has too few signers")]
    TooFewSigners,
}

#[cfg(test)]
mod tests;
