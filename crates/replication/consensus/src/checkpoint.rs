//! Checkpoint certificates. Enough replicas have the same state after a slot, so the log below it is not
//! needed to recover that state.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot};

use crate::group::Group;
use crate::quorum::check_signatures;
use crate::refused::Refused;
use crate::verified::Rules;

/// The content of a checkpoint vote: the digest of the state after `slot`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Checkpoint {
    /// The last slot that is part of the state.
    pub slot: Slot,
    /// Merkle root over the chunks of the state.
    pub digest: Digest,
}

impl Checkpoint {
    /// The digest that a vote signs. It is valid in every configuration, because slot numbers continue.
    pub fn statement(&self, group: &Group) -> Digest {
        group.lasting_statement("SMRCLOUD-CHECKPOINT-V1", self)
    }
}

/// n-f signatures on one checkpoint. So at least one correct replica has the state; of 3f+1 replicas, f+1
/// correct ones have it.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct CheckpointCertificate {
    pub checkpoint: Checkpoint,
    /// Exactly n-f votes, in ascending order of author.
    pub votes: Vec<(ReplicaId, Signature)>,
}

impl CheckpointCertificate {
    /// Checks that n-f distinct members signed the checkpoint, or that the configuration began with it.
    pub fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let statement = self.checkpoint.statement(rules.group);
        if rules.group.opening == Some(statement) {
            return Ok(());
        }
        check_signatures(&self.votes, rules.group.checkpoint_votes(), &statement, rules)
    }
}
