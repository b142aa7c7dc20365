//! Misdeeds of a compromised host with a correct trusted core. The core signs any vote, but only one for each
//! slot and view.

use std::sync::Arc;

use smr_consensus::decision::Decides;
use smr_consensus::lanes::Decision;
use smr_consensus::lanes::beginning::{Beginning, Ground, ViewCertificate, ViewChange};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::{Item, Operation, Register, SoftwareCore};

use super::*;

impl Adversary {
    /// The messages that it sends to `to` instead of `message`.
    pub(super) fn alter_lanes(
        &mut self,
        to: ReplicaId,
        message: Lanes,
        now: Timestamp,
        core: Option<&mut SoftwareCore>,
    ) -> Vec<Lanes> {
        let other_half = to.0.is_multiple_of(2);
        match self.misdeed {
            Misdeed::Equivocate if other_half => self.other_batches(message, core),
            Misdeed::CorruptVotes => self.vote_for_nothing(message, core),
            Misdeed::KeepDecisions if keeps(&message) => Vec::new(),
            Misdeed::LieAboutProgress => self.lie_about_lanes(message),
            Misdeed::ContradictBeginnings => match message {
                Lanes::ViewChange(change) => self.claim_turns(&change, core),
                message => self.propose_out_of_turn(message, now, core),
            },
            Misdeed::ForgeCertificates => self.forge_lanes(message, now),
            Misdeed::BlamePrimaries => {
                let Lanes::SyncMessage(SyncMessage::Status { view, .. }) = &message else {
                    return vec![message];
                };
                let view_vote = Lanes::SyncMessage(SyncMessage::ViewChangeVotes(vec![ViewChangeVote::sign(
                    &self.local,
                    view.next(),
                )]));
                vec![message, view_vote]
            }
            Misdeed::HideClaims => self.hide_votes(message).into_iter().collect(),
            _ => vec![message],
        }
    }

    /// The votes of its trusted core for `items`. `None` if the core refuses.
    fn attest(
        &self,
        core: Option<&mut SoftwareCore>,
        view: View,
        items: Vec<Item>,
    ) -> Option<Arc<Endorsement>> {
        let signature = match core {
            Some(core) => Some(core.attest(&Operation::Endorse { view, items: items.clone() }).ok()?),
            None => None,
        };
        Some(Arc::new(Endorsement { view, items, signature }))
    }

    /// Other batches than the first half receives. The trusted core refuses second votes, so the batches have
    /// the votes of the first ones, or nothing is sent.
    fn other_batches(&mut self, message: Lanes, core: Option<&mut SoftwareCore>) -> Vec<Lanes> {
        let Lanes::Endorse { endorsement, batches } = message else { return vec![message] };
        let batches: Vec<(Slot, Batch)> =
            batches.into_iter().map(|(slot, batch)| (slot, ordering::other_batch(&batch))).collect();
        let items =
            batches.iter().map(|(slot, batch)| Item { slot: *slot, digest: batch.digest() }).collect();
        match self.attest(core, endorsement.view, items) {
            Some(endorsement) => vec![Lanes::Endorse { endorsement, batches }],
            None if self.rng.chance(500) => vec![Lanes::Endorse { endorsement, batches }],
            None => Vec::new(),
        }
    }

    /// Sometimes adds a vote without a proposal, in a slot that is not open yet. This uses up the core's vote
    /// for that slot.
    fn vote_for_nothing(&mut self, message: Lanes, core: Option<&mut SoftwareCore>) -> Vec<Lanes> {
        let Lanes::Endorse { endorsement, batches } = message else { return vec![message] };
        let mut said = Vec::new();
        let last = endorsement.items.last().map(|item| item.slot).unwrap_or_default();
        if self.rng.chance(200) {
            let slot = last.plus(self.rng.within(1, 6));
            let item = Item { slot, digest: Digest::of("SIM", &[&self.rng.bytes32()]) };
            let vote = self.attest(core, endorsement.view, vec![item]);
            said.extend(vote.map(|endorsement| Lanes::Endorse { endorsement, batches: Vec::new() }));
        }
        if self.rng.chance(300) {
            let mut forged = Endorsement::clone(&endorsement);
            forged.items.iter_mut().for_each(|item| item.digest.0[0] ^= 1);
            said.push(Lanes::Endorse { endorsement: Arc::new(forged), batches: Vec::new() });
        }
        said.push(Lanes::Endorse { endorsement, batches });
        said
    }

    /// Adds a proposal in a later slot, which may belong to another proposer.
    fn propose_out_of_turn(
        &mut self,
        message: Lanes,
        now: Timestamp,
        core: Option<&mut SoftwareCore>,
    ) -> Vec<Lanes> {
        let Lanes::Endorse { endorsement, .. } = &message else { return vec![message] };
        let last = endorsement.items.last().map(|item| item.slot).unwrap_or_default();
        if !self.rng.chance(300) {
            return vec![message];
        }
        let (slot, batch) = (last.plus(self.rng.within(0, 2)), Batch::new(now, Vec::new()));
        let item = Item { slot, digest: batch.digest() };
        let vote = self.attest(core, endorsement.view, vec![item]);
        let proposal = vote.map(|endorsement| {
            self.out_of_turn.push((slot, batch.clone(), endorsement.clone()));
            let surplus = self.out_of_turn.len().saturating_sub(REMEMBERED_MAX);
            self.out_of_turn.drain(..surplus);
            Lanes::Endorse { endorsement, batches: vec![(slot, batch)] }
        });
        std::iter::once(message).chain(proposal).collect()
    }

