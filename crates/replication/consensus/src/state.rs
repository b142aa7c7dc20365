//! The part that all voting engines share: position, waiting entries, view-change votes and catching up. An
//! engine adds how slots are proposed and decided, and how views begin.

mod distance;
pub mod gathering;
mod outline;
mod proposing;
mod request_timer;
mod spacing;
mod step;
mod views;

use std::fmt::Debug;

use smr_crypto::{Digest, Signature};
use smr_wire::{ReplicaId, Slot, Timestamp, View};

use self::distance::Distance;
use self::gathering::Gathering;
pub use self::outline::BasisOutline;
use self::request_timer::RequestTimer;
use self::spacing::Spacing;
pub(crate) use self::step::on_sync;
use crate::absences::Absences;
use crate::batch::{Batch, Entry};
use crate::catch_up::CatchUp;
use crate::checkpoint::CheckpointCertificate;
use crate::config::{Config, Tuning};
use crate::consents::Tally;
use crate::decision::{Decides, Decision};
use crate::group::LocalReplica;
use crate::ledger::Ledger;
use crate::pool::{Added, Pool};
use crate::presence::Presence;
use crate::protocol::{EngineEffect, EngineEffects, EngineStatus, EngineTimer};
use crate::record::{Record, Seal, Unfit};
use crate::sync::SyncMessage;
use crate::trusted_core::Refusal;
use crate::turnaround::Turnaround;
use crate::view_change_votes::{Backoff, ViewChangeVote, ViewChangeVotes};

/// An engine whose replicas vote. `state/step.rs` makes a [`crate::Protocol`] of it.
pub trait VotingEngine: Sized {
    type Message: Clone + Debug + From<SyncMessage<Self::Certificate>>;
    /// Proves that a slot is decided.
    type Certificate: Clone + Debug + Decides;
    /// Proves that a view has begun.
    type Beginning: Clone + Debug;
    /// Proves that a vote was allowed.
    type Ground: Clone + Debug;
    type OpenSlot: Clone + Debug + OpenSlot<Self::Certificate>;

    fn state(&self) -> &EngineState<Self>;

    fn state_mut(&mut self) -> &mut EngineState<Self>;

    /// The next proposer, as far as this replica knows.
    fn primary(&self) -> ReplicaId;

    /// Whether this replica is the proposer of a slot that is open or soon will be.
    fn has_a_turn(&self) -> bool;

    /// The sync message in `message`, if it is one.
    fn sync(message: Self::Message) -> Option<SyncMessage<Self::Certificate>>;

    fn on_message(&mut self, from: ReplicaId, message: Self::Message);

    /// Handles the answer to the oldest outstanding request to the trusted core.
    fn on_attested(&mut self, _answer: Result<Signature, Refusal>) {}

    /// Takes a requested batch.
    fn on_body(&mut self, slot: Slot, batch: Batch);

    /// Moves the decided prefix over decided slots, as long as execution keeps up.
    fn advance(&mut self);

    /// Continues after missed decisions arrived.
    fn on_news(&mut self) {}

    /// Votes in further slots after the vote limit moved.
    fn vote_reached(&mut self) {}

    /// Proposes and votes where that is possible now. Called after each event.
    fn act(&mut self);

    /// Judges the proposers. Returns the view to leave for.
    fn judge(&mut self) -> Option<View> {
        self.state_mut().judge_primary()
    }

    /// Whether one replica proposes all slots of a view.
    fn has_one_proposer(&self) -> bool {
        true
    }

    /// See [`crate::EngineEvent::ProposeAhead`].
    fn propose_ahead(&mut self) {}

    /// Whether this replica is the primary of the view, but may propose nothing more in it.
    fn must_resign(&self) -> bool {
        false
    }

    /// Leaves for a later view.
    fn leave(&mut self, to: View);

    /// Repeats this replica's view change after a restart.
    fn start(&mut self);

    /// Repeats messages that may have been lost, once in each status period. `stalled` says whether no slot
    /// was decided in it.
    fn repeat(&mut self, stalled: bool);

