//! Counts the replies of a contact by their proof.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use smr_wire::frames::ContactFrame;
use smr_wire::{FromContact, ReplyProof};

#[derive(Debug, Default)]
pub(crate) struct ProofCounters {
    channel: AtomicU64,
    service_key: AtomicU64,
    reply_keys: AtomicU64,
    read_quorum: AtomicU64,
}

impl ProofCounters {
    pub(crate) fn count(&self, frame: &ContactFrame) {
        let counter = match frame {
            ContactFrame::Basic(FromContact::Reply(reply)) => match reply.proof {
                ReplyProof::Channel { .. } => &self.channel,
                ReplyProof::Certified { .. } => &self.service_key,
            },
            ContactFrame::Cosigned(reply) if reply.proof.is_read() => &self.read_quorum,
            ContactFrame::Cosigned(_) => &self.reply_keys,
            _ => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    /// By the value of the label `proof`.
    pub(crate) fn report(&self) -> [(&'static str, u64); 4] {
        [
            ("channel", self.channel.load(Relaxed)),
            ("service_key", self.service_key.load(Relaxed)),
            ("reply_keys", self.reply_keys.load(Relaxed)),
            ("read_quorum", self.read_quorum.load(Relaxed)),
        ]
    }
}