    /// Claims in its view change that its proposals in others' slots were allowed, and sends their batches.
    /// It cannot change the registers that its core reports.
    fn claim_turns(&mut self, change: &ViewChange, core: Option<&mut SoftwareCore>) -> Vec<Lanes> {
        let mut claimed = change.clone();
        let claims: Vec<_> = change.open().into_iter().zip(change.grounds.iter().cloned()).collect();
        claimed.lanes = core.map_or(claimed.lanes, |core| core.registers().lanes().to_vec());
        let mut bodies = Vec::new();
        let ground = |vote: &Register| {
            let true_one = claims.iter().find(|(other, _)| other == vote).map(|(_, ground)| ground.clone());
            true_one.or_else(|| {
                let own = |(slot, batch, _): &&(Slot, Batch, _)| {
                    *slot == vote.item.slot && batch.digest() == vote.item.digest
                };
                let (slot, batch, endorsement) = self.out_of_turn.iter().find(own)?;
                bodies.push(Lanes::SyncMessage(SyncMessage::Body { slot: *slot, batch: batch.clone() }));
                Some(Ground::Proposed(self.local.me, endorsement.clone()))
            })
        };
        claimed.grounds = claimed.open().iter().filter_map(ground).collect();
        let claimed = Lanes::ViewChange(Box::new(claimed.signed(&self.local)));
        std::iter::once(claimed).chain(bodies).collect()
    }

    fn lie_about_lanes(&mut self, message: Lanes) -> Vec<Lanes> {
        match message {
            Lanes::SyncMessage(SyncMessage::Status { view, installed, decided }) => {
                let ahead = decided.plus(self.rng.within(1, 1 << 20));
                let pruned = Lanes::SyncMessage(SyncMessage::Pruned(self.forged_checkpoint(ahead)));
                vec![Lanes::SyncMessage(SyncMessage::Status { view, installed, decided: ahead }), pruned]
            }
            Lanes::SyncMessage(SyncMessage::Decided(decisions)) => {
                let last = decisions.last().map(|decision| decision.certificate.slot()).unwrap_or_default();
                vec![Lanes::SyncMessage(SyncMessage::Pruned(self.forged_checkpoint(last.plus(1))))]
            }
            other => vec![other],
        }
    }

    /// Adds a decision to its status. All votes in the certificate are its own, without the core's signature.
    fn forge_lanes(&mut self, message: Lanes, now: Timestamp) -> Vec<Lanes> {
        let Lanes::SyncMessage(SyncMessage::Status { view, decided, .. }) = &message else {
            return vec![message];
        };
        let batch = Batch::new(now, Vec::new());
        let item = Item { slot: decided.plus(self.rng.within(1, 2)), digest: batch.digest() };
        let signature = Some(self.local.sign(&Digest::default()));
        let vote = Arc::new(Endorsement { view: *view, items: vec![item], signature });
        let votes = vec![(self.local.me, vote); self.local.group.quorum()];
        let certificate = Certificate { view: *view, item, votes };
        let decision = Lanes::SyncMessage(SyncMessage::Decided(vec![Decision { batch, certificate }]));
        let begun = Lanes::Begun(self.forged_beginning(view.next(), *decided));
        vec![message, decision, begun]
    }

    /// A forged beginning of a view that omits all undecided slots, signed only by itself.
    fn forged_beginning(&self, view: View, decided: Slot) -> ViewCertificate {
        let beginning = Beginning { view, decided, ..Beginning::default() };
        let statement = ViewCertificate::statement(view, &beginning.digest(), &self.local.group);
        ViewCertificate { votes: vec![(self.local.me, self.local.sign(&statement))], beginning }
    }

    /// Omits some of its votes, and removes parts of its view changes.
    fn hide_votes(&mut self, message: Lanes) -> Option<Lanes> {
        match message {
            Lanes::Endorse { .. } if self.rng.chance(400) => None,
            Lanes::ViewChange(change) if self.rng.chance(500) => {
                let local = self.local.clone();
                let mut hidden = ViewChange::clone(&change);
                match self.rng.within(0, 3) {
                    0 => hidden.grounds.clear(),
                    1 => hidden.views.clear(),
                    2 => hidden.lanes.iter_mut().for_each(|lane| *lane = None),
                    _ => hidden.proof.commits.truncate(1),
                }
                Some(Lanes::ViewChange(Box::new(hidden.signed(&local))))
            }
            other => Some(other),
        }
    }
}

/// Whether others could decide slots of other proposers with this message, or learn of a decision.
fn keeps(message: &Lanes) -> bool {
    match message {
        Lanes::Endorse { batches, .. } => batches.is_empty(),
        Lanes::SyncMessage(SyncMessage::Decided(_)) | Lanes::SyncMessage(SyncMessage::Body { .. }) => true,
        _ => false,
    }
}
