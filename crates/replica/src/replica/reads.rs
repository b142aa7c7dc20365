//! Answers reads without a slot, and so without a disk, if machines do not lie.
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
//! If anything is unusual, a read goes through the log like any other command: while the view or the
//! configuration changes, if too few replicas answer in time, or if the application is not at rest. An
//! atomic application need not be at rest, and its reads wait in most of these cases; see [`snapshots`].
//!
//! Source: the read index of Ongaro, Consensus: Bridging Theory and Practice, 2014, section 6.4. Here each
//! contact asks a quorum itself, so it works without a primary.

mod snapshots;

use std::collections::BTreeSet;

use smr_app::HostCommand;
use smr_consensus::{Entry, EntryBody};
use smr_crypto::Digest;
use smr_wire::client::{CommandId, FaultModel};
use smr_wire::{ConfigurationNumber, Hint, Outcome, ReplicaId, Reply, ReplyProof, Request, Slot};

use self::snapshots::Snapshots;
use super::Replica;
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::message::PeerMessage;
use crate::parameters::version::Version;
use crate::replies::waiting::ConnectionId;
use crate::state::sessions::Key;
use crate::state::sessions::room::ACTIVE_MS;

/// Most bytes of a command that needs no slot. With `waiting_max`, it limits the memory of waiting reads.
const READ_BYTES_MAX: u32 = 4 << 10;

/// Only commands in the log keep a session active. So a read goes there if less than this is left, in ms.
const ACTIVE_MS_MIN: u64 = ACTIVE_MS / 2;

/// Requests that wait for a quorum or for execution. Their commands are in [`Replica::waiting`], whose limit
/// holds for them too.
#[derive(Clone, Debug, Default)]
pub(super) struct Reading {
    /// Requests that came after the last query.
    next: Vec<Read>,
    /// Queries in their order. Only the last one may lack a quorum.
    rounds: Vec<Round>,
    snapshots: Snapshots,
}

#[derive(Clone, Debug)]
struct Read {
    connection: ConnectionId,
    entry: Entry,
    source: ReadSource,
}

/// A query, and the requests that came before it.
#[derive(Clone, Debug)]
struct Round {
    /// Digest of the requests. An answer that names it was given after their clients had sent them, even if
    /// this replica has restarted in between.
    name: Digest,
    configuration: ConfigurationNumber,
    reads: Vec<Read>,
    /// Replicas that have reported their last proposed slot, and the highest of these.
    answered: BTreeSet<ReplicaId>,
    slot: Slot,
    /// Whether it was here already when the last period ended.
    is_old: bool,
}

impl Replica {
    /// Handles a request whose commands the application can all answer from `source`.
    pub(super) fn on_reads(&mut self, connection: ConnectionId, entry: Entry, source: ReadSource) {
        let keys = keys_of(&entry);
        if source == ReadSource::Snapshot && self.joins_earlier(connection, &keys) {
            return;
        }
        // A client that repeats a request has waited for long, and the log is the surer way.
        let is_new = keys.iter().all(|key| !self.waiting.contains(key));
        let fits = entry.bytes() <= self.config.request_bytes_max as usize
            && self.waiting.len_with(&keys) <= self.config.waiting_max as usize;
        let may_read = match source {
            ReadSource::AtRest => self.may_read() && self.last_proposed().is_some(),
            ReadSource::Snapshot => self.may_await_snapshot(),
        };
        let read = Read { connection, entry, source };
        if !(is_new && fits && may_read && self.is_allowed(&read)) {
            return self.on_request(connection, read.entry);
        }
        self.reading.snapshots.note_queued(&read);
        keys.into_iter().for_each(|key| self.waiting.add(key, connection));
        self.reading.next.push(read);
    }

    /// The highest slot for which this replica may have voted in its configuration, if it remembers all its
    /// votes and others may count on its word.
    fn last_proposed(&self) -> Option<Slot> {
        self.engine.lanes().filter(|_| self.has_read_index())?.last_proposed()
    }

    /// Whether it has such a slot, once its view has begun.
    fn has_read_index(&self) -> bool {
        let is_believed =
            self.local.group.model == FaultModel::Crash && self.system.version >= Version::V0_2_0;
        let remembers = self.local.votes && self.halted.is_none() && !self.replaying.withholds_votes();
        let is_voter = remembers && !self.transition.fetches() && !self.is_at_the_end();
        is_believed && is_voter && self.engine.lanes().is_some()
    }

