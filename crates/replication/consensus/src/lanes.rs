//! Agreement with 2f+1 replicas, in one round of votes after the proposal. One engine runs four protocols:
//!
//! ```text
//!                                        one replica proposes    replicas propose in turn
//!   machines may crash                   paxos                   mencius
//!   machines may lie, trusted cores not  minbft                  ebawa
//!
//!   proposer --Endorse(batch of its slot)--> all --Endorse--> all : decided
//!               the proposal is the first vote       f+1 votes
//!
//!   request timeout --ViewChangeVotes--> all; f+1 of them: --ViewChange(registers of the core)--> all
//!     --NewView(f+1 of those)--> all --Acknowledge--> all; f+1 of them: the next view begins
//! ```
//!
//! Normal case:
//!
//! 1. Upon a batch of a slot's proposer, a replica votes with `Endorse`, if the slot is in its window. Its
//!    trusted core signs the vote, and never signs two for one slot and view.
//! 2. Upon f+1 votes of one view, the slot is decided. Replicas vote for a window of slots at the same time.
//! 3. A proposer without entries proposes an empty batch as soon as a later slot is proposed.
//!
//! With three replicas of `paxos`, a backup sends its vote only to the primary: the primary's vote and its
//! own are a quorum. On disk, that primary sends its proposal before its vote; see `ahead`.
//!
//! View change:
//!
//! 1. Upon f+1 view-change votes (`ViewChangeVotes`), a replica has its core leave the view. `ViewChange`
//!    contains the last votes of the core, and proves that each was allowed.
//! 2. Upon f+1 view changes whose batches it has, the coordinator of the next view sends them as `NewView`.
//! 3. All replicas compute the beginning of the view from `NewView`, and acknowledge it once they have its
//!    batches.
//! 4. Upon f+1 acknowledgements, the view begins.
//!
//! Sources:
//!
//! - `paxos`: Lamport, TOCS 1998; `mencius`: Mao et al., OSDI 2008, with the view change of Paxos;
//! - `ebawa`: Veronese et al., HASE 2010; `minbft` is similar to Veronese et al., IEEE ToC 2013.
//!
//! Deviations from EBAWA:
//!
//! - A vote names its slot and view, not a position in a stream of messages. So no replica depends on
//!   receiving every message.
//! - The replicas without turns are part of a view's beginning, which all compute from the same quorum.
//! - Several slots are decided at the same time.

mod ahead;
pub mod beginning;
mod message;
mod ordering;
mod outline;
mod pace;
mod repair;
mod resume;
pub mod schedule;
mod view_change;
mod vote;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use smr_crypto::{Digest, Signature};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, Slot, Timestamp, View};

use self::ahead::Ahead;
use self::beginning::{Beginning, Ground, NewView, ViewCertificate, ViewChange};
pub use self::message::Message;
pub use self::outline::{AskedOutline, ChangeOutline, Outline, PlaceOutline};
use self::pace::Pace;
use self::schedule::Schedule;
pub use self::vote::{Certificate, Decision, Endorsement, PrefixProof};
use crate::batch::Batch;
use crate::config::Config;
use crate::group::LocalReplica;
use crate::kept::KeptBatches;
use crate::profile::Profile;
use crate::protocol::{EngineEffect, EngineObservation};
use crate::quorum::Votes;
use crate::record::{Record, Unfit};
use crate::state::{EngineState, OpenSlot, RecordOf, VotingEngine, on_sync};
use crate::sync::SyncMessage;
use crate::trusted_core::{Operation, Refusal, Register, Registers, Scope};

pub const PAXOS: Profile = Profile {
    name: "paxos",
    model: FaultModel::Crash,
    per_fault: 2,
    faults_max: 5,
    strength: "survives machines that stop, with the fewest replicas and no signatures between them",
    source: "Lamport, TOCS 1998, with several slots at a time",
};

pub const MENCIUS: Profile = Profile {
    name: "mencius",
    model: FaultModel::Crash,
    per_fault: 2,
    faults_max: 5,
    strength: "survives machines that stop; each contact orders what its own clients ask, which helps over long distances",
    source: "Mao, Junqueira and Marzullo, OSDI 2008, with Paxos' change of view",
};

pub const MINBFT: Profile = Profile {
    name: "minbft",
    model: FaultModel::Hybrid,
    per_fault: 2,
    faults_max: 5,
    strength: "survives machines that lie with few replicas, as long as the small trusted core in each does not",
    source: "after Veronese et al., IEEE ToC 2013, with lanes in place of a counter",
};

