//! The messages of PBFT, and their checks.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot, View};

use crate::batch::Batch;
use crate::decision::{self, Decides};
use crate::group::{Group, LocalReplica};
use crate::quorum::{Ballot, Phase, QuorumCertificate};
use crate::refused::Refused;
use crate::sync::SyncMessage;
use crate::verified::{Rules, Verify};

/// A message between replicas. The channel proves its sender. The parts that a third replica relies on are
/// signed.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Message {
    /// The primary's proposal. Its signature is the primary's prepare vote.
    Proposal {
        view: View,
        slot: Slot,
        batch: Batch,
        signature: Signature,
    },
    /// The channel proves who votes. The signature is checked when the vote becomes part of a certificate.
    Vote {
        ballot: Ballot,
        signature: Signature,
    },
    /// The report of a replica that left its view, for the primary of the next one.
    ViewChange(ViewChange),
    /// A quorum of view changes, with which the next view begins.
    NewView(NewView),
    SyncMessage(SyncMessage<QuorumCertificate>),
}

impl From<SyncMessage<QuorumCertificate>> for Message {
    fn from(sync: SyncMessage<QuorumCertificate>) -> Message {
        Message::SyncMessage(sync)
    }
}

/// Only commit votes decide a slot.
impl Decides for QuorumCertificate {
    fn slot(&self) -> Slot {
        self.ballot.slot
    }

    fn digest(&self) -> Digest {
        self.ballot.digest
    }

    fn check_decides(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        if self.ballot.phase != Phase::Commit {
            return Err(Refused::Certificate);
        }
        self.check(rules)
    }
}

pub type PrefixProof = decision::PrefixProof<QuorumCertificate>;

pub type Decision = decision::Decision<QuorumCertificate>;

/// The undecided slots, as a replica that left its view knows them.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct ViewChange {
    pub author: ReplicaId,
    /// The view that the author is on its way to.
    pub to: View,
    /// The last slot of the author's decided prefix.
    pub decided: Slot,
    /// Proves that prefix.
    pub proof: PrefixProof,
    /// The highest certificate of each slot above, in ascending order. These batches may have been decided.
    pub claims: Vec<QuorumCertificate>,
    /// The author's signature over all other fields.
    pub signature: Signature,
}

impl ViewChange {
    pub fn sign(
        local: &LocalReplica,
        to: View,
        decided: Slot,
        proof: PrefixProof,
        claims: Vec<QuorumCertificate>,
    ) -> ViewChange {
        let mut change =
            ViewChange { author: local.me, to, decided, proof, claims, signature: Signature([0; 64]) };
        change.signature = local.sign(&change.statement(&local.group));
        change
    }

    fn statement(&self, group: &Group) -> Digest {
        group.statement(
            "SMRCLOUD-VIEW-CHANGE-V1",
            &(self.author, self.to, self.decided, &self.proof, &self.claims),
        )
    }

    fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let alpha = rules.config.window_slots;
        let ascending = self.claims.windows(2).all(|pair| pair[0].ballot.slot < pair[1].ballot.slot);
        let within = self.claims.iter().all(|claim| {
            claim.ballot.slot > self.decided
                && claim.ballot.slot <= self.decided.plus(2 * alpha)
                && claim.ballot.view < self.to
        });
        if !ascending || !within || self.to == View(0) {
            return Err(Refused::Shape);
        }
        let statement = self.statement(rules.group);
        rules.signed(self.author, &statement, &self.signature)?;
        self.proof.check(self.decided, rules)?;
        self.claims.iter().try_for_each(|claim| claim.check(rules))
    }
}

/// A quorum of view changes, which determines the beginning of a view. Every quorum gives a safe beginning,
/// but different ones may give different beginnings. So the view's primary signs its choice, and no other
/// replica can make the view begin in another way.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct NewView {
    pub view: View,
    /// Exactly a quorum, in ascending order of author.
    pub changes: Vec<ViewChange>,
    /// The signature of the view's primary over all other fields.
    pub signature: Signature,
}

