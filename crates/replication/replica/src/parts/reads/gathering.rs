//! The contact's part of a read where machines may lie: it gathers 2f+1 signatures on its own answer.
//!
//! ```text
//!   requests --Reads--> itself and 2f peers --ReadLeaves--> 2f+1 equal leaves: reply
//!                          one is late or differs: the other peers --> still too few: the log
//! ```
//!
//! Safety rests on the [signers](super::signing) and the client alone. No message is repeated, since the log
//! takes a read whose messages are lost.

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_crypto::{Claim, merkle};
use smr_wire::cosigned::{CosignedProof, CosignedReply};
use smr_wire::frames::Accepts;
use smr_wire::reply_keys::ReplyKeyCertificate;
use smr_wire::{Epoch, ReplicaId, Slot};

use super::batching::{Batching, Due};
use super::routing::{Route, Routing};
use super::snapshots::with_current_time;
use super::tally::{Limits, Next, Own, Proven, Tally, Vote};
use super::{Read, Reading, keys_of, request_of};
use crate::interface::effect::{Effect, ReadSource, Timer};
use crate::interface::message::PeerMessage;
use crate::interface::reads::{Asker, COMMANDS_MAX, ReadBatch, ReadLeaves, Ticket, tree};
use crate::parts::context::Context;
use crate::parts::keys::Keys;
use crate::parts::ordering::Ordering;
use crate::parts::replies::Replies;
use crate::parts::view::View;

/// Waits are counted in ticks of this length, so a pause of the contact makes no peer late.
const TICK_MS: u64 = 5;

/// Time beyond the round trips after which a peer is late, in ms.
const LATE_MS: u64 = 10;

/// The same for a peer that no other can stand in for. The log does not need it, and is quicker then.
const MISSING_MS: u64 = 40;

#[derive(Clone, Debug, Default)]
pub(super) struct Gathering {
    /// By their numbers. At most `waiting_max`.
    open: BTreeMap<u64, Open>,
    next_number: u64,
    /// Requests from this number on wait for the next batch.
    first_unsent: u64,
    batching: Batching,
    is_armed: bool,
    routing: Routing,
}

#[derive(Clone, Debug)]
struct Open {
    read: Read,
    route: Route,
    /// All signatures of a proof belong to one epoch.
    epoch: Epoch,
    floor: Slot,
    /// The replicas that were asked first.
    asked: Arc<[ReplicaId]>,
    tally: Tally,
}

impl Open {
    fn next(&self, limits: &Limits) -> Next {
        if self.route == Route::Trial { self.tally.next_of_trial(limits) } else { self.tally.next(limits) }
    }
}

impl Gathering {
    pub(super) fn reads(&self) -> impl Iterator<Item = &Read> {
        self.open.values().filter(|open| open.route == Route::Peers).map(|open| &open.read)
    }

    pub(super) fn note_own(&mut self, Ticket { request, command }: Ticket, own: Own) {
        self.open.entry(request).and_modify(|open| open.tally.note_own(command, own));
    }

    pub(super) fn note_joined(&mut self, request: u64, ran_ms: u64) {
        self.open.entry(request).and_modify(|open| open.tally.note_joined(ran_ms));
    }

    pub(super) fn note_failure(&mut self, request: u64) {
        self.open.entry(request).and_modify(|open| open.tally.note_failure());
    }

    pub(super) fn period_passed(&mut self) {
        self.routing.period_passed();
    }

    fn awaits(&self, Ticket { request, command }: Ticket, signer: ReplicaId) -> bool {
        request < self.first_unsent
            && self.open.get(&request).is_some_and(|it| it.tally.awaits(command, signer))
    }
}

impl Reading {
    /// Begins to gather signatures for a request. Returns whether its client waits for them.
    pub(super) fn gathers(&mut self, read: &Read, replies: &Replies, view: &View, cx: &Context) -> bool {
        let Some(epoch) = read_certificate(view.keys, cx).map(|it| it.keys.epoch) else { return false };
        let may_gather = request_of(&read.entry).is_some_and(|request| !request.is_unsigned())
            && self.gathering.open.len() < cx.config.waiting_max as usize
            && self.signs_reads(replies, view, cx);
        let gathering = &mut self.gathering;
        let route = if may_gather { gathering.routing.route() } else { Route::Log };
        if route != Route::Log {
            let tally = Tally::new(keys_of(&read.entry));
            let open =
                Open { read: read.clone(), route, epoch, floor: Slot(0), asked: Arc::default(), tally };
            gathering.open.insert(gathering.next_number, open);
            gathering.next_number += 1;
            gathering.batching.note_arrival(read.entry.commands());
        }
        route == Route::Peers
    }

