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
mod fallbacks;
mod gathering;
mod queries;
mod repeats;
mod routing;
mod signing;
mod snapshots;
mod stale;
mod tally;

use smr_consensus::{Entry, EntryBody, ProtocolName};
use smr_exec::HostCommand;
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::frames::Accepts;
use smr_wire::{ConfigurationNumber, Hint, Outcome, Reply, ReplyProof, Request, Slot};

use self::fallbacks::Answered;
use self::gathering::Gathering;
use self::queries::Queries;
use self::repeats::Repeats;
use self::signing::Signing;
use self::snapshots::Snapshots;
use self::stale::is_stale;
use self::tally::Own;
use super::Replica;
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::{Asker, READ_BYTES_MAX};
use crate::replies::waiting::ConnectionId;
use crate::state::sessions::Key;
use crate::state::sessions::room::ACTIVE_MS;

/// Only commands in the log keep a session active. So a read goes there if less than this is left, in ms.
const ACTIVE_MS_MIN: u64 = ACTIVE_MS / 2;

#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    queries: Queries,
    gathering: Gathering,
    signing: Signing,
    repeats: Repeats,
    answered: Answered,
    snapshots: Snapshots,
    /// See [`Replica::set_builtin`].
    is_builtin: bool,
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

impl Replica {
    /// Handles a request whose commands the application can all answer from `source`.
    pub(super) fn on_reads(
        &mut self,
        connection: ConnectionId,
        entry: Entry,
        source: ReadSource,
        accepts: Accepts,
    ) {
        if is_stale(&entry) {
            return self.read_stale(connection, entry, source);
        }
        // The service key proves only f+1 signers.
        if !self.is_believed() && accepts == Accepts::ServiceKey {
            return self.on_request(connection, entry, accepts);
        }
        let keys = keys_of(&entry);
        if source == ReadSource::Snapshot && self.joins_earlier(connection, &keys, accepts) {
            return;
        }
        // A client that repeats a request has waited for long, and the log is the surer way.
        let is_new = keys.iter().all(|key| !self.waiting.contains(key));
        let fits = entry.bytes() <= self.config.request_bytes_max as usize
            && self.waiting.len_with(&keys) <= self.config.waiting_max as usize;
        let read = Read { asker: Asker::Client(connection), entry, source };
        let may_read = is_new && fits && self.is_allowed(&read);
        let is_taken = may_read && if self.is_believed() { self.queries(&read) } else { self.gathers(&read) };
        if !is_taken {
            return self.on_request(connection, read.entry, accepts);
        }
        self.reading.snapshots.note_queued(&read);
        keys.into_iter().for_each(|key| self.waiting.add(key, connection, accepts));
    }

    /// Whether others count on the word of a single replica.
    fn is_believed(&self) -> bool {
        self.local.group.model == FaultModel::Crash
    }

    /// The highest slot that a vote of this replica may have decided in its configuration, if it remembers
    /// all its votes.
    fn read_index(&self) -> Option<Slot> {
        self.engine.read_index().filter(|_| self.has_read_index())
    }

    /// Whether it has such a slot, once its view has begun.
    fn has_read_index(&self) -> bool {
        let remembers = self.local.votes && self.halted.is_none() && !self.replaying.withholds_votes();
        let is_voter = remembers && !self.transition.fetches() && !self.is_at_the_end();
        is_voter && self.engine.name() != ProtocolName::Solo
    }

    /// Whether the state of this replica may answer clients, and no later configuration can have begun with
    /// it.
    fn may_read(&self) -> bool {
        let ends = self.system.configurations.barrier().is_some() || self.is_at_the_end();
        let is_closed = self.is_silent() || self.takes_no_commands() || self.transfer.is_wanted();
        let has_proof = self.config.certified_replies == 0 || !self.is_believed();
        has_proof && self.endpoints.is_some() && !ends && !is_closed
    }