    /// The proof that the current view has begun, for a replica that missed it.
    fn beginning(&self) -> Option<Self::Message>;

    /// Restores a record other than a decision.
    fn restore(&mut self, record: RecordOf<Self>) -> Result<(), Unfit>;

    /// Continues after all records are restored.
    fn restored(&mut self);

    /// The promises that belong to no slot.
    fn promises(&self) -> Vec<RecordOf<Self>>;
}

pub type RecordOf<E> =
    Record<<E as VotingEngine>::Beginning, <E as VotingEngine>::Ground, <E as VotingEngine>::Certificate>;

/// The shared part of a replica.
#[derive(Clone, Debug)]
pub struct EngineState<E: VotingEngine> {
    pub local: LocalReplica,
    pub config: Config,
    /// The clock reading of the current event.
    pub clock: Timestamp,
    /// Effects of the current event. Empty between events.
    pub effects: EngineEffects<E::Message, RecordOf<E>>,
    /// The current view. Until it is `installed`, the replica is on its way to it.
    pub view: View,
    /// Whether the view has begun.
    pub installed: bool,
    /// Whether a quorum is on its way to the view that has not begun. Only then can its primary begin it.
    gathered: bool,
    pub ledger: Ledger<E::OpenSlot, E::Certificate>,
    pub pool: Pool,
    pub view_change_votes: ViewChangeVotes,
    pub backoff: Backoff,
    pub catch_up: CatchUp,
    request_timer: RequestTimer,
    distance: Distance,
    /// See [`Tuning::opens_for_full_batch`].
    opens_for_full_batch: bool,
    gathering: Gathering,
    spacing: Spacing,
    pub presence: Presence,
    absences: Absences,
    consents: Tally,
    pub turnaround: Turnaround,
    decided_at_tick: Slot,
}

/// An engine's state of an open slot.
pub trait OpenSlot<C>: Default {
    /// The batch of the highest known view.
    fn proposal(&self) -> Option<&(View, Batch)>;

    /// The decision of the slot, while an earlier slot is undecided.
    fn decision(&self) -> Option<&(C, Batch)>;

    fn decide(&mut self, certificate: C, batch: Batch);

    /// The batch with this digest, if the slot has it.
    fn body(&self, digest: &Digest) -> Option<Batch>;

    /// Whether this replica voted for the batch with this digest. If so, the batch is on disk.
    fn voted_for(&self, digest: &Digest) -> bool;

    /// Whether the slot has a batch of `view`.
    fn stands(&self, view: View) -> bool {
        self.proposal().is_some_and(|(proposed_in, _)| *proposed_in == view)
    }
}

impl<E: VotingEngine> EngineState<E> {
    pub fn new(local: LocalReplica, config: Config) -> EngineState<E> {
        EngineState {
            clock: Timestamp(0),
            effects: EngineEffects::default(),
            view: View(0),
            installed: true,
            gathered: false,
            ledger: Ledger::new(&config),
            pool: Pool::new(&config, local.group.size()),
            view_change_votes: ViewChangeVotes::default(),
            backoff: Backoff::default(),
            catch_up: CatchUp::default(),
            request_timer: RequestTimer::default(),
            distance: Distance::default(),
            opens_for_full_batch: false,
            gathering: Gathering::default(),
            spacing: Spacing::default(),
            presence: Presence::default(),
            absences: Absences::default(),
            consents: Tally::default(),
            turnaround: Turnaround::default(),
            decided_at_tick: Slot(0),
            local,
            config,
        }
    }

    pub fn decided(&self) -> Slot {
        self.ledger.decided()
    }

    fn tune(&mut self, tuning: Tuning) {
        let Tuning { patience_ms, new_view_ms, slow_turn_ms, pipeline_slots, opens_for_full_batch } = tuning;
        self.config = Config { pipeline_slots, patience_ms, new_view_ms, slow_turn_ms, ..self.config };
        self.opens_for_full_batch = opens_for_full_batch;
    }