    /// Sends the next batch if it is due. Returns whether it did.
    pub(super) fn continue_gathering(&mut self, replies: &Replies, view: &View, cx: &mut Context) -> bool {
        let Gathering { first_unsent, next_number, .. } = self.gathering;
        if !self.gathering.open.is_empty() && !std::mem::replace(&mut self.gathering.is_armed, true) {
            cx.arm(Timer::Reads, TICK_MS);
        }
        let is_quick = first_unsent < next_number && self.is_builtin && !view.ordering.is_distant(cx);
        let due = self.gathering.batching.step(cx.clock, first_unsent, is_quick);
        if let Due::Within(wait_ms) = due {
            cx.arm(Timer::ReadBatch, wait_ms);
        }
        if due != Due::Now {
            return false;
        }
        let mut floor = view.read_index(cx).unwrap_or(cx.system.slot);
        let mut unsent = self.gathering.open.range(first_unsent..);
        if unsent.any(|(_, open)| open.read.source == ReadSource::Snapshot) {
            floor = with_current_time(floor, view.slots, cx);
        }
        // Over distance, a second round would cost far more than the further signatures.
        let quickest = self.gathering.routing.quickest().filter(|_| !view.ordering.is_distant(cx));
        let is_asked = |it: &ReplicaId| *it == cx.local.me || quickest.is_none_or(|all| all.contains(it));
        let asked: Arc<[ReplicaId]> = cx.local.group.members().filter(is_asked).collect();
        let gathering = &mut self.gathering;
        gathering.first_unsent = next_number;
        for (_, open) in gathering.open.range_mut(first_unsent..) {
            (open.floor, open.asked) = (floor, asked.clone());
            if asked.len() == cx.local.group.size() {
                open.tally.note_all_asked();
            }
        }
        self.ask_to_sign(&asked, first_unsent..next_number, replies, view, cx);
        true
    }

    fn ask_to_sign(
        &mut self,
        signers: &[ReplicaId],
        numbers: impl IntoIterator<Item = u64>,
        replies: &Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let (me, bytes_max) = (cx.local.me, cx.config.consensus.batch_limits().bytes_max);
        let mut batches = Vec::<(ReadBatch, Vec<Option<ReadSource>>)>::new();
        let (mut commands, mut bytes) = (0, 0);
        for number in numbers {
            let Open { read: Read { entry, source, .. }, floor, .. } = &self.gathering.open[&number];
            (commands, bytes) = (commands + entry.commands(), bytes + entry.bytes());
            if batches.is_empty() || commands > COMMANDS_MAX as u64 || bytes > bytes_max {
                (commands, bytes) = (entry.commands(), entry.bytes());
                let (configuration, is_verified) = (cx.local.group.configuration, !self.is_builtin);
                let batch = ReadBatch { configuration, floor: *floor, is_verified, requests: Vec::new() };
                batches.push((batch, Vec::new()));
            }
            let (batch, sources) = batches.last_mut().expect("the first request begins a batch");
            batch.is_verified |= *source == ReadSource::Snapshot;
            batch.requests.push((number, entry.clone()));
            sources.push(Some(*source));
        }
        for (batch, sources) in batches {
            let peers = signers.iter().filter(|signer| **signer != me);
            peers.for_each(|peer| cx.send(*peer, PeerMessage::Reads(batch.clone())));
            if signers.contains(&me) {
                self.on_read_batch(me, batch, sources, replies, view, cx);
            }
        }
    }

    /// Verifies the signature only if a command still needs it. A wrong one declines its commands.
    pub(crate) fn on_read_leaves(
        &mut self,
        from: ReplicaId,
        signed: &ReadLeaves,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let tickets = || signed.leaves.iter().map(|(ticket, _)| *ticket);
        if let Some(keys) = read_certificate(view.keys, cx).map(|it| &it.keys)
            && let Some(key) = keys.of(from)
            && tickets().any(|ticket| self.gathering.awaits(ticket, from))
        {
            let tree = tree(&signed.leaves);
            let statement = keys.read_statement(signed.slot, &tree.root(), tree.count());
            if cx.local.verifier.verify_all(&[Claim { key, statement, signature: signed.signature }]) {
                self.count_leaves(from, signed, &tree, replies, view, cx);
            } else {
                self.on_reads_declined(from, &Vec::from_iter(tickets()), replies, view, cx);
            }
        }
    }

    pub(super) fn count_leaves(
        &mut self,
        from: ReplicaId,
        signed: &ReadLeaves,
        tree: &merkle::Tree,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let ReadLeaves { slot, signature, .. } = *signed;
        let votes = signed.leaves.iter().enumerate().map(|(index, &(ticket, leaf))| {
            (ticket, Some(Vote { leaf, slot, path: tree.path(index), signature }))
        });
        self.count_votes(from, votes, replies, view, cx);
    }

    pub(crate) fn on_reads_declined(
        &mut self,
        from: ReplicaId,
        tickets: &[Ticket],
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        if read_certificate(view.keys, cx).is_some_and(|it| it.keys.of(from).is_some()) {
            self.count_votes(from, tickets.iter().map(|ticket| (*ticket, None)), replies, view, cx);
        }
    }

    fn count_votes(
        &mut self,
        from: ReplicaId,
        votes: impl Iterator<Item = (Ticket, Option<Vote>)>,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let (gathering, mut numbers) = (&mut self.gathering, Vec::new());
        for (Ticket { request, command }, vote) in votes.filter(|it| it.0.request < gathering.first_unsent) {
            gathering.open.entry(request).and_modify(|open| open.tally.add(command, from, vote));
            numbers.push(request);
        }
        numbers.sort_unstable();
        numbers.dedup();
        self.judge_tallies(numbers, replies, view, cx);
    }