    fn is_state_final(&self) -> bool {
        self.draining.is_none() && !self.replaying.holds_back(self.executed)
    }

    /// Does all that the step has made possible.
    pub(super) fn continue_reading(&mut self) {
        self.continue_queries();
        self.continue_batches();
        if self.continue_gathering() {
            self.continue_batches();
        }
    }

    /// Takes the reads of a round that `source` answers now. Its other reads go through the log.
    fn take_allowed(&mut self, round: &mut Round, source: ReadSource) -> Vec<Read> {
        let is_there = source == ReadSource::Snapshot || self.executing.is_empty();
        let is_final = self.is_state_final();
        let is_current =
            is_there && is_final && self.may_read() && round.configuration == self.local.group.configuration;
        let reads = round.reads.extract_if(.., |read| read.source == source);
        let (allowed, others): (Vec<Read>, Vec<Read>) =
            reads.partition(|read| is_current && self.is_allowed(read));
        others.into_iter().for_each(|read| self.order_read(read));
        allowed
    }

    /// Returns whether a read begins.
    fn read_at_rest(&mut self, round: &mut Round) -> bool {
        let allowed = self.take_allowed(round, ReadSource::AtRest);
        let commands: Vec<HostCommand> =
            allowed.iter().flat_map(|read| self.commands_of(&read.entry)).flatten().flatten().collect();
        let begins = !commands.is_empty();
        if begins {
            let requests = allowed.into_iter().map(|read| (read.asker, read.entry)).collect();
            self.effects.push(Effect::Read { slot: self.executed, requests, commands });
        }
        begins
    }

    /// Whether the log would run the commands of a request, and their session does not need it.
    fn is_allowed(&self, Read { entry, source, .. }: &Read) -> bool {
        let Some(Request { client, call, .. }) = request_of(entry) else { return false };
        let bytes_max = self.config.command_bytes_max.min(READ_BYTES_MAX) as usize;
        let until = self.clock.max(self.system.time).plus_ms(ACTIVE_MS_MIN);
        let is_unpaused = |command: HostCommand| !self.is_read_paused(&command, *source);
        let is_active = |session| match source {
            ReadSource::AtRest if is_stale(entry) => self.is_believed(),
            ReadSource::AtRest => self.system.sessions.is_active(*client, session, until),
            // Any such read may be long, so none goes to the log for its session. Its client counts as idle.
            ReadSource::Snapshot => self.reads_snapshots() && self.system.sessions.has(*client, session),
        };
        self.system.rights.of(*client).is_some()
            && call.commands().next().is_some_and(|(session, _)| is_active(session))
            && call.commands().all(|(_, command)| command.bytes.len() <= bytes_max)
            && (*source == ReadSource::Snapshot || !self.is_relay(*client))
            && self.commands_of(entry).all(|command| command.is_some_and(|it| it.map_or(true, is_unpaused)))
            && self.has_only_new_keys(*client, call)
    }

    /// Where machines may lie, a faulty contact can order a read that no snapshot has run, and the log allows
    /// less time. So the quarantine that follows keeps a read only out of the log, unless it ends processes.
    fn is_read_paused(&self, read: &HostCommand, source: ReadSource) -> bool {
        let (confirmation, command) = (&self.system.confirmation, read.split().1);
        confirmation.quarantines.refusal(read.caller, command, self.system.time).is_some()
            && (self.is_believed()
                || source == ReadSource::AtRest
                || confirmation.quarantines.is_ordered(command)
                || confirmation.has_exited(command))
    }

    /// One for each command. A request that [is allowed](Self::is_allowed) has no `None`.
    fn commands_of(&self, entry: &Entry) -> impl Iterator<Item = Option<Result<HostCommand, Outcome>>> {
        let requests = request_of(entry).into_iter();
        requests.flat_map(|request| request.call.contents().map(|bytes| self.read_of(request.client, bytes)))
    }

