//! Answers the reads of a contact where machines may lie, and signs the answers.
//!
//! ```text
//!   Reads --> note the own read index --> execution has reached it --> the application reads --> ReadLeaves
//! ```
//!
//! A client needs 2f+1 signatures on one answer. Take the last slot that was decided when it signed its
//! request. Its voters and the signers have a correct replica in common, which has waited for that slot. It
//! shows only decided slots, so no later read goes back. No replica signs from the barrier of its
//! configuration until new members have new keys: a lagging leaver and its successor would otherwise sign
//! with the same.
//!
//! The contact is believed in nothing. Each signer judges by itself whether a command only reads, whether its
//! client may call it, and whether the agreed time is recent. Each contact has limits of its own.
//!
//! Source: the read-only requests of Castro and Liskov, TOCS 2002. There, writes need 2f+1 replies too. The
//! read index spares them that.

use std::collections::BTreeMap;

use smr_consensus::Entry;
use smr_crypto::Digest;
use smr_exec::AnyHost;
use smr_wire::cosigned::ReadRequest;
use smr_wire::{Outcome, ReplicaId, Slot};

use super::snapshots::with_time_within;
use super::tally::Own;
use super::{Read, Reading, Round, keys_of, request_of};
use crate::interface::effect::{Event, ReadSource};
use crate::interface::message::{Incoming, PeerMessage};
use crate::interface::reads::{Asked, Asker, COMMANDS_MAX, ReadBatch, ReadLeaves, Ticket, tree};
use crate::parts::context::Context;
use crate::parts::replies::Replies;
use crate::parts::slots::SlotStage;
use crate::parts::view::View;
use crate::state::sessions::Key;

/// Batches of one contact, and their bytes, from which further ones are declined.
const HELD_MAX: usize = 256;

const HELD_BYTES_MAX: usize = 1 << 20;

/// Bytes of answers at rest for one contact in a period, from which further such reads are declined. The
/// event loop copies and hashes them.
const ANSWER_BYTES_MAX: usize = 32 << 20;

/// Most slots beyond its index for which a read waits until the application is at rest.
const RESTLESS_SLOTS_MAX: u64 = 4;

/// Most age of the agreed time that a signer accepts, in ms. A correct contact renews it much earlier.
const TIME_AGE_MS_MAX: u64 = 1000;

#[derive(Clone, Debug, Default)]
pub(super) struct Signing {
    held: Vec<Held>,
    at_rest: BTreeMap<ReplicaId, AtRest>,
    /// Both are sent at the end of the step, so no answer waits for a slower one.
    leaves: BTreeMap<(ReplicaId, Slot), Vec<(Ticket, Digest)>>,
    declined: BTreeMap<ReplicaId, Vec<Ticket>>,
}

/// A batch that waits for its slot.
#[derive(Clone, Debug)]
struct Held {
    contact: ReplicaId,
    bytes: usize,
    /// Until then, the slot of the round is the contact's floor.
    has_index: bool,
    round: Round,
}

/// The reads at rest of a contact in this period.
#[derive(Clone, Copy, Debug, Default)]
struct AtRest {
    answer_bytes: usize,
    /// The size of these answers is still unknown, so the next batch waits.
    is_running: bool,
}

impl Signing {
    pub(super) fn note_answered(&mut self, contact: ReplicaId, bytes: usize) {
        let at_rest = self.at_rest.entry(contact).or_default();
        *at_rest = AtRest { answer_bytes: at_rest.answer_bytes + bytes, is_running: false };
    }

    fn has_room_for(&self, contact: ReplicaId) -> bool {
        let held = || self.held.iter().filter(|held| held.contact == contact);
        held().count() < HELD_MAX && held().map(|held| held.bytes).sum::<usize>() < HELD_BYTES_MAX
    }
}

impl Reading {
    /// Notes that the application is built in. Its reads at rest are harmless whatever their bytes are, so a
    /// signer need not verify that a client has sent them.
    pub(crate) fn set_builtin(&mut self) {
        self.is_builtin = true;
    }

    /// Turns a peer's batch of reads into [`Event::PeerReads`]. `host` is that of the application.
    pub(crate) fn classify(&self, event: Event, host: &dyn AnyHost, cx: &Context) -> Event {
        let Event::Peer(Incoming::Peer(verified)) = &event else { return event };
        let PeerMessage::Reads(batch) = verified.message() else { return event };
        let (from, group) = (verified.sender(), &cx.local.group);
        if from == cx.local.me || !group.contains(from) {
            return event;
        }
        let source = |(_, entry): &(u64, Entry)| match (batch.is_verified, self.is_builtin) {
            (true, _) => ReadSource::of(entry, host),
            (false, true) => ReadSource::of(entry, host).filter(|source| *source == ReadSource::AtRest),
            (false, false) => None,
        };
        Event::PeerReads { from, sources: batch.requests.iter().map(source).collect(), batch: batch.clone() }
    }

    pub(super) fn signs_reads(&self, replies: &Replies, view: &View, cx: &Context) -> bool {
        !cx.is_believed() && view.read_signer(cx).is_some() && self.may_await_snapshot(replies, view, cx)
    }

