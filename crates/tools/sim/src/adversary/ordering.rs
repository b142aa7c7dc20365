//! Misdeeds in the ordering of `pbft`: proposals, votes, view changes and progress.

use super::*;

impl Adversary {
    /// Sends one version to each half of the replicas, and sometimes both versions to all.
    pub(super) fn equivocate(&mut self, to: ReplicaId, message: Message) -> Vec<Message> {
        let is_proposal =
            matches!(message, Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { .. })));
        let other_half = to.0.is_multiple_of(2);
        if is_proposal && self.rng.chance(100) {
            let other = self.other_face(message.clone());
            if other_half { vec![other, message] } else { vec![message, other] }
        } else if other_half {
            vec![self.other_face(message)]
        } else {
            vec![message]
        }
    }

    /// Adds a decision to its status, with a different invented batch for each receiver. The certificate
    /// contains its own vote once, or as often as a quorum needs.
    pub(super) fn forge(&mut self, to: ReplicaId, message: Message, now: Timestamp) -> Vec<Message> {
        let mut said = vec![message];
        let Message::Consensus(Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Status {
            view,
            decided,
            ..
        }))) = &said[0]
        else {
            return said;
        };
        let slot = decided.plus(self.rng.within(1, 2));
        let batch = Batch::new(now.plus_ms(to.0.into()), Vec::new());
        let ballot = Ballot { phase: Phase::Commit, view: *view, slot, digest: batch.digest() };
        let vote = (self.local.me, self.local.sign(&ballot.statement(&self.local.group)));
        let count = *self.rng.pick(&[1, self.local.group.quorum()]);
        let certificate = QuorumCertificate { ballot, votes: vec![vote; count] };
        let decision = pbft::Decision { batch, certificate };
        said.push(Message::Consensus(Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Decided(
            vec![decision],
        )))));
        said
    }

    /// Omits half of its commit votes, and the prepared batches in half of its view changes.
    pub(super) fn hide(&mut self, message: Message) -> Option<Message> {
        match message {
            Message::Consensus(Ordering::Pbft(pbft::Message::Vote { ballot, .. }))
                if ballot.phase == Phase::Commit && self.rng.chance(500) =>
            {
                None
            }
            Message::Consensus(Ordering::Pbft(pbft::Message::ViewChange(change))) if self.rng.chance(500) => {
                let pbft::ViewChange { to, decided, proof, .. } = change;
                let empty = pbft::ViewChange::sign(&self.local, to, decided, proof, Vec::new());
                Some(Message::Consensus(Ordering::Pbft(pbft::Message::ViewChange(empty))))
            }
            other => Some(other),
        }
    }

    /// Adds a vote for the next view to its status.
    pub(super) fn blame(&self, message: Message) -> Vec<Message> {
        let Message::Consensus(Ordering::Pbft(pbft::Message::SyncMessage(SyncMessage::Status {
            view, ..
        }))) = &message
        else {
            return vec![message];
        };
        let view_vote = pbft::Message::SyncMessage(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(
            &self.local,
            view.next(),
        )]));
        vec![message, Message::Consensus(Ordering::Pbft(view_vote))]
    }

    /// Another version of the message with a valid signature, for the other half.
    fn other_face(&mut self, message: Message) -> Message {
        let Message::Consensus(Ordering::Pbft(message)) = message else { return message };
        let altered = match message {
            pbft::Message::Proposal { view, slot, batch, .. } => self.other_proposal(view, slot, &batch),
            pbft::Message::Vote { ballot, .. } if self.rng.chance(500) => self.other_vote(ballot),
            other => other,
        };
        Message::Consensus(Ordering::Pbft(altered))
    }

    /// Proposes another batch than the view requires, together with its own commit vote for it.
    pub(super) fn contradict(&self, message: Message) -> Vec<Message> {
        let Message::Consensus(Ordering::Pbft(pbft::Message::Proposal { view, slot, batch, .. })) = &message
        else {
            return vec![message];
        };
        if *view == View(0) {
            return vec![message];
        }
        let batch = other_batch(batch);
        let ballot = Ballot { phase: Phase::Commit, view: *view, slot: *slot, digest: batch.digest() };
        let signature = self.local.sign(&ballot.statement(&self.local.group));
        let said = [self.propose(*view, *slot, batch), pbft::Message::Vote { ballot, signature }];
        said.map(|message| Message::Consensus(Ordering::Pbft(message))).to_vec()
    }

    /// Proposes the same entries with another time, hence another digest.
    pub(super) fn other_proposal(&self, view: View, slot: Slot, batch: &Batch) -> pbft::Message {
        self.propose(view, slot, other_batch(batch))
    }

    pub(super) fn propose(&self, view: View, slot: Slot, batch: Batch) -> pbft::Message {
        let ballot = Ballot { phase: Phase::Prepare, view, slot, digest: batch.digest() };
        let signature = self.local.sign(&ballot.statement(&self.local.group));
        pbft::Message::Proposal { view, slot, batch, signature }
    }

    /// A vote for a digest without a proposal.
    pub(super) fn other_vote(&self, ballot: Ballot) -> pbft::Message {
        let ballot = Ballot { digest: Digest::of("SIM", &[&ballot.digest.0]), ..ballot };
        pbft::Message::Vote { ballot, signature: self.local.sign(&ballot.statement(&self.local.group)) }
    }

    pub(super) fn corrupt(&mut self, message: Message) -> Message {
        match message {
            Message::Consensus(Ordering::Pbft(pbft::Message::Vote { ballot, mut signature })) => {
                if self.rng.chance(500) {
                    signature.0[5] ^= 1;
                    return Message::Consensus(Ordering::Pbft(pbft::Message::Vote { ballot, signature }));
                }
                let ballot = Ballot { digest: Digest::of("SIM", &[&self.rng.bytes32()]), ..ballot };
                let signature = self.local.sign(&ballot.statement(&self.local.group));
                Message::Consensus(Ordering::Pbft(pbft::Message::Vote { ballot, signature }))
            }
            Message::Peer(PeerMessage::CheckpointVote { checkpoint, .. }) => {
                let checkpoint =
                    Checkpoint { digest: Digest::of("SIM", &[&self.rng.bytes32()]), ..checkpoint };
                let signature = self.local.sign(&checkpoint.statement(&self.local.group));
                Message::Peer(PeerMessage::CheckpointVote { checkpoint, signature })
            }
            Message::Peer(PeerMessage::Chunks { slot, chunks }) if self.rng.chance(500) => {
                Message::Peer(bad_chunks(slot, chunks))
            }
            Message::Peer(PeerMessage::Leaves { slot, leaves, path }) if self.rng.chance(500) => {
                Message::Peer(bad_leaves(slot, leaves, path))
            }
            other => other,
        }
    }

    /// A forged certificate, which repeats its own vote as often as necessary.
    pub(super) fn forged_checkpoint(&self, slot: Slot) -> CheckpointCertificate {
        let checkpoint = Checkpoint { slot, digest: Digest::default() };
        let vote = (self.local.me, self.local.sign(&checkpoint.statement(&self.local.group)));
        CheckpointCertificate { checkpoint, votes: vec![vote; self.local.group.checkpoint_votes()] }
    }

    pub(super) fn lie_about_progress(&mut self, message: Message) -> Vec<Message> {
        let Message::Consensus(Ordering::Pbft(message)) = message else { return vec![message] };
        let said = match message {
            pbft::Message::SyncMessage(SyncMessage::Status { view, installed, decided }) => {
                let ahead = decided.plus(self.rng.within(1, 1 << 20));
                let lies = [
                    pbft::Message::SyncMessage(SyncMessage::Status { view, installed, decided: ahead }),
                    pbft::Message::SyncMessage(SyncMessage::Pruned(self.forged_checkpoint(ahead))),
                ];
                lies.to_vec()
            }
            pbft::Message::SyncMessage(SyncMessage::Decided(decisions)) => {
                let last =
                    decisions.last().map(|decision| decision.certificate.ballot.slot).unwrap_or_default();
                vec![pbft::Message::SyncMessage(SyncMessage::Pruned(self.forged_checkpoint(last.plus(1))))]
            }
            // Sends the new-view message of another primary under its own name.
            pbft::Message::NewView(new_view) => {
                vec![pbft::Message::NewView(pbft::NewView::sign(
                    &self.local,
                    new_view.view,
                    new_view.changes,
                ))]
            }
            other => vec![other],
        };
        said.into_iter().map(|message| Message::Consensus(Ordering::Pbft(message))).collect()
    }
}

/// The same entries with another time.
pub(super) fn other_batch(batch: &Batch) -> Batch {
    Batch::new(batch.time().plus_ms(1), batch.entries().to_vec())
}

/// Whether others could decide with this message, or learn of a decision.
pub(super) fn shows_decision(message: &Message) -> bool {
    let Message::Consensus(Ordering::Pbft(message)) = message else { return false };
    match message {
        pbft::Message::Vote { ballot, .. } => ballot.phase == Phase::Commit,
        pbft::Message::SyncMessage(SyncMessage::Decided(_))
        | pbft::Message::SyncMessage(SyncMessage::Body { .. }) => true,
        _ => false,
    }
}
