//! A correct replica: the `Pbft` value of production, its sent messages, and its possible steps.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use smr_consensus::pbft::{ChangeOutline, Message, Outline, Pbft, PlaceOutline};
use smr_consensus::quorum::{Ballot, Phase};
use smr_consensus::sync::SyncMessage;
use smr_consensus::verified::Verified;
use smr_consensus::{EngineEffect, EngineEffects, EngineEvent, EngineInput, EngineTimer, Protocol};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot, View};

use crate::model::kit::Kit;

/// Number of timeout periods without a reaction after which none will follow.
const PERIODS_MAX: usize = 8;

#[derive(Clone, Debug)]
pub(crate) struct Replica {
    pbft: Pbft,
    armed: BTreeSet<EngineTimer>,
    pub(crate) key: Key,
}

/// The relevant state of a correct replica. With equal keys, the same steps are possible, for this replica
/// and for the others.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct Key {
    pub(crate) id: ReplicaId,
    pub(crate) outline: Outline,
    pub(crate) sent: Sent,
    pub(crate) wrong: Option<Wrong>,
}

/// The messages that a replica has sent. Each may reach any replica at any time, any number of times, or
/// never.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(crate) struct Sent {
    pub(crate) proposals: BTreeSet<(View, Slot, Digest)>,
    pub(crate) votes: BTreeSet<Ballot>,
    pub(crate) view_votes: BTreeSet<View>,
    pub(crate) changes: BTreeSet<ChangeOutline>,
    pub(crate) new_views: BTreeSet<(View, Vec<ChangeOutline>)>,
}

/// A violation at one replica.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Wrong {
    /// It sent a message that correct replicas refuse.
    Refused(String),
    Panicked,
}

/// A step of a correct replica: the messages that together change its state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Move {
    /// The view-change timeout expires, repeatedly, until the replica votes for another view.
    RequestTimeout,
    /// The new view does not begin in time.
    NewViewTimeout,
    Proposal(View, Slot, Digest),
    /// Votes, at most one of each author.
    Votes(Vec<(ReplicaId, Ballot)>),
    /// View-change votes.
    Wishes(Vec<(ReplicaId, View)>),
    /// View changes for the primary of the next view.
    Changes(Vec<ChangeOutline>),
    /// A new-view message with these view changes.
    NewView(View, Vec<ChangeOutline>),
    /// A batch that the primary must propose and does not have.
    Body(Slot, Digest),
    /// A batch with the votes that decided it.
    Decision(Ballot),
}

impl Replica {
    /// A replica with enough waiting entries for all slots.
    pub(crate) fn new(id: ReplicaId, kit: &Kit) -> Replica {
        let pbft = kit.pbft(id);
        let key = Key { id, outline: pbft.outline(), sent: Sent::default(), wrong: None };
        let mut replica = Replica { pbft, armed: BTreeSet::new(), key };
        replica.step(EngineEvent::Start, kit);
        (0..=kit.case.slots).for_each(|number| replica.step(EngineEvent::Offer(kit.entry(number)), kit));
        replica.look(kit);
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
        taken.unwrap_or(true).then_some(replica)
    }

    /// Executes a step. Returns whether exactly the last message changes the state.
    fn take(&mut self, step: &Move, kit: &Kit) -> bool {
        let before = self.key.clone();
        let messages = match step {
            Move::RequestTimeout => return self.wait(EngineTimer::Request, &before, kit),
            Move::NewViewTimeout => return self.wait(EngineTimer::NewView, &before, kit),
            Move::Proposal(view, slot, digest) => vec![kit.proposal(*view, *slot, *digest)],
            Move::Votes(votes) => votes.iter().map(|(author, ballot)| kit.vote(*author, *ballot)).collect(),
            Move::Wishes(view_votes) => {
                view_votes.iter().map(|(author, view)| kit.view_vote(*author, *view)).collect()
            }
            Move::Changes(changes) => changes.iter().map(|change| kit.view_change(change)).collect(),
            Move::NewView(view, changes) => vec![kit.new_view(*view, changes)],
            Move::Body(slot, digest) => vec![kit.body(*slot, *digest)],
            Move::Decision(ballot) => vec![kit.decision(*ballot)],
        };
        let last = messages.len() - 1;
        for (place, (from, message)) in messages.into_iter().enumerate() {
            let message = Verified::check(from, message, &kit.rules()).expect("well formed");
            self.step(EngineEvent::Message(message), kit);
            self.look(kit);
            if (self.key != before) != (place == last) {
                return false;
            }
        }
        true
    }

    fn wait(&mut self, timer: EngineTimer, before: &Key, kit: &Kit) -> bool {
        for _ in 0..PERIODS_MAX {
            if self.key != *before || !self.armed.remove(&timer) {
                break;
            }
            self.step(EngineEvent::Timer(timer), kit);
            self.look(kit);
        }
        self.key != *before
    }