    /// The batch with this digest, if this replica has it for the slot.
    pub fn body(&self, slot: Slot, digest: &Digest) -> Option<Batch> {
        let logged = self.ledger.log.get(slot).map(|(batch, _)| batch.clone());
        let open = || self.ledger.window.get(slot).and_then(|place| place.body(digest));
        let is_it = |batch: &Batch| batch.digest() == *digest;
        logged.filter(is_it).or_else(open).or_else(|| Some(Batch::nil()).filter(is_it))
    }

    /// Takes an entry of a client of this replica, or of the replica itself. Returns whether it is new.
    fn offer(&mut self, entry: &Entry) -> bool {
        let added = self.pool.add(entry.clone());
        self.effects.push(EngineEffect::Offered { entry: entry.digest(), added });
        if added == Added::New && self.turnaround.is_slow() {
            self.show_to_judges(entry);
        }
        added == Added::New
    }

    /// Moves the decided prefix over the next slot, if that is decided and execution keeps up. Returns the
    /// slot.
    pub fn advance(&mut self) -> Option<Slot> {
        if !self.ledger.has_room() {
            return None;
        }
        let head = self.ledger.window.get(self.decided().next())?;
        let (proof, batch) = head.decision().cloned()?;
        let kept = self.local.group.is_bound_by_disk() && head.voted_for(&proof.digest());
        let slot = proof.slot();
        self.effects.persist(Record::Decided { slot, proof, batch: (!kept).then(|| batch.clone()) });
        batch.entries().iter().for_each(|entry| self.pool.remove(entry));
        self.backoff.decided(self.config.window_slots);
        self.turnaround.decided(batch.bytes());
        let (slot, batch) = self.pass_head()?;
        self.effects.push(EngineEffect::Decide { slot, batch });
        Some(slot)
    }

    /// Moves the decided prefix over the next slot, if that is decided.
    fn pass_head(&mut self) -> Option<(Slot, Batch)> {
        let head = self.ledger.window.get(self.decided().next());
        let (certificate, batch) = head.and_then(|place| place.decision()).cloned()?;
        Some((self.ledger.push(batch.clone(), certificate), batch))
    }

    /// Replaces missed decisions by a certified snapshot. Entries that were proposed in the skipped slots
    /// wait again, because they may be undecided. Sessions prevent that they run twice.
    fn on_installed(&mut self, certificate: CheckpointCertificate) {
        if self.ledger.install(certificate) {
            self.pool.reset();
            self.catch_up.installed(self.decided());
        }
    }

    fn status(&self, primary: ReplicaId) -> EngineStatus {
        EngineStatus {
            view: self.view,
            installed: self.installed,
            awaits_view: !self.installed || self.view_change_votes.view_vote_of(self.local.me) > self.view,
            primary,
            decided: self.decided(),
            highest: self.catch_up.highest(self.local.group.one_correct()).max(self.decided()),
            log_base: self.ledger.log.base(),
            stable: self.ledger.checkpoints().0,
            waiting: self.pool.len(),
            sealed: self.ledger.sealed(),
        }
    }

    /// Seals the configuration, whose trusted cores are gone, and stores the seal.
    fn seal(&mut self, seal: Seal) {
        assert!(
            !self.local.group.is_bound_by_disk(),
            "only a service with trusted cores seals configurations"
        );
        let before = self.ledger.sealed();
        self.ledger.seal(seal);
        if let Some(sealed) = self.ledger.sealed().filter(|sealed| before != Some(*sealed)) {
            self.effects.persist(Record::Sealed(sealed));
        }
    }
}

/// Resuming after a crash.
impl<E: VotingEngine> EngineState<E> {
    pub fn resume_view_votes(&mut self, view_votes: Vec<ViewChangeVote>) {
        view_votes.into_iter().for_each(|view_vote| self.view_change_votes.add(view_vote));
    }

    /// Whether this replica is past the beginning of `view`: the view has begun here, or the replica is in a
    /// later one.
    pub fn has_begun(&self, view: View) -> bool {
        view < self.view || (view == self.view && self.installed)
    }