pub const EBAWA: Profile = Profile {
    name: "ebawa",
    model: FaultModel::Hybrid,
    per_fault: 2,
    faults_max: 5,
    strength: "survives machines that lie with few replicas, as long as the small trusted core in each does not; \
               each contact orders what its own clients ask, which helps over long distances",
    source: "after Veronese et al., HASE 2010, repaired, with a window of slots",
};

#[derive(Clone, Debug)]
pub struct Lanes {
    schedule: Schedule,
    state: EngineState<Lanes>,
    /// The beginning of the last view that began here.
    beginning: Beginning,
    /// The certificates of views that a view change must show: those of the votes in the registers, and of
    /// the last view.
    begun: BTreeMap<View, ViewCertificate>,
    /// The registers of the core after all outstanding requests.
    registers: Registers,
    /// Outstanding requests to the core.
    asked: VecDeque<Asked>,
    /// All own slots of this view up to here have proposals.
    proposed: Slot,
    /// Own proposals whose replies are not signed yet, without empty ones.
    own: VecDeque<Slot>,
    /// The last proposed slot of this view. A proposer of an earlier slot without entries then proposes an
    /// empty batch.
    seen: Slot,
    /// The last slot for which this replica sent `Nudge`.
    nudged: Slot,
    changes: BTreeMap<ReplicaId, ViewChange>,
    /// The coordinator's `NewView` for the view that this replica is on its way to, and the beginning that
    /// follows from it.
    new_view: Option<(NewView, Beginning)>,
    acknowledgements: BTreeMap<ReplicaId, (View, Digest, Signature)>,
    pace: Pace,
    ahead: Ahead,
}

/// A request to the core, with the data that its answer completes.
#[derive(Clone, Debug)]
enum Asked {
    /// Votes. `batches` are the proposals among them.
    Endorse { endorsement: Endorsement, batches: Vec<(Slot, Batch)> },
    /// Leaving for a view, with the registers at that moment.
    Leave { to: View, lanes: Vec<Option<Register>> },
    /// The beginning of a view.
    Begin { view: View, changes: Vec<ViewChange> },
}

/// The proposer of a batch, and its vote as a proof.
type Proposer = (ReplicaId, Arc<Endorsement>);

#[derive(Clone, Debug, Default)]
pub struct SlotState {
    /// The batch of the highest known view.
    proposal: Option<(View, Batch)>,
    /// The proposer of that batch. `None` if the view's beginning names the batch, or this replica has not
    /// voted for its own proposal yet.
    proposer: Option<Proposer>,
    votes: Votes<Arc<Endorsement>>,
    /// The view in which this replica proposed the batch.
    is_ours: Option<View>,
    /// The time of that proposal.
    sent: Option<Timestamp>,
    /// The view of the core's last vote here, and the proposer of the batch.
    ours: Option<(View, Option<Proposer>)>,
    decision: Option<(Certificate, Batch)>,
    /// Batches of earlier views for which this replica voted. Each may have been decided, so a later view may
    /// need it from here.
    voted: KeptBatches,
    /// Batches fetched by digest, the latest last. At most one for each replica, since each may report one
    /// vote.
    fetched: Vec<Batch>,
}

impl OpenSlot<Certificate> for SlotState {
    fn proposal(&self) -> Option<&(View, Batch)> {
        self.proposal.as_ref()
    }

    fn decision(&self) -> Option<&(Certificate, Batch)> {
        self.decision.as_ref()
    }

    fn decide(&mut self, certificate: Certificate, batch: Batch) {
        self.decision = Some((certificate, batch));
    }

    fn body(&self, digest: &Digest) -> Option<Batch> {
        let proposal = self.proposal.as_ref().map(|(_, batch)| batch);
        let decided = self.decision.as_ref().map(|(_, batch)| batch);
        let all = [proposal, decided].into_iter().flatten().chain(&self.fetched).chain(self.voted.iter());
        let nil = Batch::nil();
        all.chain([&nil]).find(|batch| batch.digest() == *digest).cloned()
    }

    fn voted_for(&self, digest: &Digest) -> bool {
        let ours = self.ours.as_ref().map(|(view, _)| *view);
        let standing = self.proposal.as_ref().filter(|(view, _)| ours == Some(*view));
        let mut voted = standing.map(|(_, batch)| batch).into_iter().chain(self.voted.iter());
        voted.any(|batch| batch.digest() == *digest)
    }
}