    /// Whether the state of this replica may answer clients, and no later configuration can have begun with
    /// it.
    fn may_read(&self) -> bool {
        let ends = self.system.configurations.barrier().is_some() || self.is_at_the_end();
        let is_closed = self.is_silent() || self.takes_no_commands() || self.transfer.is_wanted();
        self.config.certified_replies == 0 && self.endpoints.is_some() && !ends && !is_closed
    }

    pub(super) fn on_read_query(&mut self, from: ReplicaId, round: Digest) {
        if let Some(slot) = self.last_proposed() {
            let configuration = self.local.group.configuration;
            self.send(from, PeerMessage::ReadIndex { round, configuration, slot });
        }
    }

    pub(super) fn on_read_index(
        &mut self,
        from: ReplicaId,
        (name, configuration): (Digest, ConfigurationNumber),
        slot: Slot,
    ) {
        let quorum = self.local.group.quorum();
        if let Some(round) = self.reading.rounds.last_mut()
            && (round.name, round.configuration) == (name, configuration)
            && round.answered.len() < quorum
        {
            round.answered.insert(from);
            // Slots that are decided here are executed soon, and the application is not at rest before.
            round.slot = round.slot.max(slot).max(self.system.slot);
        }
    }

    /// Hands the reads that are due to the application, and asks for those that have come since.
    pub(super) fn continue_reading(&mut self) {
        let (quorum, executed) = (self.local.group.quorum(), self.executed);
        let mut rounds = std::mem::take(&mut self.reading.rounds);
        rounds.retain_mut(|round| {
            let has_index = round.answered.len() >= quorum;
            if has_index && round.slot <= executed {
                self.read_at_rest(round);
            }
            if has_index && self.has_snapshot_for(round.slot) {
                self.read_snapshot(round);
            }
            !has_index || !round.reads.is_empty()
        });
        self.reading.rounds = rounds;
        if !self.reading.next.is_empty() && self.open_query().is_none() {
            self.ask_for_index();
        }
    }

    fn ask_for_index(&mut self) {
        let Some(slot) = self.last_proposed() else { return self.give_up_next() };
        let reads = std::mem::take(&mut self.reading.next);
        let needs_time = reads.iter().any(|read| read.source == ReadSource::Snapshot);
        let slot = if needs_time { self.with_current_time(slot) } else { slot };
        let digests: Vec<Digest> = reads.iter().map(|read| read.entry.digest()).collect();
        let name = Digest::of_value("SMRCLOUD-READS-V1", &digests);
        let (configuration, answered) = (self.local.group.configuration, BTreeSet::from([self.local.me]));
        self.reading.rounds.push(Round { name, configuration, reads, answered, slot, is_old: false });
        self.broadcast(PeerMessage::ReadQuery { round: name });
    }

    /// Takes the reads of a round that `source` answers now. Its other reads go through the log.
    fn take_allowed(&mut self, round: &mut Round, source: ReadSource) -> Vec<Read> {
        let is_there = source == ReadSource::Snapshot || self.executing.is_empty();
        let is_final = self.draining.is_none() && !self.cases.holds_back(self.executed);
        let is_current =
            is_there && is_final && self.may_read() && round.configuration == self.local.group.configuration;
        let reads = round.reads.extract_if(.., |read| read.source == source);
        let (allowed, others): (Vec<Read>, Vec<Read>) =
            reads.partition(|read| is_current && self.is_allowed(read));
        others.into_iter().for_each(|read| self.order_read(read));
        allowed
    }

    fn read_at_rest(&mut self, round: &mut Round) {
        let allowed = self.take_allowed(round, ReadSource::AtRest);
        let commands: Vec<HostCommand> =
            allowed.iter().flat_map(|read| self.commands_of(&read.entry)).flatten().flatten().collect();
        if !commands.is_empty() {
            let requests = allowed.into_iter().map(|read| (read.connection, read.entry)).collect();
            self.effects.push(Effect::Read { slot: self.executed, requests, commands });
        }
    }

