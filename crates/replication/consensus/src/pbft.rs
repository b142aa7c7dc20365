//! PBFT: Byzantine agreement with 3f+1 replicas and no trusted hardware.
//! Source: Castro and Liskov, "Practical Byzantine Fault Tolerance and Proactive Recovery", TOCS 20(4), 2002.
//!
//! ```text
//!   contact --Forward--> primary --Proposal--> all --Vote(Prepare)--> all --Vote(Commit)--> all : decided
//!                                  2f+1 prepares (the proposal counts)   2f+1 commits
//!
//!   request timeout --ViewChangeVotes--> all; f+1 of them: --ViewChange--> all --NewView--> all : next view
//! ```
//!
//! Normal case:
//!
//! 1. Upon a proposal of its view's primary, a replica votes prepare, if the slot is in its window. It never
//!    votes for two batches in one slot and view.
//! 2. Upon 2f+1 prepare votes in its view, it votes commit.
//! 3. Upon 2f+1 commit votes of any one view, the slot is decided.
//!
//! View change:
//!
//! 1. Upon f+1 view-change votes (`ViewChangeVotes`), a replica leaves its view and shows them to all. It
//!    sends `ViewChange` with its decided prefix, and the highest certificate of each slot above.
//! 2. Upon 2f+1 view changes, the next primary sends them as `NewView`, and the view begins.
//! 3. The primary proposes again the batch with the highest certificate in each slot, and an empty batch in
//!    slots without one.
//!
//! Deviations from the paper:
//!
//! - Votes are signed. So certificates stand alone, and a lagging replica checks each decision by itself.
//! - The window is counted from the decided prefix. Commit certificates of one window prove that prefix,
//!   instead of the last checkpoint.
//! - A replica leaves a view only upon f+1 signed votes, as in SBFT and others. So one faulty replica cannot
//!   change the primary.
//! - View changes carry no batches. A new primary fetches missing ones by digest.

mod message;
mod ordering;
mod outline;
mod repair;
mod resume;
mod view_change;
mod withheld;

use std::collections::BTreeMap;

pub use message::{Beginning, Decision, Message, NewView, PrefixProof, ViewChange};
pub use outline::{ChangeOutline, Outline, PlaceOutline};
use smr_crypto::Digest;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, View};

use crate::batch::Batch;
use crate::config::Config;
use crate::group::LocalReplica;
use crate::kept::KeptBatches;
use crate::profile::Profile;
use crate::quorum::{QuorumCertificate, Votes};
use crate::record::{FOREIGN, Record, Unfit};
use crate::state::{EngineState, OpenSlot, RecordOf, VotingEngine, on_sync};
use crate::sync::SyncMessage;

pub const PROFILE: Profile = Profile {
    name: "pbft",
    model: FaultModel::Byzantine,
    per_fault: 3,
    faults_max: 5,
    strength: "survives machines that lie, without trusted hardware; the most studied protocol of its kind",
    source: "Castro and Liskov, TOCS 2002",
};

#[derive(Clone, Debug)]
pub struct Pbft {
    state: EngineState<Pbft>,
    /// The beginning of the current view, once it is installed.
    beginning: Beginning,
    /// The message that installed it, for replicas that missed it.
    new_view: Option<NewView>,
    /// The last slot that this replica proposed in it.
    proposed: Slot,
    changes: BTreeMap<ReplicaId, ViewChange>,
    withheld: withheld::Withheld,
}

#[derive(Clone, Debug, Default)]
pub struct SlotState {
    /// The accepted proposal of the highest view.
    proposal: Option<(View, Batch)>,
    prepares: Votes,
    commits: Votes,
    /// The prepare certificate of the highest view that this replica has seen, and its batch.
    prepared: Option<(QuorumCertificate, Batch)>,
    /// The highest views in which this replica voted.
    prepare_sent: Option<View>,
    commit_sent: Option<View>,
    decision: Option<(QuorumCertificate, Batch)>,
    /// Batches of earlier views for which this replica voted. Each may have been prepared, so a later view
    /// may need it from here.
    voted: KeptBatches,
    /// A batch that the beginning of the view names, fetched by digest.
    fetched: Option<Batch>,
}

impl OpenSlot<QuorumCertificate> for SlotState {
    fn proposal(&self) -> Option<&(View, Batch)> {
        self.proposal.as_ref()
    }

    fn decision(&self) -> Option<&(QuorumCertificate, Batch)> {
        self.decision.as_ref()
    }

    fn decide(&mut self, certificate: QuorumCertificate, batch: Batch) {
        self.decision = Some((certificate, batch));
    }

    fn body(&self, digest: &Digest) -> Option<Batch> {
        let proposal = self.proposal.as_ref().map(|(_, batch)| batch);
        let prepared = self.prepared.as_ref().map(|(_, batch)| batch);
        let decided = self.decision.as_ref().map(|(_, batch)| batch);
        let all = [proposal, prepared, decided, self.fetched.as_ref()].into_iter().flatten();
        all.chain(self.voted.iter()).find(|batch| batch.digest() == *digest).cloned()
    }

    fn voted_for(&self, digest: &Digest) -> bool {
        let standing = self.proposal.as_ref().filter(|(view, _)| self.prepare_sent == Some(*view));
        let mut voted = standing.map(|(_, batch)| batch).into_iter().chain(self.voted.iter());
        voted.any(|batch| batch.digest() == *digest)
    }
}