    fn step(&mut self, event: EngineEvent<Message>, kit: &Kit) {
        let mut effects = EngineEffects::default();
        self.pbft.step(EngineInput { clock: kit.clock(self.key.id), event }, &mut effects);
        let mut executed = None;
        for effect in effects.drain() {
            match effect {
                EngineEffect::Send { message, .. } | EngineEffect::Broadcast(message) => {
                    self.say(message, kit);
                }
                EngineEffect::Decide { slot, .. } => executed = Some(slot),
                EngineEffect::Arm { timer, .. } => {
                    self.armed.insert(timer);
                }
                EngineEffect::Disarm(timer) => {
                    self.armed.remove(&timer);
                }
                EngineEffect::Offered { .. }
                | EngineEffect::NeedState { .. }
                | EngineEffect::Attest(_)
                | EngineEffect::Persist(_)
                | EngineEffect::Report(_) => {}
            }
        }
        if let Some(slot) = executed {
            self.step(EngineEvent::Executed(slot), kit);
            self.step(EngineEvent::Settled(slot), kit);
        }
    }

    /// Stores the part of a message that matters to others. All replicas have all entries from the start, and
    /// the faulty replica answers requests for lost messages before they are sent.
    fn say(&mut self, message: Message, kit: &Kit) {
        if let Err(refused) = Verified::check(self.key.id, message.clone(), &kit.rules()) {
            self.key.wrong = Some(Wrong::Refused(refused.to_string()));
        }
        let sent = &mut self.key.sent;
        match message {
            Message::Proposal { view, slot, batch, .. } => {
                sent.proposals.insert((view, slot, kit.know(&batch)));
            }
            Message::Vote { ballot, .. } => {
                sent.votes.insert(ballot);
            }
            Message::SyncMessage(SyncMessage::ViewChangeVotes(view_votes)) => {
                let own = view_votes.iter().filter(|view_vote| view_vote.author == self.key.id);
                sent.view_votes
                    .extend(own.map(|view_vote| view_vote.wants).filter(|wants| wants.0 < kit.case.views));
            }
            Message::ViewChange(change) => {
                sent.changes.insert(change.outline());
            }
            Message::NewView(new_view) => {
                let changes = new_view.changes.iter().map(|change| change.outline()).collect();
                sent.new_views.insert((new_view.view, changes));
            }
            Message::SyncMessage(SyncMessage::Forward(_))
            | Message::SyncMessage(SyncMessage::Status { .. })
            | Message::SyncMessage(SyncMessage::Fetch { .. })
            | Message::SyncMessage(SyncMessage::Decided(_))
            | Message::SyncMessage(SyncMessage::Pruned(_))
            | Message::SyncMessage(SyncMessage::FetchBody { .. })
            | Message::SyncMessage(SyncMessage::Body { .. })
            | Message::SyncMessage(
                SyncMessage::Resigns(_) | SyncMessage::Misses(_) | SyncMessage::Consents(_),
            ) => {}
        }
    }

    /// Updates the key without messages that the step has used. A step uses all of its messages: votes lead
    /// to a vote or a decision, view-change votes to a new view, and view changes to its beginning. They have
    /// no further effect in the same view, and do not count in later ones.
    fn look(&mut self, kit: &Kit) {
        let mut outline = self.pbft.outline();
        outline.state.view_votes.retain(|(author, wants)| *author == self.key.id && wants.0 < kit.case.views);
        outline.changes.clear();
        for (_, place) in &mut outline.state.places {
            place.prepares.clear();
            place.commits.clear();
        }
        outline.state.places.retain(|(_, place)| *place != PlaceOutline::default());
        self.key.outline = outline;
    }
}

impl Key {
    /// Whether the replica has signed a vote for this ballot, in any message.
    pub(crate) fn voted(&self, ballot: &Ballot) -> bool {
        let proposed = (ballot.view, ballot.slot, ballot.digest);
        self.sent.votes.contains(ballot)
            || (ballot.phase == Phase::Prepare && self.sent.proposals.contains(&proposed))
    }

    /// The key after an exchange of two replicas.
    pub(crate) fn swapped(&self, twins: [ReplicaId; 2]) -> Key {
        let other = |id: ReplicaId| match id {
            id if id == twins[0] => twins[1],
            id if id == twins[1] => twins[0],
            id => id,
        };
        let mut key = Key { id: other(self.id), ..self.clone() };
        let change =
            |change: &ChangeOutline| ChangeOutline { author: other(change.author), ..change.clone() };
        key.sent.changes = self.sent.changes.iter().map(change).collect();
        let new_view = |(view, changes): &(View, Vec<ChangeOutline>)| {
            let mut changes: Vec<ChangeOutline> = changes.iter().map(change).collect();
            changes.sort();
            (*view, changes)
        };
        key.sent.new_views = self.sent.new_views.iter().map(new_view).collect();
        key.outline.state.view_votes =
            self.outline.state.view_votes.iter().map(|(id, view)| (other(*id), *view)).collect();
        key
    }
}
