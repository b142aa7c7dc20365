//! A correct replica: the `Lanes` value of production with its trusted core, its sent messages, and its
//! possible steps.

use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use smr_consensus::lanes::beginning::Beginning;
use smr_consensus::lanes::{ChangeOutline, Lanes, Message, Outline, PlaceOutline};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::{Item, Operation, Register, SoftwareCore};
use smr_consensus::verified::Verified;
use smr_consensus::{
    EngineEffect, EngineEffects, EngineEvent, EngineInput, EngineObservation, EngineTimer, Protocol,
};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use crate::model_lanes::kit::{Answers, Kit, Opening, Steps, Vote};

/// Number of timeout periods without a reaction after which none will follow.
const PERIODS_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Replica {
    lanes: Lanes,
    core: Option<SoftwareCore>,
    armed: BTreeSet<EngineTimer>,
    /// Requested batches, which it receives at the end of the step.
    wanted: Vec<(Slot, Digest)>,
    /// Open requests to its trusted core.
    asked: VecDeque<Operation>,
    pub(crate) key: Key,
}

/// The relevant state of a replica. With equal keys, the same steps are possible, for this replica and for
/// the others.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Key {
    pub(crate) id: ReplicaId,
    /// The state of the engine. `None` for the faulty replica.
    pub(crate) outline: Option<Outline>,
    /// Stored votes. A further one alone is no step.
    votes: Vec<(Slot, ReplicaId, View, Digest)>,
    /// Stored view changes for later views. They take effect when the replica enters such a view.
    later: Vec<ChangeOutline>,
    /// Stored view-change votes of others. A further one alone is no step.
    wished: Vec<(ReplicaId, View)>,
    pub(crate) said: Said,
    pub(crate) wrong: Option<Wrong>,
}

/// The messages that a replica has sent. Each may reach any replica at any time, any number of times, or
/// never.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Said {
    pub(crate) votes: BTreeSet<Vote>,
    pub(crate) view_votes: BTreeSet<View>,
    /// Reports of the faulty replica's trusted core, from which it can make view changes at any time.
    pub(crate) reports: BTreeSet<(View, Vec<Option<Register>>)>,
    pub(crate) changes: BTreeSet<ChangeOutline>,
    pub(crate) openings: Openings,
    pub(crate) acknowledged: Acknowledged,
}

/// The beginnings of views that a replica has sent as coordinator.
pub(crate) type Openings = BTreeSet<Opening>;

/// The beginnings of views that a replica has acknowledged.
pub(crate) type Acknowledged = BTreeSet<(View, Digest)>;

/// A violation at one replica.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Wrong {
    /// It sent a message that correct replicas refuse.
    Refused(String),
    /// It voted for this slot, more than a window above its decided prefix.
    Beyond(Slot),
    /// It exceeded a memory limit.
    Grown(&'static str),
    Panicked,
}

/// A step: for a correct replica, the events that together change its state; for the faulty one, a request to
/// its trusted core.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Move {
    /// The view-change timeout expires, repeatedly, until the replica votes for another view.
    RequestTimeout,
    /// The new view does not begin in time.
    NewViewTimeout,
    /// The trusted core answers its oldest request.
    Answer,
    /// Messages, one after the other.
    Hear(Vec<Heard>),
    /// A vote of the faulty replica.
    Endorse(View, Item),
    /// The faulty replica leaves for a view.
    Leave(View),
    /// The faulty replica begins a view.
    Open(Opening),
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Heard {
    Vote(ReplicaId, Vote),
    Wish(ReplicaId, View),
    Change(ChangeOutline),
    NewView(Opening),
    Acknowledge(ReplicaId, Beginning),
    /// The certificate for the beginning of a view.
    Begun(ReplicaId, Beginning),
    /// A batch with the votes that decided it.
    Decision(ReplicaId, Register),
}

impl Replica {
    /// A replica with enough waiting entries for all slots, or without any.
    pub(crate) fn new(id: ReplicaId, kit: &Kit) -> Replica {
        let lanes = kit.lanes(id);
        let key = Key { id, outline: Some(lanes.outline()), ..Key::new(id) };
        let (core, armed) = (kit.core(id), BTreeSet::new());
        let mut replica = Replica { lanes, core, armed, wanted: Vec::new(), asked: VecDeque::new(), key };
        replica.step(EngineEvent::Start, kit);
        let entries = if kit.case.idle == Some(id.0) { 0 } else { kit.case.slots + 1 };
        (0..entries).for_each(|number| replica.step(EngineEvent::Offer(kit.entry(number)), kit));
        replica.look(kit);
        replica.time_out(kit);
        replica
    }

