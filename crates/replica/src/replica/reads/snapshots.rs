//! Runs reads on the state after the last confirmed slot, while later slots execute.
//!
//! No client sees a command before the log has decided its confirmation, so the read index covers that
//! entry. A read thus waits until its index is admitted, and the slots that are confirmed by then have ended.
//! It does not wait for an open slot: it takes its place before that slot, and has its time.
//!
//! A read that hangs or ends its process fails here. In the log it would hold up all other commands.
//! Any read may be such a one. So it also stays out of the log if its quorum or its slot is late.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::Digest;
use smr_exec::HostCommand;
use smr_exec::host::snapshot_reads::{Abandoned, ReadOutcome, ReadPoint};
use smr_state::call::Call;
use smr_wire::client::TRY_LATER;
use smr_wire::frames::Accepts;
use smr_wire::{Outcome, ReplicaId, Slot, Timestamp};

use super::tally::Own;
use super::{Read, Reading, Round, keys_of};
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::Asker;
use crate::replica::Replica;
use crate::replica::execution::outcome_of;
use crate::replies::waiting::ConnectionId;
use crate::state::confirmation::{Mistake, Quarantines, fault};
use crate::state::sessions::Key;

/// Most age of the agreed time when a read begins, in ms. On an idle service nothing would expire otherwise.
const TIME_AGE_MS_MAX: u64 = 100;

/// Running reads of one contact from which further ones wait. Each keeps the pages of its snapshot.
const RUNNING_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Snapshots {
    /// The reads that have waited for their index or for room in this period.
    queued: BTreeSet<Key>,
    running: BTreeMap<Key, Running>,
    /// Their number, by the contact that has started them.
    started: BTreeMap<Option<ReplicaId>, usize>,
    /// Of this replica alone.
    quarantines: Quarantines,
    /// The numbers of the release and of the administrator's order under which they began.
    since: (u32, u32),
}

#[derive(Clone, Debug)]
struct Running {
    /// The requests that wait for it, at most one of each contact. The run began after the client's first
    /// request with this command, so it is recent enough for all of them.
    reads: Vec<Read>,
    starter: Option<ReplicaId>,
    /// A peer has had it run before, so it does not count toward a quarantine again.
    is_repeat: bool,
    command: HostCommand,
    slot: Slot,
    began: Timestamp,
}

impl Snapshots {
    fn has_room_for(&self, read: &Read) -> bool {
        self.started.get(&read.asker.contact()).is_none_or(|count| *count < RUNNING_MAX)
    }

    pub(super) fn note_queued(&mut self, read: &Read) {
        if read.source == ReadSource::Snapshot {
            self.queued.extend(keys_of(&read.entry));
        }
    }
}

impl Reading {
    pub(super) fn count_queued(&mut self) {
        self.snapshots.queued.clear();
        let reads = self.queries.reads().chain(self.gathering.reads());
        reads.for_each(|read| self.snapshots.note_queued(read));
    }
}

impl Replica {
    /// Whether a read needs no more than a quorum, a new view or the next program.
    pub(super) fn may_await_snapshot(&self) -> bool {
        self.has_read_index() && (self.may_read() || self.is_switching())
    }

    pub(super) fn reads_snapshots(&self) -> bool {
        self.confirms() && self.config.ordered_reads == 0
    }

    /// Lets the repeat of a request wait for its reads that are queued or run. Returns whether there is one.
    pub(super) fn joins_earlier(&mut self, connection: ConnectionId, keys: &[Key], accepts: Accepts) -> bool {
        let Snapshots { queued, running, .. } = &self.reading.snapshots;
        let has_client = |running: &Running| running.reads.iter().any(|read| read.asker.contact().is_none());
        let runs = |key: &&Key| running.get(key).is_some_and(has_client);
        keys.iter().filter(runs).for_each(|key| self.waiting.add(*key, connection, accepts));
        keys.iter().any(|key| {
            runs(&key) || (queued.contains(key) && self.waiting.connection(key) == Some(connection))
        })
    }

