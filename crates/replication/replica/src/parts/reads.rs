//! Answers reads without a slot, and so without a disk.
//!
//! ```text
//!   machines crash:   queries: the index of a quorum --\                      /--> the client
//!                                                       at rest, or snapshots
//!   machines may lie: gathering --> signing: own index /                      \--> signing --> gathering
//! ```
//!
//! If anything is unusual, a read goes through the log like any other command: while the view or the
//! configuration changes, if too few replicas answer in time, or if the application is not at rest. An
//! atomic application need not be at rest, and its reads wait in most of these cases; see [`snapshots`].
//! All these reads are linearizable. A client can ask for a [`stale`] one instead.

mod batching;
mod gathering;
pub(crate) mod queries;
mod repeats;
mod routing;
mod signing;
mod snapshots;
mod stale;
mod tally;

use smr_consensus::{Entry, EntryBody};
use smr_exec::HostCommand;
use smr_wire::client::CommandId;
use smr_wire::frames::Accepts;
use smr_wire::{ConfigurationNumber, Hint, Outcome, Reply, ReplyProof, Request, Slot};

use self::gathering::Gathering;
use self::queries::Queries;
use self::repeats::Repeats;
use self::signing::Signing;
use self::snapshots::{Snapshots, reads_snapshots};
use self::stale::is_stale;
use self::tally::Own;
use super::commands::envelopes::{is_relay, read_of};
use super::commands::idempotency::has_only_new_keys;
use super::context::Context;
use super::replies::Replies;
use super::view::View;
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::{Asker, READ_BYTES_MAX};
use crate::replies::waiting::ConnectionId;
use crate::state::sessions::Key;
use crate::state::sessions::room::ACTIVE_MS;

/// Only commands in the log keep a session active. So a read goes there if less than this is left, in ms.
const ACTIVE_MS_MIN: u64 = ACTIVE_MS / 2;

#[derive(Clone, Debug, Default)]
pub(crate) struct Reading {
    queries: Queries,
    gathering: Gathering,
    signing: Signing,
    repeats: Repeats,
    snapshots: Snapshots,
    /// See [`Replica::set_builtin`](crate::Replica::set_builtin).
    is_builtin: bool,
}

impl Reading {
    /// Handles a request whose commands the application can all answer from `source`.
    pub(crate) fn on_reads(
        &mut self,
        connection: ConnectionId,
        (entry, source): (Entry, ReadSource),
        accepts: Accepts,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        if is_stale(&entry) {
            return self.read_stale(connection, entry, source, replies, view, cx);
        }
        // The service key proves only f+1 signers.
        if !cx.is_believed() && accepts == Accepts::ServiceKey {
            return replies.on_request(connection, entry, accepts, view, cx);
        }
        let keys = keys_of(&entry);
        if source == ReadSource::Snapshot && self.joins_earlier(connection, &keys, accepts, replies) {
            return;
        }
        // A client that repeats a request has waited for long, and the log is the surer way.
        let is_new = keys.iter().all(|key| !replies.is_waiting(key));
        let fits = entry.bytes() <= cx.config.request_bytes_max as usize
            && replies.waiting_with(&keys) <= cx.config.waiting_max as usize;
        let read = Read { asker: Asker::Client(connection), entry, source };
        let may_read = is_new && fits && is_allowed(&read, cx);
        let is_taken = may_read
            && if cx.is_believed() {
                self.queries(&read, replies, view, cx)
            } else {
                self.gathers(&read, replies, view, cx)
            };
        if !is_taken {
            return replies.on_request(connection, read.entry, accepts, view, cx);
        }
        self.snapshots.note_queued(&read);
        keys.into_iter().for_each(|key| replies.add_waiting(key, connection, accepts));
    }

    /// Whether the state of this replica may answer clients, and no later configuration can have begun with
    /// it.
    fn may_read(&self, replies: &Replies, view: &View, cx: &Context) -> bool {
        let ends = cx.system.configurations.barrier().is_some() || cx.is_at_the_end();
        let is_closed = view.health.is_silent() || view.takes_no_commands(cx) || view.transfer.is_wanted();
        let has_proof = cx.config.certified_replies == 0 || !cx.is_believed();
        has_proof && replies.endpoint_certificate().is_some() && !ends && !is_closed
    }

    /// Does all that the step has made possible.
    pub(crate) fn continue_reading(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        self.continue_queries(replies, view, cx);
        self.continue_batches(replies, view, cx);
        if self.continue_gathering(replies, view, cx) {
            self.continue_batches(replies, view, cx);
        }
    }

