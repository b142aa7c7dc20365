//! A replica as plain, ordered data, for model checkers. Apart from time, its later behaviour depends on
//! nothing else. Replicas with equal outlines answer the same inputs alike, so a checker follows only one of
//! them. The fields are described where the engine has them.
//!
//! Left out are timeouts, the choice of the peer to ask for missed decisions, and signatures. So are the
//! votes in a certificate, because every quorum proves the same.

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use super::beginning::{Beginning, Ground, ViewChange};
use super::{Ahead, Asked, Certificate, Endorsement, Lanes, PrefixProof, Proposer, SlotState};
use crate::state::BasisOutline;
use crate::trusted_core::{Item, Register, Registers};

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Outline {
    pub state: BasisOutline<PlaceOutline, Register>,
    pub beginning: Beginning,
    pub begun: Vec<Beginning>,
    pub registers: Registers,
    pub asked: Vec<AskedOutline>,
    pub proposed: Slot,
    pub own: Vec<Slot>,
    pub seen: Slot,
    pub changes: Vec<ChangeOutline>,
    pub new_view: Option<Beginning>,
    /// The slow proposer for which it left or will leave.
    pub blames: Option<ReplicaId>,
    pub acknowledgements: Vec<(ReplicaId, View, Digest)>,
    pub ahead: Ahead,
}

/// A request to the core, with the data that its answer completes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum AskedOutline {
    Endorse {
        view: View,
        items: Vec<Item>,
        /// The slots that the replica proposes with these votes.
        proposes: Vec<Slot>,
    },
    Leave {
        to: View,
        lanes: Vec<Option<Register>>,
    },
    Begin {
        view: View,
        changes: Vec<ChangeOutline>,
    },
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct PlaceOutline {
    pub proposal: Option<(View, Digest)>,
    pub proposer: Option<(ReplicaId, View)>,
    pub votes: Vec<(ReplicaId, View, Digest)>,
    pub is_ours: Option<View>,
    pub ours: Option<(View, Option<(ReplicaId, View)>)>,
    pub decision: Option<Register>,
    /// Other batches of the slot: those that the replica voted for, the latest last, and the fetched ones.
    pub bodies: (Vec<Digest>, Vec<Digest>),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ChangeOutline {
    pub author: ReplicaId,
    pub to: View,
    pub lanes: Vec<Option<Register>>,
    /// The slow proposer that it reports.
    pub blames: Option<ReplicaId>,
    pub decided: Slot,
    /// The slot of the checkpoint in its proof.
    pub checkpoint: Slot,
    /// The decisions in its proof.
    pub commits: Vec<Register>,
    /// The proposer of the batch of each vote above the prefix; `None` if the view's beginning names it.
    pub grounds: Vec<Option<ReplicaId>>,
    /// The beginnings in its certificates.
    pub views: Vec<Beginning>,
}

impl Lanes {
    pub fn outline(&self) -> Outline {
        // All fields are named, so a new field does not compile until it is added here or left out on
        // purpose.
        let Lanes {
            schedule: _,
            state,
            beginning,
            begun,
            registers,
            asked,
            proposed,
            own,
            seen,
            nudged: _,
            changes,
            new_view,
            acknowledgements,
            pace,
            ahead,
        } = self;
        Outline {
            state: state.outline(SlotState::outline, Certificate::decided),
            beginning: beginning.clone(),
            begun: begun.values().map(|certificate| certificate.beginning.clone()).collect(),
            registers: registers.clone(),
            asked: asked.iter().map(Asked::outline).collect(),
            proposed: *proposed,
            own: own.iter().copied().collect(),
            seen: *seen,
            changes: changes.values().map(ViewChange::outline).collect(),
            new_view: new_view.as_ref().map(|(_, beginning)| beginning.clone()),
            blames: pace.slow(),
            ahead: *ahead,
            acknowledgements: acknowledgements
                .iter()
                .map(|(id, (view, digest, _))| (*id, *view, *digest))
                .collect(),
        }
    }
}

impl Asked {
    fn outline(&self) -> AskedOutline {
        match self {
            Asked::Endorse { endorsement: Endorsement { view, items, signature: _ }, batches } => {
                let proposes = batches.iter().map(|(slot, _)| *slot).collect();
                AskedOutline::Endorse { view: *view, items: items.clone(), proposes }
            }
            Asked::Leave { to, lanes } => AskedOutline::Leave { to: *to, lanes: lanes.clone() },
            Asked::Begin { view, changes } => AskedOutline::Begin {
                view: *view,
                changes: changes.iter().map(ViewChange::outline).collect(),
            },
        }
    }
}

impl Certificate {
    /// The view, slot and digest that it decides.
    pub fn decided(&self) -> Register {
        Register { view: self.view, item: self.item }
    }
}

impl SlotState {
    fn outline(&self) -> PlaceOutline {
        let SlotState { proposal, proposer, votes, is_ours, sent: _, ours, decision, voted, fetched } = self;
        let who = |proposer: &Option<Proposer>| proposer.as_ref().map(|(by, vote)| (*by, vote.view));
        PlaceOutline {
            proposal: proposal.as_ref().map(|(view, batch)| (*view, batch.digest())),
            proposer: who(proposer),
            votes: votes.iter().collect(),
            is_ours: *is_ours,
            ours: ours.as_ref().map(|(view, proposer)| (*view, who(proposer))),
            decision: decision.as_ref().map(|(certificate, _)| certificate.decided()),
            bodies: (voted.digests(), fetched.iter().map(crate::Batch::digest).collect()),
        }
    }
}

impl ViewChange {
    /// The content without signatures.
    pub fn outline(&self) -> ChangeOutline {
        let ViewChange {
            author,
            to,
            lanes,
            report: _,
            blames,
            decided,
            proof: PrefixProof { checkpoint, commits },
            grounds,
            views,
            signature: _,
        } = self;
        let by = |ground: &Ground| match ground {
            Ground::Proposed(by, _) => Some(*by),
            Ground::Recovered => None,
        };
        ChangeOutline {
            author: *author,
            to: *to,
            lanes: lanes.clone(),
            blames: *blames,
            decided: *decided,
            checkpoint: checkpoint.as_ref().map(|c| c.checkpoint.slot).unwrap_or_default(),
            commits: commits.iter().map(Certificate::decided).collect(),
            grounds: grounds.iter().map(by).collect(),
            views: views.iter().map(|certificate| certificate.beginning.clone()).collect(),
        }
    }
}