    /// The replica after a step. `None` unless exactly the last message changes its state: any message behind
    /// that one can form a step of its own.
    pub(crate) fn after(&self, step: &Move, kit: &Kit) -> Option<Replica> {
        let mut replica = self.clone();
        let taken = catch_unwind(AssertUnwindSafe(|| replica.take(step, kit)));
        if taken.is_err() {
            replica =
                Replica { key: Key { wrong: Some(Wrong::Panicked), ..self.key.clone() }, ..self.clone() };
        }
        let shows = taken.unwrap_or(true);
        if shows && replica.key.wrong.is_none() {
            replica.time_out(kit);
        }
        shows.then_some(replica)
    }

    /// Votes for the next view, unless this makes the replica leave its view. Such a vote prevents no other
    /// step, so it may come at once.
    fn time_out(&mut self, kit: &Kit) {
        let Some(step) = self.key.timeout(kit).filter(|_| kit.case.steps == Steps::Fewest) else { return };
        let (view, mut timed_out) = (self.view(), self.clone());
        if timed_out.take(&step, kit) && timed_out.view() == view {
            *self = timed_out;
        }
    }

    fn view(&self) -> View {
        self.lanes.status().view
    }

    /// Whether the last message alone would have the same effect.
    pub(crate) fn is_longer_than_needed(&self, step: &Move, after: &Replica, kit: &Kit) -> bool {
        let Move::Hear(heard) = step else { return false };
        let last = heard.last().filter(|_| heard.len() > 1).map(|last| Move::Hear(vec![last.clone()]));
        let alone = last.and_then(|last| self.after(&last, kit));
        alone.is_some_and(|alone| !alone.key.shows(&after.key))
    }

    /// Executes a step. Returns whether exactly the last message changes the state.
    fn take(&mut self, step: &Move, kit: &Kit) -> bool {
        let before = self.key.clone();
        let heard = match step {
            Move::RequestTimeout => return self.wait(EngineTimer::Request, &before, kit),
            Move::NewViewTimeout => return self.wait(EngineTimer::NewView, &before, kit),
            Move::Answer => {
                let operation = self.asked.pop_front().expect("only then it can answer");
                let event = self.attest(&operation);
                self.step_and_fetch(event, kit);
                self.look(kit);
                return true;
            }
            Move::Hear(heard) => heard,
            Move::Endorse(..) | Move::Leave(_) | Move::Open(_) => {
                unreachable!("only the faulty one does that")
            }
        };
        let last = heard.len() - 1;
        for (place, heard) in heard.iter().enumerate() {
            self.hear(heard.message(kit), kit);
            self.look(kit);
            if self.key.shows(&before) != (place == last) {
                return false;
            }
        }
        true
    }

    fn hear(&mut self, (from, message): (ReplicaId, Message), kit: &Kit) {
        let message = Verified::check(from, message, &kit.rules()).expect("well formed");
        self.step_and_fetch(EngineEvent::Message(message), kit);
    }

    /// Processes an event, and delivers the batches that the replica requests.
    fn step_and_fetch(&mut self, event: EngineEvent<Message>, kit: &Kit) {
        self.step(event, kit);
        let from = kit.group.members().find(|id| *id != self.key.id).expect("there are three");
        while let Some((slot, digest)) = self.wanted.pop() {
            let body = Message::SyncMessage(SyncMessage::Body { slot, batch: kit.batch(&digest) });
            let body = Verified::check(from, body, &kit.rules()).expect("well formed");
            self.step(EngineEvent::Message(body), kit);
        }
    }

    fn wait(&mut self, timer: EngineTimer, before: &Key, kit: &Kit) -> bool {
        for _ in 0..PERIODS_MAX {
            if self.key.shows(before) || !self.armed.remove(&timer) {
                break;
            }
            self.step_and_fetch(EngineEvent::Timer(timer), kit);
            self.look(kit);
        }
        self.key.shows(before)
    }

