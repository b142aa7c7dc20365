//! Notices that the disk of this replica was set back, for example with its whole virtual machine. Its store
//! then lacks votes, and nothing on the machine shows that.
//!
//! Before a replica votes for a checkpoint, its disk has the record that it has reached the slot. So if a
//! certificate contains its vote for a slot that its store does not know, the store is older than the vote.
//! The replica must not vote again in this incarnation, since it could contradict lost votes.
//!
//! A replica that returns shows its last checkpoint to the others. They answer with the certificate of
//! theirs. A certificate has n-f votes only, so not each one contains the vote of this replica.

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::message::PeerMessage;
use crate::interface::status::Halt;

/// How often a replica shows its last checkpoint after its return: at once, before it can vote for the same
/// slots again, and in the next periods, because links take some time.
const PERIODS: u32 = 8;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RollbackDetection {
    /// The last checkpoint that the store knew at the start, or for which this process has voted.
    known: Slot,
    periods_left: u32,
}

impl Replica {
    /// Notes the last checkpoint in the store, before the replica starts.
    pub(super) fn note_store(&mut self) {
        let (_, kept) = self.keeping.kept;
        let is_asked = self.returns && self.local.group.is_bound_by_disk();
        let periods_left = if is_asked { PERIODS } else { 0 };
        self.rollback_detection =
            RollbackDetection { known: kept.max(self.finishing.last_cut()), periods_left };
    }

    /// Asks the others as after a return, since the protocol counts on the disk from now on. It may have been
    /// set back while trusted cores remembered the votes.
    pub(super) fn count_on_store(&mut self) {
        if self.returns {
            self.rollback_detection.periods_left = PERIODS;
        }
    }

    /// Notes that this process votes for the checkpoint after `slot`.
    pub(super) fn note_checkpoint_vote(&mut self, slot: Slot) {
        self.rollback_detection.known = self.rollback_detection.known.max(slot);
    }

    /// Begins a period. Asks the others for their last certificate, by a vote for a checkpoint that is
    /// stable.
    pub(super) fn tick_rollback_detection(&mut self) {
        if self.rollback_detection.periods_left == 0 {
            return;
        }
        self.rollback_detection.periods_left -= 1;
        let stable = self.checkpoints.certificate_from(Slot(0)).map(|certificate| certificate.checkpoint);
        let checkpoint = stable.unwrap_or(Checkpoint { slot: Slot(0), digest: Digest::default() });
        let signature = self.local.sign(&checkpoint.statement(&self.local.group));
        let me = self.local.me;
        for peer in (0..self.local.group.size()).map(ReplicaId::at).filter(|peer| *peer != me) {
            self.send(peer, PeerMessage::CheckpointVote { checkpoint, signature });
        }
    }

    /// Halts if `certificate` contains a vote that the store of this replica has lost. Returns whether it
    /// does.
    pub(super) fn has_forgotten(&mut self, certificate: &CheckpointCertificate) -> bool {
        let (slot, group) = (certificate.checkpoint.slot, &self.local.group);
        // Earlier votes may be those of an earlier incarnation.
        let is_present = self.local.votes && slot > self.transition.began_after();
        let may_have = slot > self.rollback_detection.known && is_present && group.is_bound_by_disk();
        let statement = certificate.checkpoint.statement(group);
        // The successor of a replaced replica has the same number.
        let is_own = |(author, signature): &(ReplicaId, Signature)| {
            *author == self.local.me && group.signed_by(*author, &statement, signature, &self.local.verifier)
        };
        let has_forgotten = may_have && certificate.votes.iter().any(is_own);
        if has_forgotten {
            self.halt(Halt::SetBack(slot));
        }
        has_forgotten
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::{ProtocolName, Record, Written};
    use smr_crypto::Verifier;
    use smr_wire::{ConfigurationNumber, Timestamp};

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::interface::effect::{Effect, Event, Input, Timer};
    use crate::interface::message::Message;
    use crate::replica::Found;

    /// Replica 1, whose store knows the checkpoint after slot 8.
    fn returning() -> Replica {
        let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
        let reached = Written { configuration: ConfigurationNumber(0), record: Record::Reached(Slot(8)) };
        let found = Found { records: vec![reached], ..Found::default() };
        Replica::resume(genesis, ReplicaId(1), secrets(1), key(21).public(), verifier, found)
            .expect("in order")
    }

    fn certificate(slot: u64, authors: [u16; 2]) -> CheckpointCertificate {
        let checkpoint = Checkpoint { slot: Slot(slot), digest: Digest::default() };
        let statement = checkpoint.statement(&genesis(ProtocolName::Paxos, 1).group());
        let vote = |author: u16| {
            let key = key(u8::try_from(author).expect("small"));
            (ReplicaId(author), key.sign(&statement))
        };
        let votes = authors.map(vote);
        CheckpointCertificate { checkpoint, votes: votes.to_vec() }
    }

    #[test]
    fn a_replica_halts_if_its_store_is_older_than_one_of_its_checkpoint_votes() {
        let halts = |slot, authors, vote| {
            let mut replica = returning();
            replica.note_checkpoint_vote(Slot(vote));
            replica.settle_checkpoint(certificate(slot, authors));
            replica.halted().cloned()
        };
        assert_eq!(halts(16, [0, 1], 0), Some(Halt::SetBack(Slot(16))));
        assert_eq!(halts(8, [0, 1], 0), None, "its store knows this one");
        assert_eq!(halts(16, [0, 1], 16), None, "it has just voted for it");
        assert_eq!(halts(16, [0, 2], 0), None, "the others alone have voted");
        let mut replaced = returning();
        let mut of_successor = certificate(16, [0, 1]);
        of_successor.votes[1].1 = Signature([0; 64]);
        replaced.settle_checkpoint(of_successor);
        assert_eq!(replaced.halted(), None, "its successor has voted");
    }

    #[test]
    fn a_replica_that_returns_asks_the_others_for_their_last_certificate() {
        let mut replica = returning();
        let mut asked = 0;
        for _ in 0..2 * PERIODS {
            let mut effects = Vec::new();
            replica.step(Input { clock: Timestamp(1), event: Event::Timer(Timer::Repeat) }, &mut effects);
            asked += effects.iter().filter(|effect| is_question(effect)).count();
        }
        assert_eq!(asked, 2 * PERIODS as usize, "both others, in each of the first periods");
    }

    fn is_question(effect: &Effect) -> bool {
        matches!(effect, Effect::Send { message: Message::Peer(PeerMessage::CheckpointVote { .. }), .. })
    }
}