    /// Handles the result of [`Effect::Read`]. The answers end at a command that cannot be answered at rest,
    /// whose request then goes through the log, or where they fill the room of a slot. The log would turn as
    /// many into faults, so the clients of all other commands are asked to repeat them.
    pub(super) fn on_read(&mut self, slot: Slot, requests: Vec<(Asker, Entry)>, answers: Vec<Vec<u8>>) {
        let bytes = answers.iter().map(Vec::len).sum::<usize>();
        if let Some(contact) = requests.first().and_then(|(asker, _)| asker.contact()) {
            self.reading.signing.note_answered(contact, bytes);
        }
        // If the room may be full, a repeat shows whether the next command fails.
        let mut next_needs_log =
            bytes + self.config.reply_bytes_max as usize <= self.config.slot_reply_bytes_max as usize;
        let mut answers = answers.into_iter();
        for (asker, entry) in requests {
            let keys = keys_of(&entry);
            let own: Vec<Vec<u8>> = answers.by_ref().take(keys.len()).collect();
            if self.is_silent() || (own.len() < keys.len() && std::mem::take(&mut next_needs_log)) {
                self.order_read(Read { asker, entry, source: ReadSource::AtRest });
                continue;
            }
            let (answered, rest) = keys.split_at(own.len());
            for (&key, answer) in answered.iter().zip(own) {
                self.answer_read(asker, key, slot, Outcome::Answer(answer));
            }
            self.ask_to_repeat(asker, rest);
        }
    }

    fn answer_read(&mut self, asker: Asker, key: Key, slot: Slot, outcome: Outcome) {
        if let Asker::Contact(asked) = asker {
            return self.add_leaf(asked, key, slot, outcome);
        }
        let reply = Reply { about: key.1, outcome, proof: ReplyProof::Channel { slot } };
        self.effects.extend(self.waiting.take(&key).map(|connection| Effect::Reply { connection, reply }));
    }

    fn ask_to_repeat(&mut self, asker: Asker, keys: &[Key]) {
        let connection = match asker {
            Asker::Client(connection) => connection,
            Asker::Contact(asked) => return self.decline(asked, keys, &Own::NeedsRepeat),
        };
        if let Some(key) = keys.iter().find(|key| self.waiting.connection(key) == Some(connection)) {
            self.forget(keys);
            self.effects.push(Effect::Hint { connection, about: Some(key.1), hint: Hint::Busy });
        }
    }

    /// Sends a read through the log, if its client still waits on the same connection. A contact that has
    /// asked for the read decides that itself.
    fn order_read(&mut self, Read { asker, entry, .. }: Read) {
        let keys = keys_of(&entry);
        let connection = match asker {
            Asker::Client(connection) => connection,
            Asker::Contact(asked) => return self.decline(asked, &keys, &Own::NeedsLog),
        };
        let awaited = keys.iter().filter(|key| self.waiting.connection(key) == Some(connection));
        if let Some(accepts) = awaited.filter_map(|key| self.waiting.accepts(key)).min() {
            self.forget(&keys);
            self.on_request(connection, entry, accepts);
        }
    }

    /// Ends a period.
    pub(super) fn tick_reads(&mut self) {
        self.tick_queries();
        self.tick_signing();
        self.reading.gathering.period_passed();
        self.reading.repeats.retain(|client, session| self.system.sessions.has(client, session));
        self.reading.count_queued();
    }

    /// Reads at rest that have waited for a whole period go through the log. Returns whether the round stays.
    fn tick_round(&mut self, round: &mut Round) -> bool {
        let is_late = std::mem::replace(&mut round.is_old, true);
        if is_late {
            let may_stay = self.may_await_snapshot() && round.configuration == self.local.group.configuration;
            let late = round.reads.extract_if(.., |read| !may_stay || read.source == ReadSource::AtRest);
            late.for_each(|read| self.order_read(read));
            self.hurry_snapshot(round);
        }
        !is_late || !round.reads.is_empty()
    }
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