impl Pbft {
    pub fn new(local: LocalReplica, config: Config) -> Pbft {
        Pbft {
            beginning: Beginning::default(),
            new_view: None,
            proposed: Slot(0),
            changes: BTreeMap::new(),
            withheld: withheld::Withheld::default(),
            state: EngineState::new(local, config),
        }
    }

    /// The last slot that a commit vote of this replica may have decided. The beginning of a view covers the
    /// decisions of earlier ones, and a restart restores both. `None` until the view has begun.
    pub fn read_index(&self) -> Option<Slot> {
        let voted = self.state.ledger.window.iter().filter(|(_, it)| it.commit_sent == Some(self.state.view));
        let last = voted.map(|(slot, _)| slot).fold(self.decided().max(self.beginning.bound()), Slot::max);
        (self.state.installed && self.state.local.votes).then_some(last)
    }

    fn is_primary(&self) -> bool {
        self.primary() == self.state.local.me
    }

    fn decided(&self) -> Slot {
        self.state.decided()
    }
}

impl VotingEngine for Pbft {
    type Message = Message;
    type Certificate = QuorumCertificate;
    type Beginning = NewView;
    type Ground = ();
    type OpenSlot = SlotState;

    fn state(&self) -> &EngineState<Pbft> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut EngineState<Pbft> {
        &mut self.state
    }

    fn primary(&self) -> ReplicaId {
        self.state.local.group.primary_of(self.state.view)
    }

    fn has_a_turn(&self) -> bool {
        self.is_primary()
    }

    fn sync(message: Message) -> Option<SyncMessage<QuorumCertificate>> {
        if let Message::SyncMessage(sync) = message { Some(sync) } else { None }
    }

    fn on_message(&mut self, from: ReplicaId, message: Message) {
        match message {
            Message::Proposal { view, slot, batch, signature } => {
                self.on_proposal(from, ordering::prepare(view, slot, &batch), batch, signature);
            }
            Message::Vote { ballot, signature } => self.on_vote(from, ballot, signature),
            Message::ViewChange(change) => self.on_view_change(change),
            Message::NewView(new_view) => self.on_new_view(new_view),
            Message::SyncMessage(message) => on_sync(self, from, message),
        }
    }

    /// Keeps a requested batch only if the beginning of the view names it.
    fn on_body(&mut self, slot: Slot, batch: Batch) {
        let named = self.beginning.digests.get(&slot) == Some(&batch.digest());
        if let Some(place) = self.state.ledger.window.entry(slot).filter(|_| named) {
            place.fetched = Some(batch);
        }
    }

    fn advance(&mut self) {
        while self.state.advance().is_some() {
            self.vote_reached();
        }
    }

    /// Votes for all proposals that are within the vote limit now.
    fn vote_reached(&mut self) {
        let (view, limit) = (self.state.view, self.state.ledger.vote_limit());
        let awaits_vote = |place: &SlotState| place.stands(view) && place.prepare_sent < Some(view);
        let open = self.state.ledger.window.iter().filter(|(slot, _)| *slot <= limit);
        let reached = open.filter(|(_, place)| awaits_vote(place)).map(|(slot, _)| slot).collect::<Vec<_>>();
        for slot in reached {
            self.vote_prepare(slot);
            self.progress(slot);
        }
    }

    fn act(&mut self) {
        self.advance();
        self.propose();
        self.fetch_withheld();
    }

    fn leave(&mut self, to: View) {
        self.state.leave(to);
        self.beginning = Beginning::default();
        self.new_view = None;
        self.start();
    }

    /// Sends this replica's view change for the view that it is on its way to.
    fn start(&mut self) {
        let change = self.view_change();
        self.state.effects.broadcast(Message::ViewChange(change.clone()));
        self.keep_change(change);
    }

    fn repeat(&mut self, stalled: bool) {
        if !self.state.installed {
            let own = self.changes.get(&self.state.local.me).cloned();
            own.into_iter().for_each(|change| self.state.effects.broadcast(Message::ViewChange(change)));
        } else if stalled {
            self.repeat_votes();
            if self.is_primary() {
                self.fetch_bodies();
            }
        }
    }

    fn beginning(&self) -> Option<Message> {
        self.new_view.clone().map(Message::NewView)
    }

    fn restore(&mut self, record: RecordOf<Pbft>) -> Result<(), Unfit> {
        match record {
            Record::Entered { view, view_votes } => self.resume_on_the_way(view, view_votes),
            Record::Began(new_view) => self.resume_in(new_view),
            Record::Voted(vote) => return self.resume_voted(*vote),
            Record::Prepared(certificate) => return self.resume_prepared(certificate),
            _ => return Err(FOREIGN),
        }
        Ok(())
    }

    /// A primary continues after its last proposal in this view, which its own votes show.
    fn restored(&mut self) {
        if self.is_primary() {
            let (view, places) = (self.state.view, self.state.ledger.window.iter());
            let proposed = places.filter(|(_, place)| place.prepare_sent == Some(view)).map(|(slot, _)| slot);
            self.proposed = proposed.max().unwrap_or_default().max(self.proposed);
        }
    }

    fn promises(&self) -> Vec<RecordOf<Pbft>> {
        let entered = (self.state.view > View(0)).then(|| self.state.entered());
        entered.into_iter().chain(self.new_view.clone().map(Record::Began)).collect()
    }
}

#[cfg(test)]
pub(crate) mod tests;