    /// Processes an event. The trusted core and the application answer at once.
    fn step(&mut self, event: EngineEvent<Message>, kit: &Kit) {
        let mut events = VecDeque::from([event]);
        while let Some(event) = events.pop_front() {
            let mut decided = self.lanes.status().decided;
            let mut effects = EngineEffects::default();
            self.lanes.step(EngineInput { clock: kit.clock(self.key.id), event }, &mut effects);
            for effect in effects.drain() {
                match effect {
                    EngineEffect::Send { message, .. } | EngineEffect::Broadcast(message) => {
                        self.say(message, kit);
                    }
                    EngineEffect::Decide { slot, .. } => {
                        decided = slot;
                        events.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
                    }
                    EngineEffect::Attest(operation) => {
                        if let Operation::Endorse { items, .. } = &operation
                            && let Some(beyond) =
                                items.iter().find(|item| item.slot > decided.plus(kit.case.window))
                        {
                            self.key.wrong = Some(Wrong::Beyond(beyond.slot));
                        }
                        match kit.case.answers {
                            Answers::Later => self.asked.push_back(operation),
                            Answers::AtOnce => events.push_back(self.attest(&operation)),
                        }
                    }
                    EngineEffect::Arm { timer, .. } => {
                        self.armed.insert(timer);
                    }
                    EngineEffect::Disarm(timer) => {
                        self.armed.remove(&timer);
                    }
                    EngineEffect::Report(EngineObservation::CoreRefused(why)) => {
                        self.key.wrong = Some(Wrong::Refused(why.to_string()));
                    }
                    EngineEffect::Offered { .. }
                    | EngineEffect::NeedState { .. }
                    | EngineEffect::Persist(_)
                    | EngineEffect::Report(_) => {}
                }
            }
        }
    }

    fn attest(&mut self, operation: &Operation) -> EngineEvent<Message> {
        let core = self.core.as_mut().expect("where cores are asked there are some");
        EngineEvent::Attested(core.attest(operation))
    }

    /// Stores the part of a message that matters to others. All replicas have all entries from the start.
    /// Answers to requests for lost messages arrive without the request, except for batches.
    fn say(&mut self, message: Message, kit: &Kit) {
        if let Err(refused) = Verified::check(self.key.id, message.clone(), &kit.rules()) {
            self.key.wrong = Some(Wrong::Refused(refused.to_string()));
        }
        let said = &mut self.key.said;
        match message {
            Message::Endorse { endorsement, batches } => {
                batches.iter().for_each(|(_, batch)| {
                    kit.know(batch);
                });
                said.votes.insert(Vote {
                    view: endorsement.view,
                    items: endorsement.items.clone(),
                    proposes: batches.into_iter().map(|(slot, _)| slot).collect(),
                });
            }
            Message::SyncMessage(SyncMessage::ViewChangeVotes(view_votes)) => {
                let own = view_votes.iter().filter(|view_vote| view_vote.author == self.key.id);
                said.view_votes
                    .extend(own.map(|view_vote| view_vote.wants).filter(|wants| wants.0 < kit.case.views));
            }
            Message::ViewChange(change) => {
                if !change.is_right(kit.case.schedule, &kit.group) {
                    self.key.wrong = Some(Wrong::Refused("a vote without ground".to_owned()));
                }
                said.changes.insert(change.outline());
            }
            Message::NewView(new_view) => {
                said.openings.insert(kit.opening(new_view.view, new_view.changes));
            }
            Message::Acknowledge { view, digest, .. } => {
                said.acknowledged.insert((view, digest));
            }
            Message::SyncMessage(SyncMessage::FetchBody { slot, digest }) => self.wanted.push((slot, digest)),
            Message::Propose { .. } => unreachable!("the model has no disks"),
            Message::SyncMessage(SyncMessage::Forward(_))
            | Message::Begun(_)
            | Message::Nudge { .. }
            | Message::SyncMessage(SyncMessage::Status { .. })
            | Message::SyncMessage(SyncMessage::Fetch { .. })
            | Message::SyncMessage(SyncMessage::Decided(_))
            | Message::SyncMessage(SyncMessage::Pruned(_))
            | Message::SyncMessage(SyncMessage::Body { .. })
            | Message::SyncMessage(
                SyncMessage::Resigns(_) | SyncMessage::Misses(_) | SyncMessage::Consents(_),
            ) => {}
        }
    }

    /// Updates the key. Used view changes are removed, and state without a visible effect is stored
    /// separately.
    fn look(&mut self, kit: &Kit) {
        let mut outline = self.lanes.outline();
        if let Some(what) = outgrown(&outline, kit) {
            self.key.wrong = Some(Wrong::Grown(what));
        }
        let (view, is_open) =
            (outline.state.view, !outline.state.installed && outline.registers.begun() < outline.state.view);
        let changes = std::mem::take(&mut outline.changes).into_iter();
        let (now, later) = changes.filter(|change| change.to >= view).partition(|change| change.to == view);
        outline.changes = if is_open { now } else { Vec::new() };
        self.key.later = later;
        let (own, others) =
            outline.state.view_votes.into_iter().partition(|(author, _)| *author == self.key.id);
        (outline.state.view_votes, self.key.wished) = (own, others);
        self.key.wished.retain(|(_, wants)| *wants > view && wants.0 < kit.case.views);
        self.key.votes.clear();
        for (slot, place) in &mut outline.state.places {
            let votes = std::mem::take(&mut place.votes).into_iter();
            self.key.votes.extend(votes.map(|(author, view, digest)| (*slot, author, view, digest)));
        }
        outline.state.places.retain(|(_, place)| *place != PlaceOutline::default());
        self.key.outline = Some(outline);
    }
}

