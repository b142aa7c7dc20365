//! The messages of `lanes`, and the checks that need only the group.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, View};

use super::beginning::{NewView, ViewCertificate, ViewChange};
use super::vote::{Certificate, Endorsement};
use crate::batch::Batch;
use crate::refused::Refused;
use crate::sync::SyncMessage;
use crate::verified::{Rules, Verify};

/// A message between replicas. The channel proves its sender. The parts that a third replica relies on are
/// signed.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Message {
    /// The sender's votes, and its proposals.
    Endorse {
        endorsement: Arc<Endorsement>,
        /// The proposals among the votes, in order of slots.
        batches: Vec<(Slot, Batch)>,
    },
    /// The registers of the author's core, for the coordinator of the next view.
    ViewChange(Box<ViewChange>),
    /// A quorum of view changes, from which the beginning of the view follows.
    NewView(NewView),
    /// The sender has computed this beginning. With a quorum of these, the view begins.
    Acknowledge {
        view: View,
        digest: Digest,
        signature: Signature,
    },
    /// Proves that a view has begun, for a replica that missed it.
    Begun(ViewCertificate),
    /// Asks the proposer of this slot for a proposal, even an empty one. Entries wait at the sender, and its
    /// next turn is beyond the window.
    Nudge {
        /// The first open slot.
        slot: Slot,
    },
    SyncMessage(SyncMessage<Certificate>),
    /// Proposals without the sender's votes, which follow once they are on its disk. Only if machines do not
    /// lie.
    Propose {
        view: View,
        /// In order of slots.
        batches: Vec<(Slot, Batch)>,
    },
}

impl From<SyncMessage<Certificate>> for Message {
    fn from(sync: SyncMessage<Certificate>) -> Message {
        Message::SyncMessage(sync)
    }
}

impl Verify for Message {
    fn verify(&self, from: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
        match self {
            Message::Endorse { endorsement, batches } => {
                if !batches.iter().all(|(slot, batch)| endorsement.covers(*slot, &batch.digest())) {
                    return Err(Refused::Shape);
                }
                endorsement.check(from, rules)?;
                check_proposals(batches, rules)
            }
            Message::Propose { .. } if rules.group.model != FaultModel::Crash => Err(Refused::Signature),
            Message::Propose { batches, .. } => check_proposals(batches, rules),
            Message::ViewChange(change) => change.check(rules),
            Message::NewView(new_view) => new_view.check(rules),
            Message::Acknowledge { view, digest, signature } => {
                rules.signed(from, &ViewCertificate::statement(*view, digest, rules.group), signature)
            }
            Message::Begun(certificate) => certificate.check(rules),
            Message::Nudge { .. } => Ok(()),
            Message::SyncMessage(sync) => sync.verify(from, rules),
        }
    }

    fn asks_for_much(&self) -> bool {
        matches!(self, Message::SyncMessage(sync) if sync.asks_for_much())
    }
}

fn check_proposals(batches: &[(Slot, Batch)], rules: &Rules<'_>) -> Result<(), Refused> {
    if !batches.windows(2).all(|pair| pair[0].0 < pair[1].0) {
        return Err(Refused::Shape);
    }
    batches.iter().try_for_each(|(_, batch)| batch.check(rules.group, rules.batch_limits(), rules.verifier))
}
