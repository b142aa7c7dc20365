//! Notices that the disk of this replica was set back, for example with its whole virtual machine. Its store
//! then lacks votes, and nothing on the machine shows that.
//!
//! Before a replica votes for a checkpoint, its disk has the record that it has reached the slot. So if a
//! certificate contains its vote for a slot that its store does not know, the store is older than the vote.
//! The replica must not vote again in this incarnation, since it could contradict lost votes.
//!
//! A replica that returns shows its last checkpoint to the others. They answer with the certificate of
//! theirs. A certificate has n-f votes only, so not each one contains the vote of this replica.

use smr_consensus::checkpoint::Checkpoint;
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot};

use super::Storage;
use crate::checkpoints::checkpoint::Checkpoints;
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;

/// How often a replica shows its last checkpoint after its return: at once, before it can vote for the same
/// slots again, and in the next periods, because links take some time.
pub(crate) const PERIODS: u32 = 8;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RollbackDetection {
    /// The last checkpoint that the store knew at the start, or for which this process has voted.
    known: Slot,
    periods_left: u32,
}

impl Storage {
    /// Notes the last checkpoint in the store, before the replica starts.
    pub(crate) fn note_store(&mut self, last_cut: Slot, cx: &Context) {
        let kept = self.keeping.kept.1;
        let is_asked = self.returns && cx.local.group.is_bound_by_disk();
        let periods_left = if is_asked { PERIODS } else { 0 };
        self.rollback_detection = RollbackDetection { known: kept.max(last_cut), periods_left };
    }

    /// Asks the others as after a return, since the protocol counts on the disk from now on. It may have been
    /// set back while trusted cores remembered the votes.
    pub(crate) fn count_on_store(&mut self) {
        if self.returns {
            self.rollback_detection.periods_left = PERIODS;
        }
    }

    /// Notes that this process votes for the checkpoint after `slot`.
    pub(crate) fn note_checkpoint_vote(&mut self, slot: Slot) {
        self.rollback_detection.known = self.rollback_detection.known.max(slot);
    }

    /// Begins a period. Asks the others for their last certificate, by a vote for a checkpoint that is
    /// stable.
    pub(crate) fn tick_rollback_detection(&mut self, checkpoints: &Checkpoints, cx: &mut Context) {
        if self.rollback_detection.periods_left == 0 {
            return;
        }
        self.rollback_detection.periods_left -= 1;
        let stable = checkpoints.certificate_from(Slot(0)).map(|certificate| certificate.checkpoint);
        let checkpoint = stable.unwrap_or(Checkpoint { slot: Slot(0), digest: Digest::default() });
        let signature = cx.local.sign(&checkpoint.statement(&cx.local.group));
        let me = cx.local.me;
        for peer in (0..cx.local.group.size()).map(ReplicaId::at).filter(|peer| *peer != me) {
            cx.send(peer, PeerMessage::CheckpointVote { checkpoint, signature });
        }
    }

    pub(crate) fn last_known_vote(&self) -> Slot {
        self.rollback_detection.known
    }
}