    /// Takes the batch of `contact`, which may be this replica.
    pub(crate) fn on_read_batch(
        &mut self,
        contact: ReplicaId,
        ReadBatch { configuration, floor, requests, .. }: ReadBatch,
        sources: Vec<Option<ReadSource>>,
        replies: &Replies,
        view: &View,
        cx: &Context,
    ) {
        let signs = self.signs_reads(replies, view, cx) && configuration == cx.local.group.configuration;
        let (has_room, mut reads) = (self.signing.has_room_for(contact), Vec::new());
        for ((number, entry), source) in requests.into_iter().zip(sources) {
            let Some(digest) = request_of(&entry).map(ReadRequest::of) else { continue };
            let asked = Asked { contact, configuration, number, digest };
            match source.filter(|_| signs) {
                Some(source) if has_room => reads.push(Read { asker: Asker::Contact(asked), entry, source }),
                Some(_) => self.decline(asked, &keys_of(&entry), &Own::NeedsRepeat, cx),
                None => self.decline(asked, &keys_of(&entry), &Own::NeedsLog, cx),
            }
        }
        let bytes = reads.iter().map(|read| read.entry.bytes()).sum();
        let round = Round { configuration, reads, slot: floor, is_old: false };
        self.signing.held.push(Held { contact, bytes, has_index: false, round });
    }

    /// Hands the reads that are due to the application, and sends all answers.
    pub(super) fn continue_batches(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let mut all = std::mem::take(&mut self.signing.held);
        all.retain_mut(|Held { contact, has_index, round, .. }| {
            *has_index = *has_index || note_index(round, view, cx);
            if *has_index && view.stage(round.slot) >= SlotStage::Ended {
                self.read_at_rest_for(*contact, round, replies, view, cx);
            }
            if *has_index && self.has_snapshot_for(round, view, cx) {
                self.read_snapshot(round, replies, view, cx);
            }
            !round.reads.is_empty()
        });
        self.signing.held = all;
        for ((contact, slot), leaves) in std::mem::take(&mut self.signing.leaves) {
            leaves
                .chunks(COMMANDS_MAX)
                .for_each(|leaves| self.sign_leaves(contact, slot, leaves, replies, view, cx));
        }
        for (contact, tickets) in std::mem::take(&mut self.signing.declined) {
            if contact == cx.local.me {
                self.on_reads_declined(contact, &tickets, replies, view, cx);
            } else {
                let messages = tickets.chunks(COMMANDS_MAX).map(|it| PeerMessage::ReadsDeclined(it.to_vec()));
                messages.for_each(|message| cx.send(contact, message));
            }
        }
    }

    /// Waits a little for a moment of rest, because 2f+1 replicas have to find one.
    fn read_at_rest_for(
        &mut self,
        contact: ReplicaId,
        round: &mut Round,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let at_rest = self.signing.at_rest.get(&contact).copied().unwrap_or_default();
        if at_rest.answer_bytes >= ANSWER_BYTES_MAX
            || view.slots.executed().since(round.slot) > RESTLESS_SLOTS_MAX
        {
            let reads = round.reads.extract_if(.., |read| read.source == ReadSource::AtRest);
            reads.for_each(|read| self.order_read(read, replies, view, cx));
        } else if view.slots.is_at_rest()
            && !at_rest.is_running
            && self.read_at_rest(round, replies, view, cx)
        {
            self.signing.at_rest.entry(contact).or_default().is_running = true;
        }
    }

    pub(super) fn add_leaf(&mut self, asked: Asked, key: Key, slot: Slot, outcome: Outcome, cx: &Context) {
        if asked.configuration != cx.local.group.configuration {
            return self.decline(asked, &[key], &Own::NeedsRepeat, cx);
        }
        let (ticket, leaf) = (asked.ticket(key.1.number), asked.digest.leaf(key.1.number, &outcome));
        self.signing.leaves.entry((asked.contact, slot)).or_default().push((ticket, leaf));
        if asked.contact == cx.local.me {
            self.gathering.note_own(ticket, Own::Answered { outcome, leaf });
        }
    }

    /// Reports that this replica signs no answer. The reason counts only if it is the contact.
    pub(super) fn decline(&mut self, asked: Asked, keys: &[Key], why: &Own, cx: &Context) {
        for ticket in keys.iter().map(|key| asked.ticket(key.1.number)) {
            self.signing.declined.entry(asked.contact).or_default().push(ticket);
            if asked.contact == cx.local.me {
                self.gathering.note_own(ticket, why.clone());
            }
        }
    }

    fn sign_leaves(
        &mut self,
        contact: ReplicaId,
        slot: Slot,
        leaves: &[(Ticket, Digest)],
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let Some((keys, key)) = view.read_signer(cx) else {
            let tickets = leaves.iter().map(|(ticket, _)| *ticket);
            return self.signing.declined.entry(contact).or_default().extend(tickets);
        };
        let tree = tree(leaves);
        let signature = key.sign(&keys.read_statement(slot, &tree.root(), tree.count()));
        let signed = ReadLeaves { slot, leaves: leaves.to_vec(), signature };
        if contact == cx.local.me {
            self.count_leaves(contact, &signed, &tree, replies, view, cx);
        } else {
            cx.send(contact, PeerMessage::ReadLeaves(signed));
        }
    }

    pub(super) fn tick_signing(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let mut all = std::mem::take(&mut self.signing.held);
        all.retain_mut(|held| self.tick_round(&mut held.round, replies, view, cx));
        self.signing.held = all;
        self.signing.at_rest.clear();
    }
}

/// Returns whether this replica has a read index now.
fn note_index(round: &mut Round, view: &View, cx: &mut Context) -> bool {
    let Some(index) = view.read_index(cx) else { return false };
    round.slot = round.slot.clamp(index, index.plus(cx.window()));
    if round.reads.iter().any(|read| read.source == ReadSource::Snapshot) {
        round.slot = with_time_within(TIME_AGE_MS_MAX, round.slot, view.slots, cx);
    }
    true
}
