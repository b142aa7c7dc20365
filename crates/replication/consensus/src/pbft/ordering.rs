//! The normal case: propose, prepare, commit, decide.

use smr_crypto::Signature;
use smr_wire::{ReplicaId, Slot, View};

use super::{Message, Pbft};
use crate::batch::Batch;
use crate::protocol::EngineObservation;
use crate::quorum::{Ballot, Phase, QuorumCertificate, Votes};
use crate::record::{Record, Vote};
use crate::refused::Refused;
use crate::state::{OpenSlot as _, VotingEngine as _};

/// The ballot for prepare votes. The primary's proposal is the first of them.
pub(super) fn prepare(view: View, slot: Slot, batch: &Batch) -> Ballot {
    Ballot { phase: Phase::Prepare, view, slot, digest: batch.digest() }
}

impl Pbft {
    /// Proposes the batches that the beginning of the view requires, and then new ones.
    pub(super) fn propose(&mut self) {
        if !self.state.installed || !self.is_primary() {
            return;
        }
        self.proposed = self.proposed.max(self.decided()).max(self.beginning.decided);
        while self.proposed < self.beginning.bound() && self.proposed < self.state.ledger.vote_limit() {
            let slot = self.proposed.next();
            let digest = self.beginning.digests[&slot];
            let Some(batch) = self.state.body(slot, &digest) else { return };
            self.state.pool.proposed(batch.entries());
            self.propose_in(slot, batch);
        }
        if self.proposed < self.beginning.bound() {
            return;
        }
        let clock = self.state.clock;
        while self.state.ledger.may_propose(self.proposed.next()) {
            let (slot, open_slots) = (self.proposed.next(), self.state.ledger.open(self.proposed));
            let cut = self.state.cut(slot, open_slots);
            let nothing = self.state.fills(slot).then(|| Batch::new(clock, Vec::new()));
            let Some(batch) = cut.or(nothing) else { return };
            self.propose_in(slot, batch);
        }
    }

    fn propose_in(&mut self, slot: Slot, batch: Batch) {
        self.proposed = slot;
        let (view, ballot) = (self.state.view, prepare(self.state.view, slot, &batch));
        let place =
            self.state.ledger.window.entry(slot).expect("below the vote limit, which lies in the window");
        place.accept(view, batch.clone());
        let signature = self.sign_prepare(ballot, batch.clone());
        self.state.effects.broadcast(Message::Proposal { view, slot, batch, signature });
        self.progress(slot);
    }

    /// Handles a proposal that the primary of `ballot.view` signed.
    pub(super) fn on_proposal(
        &mut self,
        from: ReplicaId,
        ballot: Ballot,
        batch: Batch,
        signature: Signature,
    ) {
        let Ballot { view, slot, .. } = ballot;
        self.withheld.note_proposal(slot);
        let is_open = self.state.ledger.window.contains(slot);
        if !self.state.installed || view != self.state.view || !is_open {
            return;
        }
        if let Err(fault) = self.may_stand(ballot, &batch, from) {
            return self.state.effects.report(fault);
        }
        let place = self.state.ledger.window.entry(slot).expect("checked above");
        if let Some((_, standing)) = place.proposal.as_ref().filter(|(v, _)| *v == view) {
            if *standing != batch {
                self.state.effects.report(EngineObservation::Equivocation { by: from, view, slot });
                let why = "the primary proposed two batches for one slot";
                if let Some(to) = self.state.vote_for_next_view(why) {
                    self.leave(to);
                }
                return;
            }
        } else {
            place.accept(view, batch);
        }
        place.prepares.add(from, view, ballot.digest, signature);
        self.vote_prepare(slot);
        self.progress(slot);
    }

    /// Checks that the beginning of the view and the clock allow this proposal.
    fn may_stand(&self, ballot: Ballot, batch: &Batch, from: ReplicaId) -> Result<(), EngineObservation> {
        if ballot.slot <= self.beginning.bound() {
            // At or below the beginning's decided prefix there is nothing to propose.
            let allowed = self.beginning.digests.get(&ballot.slot) == Some(&ballot.digest);
            let why = Refused::NoRight;
            return if allowed { Ok(()) } else { Err(EngineObservation::Dropped { from, why }) };
        }
        let skew_ms = batch.time().0.abs_diff(self.state.clock.0);
        let is_late = skew_ms > self.state.config.skew_max_ms;
        if is_late { Err(EngineObservation::Skewed { by: from, skew_ms }) } else { Ok(()) }
    }