    /// Takes the reads of a round that `source` answers now. Its other reads go through the log.
    fn take_allowed(
        &mut self,
        round: &mut Round,
        source: ReadSource,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) -> Vec<Read> {
        let is_there = source == ReadSource::Snapshot || view.slots.is_at_rest();
        let is_final = view.is_state_final();
        let is_current = is_there
            && is_final
            && self.may_read(replies, view, cx)
            && round.configuration == cx.local.group.configuration;
        let reads = round.reads.extract_if(.., |read| read.source == source);
        let (allowed, others): (Vec<Read>, Vec<Read>) =
            reads.partition(|read| is_current && is_allowed(read, cx));
        others.into_iter().for_each(|read| self.order_read(read, replies, view, cx));
        allowed
    }

    /// Returns whether a read begins.
    fn read_at_rest(
        &mut self,
        round: &mut Round,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) -> bool {
        let allowed = self.take_allowed(round, ReadSource::AtRest, replies, view, cx);
        let commands: Vec<HostCommand> =
            allowed.iter().flat_map(|read| commands_of(&read.entry, cx)).flatten().flatten().collect();
        let begins = !commands.is_empty();
        if begins {
            let requests = allowed.into_iter().map(|read| (read.asker, read.entry)).collect();
            cx.effects.push(Effect::Read { slot: view.slots.executed(), requests, commands });
        }
        begins
    }

    /// Handles the result of [`Effect::Read`]. The answers end at a command that cannot be answered at rest,
    /// whose request then goes through the log, or where they fill the room of a slot. The log would turn as
    /// many into faults, so the clients of all other commands are asked to repeat them.
    pub(crate) fn on_read(
        &mut self,
        slot: Slot,
        requests: Vec<(Asker, Entry)>,
        answers: Vec<Vec<u8>>,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let bytes = answers.iter().map(Vec::len).sum::<usize>();
        if let Some(contact) = requests.first().and_then(|(asker, _)| asker.contact()) {
            self.signing.note_answered(contact, bytes);
        }
        // If the room may be full, a repeat shows whether the next command fails.
        let mut next_needs_log =
            bytes + cx.config.reply_bytes_max as usize <= cx.config.slot_reply_bytes_max as usize;
        let mut answers = answers.into_iter();
        for (asker, entry) in requests {
            let keys = keys_of(&entry);
            let own: Vec<Vec<u8>> = answers.by_ref().take(keys.len()).collect();
            if view.health.is_silent() || (own.len() < keys.len() && std::mem::take(&mut next_needs_log)) {
                self.order_read(Read { asker, entry, source: ReadSource::AtRest }, replies, view, cx);
                continue;
            }
            let (answered, rest) = keys.split_at(own.len());
            for (&key, answer) in answered.iter().zip(own) {
                self.answer_read(asker, key, slot, Outcome::Answer(answer), replies, cx);
            }
            self.ask_to_repeat(asker, rest, replies, cx);
        }
    }

    fn answer_read(
        &mut self,
        asker: Asker,
        key: Key,
        slot: Slot,
        outcome: Outcome,
        replies: &mut Replies,
        cx: &mut Context,
    ) {
        if let Asker::Contact(asked) = asker {
            return self.add_leaf(asked, key, slot, outcome, cx);
        }
        let reply = Reply { about: key.1, outcome, proof: ReplyProof::Channel { slot } };
        cx.effects.extend(replies.take_waiting(&key).map(|connection| Effect::Reply { connection, reply }));
    }

    fn ask_to_repeat(&mut self, asker: Asker, keys: &[Key], replies: &mut Replies, cx: &mut Context) {
        let connection = match asker {
            Asker::Client(connection) => connection,
            Asker::Contact(asked) => return self.decline(asked, keys, &Own::NeedsRepeat, cx),
        };
        if let Some(key) = keys.iter().find(|key| replies.connection(key) == Some(connection)) {
            replies.forget(keys);
            cx.effects.push(Effect::Hint { connection, about: Some(key.1), hint: Hint::Busy });
        }
    }

    /// Sends a read through the log, if its client still waits on the same connection. A contact that has
    /// asked for the read decides that itself.
    fn order_read(
        &mut self,
        Read { asker, entry, .. }: Read,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let keys = keys_of(&entry);
        let connection = match asker {
            Asker::Client(connection) => connection,
            Asker::Contact(asked) => return self.decline(asked, &keys, &Own::NeedsLog, cx),
        };
        let awaited = keys.iter().filter(|key| replies.connection(key) == Some(connection));
        if let Some(accepts) = awaited.filter_map(|key| replies.accepts(key)).min() {
            replies.forget(&keys);
            replies.on_request(connection, entry, accepts, view, cx);
        }
    }