impl NewView {
    /// Signs the choice of the local replica, as the view's primary.
    pub fn sign(local: &LocalReplica, view: View, changes: Vec<ViewChange>) -> NewView {
        let mut new_view = NewView { view, changes, signature: Signature([0; 64]) };
        new_view.signature = local.sign(&new_view.statement(&local.group));
        new_view
    }

    fn statement(&self, group: &Group) -> Digest {
        group.statement("SMRCLOUD-NEW-VIEW-V1", &(self.view, &self.changes))
    }

    fn check(&self, rules: &Rules<'_>) -> Result<(), Refused> {
        let distinct = self.changes.windows(2).all(|pair| pair[0].author < pair[1].author);
        let for_it = self.changes.iter().all(|change| change.to == self.view);
        if self.changes.len() != rules.group.quorum() || !distinct || !for_it {
            return Err(Refused::Certificate);
        }
        let primary = rules.group.primary_of(self.view);
        rules.signed(primary, &self.statement(rules.group), &self.signature)?;
        self.changes.iter().try_for_each(|change| change.check(rules))
    }
}

/// The batches that the primary of a new view must propose again.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Beginning {
    /// All slots up to this one are decided, and correct replicas can serve them.
    pub decided: Slot,
    /// The batches that may have been decided above. The primary proposes them again, and no others in these
    /// slots. Slots without a claim get [`Batch::nil`].
    pub digests: BTreeMap<Slot, Digest>,
}

impl Beginning {
    /// The beginning that follows from a quorum of view changes. If a batch is decided in a slot, a quorum
    /// prepared it. So a correct author of one of these changes claims it or has decided it, and no claim of
    /// a higher view is for another batch.
    ///
    /// Slots that only some authors have decided are proposed again. A faulty author may be the only replica
    /// with such a decision, and might not serve it.
    pub fn of(new_view: &NewView) -> Beginning {
        let by_all = new_view.changes.iter().map(|change| change.decided).min().unwrap_or_default();
        let known = new_view.changes.iter().map(|change| change.proof.base(change.decided)).max();
        let decided = by_all.max(known.unwrap_or_default());
        let mut best: BTreeMap<Slot, (View, Digest)> = BTreeMap::new();
        let claims =
            new_view.changes.iter().flat_map(|change| change.proof.commits.iter().chain(&change.claims));
        for ballot in claims.map(|claim| claim.ballot).filter(|ballot| ballot.slot > decided) {
            let kept = best.entry(ballot.slot).or_insert((ballot.view, ballot.digest));
            if ballot.view > kept.0 {
                *kept = (ballot.view, ballot.digest);
            }
        }
        let last = best.keys().next_back().copied().unwrap_or(decided);
        let nil = Batch::nil().digest();
        let digests =
            decided.up_to(last).map(|slot| (slot, best.get(&slot).map_or(nil, |(_, d)| *d))).collect();
        Beginning { decided, digests }
    }

    /// The last slot in which the primary must propose a given batch.
    pub fn bound(&self) -> Slot {
        self.digests.keys().next_back().copied().unwrap_or(self.decided)
    }
}

impl Verify for Message {
    fn verify(&self, from: ReplicaId, rules: &Rules<'_>) -> Result<(), Refused> {
        match self {
            Message::Proposal { view, slot, batch, signature } => {
                if rules.group.primary_of(*view) != from {
                    return Err(Refused::NoRight);
                }
                let ballot =
                    Ballot { phase: Phase::Prepare, view: *view, slot: *slot, digest: batch.digest() };
                rules.signed(from, &ballot.statement(rules.group), signature)?;
                batch.check(rules.group, rules.batch_limits(), rules.verifier)
            }
            Message::Vote { .. } => Ok(()),
            Message::ViewChange(change) => change.check(rules),
            Message::NewView(new_view) => new_view.check(rules),
            Message::SyncMessage(sync) => sync.verify(from, rules),
        }
    }

    fn asks_for_much(&self) -> bool {
        matches!(self, Message::SyncMessage(sync) if sync.asks_for_much())
    }
}

#[cfg(test)]
mod tests;
