//! Sends the events of each block to the clients that have read their stream lately; see
//! [`smr_wire::stream`].
//!
//! All replicas put a leaf for each stream into the block, so its signature covers the events. Only the
//! contact knows its subscribers. They are no waiting commands, and take none of their room.

use std::collections::{BTreeMap, BTreeSet};

use smr_app::{CommandOutcome, LateOutcome};
use smr_wire::stream::{self, Push, SUBSCRIBED_MS};
use smr_wire::{ClientId, Outcome, Request, Slot, Timestamp};

use super::Replica;
use crate::interface::effect::Effect;
use crate::replies::waiting::ConnectionId;
use crate::replies::{Member, MemberState};
use crate::state::rights::Right;

/// Most streams that are pushed to one client. It reads further ones.
const STREAMS_MAX: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Subscribers {
    all: BTreeMap<ConnectionId, Subscriber>,
    /// Blocks with events for a subscriber, until they have their proof.
    pub(super) unsent: BTreeSet<Slot>,
    /// The streams that a public gateway may read, according to their last pushes.
    exposed: BTreeSet<String>,
}

#[derive(Clone, Debug)]
struct Subscriber {
    client: ClientId,
    /// Each with the end of its subscription, by this replica's clock.
    streams: BTreeMap<String, Timestamp>,
}

impl Subscribers {
    pub(super) fn close(&mut self, connection: ConnectionId) {
        self.all.remove(&connection);
    }

    pub(super) fn note_exposed(&mut self, late: &[LateOutcome]) {
        for late in late.iter().filter(|late| late.is_push()) {
            let CommandOutcome::Answer(push) = &late.outcome else { continue };
            let Some(stream) = Push::stream_of(push) else { continue };
            if late.is_exposed_push() {
                self.exposed.insert(stream);
            } else {
                self.exposed.remove(&stream);
            }
        }
    }

    fn is_exposed(&self, member: &Member) -> bool {
        stream_of(member).is_some_and(|stream| self.exposed.contains(&stream))
    }

    fn of<'a>(&'a self, member: &Member) -> impl Iterator<Item = (ConnectionId, ClientId)> + 'a {
        stream_of(member).into_iter().flat_map(|stream| {
            let subscribed = self.all.iter().filter(move |(_, it)| it.streams.contains_key(&stream));
            subscribed.map(|(connection, it)| (*connection, it.client))
        })
    }
}

fn stream_of(member: &Member) -> Option<String> {
    match member.outcome() {
        Outcome::Answer(push) if member.client == Push::CLIENT => Push::stream_of(push),
        _ => None,
    }
}

/// Takes the pushes out of the late outcomes of a block, as further replies for it.
pub(super) fn take_pushes(late: &mut Vec<LateOutcome>) -> Vec<Member> {
    let member = |LateOutcome { slot, outcome, .. }| {
        let CommandOutcome::Answer(push) = outcome else { return None };
        let state = MemberState::Ended(Outcome::Answer(push));
        Some(Member { client: Push::CLIENT, about: Push::about(slot), state, ran: None })
    };
    late.extract_if(.., |late| late.is_push()).filter_map(member).collect()
}

impl Replica {
    /// Notes the streams that a verified request reads.
    pub(super) fn subscribe(&mut self, connection: ConnectionId, request: &Request) {
        for name in request.call.contents().filter_map(stream::Request::subscribed_by) {
            let new = || Subscriber { client: request.client, streams: BTreeMap::new() };
            let streams = &mut self.subscribers.all.entry(connection).or_insert_with(new).streams;
            if streams.len() < STREAMS_MAX || streams.contains_key(&name) {
                streams.insert(name, self.clock.plus_ms(SUBSCRIBED_MS));
            }
        }
    }

    /// Notes whether the new block of `slot` needs a proof for a subscriber.
    pub(super) fn expect_pushes(&mut self, slot: Slot) {
        let Some(block) = self.blocks.get(slot).filter(|_| !self.subscribers.all.is_empty()) else { return };
        if block.members().iter().any(|member| self.subscribers.of(member).next().is_some()) {
            self.subscribers.unsent.insert(slot);
        }
    }

    /// Sends the pushes of a proven block.
    pub(super) fn push(&mut self, slot: Slot) {
        if !self.blocks.is_proven(slot) || !self.subscribers.unsent.remove(&slot) {
            return;
        }
        let Some(block) = self.blocks.get(slot) else { return };
        for (index, member) in block.members().iter().enumerate() {
            let may_read = |right| right != Right::Relay || self.subscribers.is_exposed(member);
            let allowed = self
                .subscribers
                .of(member)
                .filter(|(_, it)| self.system.rights.of(*it).is_some_and(may_read));
            let replies = allowed.filter_map(|(connection, _)| {
                Some(Effect::Reply { connection, reply: block.reply(slot, index)? })
            });
            self.effects.extend(replies);
        }
    }

    /// Empties the pushes of a block in which a command had different results, so that the replicas agree on
    /// the block again. Subscribers read its events.
    pub(super) fn void_pushes(&mut self, slot: Slot) {
        let voided =
            self.blocks.correct(slot, &(Push::CLIENT, Push::about(slot)), &Outcome::Answer(Vec::new()));
        voided.into_iter().for_each(|slot| self.certify(slot));
    }

    /// Forgets subscriptions that were not renewed, and blocks that are gone. Called every `repeat_ms`.
    pub(super) fn tick_subscribers(&mut self) {
        let Subscribers { all, unsent, .. } = &mut self.subscribers;
        all.values_mut().for_each(|subscriber| subscriber.streams.retain(|_, until| *until > self.clock));
        all.retain(|_, subscriber| !subscriber.streams.is_empty());
        unsent.retain(|slot| !all.is_empty() && self.blocks.get(*slot).is_some());
    }
}