    /// Ends a period.
    pub(crate) fn tick_reads(&mut self, replies: &mut Replies, view: &View, cx: &mut Context) {
        self.tick_queries(replies, view, cx);
        self.tick_signing(replies, view, cx);
        self.gathering.period_passed();
        self.repeats.retain(|client, session| cx.system.sessions.has(client, session));
        self.count_queued();
    }

    /// Reads at rest that have waited for a whole period go through the log. Returns whether the round stays.
    fn tick_round(
        &mut self,
        round: &mut Round,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) -> bool {
        let is_late = std::mem::replace(&mut round.is_old, true);
        if is_late {
            let may_stay = self.may_await_snapshot(replies, view, cx)
                && round.configuration == cx.local.group.configuration;
            let late = round.reads.extract_if(.., |read| !may_stay || read.source == ReadSource::AtRest);
            late.for_each(|read| self.order_read(read, replies, view, cx));
            self.hurry_snapshot(round, replies, view, cx);
        }
        !is_late || !round.reads.is_empty()
    }
}

#[derive(Clone, Debug)]
struct Read {
    asker: Asker,
    entry: Entry,
    source: ReadSource,
}

/// Requests of clients, or of one contact, that wait for the same slot.
#[derive(Clone, Debug)]
struct Round {
    configuration: ConfigurationNumber,
    reads: Vec<Read>,
    slot: Slot,
    /// Whether it was here already when the last period ended.
    is_old: bool,
}

/// Whether the log would run the commands of a request, and their session does not need it.
fn is_allowed(Read { entry, source, .. }: &Read, cx: &Context) -> bool {
    let Some(Request { client, call, .. }) = request_of(entry) else { return false };
    let bytes_max = cx.config.command_bytes_max.min(READ_BYTES_MAX) as usize;
    let until = cx.clock.max(cx.system.time).plus_ms(ACTIVE_MS_MIN);
    let is_unpaused = |command: HostCommand| !is_read_paused(&command, *source, cx);
    let is_active = |session| match source {
        ReadSource::AtRest if is_stale(entry) => cx.is_believed(),
        ReadSource::AtRest => cx.system.sessions.is_active(*client, session, until),
        // Any such read may be long, so none goes to the log for its session. Its client counts as idle.
        ReadSource::Snapshot => reads_snapshots(cx) && cx.system.sessions.has(*client, session),
    };
    cx.system.rights.of(*client).is_some()
        && call.commands().next().is_some_and(|(session, _)| is_active(session))
        && call.commands().all(|(_, command)| command.bytes.len() <= bytes_max)
        && (*source == ReadSource::Snapshot || !is_relay(*client, cx))
        && commands_of(entry, cx).all(|command| command.is_some_and(|it| it.map_or(true, is_unpaused)))
        && has_only_new_keys(*client, call, cx)
}

/// Where machines may lie, a faulty contact can order a read that no snapshot has run, and the log allows
/// less time. So the quarantine that follows keeps a read only out of the log, unless it ends processes.
fn is_read_paused(read: &HostCommand, source: ReadSource, cx: &Context) -> bool {
    let (confirmation, command) = (&cx.system.confirmation, read.split().1);
    confirmation.quarantines.refusal(read.caller, command, cx.system.time).is_some()
        && (cx.is_believed()
            || source == ReadSource::AtRest
            || confirmation.quarantines.is_ordered(command)
            || confirmation.has_exited(command))
}

/// One for each command. A request that [is allowed](is_allowed) has no `None`.
fn commands_of(entry: &Entry, cx: &Context) -> impl Iterator<Item = Option<Result<HostCommand, Outcome>>> {
    let requests = request_of(entry).into_iter();
    requests.flat_map(|request| request.call.contents().map(|bytes| read_of(request.client, bytes, cx)))
}

fn request_of(entry: &Entry) -> Option<&Request> {
    if let EntryBody::Client(request) = entry.body() { Some(request) } else { None }
}

fn keys_of(entry: &Entry) -> Vec<Key> {
    let keys = |request: &Request| {
        CommandId::all(&request.call).into_iter().map(|id| (request.client, id)).collect()
    };
    request_of(entry).map_or_else(Vec::new, keys)
}