    /// Raises a read index to a slot with a recent time, and asks for that slot if none is on its way.
    pub(super) fn with_current_time(&mut self, index: Slot) -> Slot {
        self.with_time_within(TIME_AGE_MS_MAX, index)
    }

    pub(super) fn with_time_within(&mut self, age_ms_max: u64, index: Slot) -> Slot {
        if index > self.system.slot || self.clock.since(self.system.time) <= age_ms_max {
            return index;
        }
        self.ask_for_slot();
        self.system.slot.next()
    }

    /// Whether the reads of a round that has its index can begin.
    pub(super) fn has_snapshot_for(&self, round: &Round) -> bool {
        let index = round.slot;
        let precedes_open = self.system.confirmation.first_open() == Some(self.executed.next());
        let is_covered = match self.confirming.confirmed_end() {
            Some(_) => index <= self.executed || (index <= self.system.slot && precedes_open),
            None => index <= self.executed && (self.executing.is_empty() || !self.confirms()),
        };
        let has_room = round.reads.first().is_some_and(|read| self.reading.snapshots.has_room_for(read));
        is_covered && has_room && self.draining.is_none() && !self.is_switching()
    }

    pub(super) fn read_snapshot(&mut self, round: &mut Round) {
        let (slot, mut commands) = (self.executed, Vec::new());
        for read in self.take_allowed(round, ReadSource::Snapshot) {
            if self.reading.snapshots.has_room_for(&read) {
                self.begin_reads(&read, &mut commands);
            } else {
                round.reads.push(read);
            }
        }
        let Some((first, _)) = commands.first() else { return };
        let point = ReadPoint {
            slot,
            end: self.confirming.confirmed_end().cloned(),
            time: self.executing.get(&slot.next()).map_or(self.system.time, |next| next.agreed_time),
            seed: Digest::of_value("SMRCLOUD-READ-SEED-V1", &(self.system.history, first)),
        };
        self.effects.push(Effect::ReadSnapshot { point, commands });
    }

    fn begin_reads(&mut self, read: &Read, commands: &mut Vec<(Key, HostCommand)>) {
        let (slot, clock, starter) = (self.executed, self.clock, read.asker.contact());
        for (key, command) in
            keys_of(&read.entry).into_iter().zip(Vec::from_iter(self.commands_of(&read.entry)))
        {
            let command = match command.expect("the request is allowed") {
                Ok(command) => command,
                // In the log, it would take the reads of other users with it.
                Err(denial) => {
                    self.answer_read(read.asker, key, slot, denial);
                    continue;
                }
            };
            if let Some(why) = self.read_quarantines().refusal(command.caller, command.split().1, clock) {
                // The remaining time differs between signers.
                let common = |_| format!("{TRY_LATER}it failed repeatedly, and is in quarantine");
                self.fail_read(read.asker, key, slot, starter.map_or(why, common));
            } else if !self.joins_run(key, &command, read) {
                let Some(earlier) = self.count_run(read, key) else {
                    self.ask_to_repeat(read.asker, &[key]);
                    continue;
                };
                let (reads, is_repeat) = (vec![read.clone()], earlier > 0);
                let running =
                    Running { reads, starter, is_repeat, command: command.clone(), slot, began: clock };
                self.reading.snapshots.running.insert(key, running);
                *self.reading.snapshots.started.entry(starter).or_default() += 1;
                commands.push((key, command));
            }
        }
    }

    /// Returns whether a command runs under `key`. A client repeats a long read at other contacts.
    fn joins_run(&mut self, key: Key, command: &HostCommand, read: &Read) -> bool {
        let Some(running) = self.reading.snapshots.running.get_mut(&key) else { return false };
        if running.command != *command || running.starter.is_some() != read.asker.contact().is_some() {
            self.ask_to_repeat(read.asker, &[key]);
            return true;
        }
        let earlier = running.reads.extract_if(.., |it| it.asker.contact() == read.asker.contact()).next();
        running.reads.push(read.clone());
        if let Asker::Contact(asked) = read.asker
            && asked.contact == self.local.me
        {
            self.reading.gathering.note_joined(asked.number, self.clock.since(running.began));
        }
        if let Some(Read { asker: Asker::Contact(asked), .. }) = earlier {
            self.decline(asked, &[key], &Own::NeedsRepeat);
        }
        true
    }