    pub(super) fn vote_prepare(&mut self, slot: Slot) {
        let (view, limit) = (self.state.view, self.state.ledger.vote_limit());
        if let Some(place) = self.state.ledger.window.entry(slot)
            && let Some((_, batch)) = place.proposal.clone().filter(|(v, _)| *v == view)
            && self.state.installed
            && slot <= limit
            && place.prepare_sent < Some(view)
        {
            let ballot = prepare(view, slot, &batch);
            let signature = self.sign_prepare(ballot, batch);
            self.state.effects.broadcast(Message::Vote { ballot, signature });
        }
    }

    /// Votes prepare. The record of the vote comes before the message with the signature.
    fn sign_prepare(&mut self, ballot: Ballot, batch: Batch) -> Signature {
        self.state.effects.persist(Record::Voted(Box::new(Vote { ballot, batch, ground: () })));
        self.sign(ballot)
    }

    /// Signs this replica's vote for `ballot`, and counts it.
    pub(super) fn sign(&mut self, ballot: Ballot) -> Signature {
        let Ballot { phase, view, slot, digest } = ballot;
        let signature = self.state.local.sign(&ballot.statement(&self.state.local.group));
        if let Some(place) = self.state.ledger.window.entry(slot) {
            let sent = if phase == Phase::Prepare { &mut place.prepare_sent } else { &mut place.commit_sent };
            *sent = Some(view);
            place.votes(phase).add(self.state.local.me, view, digest, signature);
        }
        signature
    }

    /// Handles a vote that `from` signed. Votes of other views count too, because a quorum of commit votes
    /// decides in any view.
    pub(super) fn on_vote(&mut self, from: ReplicaId, ballot: Ballot, signature: Signature) {
        if let Some(place) = self.state.ledger.window.entry(ballot.slot) {
            place.votes(ballot.phase).add(from, ballot.view, ballot.digest, signature);
            self.progress(ballot.slot);
        }
    }

    /// Votes to commit and decides `slot`, if it has the votes.
    pub(super) fn progress(&mut self, slot: Slot) {
        let (view, installed) = (self.state.view, self.state.installed);
        let Some(place) = self.state.ledger.window.entry(slot) else { return };
        let current = place.proposal.clone().filter(|(v, _)| *v == view && installed);
        if let Some((_, batch)) = current
            && place.commit_sent < Some(view)
            && place.prepare_sent == Some(view)
            && let Some(certificate) = self.certify(prepare(view, slot, &batch))
            && let Some(place) = self.state.ledger.window.entry(slot)
        {
            let ballot = Ballot { phase: Phase::Commit, ..certificate.ballot };
            place.prepared = Some((certificate.clone(), batch));
            self.state.effects.persist(Record::Prepared(certificate));
            let signature = self.sign(ballot);
            self.state.effects.broadcast(Message::Vote { ballot, signature });
        }
        self.decide(slot);
    }

    fn decide(&mut self, slot: Slot) {
        let group = self.state.local.group.clone();
        let Some(place) = self.state.ledger.window.entry(slot) else { return };
        if place.decision.is_none()
            && let Some((view, digest)) = place.commits.winner(&group)
            && let Some(batch) = place.body(&digest)
            && let Some(certificate) = self.certify(Ballot { phase: Phase::Commit, view, slot, digest })
            && let Some(place) = self.state.ledger.window.entry(slot)
        {
            place.decision = Some((certificate, batch));
        }
    }

    /// A certificate for `ballot`, if a quorum signed it. Only now the signatures are checked, all at once,
    /// and those of later votes never are. Votes with a wrong signature do not count.
    fn certify(&mut self, ballot: Ballot) -> Option<QuorumCertificate> {
        let local = &self.state.local;
        let statement = ballot.statement(&local.group);
        loop {
            let votes = self.state.ledger.window.entry(ballot.slot)?.votes(ballot.phase);
            let certificate = votes.certificate(ballot, &local.group)?;
            let forgers = local.forgers(&statement, &certificate.votes);
            if forgers.is_empty() {
                return Some(certificate);
            }
            for from in forgers {
                votes.void(from);
                self.state.effects.report(EngineObservation::Dropped { from, why: Refused::Signature });
            }
        }
    }
}

impl super::SlotState {
    fn votes(&mut self, phase: Phase) -> &mut Votes {
        if phase == Phase::Prepare { &mut self.prepares } else { &mut self.commits }
    }

    /// Replaces the proposal by that of a later view.
    pub(super) fn accept(&mut self, view: View, batch: Batch) {
        if let Some((earlier, standing)) = self.proposal.replace((view, batch))
            && self.prepare_sent == Some(earlier)
        {
            self.voted.keep(standing);
        }
    }
}