impl Lanes {
    pub fn new(schedule: Schedule, local: LocalReplica, config: Config) -> Lanes {
        Lanes {
            beginning: Beginning::default(),
            begun: BTreeMap::new(),
            registers: Registers::new(local.group.configuration, config.window_slots),
            asked: VecDeque::new(),
            proposed: Slot(0),
            own: VecDeque::new(),
            seen: Slot(0),
            nudged: Slot(0),
            changes: BTreeMap::new(),
            new_view: None,
            acknowledgements: BTreeMap::new(),
            pace: Pace::default(),
            ahead: Ahead::default(),
            schedule,
            state: EngineState::new(local, config),
        }
    }

    pub fn schedule(&self) -> Schedule {
        self.schedule
    }

    /// The last slot with a batch here. Whatever was decided with a vote of this replica lies at or below it:
    /// the beginning of a view covers the decisions of earlier ones. `None` until the view has begun, and
    /// after a seal, since the next configuration may then begin without a further vote.
    pub fn read_index(&self) -> Option<Slot> {
        let open = self.state.ledger.window.iter().filter(|(_, place)| place.stands(self.state.view));
        let last = open.map(|(slot, _)| slot).fold(self.decided().max(self.beginning.bound()), Slot::max);
        (self.state.installed && self.state.local.votes).then_some(last)
    }

    /// The proposer of `slot` in the current view.
    fn leader(&self, slot: Slot) -> ReplicaId {
        self.beginning.leader(self.schedule, &self.state.local.group, slot)
    }

    /// The proposers of the next n slots.
    fn next_proposers(&self) -> impl Iterator<Item = ReplicaId> {
        let first = self.decided().max(self.beginning.bound());
        let turns = self.state.local.group.size() as u64;
        first.up_to(first.plus(turns)).map(|slot| self.leader(slot))
    }

    fn decided(&self) -> Slot {
        self.state.decided()
    }

    /// Sends a request to the core. Without trusted cores, the replica keeps the registers itself, and the
    /// answer comes at once.
    fn ask(&mut self, operation: Operation, asked: Asked) {
        let done = self.registers.apply(&operation);
        assert!(done.is_ok(), "a correct replica's core accepts its requests: {operation:?}, {done:?}");
        self.asked.push_back(asked);
        match (self.state.local.group.model, &operation) {
            (FaultModel::Hybrid, _) => self.state.effects.push(EngineEffect::Attest(operation)),
            (_, Operation::Endorse { .. }) => self.answered(None),
            (_, _) => {
                let (local, window_slots) = (&self.state.local, self.state.config.window_slots);
                let scope = Scope { group: &local.group, window_slots, replica: local.me };
                let signature = local.sign(&scope.of(&operation, &self.registers));
                self.answered(Some(signature));
            }
        }
    }

    fn answered(&mut self, signature: Option<Signature>) {
        let Some(asked) = self.asked.pop_front() else { return };
        match (asked, signature) {
            (Asked::Endorse { endorsement, batches }, signature) => {
                self.on_endorsed(Endorsement { signature, ..endorsement }, batches);
            }
            (Asked::Leave { to, lanes }, Some(report)) => self.on_left(to, lanes, report),
            (Asked::Begin { view, changes }, Some(attestation)) => {
                let new_view = NewView { view, changes, attestation };
                self.state.effects.broadcast(Message::NewView(new_view.clone()));
                self.on_new_view(new_view);
            }
            (Asked::Leave { .. } | Asked::Begin { .. }, None) => {
                unreachable!("only votes go without a signature")
            }
        }
    }
}

impl VotingEngine for Lanes {
    type Message = Message;
    type Certificate = Certificate;
    type Beginning = ViewCertificate;
    type Ground = Ground;
    type OpenSlot = SlotState;

    fn state(&self) -> &EngineState<Lanes> {
        &self.state
    }

    fn state_mut(&mut self) -> &mut EngineState<Lanes> {
        &mut self.state
    }

    fn primary(&self) -> ReplicaId {
        if self.state.installed {
            self.leader(self.decided().max(self.beginning.bound()).next())
        } else {
            self.state.local.group.primary_of(self.state.view)
        }
    }

    fn has_a_turn(&self) -> bool {
        self.next_proposers().any(|proposer| proposer == self.state.local.me)
    }

    fn sync(message: Message) -> Option<SyncMessage<Certificate>> {
        if let Message::SyncMessage(sync) = message { Some(sync) } else { None }
    }

