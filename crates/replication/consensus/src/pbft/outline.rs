//! A replica as plain, ordered data, for model checkers. Apart from time, its later behaviour depends on
//! nothing else. Replicas with equal outlines answer the same inputs alike, so a checker follows only one of
//! them. The fields are described where the engine has them.
//!
//! Left out are timeouts, the choice of the peer to ask for missed decisions, and the votes in a certificate,
//! because every quorum proves the same.

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use super::{Beginning, Pbft, PrefixProof, SlotState, ViewChange};
use crate::quorum::{Ballot, QuorumCertificate, Votes};
use crate::state::BasisOutline;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Outline {
    pub state: BasisOutline<PlaceOutline, Ballot>,
    pub beginning: Beginning,
    pub proposed: Slot,
    pub changes: Vec<ChangeOutline>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct PlaceOutline {
    pub proposal: Option<(View, Digest)>,
    pub prepares: Vec<(ReplicaId, View, Digest)>,
    pub commits: Vec<(ReplicaId, View, Digest)>,
    pub prepared: Option<Ballot>,
    pub prepare_sent: Option<View>,
    pub commit_sent: Option<View>,
    pub decision: Option<Ballot>,
    /// Other batches of the slot: those that the replica voted for, the latest last, and the fetched one.
    pub bodies: (Vec<Digest>, Option<Digest>),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ChangeOutline {
    pub author: ReplicaId,
    pub to: View,
    pub decided: Slot,
    /// The slot of the checkpoint in its proof.
    pub checkpoint: Slot,
    /// The commit certificates in its proof.
    pub commits: Vec<Ballot>,
    pub claims: Vec<Ballot>,
}

impl Pbft {
    pub fn outline(&self) -> Outline {
        // All fields are named, so a new field does not compile until it is added here or left out on
        // purpose.
        let Pbft { state, beginning, new_view: _, proposed, changes, withheld: _ } = self;
        Outline {
            state: state.outline(SlotState::outline, |certificate| certificate.ballot),
            beginning: beginning.clone(),
            proposed: *proposed,
            changes: changes.values().map(ViewChange::outline).collect(),
        }
    }
}

impl SlotState {
    fn outline(&self) -> PlaceOutline {
        let SlotState {
            proposal,
            prepares,
            commits,
            prepared,
            prepare_sent,
            commit_sent,
            decision,
            voted,
            fetched,
        } = self;
        let votes = |votes: &Votes| votes.iter().collect();
        PlaceOutline {
            proposal: proposal.as_ref().map(|(view, batch)| (*view, batch.digest())),
            prepares: votes(prepares),
            commits: votes(commits),
            prepared: prepared.as_ref().map(|(certificate, _)| certificate.ballot),
            prepare_sent: *prepare_sent,
            commit_sent: *commit_sent,
            decision: decision.as_ref().map(|(certificate, _)| certificate.ballot),
            bodies: (voted.digests(), fetched.as_ref().map(crate::Batch::digest)),
        }
    }
}

impl ViewChange {
    /// The content without signatures.
    pub fn outline(&self) -> ChangeOutline {
        let ballots = |list: &[QuorumCertificate]| list.iter().map(|c| c.ballot).collect();
        let ViewChange {
            author,
            to,
            decided,
            proof: PrefixProof { checkpoint, commits },
            claims,
            signature: _,
        } = self;
        ChangeOutline {
            author: *author,
            to: *to,
            decided: *decided,
            checkpoint: checkpoint.as_ref().map(|c| c.checkpoint.slot).unwrap_or_default(),
            commits: ballots(commits),
            claims: ballots(claims),
        }
    }
}