    pub(in crate::replica) fn on_snapshot_read(&mut self, outcomes: Vec<(Key, ReadOutcome)>) {
        for (key, outcome) in outcomes {
            let running = self.reading.snapshots.running.remove(&key);
            let Some(Running { reads, starter, is_repeat, command, slot, .. }) = running else { continue };
            self.reading.snapshots.started.entry(starter).and_modify(|count| *count -= 1);
            if !reads.is_empty() && !is_repeat && matches!(outcome, Err(Abandoned::Hangs | Abandoned::Exits))
            {
                let clock = self.clock;
                self.read_quarantines().strike(&Call::of(command.caller, command.split().1), clock);
            }
            if starter.is_some() && outcome.is_ok() {
                self.reading.answered.note(&Call::of(command.caller, command.split().1), self.clock);
            }
            for (outcome, read) in std::iter::repeat_n(outcome, reads.len()).zip(reads) {
                self.end_read(read, key, slot, outcome);
            }
        }
    }

    fn end_read(&mut self, mut read: Read, key: Key, slot: Slot, outcome: ReadOutcome) {
        if let Asker::Client(connection) = &mut read.asker {
            // A repeat may have joined from another connection.
            let Some(current) = self.waiting.connection(&key) else { return };
            *connection = current;
        }
        match outcome {
            Ok(outcome) if !self.is_silent() => {
                self.answer_read(read.asker, key, slot, outcome_of(outcome));
            }
            Err(Abandoned::Hangs | Abandoned::Lingers) => {
                self.fail_read(read.asker, key, slot, fault(Mistake::Hang, &[]));
            }
            Err(Abandoned::Exits) => self.fail_read(read.asker, key, slot, fault(Mistake::Exit, &[])),
            Err(Abandoned::NeedsLog) => self.order_running(key, read),
            Ok(_) | Err(_) => self.ask_to_repeat(read.asker, &[key]),
        }
    }

    /// Handles a round that has waited for a period. Without room, its clients are asked to repeat.
    pub(super) fn hurry_snapshot(&mut self, round: &mut Round) {
        if round.reads.first().is_some_and(|read| !self.reading.snapshots.has_room_for(read)) {
            round.reads.drain(..).for_each(|read| self.ask_to_repeat(read.asker, &keys_of(&read.entry)));
        } else if !round.reads.is_empty() && round.slot > self.system.slot {
            // A view change may have dropped that slot. The ordering also notices a silent primary by this.
            self.ask_for_slot();
        }
    }

    /// Sends the whole request of a read through the log, because its client has signed it as one.
    fn order_running(&mut self, key: Key, read: Read) {
        if let Asker::Contact(asked) = read.asker {
            return self.decline(asked, &[key], &Own::NeedsLog);
        }
        for other in keys_of(&read.entry) {
            let running = self.reading.snapshots.running.entry(other);
            running.and_modify(|running| running.reads.retain(|read| read.asker.contact().is_some()));
        }
        self.order_read(read);
    }

    /// Answers a read that must stay out of the log, even if other signers differ.
    fn fail_read(&mut self, asker: Asker, key: Key, slot: Slot, why: String) {
        if let Asker::Contact(asked) = asker
            && asked.contact == self.local.me
        {
            self.reading.gathering.note_failure(asked.number);
        }
        self.answer_read(asker, key, slot, Outcome::Fault(why));
    }

    /// A release lifts them, and so does an order of the administrator for verbs or timers.
    fn read_quarantines(&mut self) -> &mut Quarantines {
        let current = (self.system.programs.next_number(), self.system.timers.order);
        let Snapshots { quarantines, since, .. } = &mut self.reading.snapshots;
        if std::mem::replace(since, current) != current {
            quarantines.lift();
        }
        quarantines
    }
}