    /// Whether the log would run the commands of a request, and their session does not need it.
    fn is_allowed(&self, Read { entry, source, .. }: &Read) -> bool {
        let Some(Request { client, call, .. }) = request_of(entry) else { return false };
        let bytes_max = self.config.command_bytes_max.min(READ_BYTES_MAX) as usize;
        let until = self.clock.max(self.system.time).plus_ms(ACTIVE_MS_MIN);
        let quarantines = &self.system.confirmation.quarantines;
        let is_unpaused =
            |it: HostCommand| quarantines.refusal(it.caller, it.split().1, self.system.time).is_none();
        let is_active = |session| match source {
            ReadSource::AtRest => self.system.sessions.is_active(*client, session, until, &self.config),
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

    /// One for each command. A request that [is allowed](Self::is_allowed) has no `None`.
    fn commands_of(&self, entry: &Entry) -> impl Iterator<Item = Option<Result<HostCommand, Outcome>>> {
        let requests = request_of(entry).into_iter();
        requests.flat_map(|request| request.call.contents().map(|bytes| self.read_of(request.client, bytes)))
    }

    /// Handles the result of [`Effect::Read`]. The answers end at a command that cannot be answered at rest,
    /// whose request then goes through the log, or where they fill the room of a slot. The log would turn as
    /// many into faults, so the clients of all other commands are asked to repeat them.
    pub(super) fn on_read(
        &mut self,
        slot: Slot,
        requests: Vec<(ConnectionId, Entry)>,
        answers: Vec<Vec<u8>>,
    ) {
        let bytes = answers.iter().map(Vec::len).sum::<usize>() + self.config.reply_bytes_max as usize;
        // If the room may be full, a repeat shows whether the next command fails.
        let mut next_needs_log = bytes <= self.config.slot_reply_bytes_max as usize;
        let mut answers = answers.into_iter();
        for (connection, entry) in requests {
            let keys = keys_of(&entry);
            let own: Vec<Vec<u8>> = answers.by_ref().take(keys.len()).collect();
            if self.is_silent() || (own.len() < keys.len() && std::mem::take(&mut next_needs_log)) {
                self.order_read(Read { connection, entry, source: ReadSource::AtRest });
                continue;
            }
            let (answered, rest) = keys.split_at(own.len());
            for (&key, answer) in answered.iter().zip(own) {
                self.answer_read(key, slot, Outcome::Answer(answer));
            }
            self.ask_to_repeat(connection, rest);
        }
    }

    fn answer_read(&mut self, key: Key, slot: Slot, outcome: Outcome) {
        let reply = Reply { about: key.1, outcome, proof: ReplyProof::Channel { slot } };
        self.effects.extend(self.waiting.take(&key).map(|connection| Effect::Reply { connection, reply }));
    }

    fn ask_to_repeat(&mut self, connection: ConnectionId, keys: &[Key]) {
        if let Some(key) = keys.iter().find(|key| self.waiting.connection(key) == Some(connection)) {
            self.forget(keys);
            self.effects.push(Effect::Hint { connection, about: Some(key.1), hint: Hint::Busy });
        }
    }

    /// Sends a read through the log, if its client still waits on the same connection.
    fn order_read(&mut self, Read { connection, entry, .. }: Read) {
        let keys = keys_of(&entry);
        if keys.iter().any(|key| self.waiting.connection(key) == Some(connection)) {
            self.forget(&keys);
            self.on_request(connection, entry);
        }
    }

    /// Ends a period. Reads at rest that waited for all of it go through the log, and so do those behind a
    /// query without a quorum. A query that is still needed is repeated, since it may have been lost.
    pub(super) fn tick_reads(&mut self) {
        if self.open_query().is_some_and(|round| round.is_old) {
            self.give_up_next();
        }
        let mut rounds = std::mem::take(&mut self.reading.rounds);
        rounds.retain_mut(|round| {
            let is_late = std::mem::replace(&mut round.is_old, true);
            if is_late {
                let may_stay =
                    self.may_await_snapshot() && round.configuration == self.local.group.configuration;
                let late = round.reads.extract_if(.., |read| !may_stay || read.source == ReadSource::AtRest);
                late.for_each(|read| self.order_read(read));
                self.hurry_snapshot(round);
            }
            !is_late || !round.reads.is_empty()
        });
        self.reading.rounds = rounds;
        if let Some(round) = self.open_query().map(|round| round.name) {
            self.broadcast(PeerMessage::ReadQuery { round });
        }
        self.reading.count_queued();
    }

    /// Sends the reads without a query through the log, unless they can wait for a snapshot.
    fn give_up_next(&mut self) {
        let may_stay = self.may_await_snapshot();
        let late = self.reading.next.extract_if(.., |read| !may_stay || read.source == ReadSource::AtRest);
        Vec::from_iter(late).into_iter().for_each(|read| self.order_read(read));
    }

    /// The query that lacks a quorum.
    fn open_query(&self) -> Option<&Round> {
        self.reading.rounds.last().filter(|round| round.answered.len() < self.local.group.quorum())
    }

    pub(super) fn drop_reads_of(&mut self, closed: ConnectionId) {
        let Reading { next, rounds, .. } = &mut self.reading;
        for reads in rounds.iter_mut().map(|round| &mut round.reads).chain([next]) {
            reads.retain(|read| read.connection != closed);
        }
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