/// The first exceeded memory limit.
fn outgrown(outline: &Outline, kit: &Kit) -> Option<&'static str> {
    let (size, window) = (kit.group.size(), usize::try_from(kit.case.window).unwrap());
    let most = |f: fn(&PlaceOutline) -> usize| outline.state.places.iter().map(|(_, place)| f(place)).max();
    let is_too_much = [
        ("slots", outline.state.places.len() > 2 * window),
        ("votes", most(|place| place.votes.len()) > Some(size)),
        ("batches of a slot", most(|place| place.bodies.0.len()) > Some(8)),
        ("decisions", outline.state.log.len() as u64 > kit.case.slots),
        ("views that began", outline.begun.len() > window + 1),
        ("view changes", outline.changes.len() > size),
        ("acknowledgements", outline.acknowledgements.len() > size),
        ("wishes", outline.state.view_votes.len() > size),
        ("own proposals", outline.own.len() > window),
        // In each view: one vote for each slot of the window, the beginning, and the report at its end.
        ("questions to the core", outline.asked.len() as u64 > kit.case.views * (kit.case.window + 2)),
        ("exclusions", outline.beginning.excluded.len() > size),
        ("bound slots", outline.beginning.digests.len() > 2 * window),
    ];
    is_too_much.into_iter().find(|(_, is)| *is).map(|(what, _)| what)
}

impl Heard {
    fn message(&self, kit: &Kit) -> (ReplicaId, Message) {
        match self {
            Heard::Vote(from, vote) => (*from, kit.vote(*from, vote)),
            Heard::Wish(from, view) => (*from, kit.view_vote(*from, *view)),
            Heard::Change(change) => (change.author, Message::ViewChange(Box::new(kit.change(change)))),
            Heard::NewView(opening) => kit.new_view(opening),
            Heard::Acknowledge(from, beginning) => (*from, kit.acknowledge(*from, beginning)),
            Heard::Begun(from, beginning) => (*from, Message::Begun(kit.view_certificate(beginning))),
            Heard::Decision(from, what) => (*from, kit.decision(what)),
        }
    }
}

impl Key {
    /// The key of a replica that has sent nothing.
    pub(crate) fn new(id: ReplicaId) -> Key {
        Key {
            id,
            outline: None,
            votes: Vec::new(),
            later: Vec::new(),
            wished: Vec::new(),
            said: Said::default(),
            wrong: None,
        }
    }

    /// Whether the visible state differs from that of `other`.
    fn shows(&self, other: &Key) -> bool {
        let Key { id, outline, votes: _, later: _, wished: _, said, wrong } = self;
        (id, outline, said, wrong) != (&other.id, &other.outline, &other.said, &other.wrong)
    }

    /// The timeout that makes the replica vote for the next view, if there is one and it has not voted yet.
    pub(crate) fn timeout(&self, kit: &Kit) -> Option<Move> {
        let state = &self.outline.as_ref()?.state;
        let view_vote =
            state.view_votes.iter().find(|(author, _)| *author == self.id).map(|(_, wants)| *wants);
        let next = Some(state.view.next()).filter(|next| next.0 < kit.case.views && view_vote < Some(*next));
        next.map(|_| if state.installed { Move::RequestTimeout } else { Move::NewViewTimeout })
    }

    /// Whether its trusted core has open requests.
    pub(crate) fn waits_for_core(&self) -> bool {
        self.outline.as_ref().is_some_and(|outline| !outline.asked.is_empty())
    }

    pub(crate) fn decided(&self) -> Slot {
        let log = self.outline.iter().flat_map(|outline| &outline.state.log);
        log.last().map_or(Slot(0), |decided| decided.item.slot)
    }

    /// All decisions of the replica.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = Register> {
        let outlines = || self.outline.iter();
        let early =
            outlines().flat_map(|outline| &outline.state.places).filter_map(|(_, place)| place.decision);
        outlines().flat_map(|outline| &outline.state.log).copied().chain(early)
    }
}