    pub(crate) fn on_reads_timer(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let (gathering, mut numbers) = (&mut self.gathering, Vec::new());
        gathering.is_armed = false;
        gathering.batching.tick();
        for (number, open) in gathering.open.range_mut(..gathering.first_unsent) {
            open.tally.pass(TICK_MS);
            numbers.push(*number);
        }
        self.judge_tallies(numbers, replies, view, cx);
    }

    fn judge_tallies(&mut self, numbers: Vec<u64>, replies: &mut Replies, view: &View, cx: &mut Context) {
        let Some(certificate) = read_certificate(view.keys, cx).filter(|_| !view.health.is_silent()).cloned()
        else {
            return numbers.into_iter().for_each(|number| self.close_tally(number, replies, view, cx));
        };
        let (limits, mut further) =
            (read_limits(&certificate, view.ordering, cx), BTreeMap::<ReplicaId, Vec<u64>>::new());
        for number in numbers {
            match self
                .reply_proven(number, &certificate, replies, cx)
                .map_or(Next::GiveUp, |open| open.next(&limits))
            {
                Next::Wait => {}
                Next::AllPresent => {
                    self.gathering.routing.end_detour();
                    self.close_tally(number, replies, view, cx);
                }
                Next::AskAll => {
                    let open = self.gathering.open.get_mut(&number).expect("it has a tally");
                    open.tally.note_all_asked();
                    let others = cx.local.group.members().filter(|peer| !open.asked.contains(peer));
                    others.for_each(|peer| further.entry(peer).or_default().push(number));
                }
                Next::TimeOut if limits.spare == 0 => {
                    self.gathering.routing.begin_detour();
                    self.close_tally(number, replies, view, cx);
                }
                Next::GiveUp if limits.spare == 0 => {
                    self.gathering.routing.note_no_proof();
                    self.close_tally(number, replies, view, cx);
                }
                Next::Done | Next::GiveUp | Next::TimeOut => self.close_tally(number, replies, view, cx),
            }
        }
        further.into_iter().for_each(|(peer, numbers)| self.ask_to_sign(&[peer], numbers, replies, view, cx));
    }

    /// Sends the replies of a request that have their proof. Returns the request, if it still counts.
    fn reply_proven(
        &mut self,
        number: u64,
        certificate: &Arc<ReplyKeyCertificate>,
        replies: &mut Replies,
        cx: &mut Context,
    ) -> Option<&Open> {
        let (Gathering { open, routing, .. }, keys) = (&mut self.gathering, &certificate.keys);
        let open = open.get_mut(&number).filter(|open| open.epoch == keys.epoch)?;
        for Proven { key, outcome, branches } in open.tally.take_proven(keys.read_threshold.into()) {
            routing.note_proof();
            if open.tally.has_asked_all() {
                routing.prefer(branches.iter().flat_map(|it| &it.signatures).map(|(signer, _)| *signer));
            }
            if open.route == Route::Peers
                && let Some(connection) = replies.connection(&key)
                && open.read.asker == Asker::Client(connection)
                && replies.accepts(&key) == Some(Accepts::ReplyKeys)
            {
                replies.take_waiting(&key);
                let reply = CosignedReply { about: key.1, outcome, proof: CosignedProof::Read(branches) };
                cx.effects.push(Effect::Cosigned { connection, reply, certificate: certificate.clone() });
            }
        }
        Some(open)
    }

    /// Leaves the commands without a proof to the log, or to a repeat of their client.
    fn close_tally(&mut self, number: u64, replies: &mut Replies, view: &View, cx: &mut Context) {
        let gathering = &mut self.gathering;
        let Some(Open { read, route, tally, .. }) = gathering.open.remove(&number) else { return };
        gathering.batching.note_end(number);
        let unproven = tally.unproven();
        if route == Route::Trial || unproven.is_empty() {
            return;
        }
        if tally.fits_log() {
            self.order_read(read, replies, view, cx);
        } else {
            self.ask_to_repeat(read.asker, &unproven, replies, cx);
        }
    }
}

/// The certificate, if it has enough keys for a read, and that of this replica.
fn read_certificate<'a>(keys: &'a Keys, cx: &Context) -> Option<&'a Arc<ReplyKeyCertificate>> {
    keys.reply_key_certificate(cx)
        .filter(|it| it.keys.count() >= it.keys.read_threshold.into() && it.keys.of(cx.local.me).is_some())
}

fn read_limits(
    ReplyKeyCertificate { keys, .. }: &ReplyKeyCertificate,
    ordering: &Ordering,
    cx: &Context,
) -> Limits {
    let needed = usize::from(keys.read_threshold);
    let spare = keys.count() - needed;
    let travel_ms = 3 * ordering.round_trip_ms(cx).unwrap_or_default();
    let missing_ms = if spare == 0 { MISSING_MS } else { cx.config.repeat_ms.max(MISSING_MS) };
    Limits { needed, spare, late_ms: LATE_MS + travel_ms, missing_ms: missing_ms + travel_ms }
}