    /// Restores a decision. Adds all decisions that are now in order to `decided`.
    fn resume_decided(
        &mut self,
        certificate: E::Certificate,
        batch: Option<Batch>,
        decided: &mut Vec<(Slot, Batch)>,
    ) -> Result<(), Unfit> {
        let (slot, digest) = (certificate.slot(), certificate.digest());
        let Some(place) = self.ledger.window.entry(slot) else {
            return if slot <= self.decided() { Ok(()) } else { Err(Unfit("a decision is missing")) };
        };
        let nil = || Some(Batch::nil()).filter(|nil| nil.digest() == digest);
        let batch = batch.or_else(|| place.body(&digest)).or_else(nil);
        place.decide(certificate, batch.ok_or(Unfit("a decided batch is missing"))?);
        decided.extend(std::iter::from_fn(|| self.pass_head()));
        Ok(())
    }
}

impl<E: VotingEngine> EngineState<E> {
    /// Handles the end of a status period: sends the status, and requests missing decisions. Returns whether
    /// no slot was decided in the period.
    fn on_status_timer(&mut self) -> bool {
        self.effects.arm(EngineTimer::Status, self.config.status_ms);
        self.presence.period_passed();
        if self.installed && self.pool.is_empty() {
            self.backoff.rested();
        }
        self.show_status();
        let (view, installed, decided) = (self.view, self.installed, self.decided());
        let view_votes = self.view_change_votes.to_show(&self.local, view, installed);
        if !view_votes.is_empty() {
            self.effects.broadcast(SyncMessage::ViewChangeVotes(view_votes));
        }
        let next = self.ledger.window.get(decided.next());
        let is_busy = next.is_some_and(|place| place.decision().is_some());
        if let Some(peer) = self.catch_up.tick(decided, self.local.group.one_correct(), is_busy) {
            self.effects.send(peer, SyncMessage::Fetch { after: decided });
        }
        let stalled = decided == self.decided_at_tick;
        self.decided_at_tick = decided;
        stalled
    }

    fn show_status(&mut self) {
        let (view, installed, decided) = (self.view, self.installed, self.decided());
        self.effects.broadcast(SyncMessage::Status { view, installed, decided });
    }

    /// Whether a replica with this status has missed the beginning of the current view.
    fn has_missed(&self, view: View, installed: bool) -> bool {
        self.installed && (view < self.view || (view == self.view && !installed))
    }

    /// `from` lacks decisions after `after`.
    fn on_fetch(&mut self, from: ReplicaId, after: Slot) {
        if let Some(stable) = self.ledger.stable().filter(|_| after < self.ledger.log.base()) {
            self.effects.send(from, SyncMessage::Pruned(stable.clone()));
            return;
        }
        let decisions = self.ledger.decisions_after(after, self.config.fetch_bytes_max as usize);
        if !decisions.is_empty() {
            self.effects.send(from, SyncMessage::Decided(decisions));
        }
    }

    /// Takes a decision from `from`. Its certificate proves it.
    fn learn(&mut self, from: ReplicaId, decision: Decision<E::Certificate>) {
        let Decision { batch, certificate } = decision;
        let slot = certificate.slot();
        let place = self.ledger.window.entry(slot).filter(|place| place.decision().is_none());
        if let Some(place) = place {
            place.decide(certificate, batch);
            self.catch_up.learned(from, slot);
        }
    }

    /// Asks a helpful peer for more decisions, once there is room.
    fn fetch_on(&mut self) {
        let after = self.decided();
        if let Some(peer) = self.catch_up.next_query(after) {
            self.effects.send(peer, SyncMessage::Fetch { after });
        }
    }

    /// `from` has pruned the requested decisions, so this replica needs a snapshot. The certificate proves
    /// that it exists. So one answer is enough, and a faulty replica cannot make this one search for a
    /// snapshot in vain.
    fn on_pruned(&mut self, from: ReplicaId, certificate: &CheckpointCertificate) {
        let base = certificate.checkpoint.slot;
        if self.catch_up.asked(from) && base > self.decided() {
            self.effects.push(EngineEffect::NeedState { base });
        }
    }
}
