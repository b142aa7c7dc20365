//! Sends the events of each block to the clients that have read their stream lately; see
//! [`smr_wire::stream`].
//!
//! All replicas put a leaf for each stream into the block, so its signature covers the events. Only the
//! contact knows its subscribers. They are no waiting commands, and take none of their room.

use std::collections::{BTreeMap, BTreeSet};

use smr_exec::{CommandOutcome, LateOutcome};
use smr_wire::frames::Accepts;
use smr_wire::stream::{Push, SUBSCRIBED_MS};
use smr_wire::{ClientId, Outcome, Request, Slot, Timestamp, stream};

use super::Replies;
use crate::parts::context::Context;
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
    /// The end of the last subscription that accepts only the service key.
    service_key_until: Option<Timestamp>,
}

impl Subscriber {
    fn accepts(&self) -> Accepts {
        if self.service_key_until.is_some() { Accepts::ServiceKey } else { Accepts::ReplyKeys }
    }
}

impl Subscribers {
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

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

    fn of<'a>(&'a self, member: &Member) -> impl Iterator<Item = (ConnectionId, &'a Subscriber)> + 'a {
        stream_of(member).into_iter().flat_map(|stream| {
            let subscribed = self.all.iter().filter(move |(_, it)| it.streams.contains_key(&stream));
            subscribed.map(|(connection, it)| (*connection, it))
        })
    }
}

impl Replies {
    /// Notes the streams that a verified request reads.
    pub(super) fn subscribe(
        &mut self,
        connection: ConnectionId,
        request: &Request,
        accepts: Accepts,
        cx: &Context,
    ) {
        for name in request.call.contents().filter_map(stream::Request::subscribed_by) {
            let new =
                || Subscriber { client: request.client, streams: BTreeMap::new(), service_key_until: None };
            let Subscriber { streams, service_key_until, .. } =
                self.subscribers.all.entry(connection).or_insert_with(new);
            if accepts == Accepts::ServiceKey {
                *service_key_until = Some(cx.clock.plus_ms(SUBSCRIBED_MS));
            }
            if streams.len() < STREAMS_MAX || streams.contains_key(&name) {
                streams.insert(name, cx.clock.plus_ms(SUBSCRIBED_MS));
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

    /// The keys that all subscribers accept, if the pushes of `slot` are not sent yet.
    pub(super) fn need_of_pushes(&self, slot: Slot) -> Option<Accepts> {
        let block = self.blocks.get(*self.subscribers.unsent.get(&slot)?)?;
        let subscribers = block.members().iter().flat_map(|member| self.subscribers.of(member));
        Some(subscribers.map(|(_, it)| it.accepts()).fold(Accepts::ReplyKeys, Accepts::min))
    }

    /// Sends the pushes of a block, once it has a proof for each subscriber.
    pub(crate) fn push(&mut self, slot: Slot, cx: &mut Context) {
        let (Some(need), Some(block)) = (self.need_of_pushes(slot), self.blocks.get(slot)) else { return };
        if !(self.blocks.is_proven(slot) || (need == Accepts::ReplyKeys && block.is_cosigned())) {
            return;
        }
        self.subscribers.unsent.remove(&slot);
        for (index, member) in block.members().iter().enumerate() {
            let may_read = |right| right != Right::Relay || self.subscribers.is_exposed(member);
            let allowed = self
                .subscribers
                .of(member)
                .filter(|(_, it)| cx.system.rights.of(it.client).is_some_and(may_read));
            let replies: Vec<_> = allowed
                .filter_map(|(connection, it)| self.proven_reply((slot, index), connection, it.accepts()))
                .collect();
            cx.effects.extend(replies);
        }
    }

    /// Forgets subscriptions that were not renewed, and blocks that are gone. Called every `repeat_ms`.
    pub(crate) fn tick_subscribers(&mut self, cx: &Context) {
        let Subscribers { all, unsent, .. } = &mut self.subscribers;
        for subscriber in all.values_mut() {
            subscriber.streams.retain(|_, until| *until > cx.clock);
            subscriber.service_key_until.take_if(|until| *until <= cx.clock);
        }
        all.retain(|_, subscriber| !subscriber.streams.is_empty());
        unsent.retain(|slot| !all.is_empty() && self.blocks.get(*slot).is_some());
    }
}

fn stream_of(member: &Member) -> Option<String> {
    match member.outcome() {
        Outcome::Answer(push) if member.client == Push::CLIENT => Push::stream_of(push),
        _ => None,
    }
}

/// Takes the pushes out of the late outcomes of a block, as further replies for it.
pub(crate) fn take_pushes(late: &mut Vec<LateOutcome>) -> Vec<Member> {
    let member = |LateOutcome { slot, outcome, .. }| {
        let CommandOutcome::Answer(push) = outcome else { return None };
        let state = MemberState::Ended(Outcome::Answer(push));
        Some(Member { client: Push::CLIENT, about: Push::about(slot), state, ran: None })
    };
    late.extract_if(.., |late| late.is_push()).filter_map(member).collect()
}