    fn on_message(&mut self, from: ReplicaId, message: Message) {
        match message {
            Message::Endorse { endorsement, batches } => self.on_endorse(from, &endorsement, batches),
            Message::ViewChange(change) => self.on_view_change(from, *change),
            Message::NewView(new_view) => self.on_new_view(new_view),
            Message::Acknowledge { view, digest, signature } => {
                self.on_acknowledge(from, view, digest, signature);
            }
            Message::Begun(certificate) => self.on_begun(certificate),
            Message::Propose { view, batches } => self.on_propose(from, view, batches),
            Message::Nudge { slot } => self.on_nudge(slot),
            Message::SyncMessage(message) => on_sync(self, from, message),
        }
    }

    fn on_attested(&mut self, answer: Result<Signature, Refusal>) {
        match answer {
            Ok(signature) => self.answered(Some(signature)),
            // The core is another one than before, or other software uses it too. The requested statement is
            // not sent.
            Err(why) => {
                self.asked.pop_front();
                self.state.effects.report(EngineObservation::CoreRefused(why));
            }
        }
    }

    fn on_body(&mut self, slot: Slot, batch: Batch) {
        self.take_body(slot, batch);
    }

    fn advance(&mut self) {
        loop {
            self.judge_head();
            let Some(slot) = self.state.advance() else { return };
            self.seen = self.seen.max(slot);
        }
    }

    /// Continues a view change that may have waited for a batch, a decision or room in the window.
    fn on_news(&mut self) {
        if !self.state.installed {
            self.begin_if_able();
            self.acknowledge_if_able();
        }
    }

    fn act(&mut self) {
        loop {
            self.advance();
            if !self.endorse_due() {
                break;
            }
        }
        self.nudge();
    }

    fn judge(&mut self) -> Option<View> {
        if self.schedule == Schedule::Stable {
            return self.state.judge_primary();
        }
        self.judge_head();
        let is_slow = self.state.installed && self.pace.slow().is_some();
        let why = "the slots of one replica hold all others up";
        if is_slow { self.state.vote_for_next_view(why) } else { None }
    }

    fn has_one_proposer(&self) -> bool {
        self.schedule == Schedule::Stable
    }

    fn propose_ahead(&mut self) {
        self.ahead.allow();
    }

    fn must_resign(&self) -> bool {
        self.state.installed && self.ahead.has_forgotten(self.state.view)
    }

    fn leave(&mut self, to: View) {
        self.new_view = None;
        self.state.leave(to);
        self.have_core_leave();
    }

    fn start(&mut self) {
        let (to, lanes) = (self.state.view, self.registers.lanes().to_vec());
        let (local, window_slots) = (&self.state.local, self.state.config.window_slots);
        let scope = Scope { group: &local.group, window_slots, replica: local.me };
        let report = local.sign(&scope.leave(to, &lanes));
        self.on_left(to, lanes, report);
    }

    fn repeat(&mut self, stalled: bool) {
        if !self.state.installed {
            self.on_news();
            self.repeat_change();
        }
        if stalled {
            self.nudged = Slot(0);
            self.repeat_votes();
            self.fetch_bodies();
        }
    }

    fn beginning(&self) -> Option<Message> {
        self.begun.get(&self.state.view).cloned().map(Message::Begun)
    }

    fn restore(&mut self, record: RecordOf<Lanes>) -> Result<(), Unfit> {
        self.take_up(record)
    }

    /// This replica's own votes show its last proposal in the view, and how far others had proposed.
    fn restored(&mut self) {
        self.forget_views();
        let view = self.state.view;
        for (slot, place) in self.state.ledger.window.iter() {
            if place.is_ours == Some(view) {
                self.proposed = self.proposed.max(slot);
            }
            if place.ours.as_ref().is_some_and(|(ours, _)| *ours == view) {
                self.seen = self.seen.max(slot);
            }
        }
    }

    fn promises(&self) -> Vec<RecordOf<Lanes>> {
        if !self.state.local.group.is_bound_by_disk() {
            return self.state.ledger.sealed().map(Record::Sealed).into_iter().collect();
        }
        let (begun, floor) = (self.registers.begun(), self.registers.floor());
        let mut records: Vec<_> = self.begun.values().cloned().map(Record::Began).collect();
        records.extend((floor > View(0) && !self.state.installed).then(|| self.state.entered()));
        records.extend((begun > View(0) && begun == floor).then_some(Record::Begins(begun)));
        records.extend(self.ahead.stored().map(Record::ProposesAhead));
        records
    }
}

#[cfg(test)]
pub(crate) mod tests;
