//! Finds the read index if machines do not lie. Only the contact runs the read then.
//!
//! ```text
//!   reads arrive --ReadQuery--> all --ReadIndex: my last proposed slot--> a quorum has answered
//!     --> execution has reached the highest of these slots --> the application reads --> replies
//! ```
//!
//! A quorum has voted for each command whose client had its answer before the read arrived. That quorum and
//! the one that answers have a replica in common, so the state contains the command. No clock is involved.
//! One query serves all reads that have arrived since the last one.
//!
//! Source: the read index of Ongaro, Consensus: Bridging Theory and Practice, 2014, section 6.4. Here each
//! contact asks a quorum itself, so it works without a primary.

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::snapshots::with_current_time;
use super::{Read, Reading, Round};
use crate::interface::effect::ReadSource;
use crate::interface::message::PeerMessage;
use crate::interface::reads::Asker;
use crate::parts::context::Context;
use crate::parts::replies::Replies;
use crate::parts::slots::SlotStage;
use crate::parts::view::View;
use crate::replies::waiting::ConnectionId;

/// Requests that wait for a quorum or for execution. Their commands are in the waiting commands, whose limit
/// holds for them too.
#[derive(Clone, Debug, Default)]
pub(super) struct Queries {
    /// Requests that came after the last query.
    next: Vec<Read>,
    /// In their order. Only the last one may lack a quorum.
    sent: Vec<Query>,
}

/// A query, and the requests that came before it.
#[derive(Clone, Debug)]
struct Query {
    /// Digest of the requests. An answer that names it was given after their clients had sent them, even if
    /// this replica has restarted in between.
    name: Digest,
    /// Replicas that have reported their last proposed slot. The round has the highest of these.
    answered: BTreeSet<ReplicaId>,
    round: Round,
}

impl Queries {
    pub(super) fn reads(&self) -> impl Iterator<Item = &Read> {
        self.sent.iter().flat_map(|query| &query.round.reads).chain(&self.next)
    }
}

impl Reading {
    /// Keeps a request for the next query. Returns whether it did.
    pub(super) fn queries(&mut self, read: &Read, replies: &Replies, view: &View, cx: &Context) -> bool {
        let may_read = match read.source {
            ReadSource::AtRest => self.may_read(replies, view, cx) && view.read_index(cx).is_some(),
            ReadSource::Snapshot => self.may_await_snapshot(replies, view, cx),
        };
        self.queries.next.extend(may_read.then(|| read.clone()));
        may_read
    }

    pub(crate) fn on_read_index(
        &mut self,
        from: ReplicaId,
        (name, configuration): (Digest, ConfigurationNumber),
        slot: Slot,
        cx: &Context,
    ) {
        let quorum = cx.local.group.quorum();
        if let Some(query) = self.queries.sent.last_mut()
            && (query.name, query.round.configuration) == (name, configuration)
            && query.answered.len() < quorum
        {
            query.answered.insert(from);
            // Slots that are decided here are executed soon, and the application is not at rest before.
            query.round.slot = query.round.slot.max(slot).max(cx.system.slot);
        }
    }

    /// Hands the reads that are due to the application, and asks for those that have come since.
    pub(super) fn continue_queries(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let quorum = cx.local.group.quorum();
        let mut sent = std::mem::take(&mut self.queries.sent);
        sent.retain_mut(|Query { answered, round, .. }| {
            let has_index = answered.len() >= quorum;
            if has_index && view.stage(round.slot) >= SlotStage::Ended {
                self.read_at_rest(round, replies, view, cx);
            }
            if has_index && self.has_snapshot_for(round, view, cx) {
                self.read_snapshot(round, replies, view, cx);
            }
            !has_index || !round.reads.is_empty()
        });
        self.queries.sent = sent;
        if !self.queries.next.is_empty() && self.open_query(cx).is_none() {
            self.ask_for_index(replies, view, cx);
        }
    }

    fn ask_for_index(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let Some(slot) = view.believed_index(cx) else { return self.give_up_next(replies, view, cx) };
        let reads = std::mem::take(&mut self.queries.next);
        let needs_time = reads.iter().any(|read| read.source == ReadSource::Snapshot);
        let slot = if needs_time { with_current_time(slot, view.slots, cx) } else { slot };
        let digests: Vec<Digest> = reads.iter().map(|read| read.entry.digest()).collect();
        let name = Digest::of_value("SMRCLOUD-READS-V1", &digests);
        let round = Round { configuration: cx.local.group.configuration, reads, slot, is_old: false };
        self.queries.sent.push(Query { name, answered: BTreeSet::from([cx.local.me]), round });
        cx.broadcast(PeerMessage::ReadQuery { round: name });
    }

    /// Ends a period. Reads at rest behind a query without a quorum go through the log. A query that is still
    /// needed is repeated, since it may have been lost.
    pub(super) fn tick_queries(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        if self.open_query(cx).is_some_and(|query| query.round.is_old) {
            self.give_up_next(replies, view, cx);
        }
        let mut sent = std::mem::take(&mut self.queries.sent);
        sent.retain_mut(|query| self.tick_round(&mut query.round, replies, view, cx));
        self.queries.sent = sent;
        if let Some(round) = self.open_query(cx).map(|query| query.name) {
            cx.broadcast(PeerMessage::ReadQuery { round });
        }
    }

    /// Sends the reads without a query through the log, unless they can wait for a snapshot.
    fn give_up_next(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        let may_stay = cx.is_believed() && self.may_await_snapshot(replies, view, cx);
        let next = &mut self.queries.next;
        let late = Vec::from_iter(next.extract_if(.., |read| !may_stay || read.source == ReadSource::AtRest));
        late.into_iter().for_each(|read| self.order_read(read, replies, view, cx));
    }

    /// The query that lacks a quorum.
    fn open_query(&self, cx: &Context) -> Option<&Query> {
        self.queries.sent.last().filter(|query| query.answered.len() < cx.local.group.quorum())
    }

    pub(crate) fn drop_reads_of(&mut self, closed: ConnectionId) {
        let Queries { next, sent } = &mut self.queries;
        for reads in sent.iter_mut().map(|query| &mut query.round.reads).chain([next]) {
            reads.retain(|read| read.asker != Asker::Client(closed));
        }
    }
}

pub(crate) fn on_read_query(from: ReplicaId, round: Digest, view: &View, cx: &mut Context) {
    if let Some(slot) = view.believed_index(cx) {
        let configuration = cx.local.group.configuration;
        cx.send(from, PeerMessage::ReadIndex { round, configuration, slot });
    }
}
