//! A reply on its way to a client, with either kind of proof.

use std::sync::Arc;

use smr_wire::client::CommandId;
use smr_wire::cosigned::{CosignedProof, CosignedReply};
use smr_wire::frames::ContactFrame;
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{FromContact, Outcome, Reply, ReplyProof, Slot};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AnyReply {
    /// The service key or the channel proves it.
    Basic(Reply),
    Cosigned {
        /// A connection keeps the order of its frames, and the simulated network does not. So certificates
        /// travel with their reply. A correct contact sends exactly one.
        certificates: Vec<Arc<ReplyKeyCertificate>>,
        reply: CosignedReply,
    },
}

impl AnyReply {
    pub fn frame(&self) -> ContactFrame {
        match self {
            AnyReply::Basic(reply) => FromContact::Reply(reply.clone()).into(),
            AnyReply::Cosigned { reply, .. } => ContactFrame::Cosigned(reply.clone()),
        }
    }

    pub fn about(&self) -> CommandId {
        match self {
            AnyReply::Basic(reply) => reply.about,
            AnyReply::Cosigned { reply, .. } => reply.about,
        }
    }

    pub(crate) fn set_about(&mut self, about: CommandId) {
        match self {
            AnyReply::Basic(reply) => reply.about = about,
            AnyReply::Cosigned { reply, .. } => reply.about = about,
        }
    }

    pub fn outcome(&self) -> &Outcome {
        match self {
            AnyReply::Basic(reply) => &reply.outcome,
            AnyReply::Cosigned { reply, .. } => &reply.outcome,
        }
    }

    pub(crate) fn outcome_mut(&mut self) -> &mut Outcome {
        match self {
            AnyReply::Basic(reply) => &mut reply.outcome,
            AnyReply::Cosigned { reply, .. } => &mut reply.outcome,
        }
    }

    pub fn slot(&self) -> Slot {
        match self {
            AnyReply::Basic(reply) => reply.proof.slot(),
            AnyReply::Cosigned { reply, .. } => reply.proof.slot(),
        }
    }

    pub fn is_in_signed_block(&self) -> bool {
        match self {
            AnyReply::Basic(reply) => matches!(reply.proof, ReplyProof::Certified { .. }),
            AnyReply::Cosigned { reply, .. } => matches!(reply.proof, CosignedProof::Block(_)),
        }
    }

    /// The slot of the most advanced signer, if this is a cosigned read.
    pub fn freshest_read(&self) -> Option<Slot> {
        let AnyReply::Cosigned { reply, .. } = self else { return None };
        let CosignedProof::Read(branches) = &reply.proof else { return None };
        branches.iter().map(|branch| branch.slot).max()
    }
}
