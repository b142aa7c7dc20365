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
use super::{Read, Reading, Round, commands_of, keys_of};
use crate::interface::effect::{Effect, ReadSource};
use crate::interface::reads::Asker;
use crate::parts::commands::ending::outcome_of;
use crate::parts::context::Context;
use crate::parts::fallbacks::Answered;
use crate::parts::replies::Replies;
use crate::parts::slots::Slots;
use crate::parts::view::View;
use crate::replies::waiting::ConnectionId;
use crate::state::confirmation::{Callers, Mistake, Quarantines, fault};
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

    /// Whether a read needs no more than a quorum, a new view or the next program.
    pub(super) fn may_await_snapshot(&self, replies: &Replies, view: &View, cx: &Context) -> bool {
        view.has_read_index(cx) && (self.may_read(replies, view, cx) || view.releases.is_switching(cx))
    }

    /// Lets the repeat of a request wait for its reads that are queued or run. Returns whether there is one.
    pub(super) fn joins_earlier(
        &self,
        connection: ConnectionId,
        keys: &[Key],
        accepts: Accepts,
        replies: &mut Replies,
    ) -> bool {
        let Snapshots { queued, running, .. } = &self.snapshots;
        let has_client = |running: &Running| running.reads.iter().any(|read| read.asker.contact().is_none());
        let runs = |key: &&Key| running.get(key).is_some_and(has_client);
        keys.iter().filter(runs).for_each(|key| replies.add_waiting(*key, connection, accepts));
        keys.iter()
            .any(|key| runs(&key) || (queued.contains(key) && replies.connection(key) == Some(connection)))
    }

    /// Whether the reads of a round that has its index can begin.
    pub(super) fn has_snapshot_for(&self, round: &Round, view: &View, cx: &Context) -> bool {
        let index = round.slot;
        let precedes_open = cx.system.confirmation.first_open() == Some(view.slots.executed().next());
        let is_covered = match view.confirming.confirmed_end() {
            Some(_) => index <= view.slots.executed() || (index <= cx.system.slot && precedes_open),
            None => index <= view.slots.executed() && (view.slots.is_at_rest() || !cx.confirms()),
        };
        let has_room = round.reads.first().is_some_and(|read| self.snapshots.has_room_for(read));
        is_covered && has_room && !view.slots.is_draining() && !view.releases.is_switching(cx)
    }

    pub(super) fn read_snapshot(
        &mut self,
        round: &mut Round,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let (slot, mut commands) = (view.slots.executed(), Vec::new());
        for read in self.take_allowed(round, ReadSource::Snapshot, replies, view, cx) {
            if self.snapshots.has_room_for(&read) {
                self.begin_reads(&read, &mut commands, replies, view, cx);
            } else {
                round.reads.push(read);
            }
        }
        let Some((first, _)) = commands.first() else { return };
        let point = ReadPoint {
            slot,
            end: view.confirming.confirmed_end().cloned(),
            time: view.slots.executing(&slot.next()).map_or(cx.system.time, |next| next.agreed_time),
            seed: Digest::of_value("SMRCLOUD-READ-SEED-V1", &(cx.system.history, first)),
        };
        cx.effects.push(Effect::ReadSnapshot { point, commands });
    }

    fn begin_reads(
        &mut self,
        read: &Read,
        commands: &mut Vec<(Key, HostCommand)>,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        let (slot, clock, starter) = (view.slots.executed(), cx.clock, read.asker.contact());
        for (key, command) in
            keys_of(&read.entry).into_iter().zip(Vec::from_iter(commands_of(&read.entry, cx)))
        {
            let command = match command.expect("the request is allowed") {
                Ok(command) => command,
                // In the log, it would take the reads of other users with it.
                Err(denial) => {
                    self.answer_read(read.asker, key, slot, denial, replies, cx);
                    continue;
                }
            };
            if let Some(why) = self.read_quarantines(cx).refusal(command.caller, command.split().1, clock) {
                // The remaining time differs between signers.
                let common = |_| format!("{TRY_LATER}it failed repeatedly, and is in quarantine");
                self.fail_read(read.asker, key, slot, starter.map_or(why, common), replies, cx);
            } else if !self.joins_run(key, &command, read, replies, cx) {
                let Some(earlier) = self.count_run(read, key, cx) else {
                    self.ask_to_repeat(read.asker, &[key], replies, cx);
                    continue;
                };
                let (reads, is_repeat) = (vec![read.clone()], earlier > 0);
                let running =
                    Running { reads, starter, is_repeat, command: command.clone(), slot, began: clock };
                self.snapshots.running.insert(key, running);
                *self.snapshots.started.entry(starter).or_default() += 1;
                commands.push((key, command));
            }
        }
    }

    /// Returns whether a command runs under `key`. A client repeats a long read at other contacts.
    fn joins_run(
        &mut self,
        key: Key,
        command: &HostCommand,
        read: &Read,
        replies: &mut Replies,
        cx: &mut Context,
    ) -> bool {
        let Some(running) = self.snapshots.running.get_mut(&key) else { return false };
        if running.command != *command || running.starter.is_some() != read.asker.contact().is_some() {
            self.ask_to_repeat(read.asker, &[key], replies, cx);
            return true;
        }
        let earlier = running.reads.extract_if(.., |it| it.asker.contact() == read.asker.contact()).next();
        running.reads.push(read.clone());
        if let Asker::Contact(asked) = read.asker
            && asked.contact == cx.local.me
        {
            self.gathering.note_joined(asked.number, cx.clock.since(running.began));
        }
        if let Some(Read { asker: Asker::Contact(asked), .. }) = earlier {
            self.decline(asked, &[key], &Own::NeedsRepeat, cx);
        }
        true
    }

    pub(crate) fn on_snapshot_read(
        &mut self,
        outcomes: Vec<(Key, ReadOutcome)>,
        answered: &mut Answered,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        for (key, outcome) in outcomes {
            let running = self.snapshots.running.remove(&key);
            let Some(Running { reads, starter, is_repeat, command, slot, .. }) = running else { continue };
            self.snapshots.started.entry(starter).and_modify(|count| *count -= 1);
            if !reads.is_empty() && !is_repeat && matches!(outcome, Err(Abandoned::Hangs | Abandoned::Exits))
            {
                let (call, callers) = (
                    Call::of(command.caller, command.split().1),
                    Callers::of(command.caller, &command.command),
                );
                self.read_quarantines(cx).strike(&call, callers, cx.clock);
            } else if outcome.is_ok() && command.split().0.is_none() {
                self.snapshots.quarantines.succeed(command.caller, &command.command, cx.clock);
            }
            if starter.is_some() && outcome.is_ok() {
                answered.note(&Call::of(command.caller, command.split().1), cx.clock);
            }
            for (outcome, read) in std::iter::repeat_n(outcome, reads.len()).zip(reads) {
                self.end_read(read, (key, slot), outcome, replies, view, cx);
            }
        }
    }

    fn end_read(
        &mut self,
        mut read: Read,
        (key, slot): (Key, Slot),
        outcome: ReadOutcome,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        if let Asker::Client(connection) = &mut read.asker {
            // A repeat may have joined from another connection.
            let Some(current) = replies.connection(&key) else { return };
            *connection = current;
        }
        match outcome {
            Ok(outcome) if !view.health.is_silent() => {
                self.answer_read(read.asker, key, slot, outcome_of(outcome), replies, cx);
            }
            Err(Abandoned::Hangs | Abandoned::Lingers) => {
                self.fail_read(read.asker, key, slot, fault(Mistake::Hang, &[]), replies, cx);
            }
            Err(Abandoned::Exits) => {
                self.fail_read(read.asker, key, slot, fault(Mistake::Exit, &[]), replies, cx);
            }
            Err(Abandoned::NeedsLog) => self.order_running(key, read, replies, view, cx),
            Ok(_) | Err(_) => self.ask_to_repeat(read.asker, &[key], replies, cx),
        }
    }

    /// Handles a round that has waited for a period. Without room, its clients are asked to repeat.
    pub(super) fn hurry_snapshot(
        &mut self,
        round: &mut Round,
        replies: &mut Replies,
        view: &View,
        cx: &mut Context,
    ) {
        if round.reads.first().is_some_and(|read| !self.snapshots.has_room_for(read)) {
            round
                .reads
                .drain(..)
                .for_each(|read| self.ask_to_repeat(read.asker, &keys_of(&read.entry), replies, cx));
        } else if !round.reads.is_empty() && round.slot > cx.system.slot {
            // A view change may have dropped that slot. The ordering also notices a silent primary by this.
            view.slots.ask_for_slot(cx);
        }
    }

    /// Sends the whole request of a read through the log, because its client has signed it as one.
    fn order_running(&mut self, key: Key, read: Read, replies: &mut Replies, view: &View, cx: &mut Context) {
        if let Asker::Contact(asked) = read.asker {
            return self.decline(asked, &[key], &Own::NeedsLog, cx);
        }
        for other in keys_of(&read.entry) {
            let running = self.snapshots.running.entry(other);
            running.and_modify(|running| running.reads.retain(|read| read.asker.contact().is_some()));
        }
        self.order_read(read, replies, view, cx);
    }

    /// Answers a read that must stay out of the log, even if other signers differ.
    fn fail_read(
        &mut self,
        asker: Asker,
        key: Key,
        slot: Slot,
        why: String,
        replies: &mut Replies,
        cx: &mut Context,
    ) {
        if let Asker::Contact(asked) = asker
            && asked.contact == cx.local.me
        {
            self.gathering.note_failure(asked.number);
        }
        self.answer_read(asker, key, slot, Outcome::Fault(why), replies, cx);
    }

    /// A release lifts them, and so does an order of the administrator for verbs or timers.
    fn read_quarantines(&mut self, cx: &Context) -> &mut Quarantines {
        let current = (cx.system.programs.next_number(), cx.system.timers.order);
        let Snapshots { quarantines, since, .. } = &mut self.snapshots;
        if std::mem::replace(since, current) != current {
            quarantines.lift();
        }
        quarantines
    }
}

pub(super) fn reads_snapshots(cx: &Context) -> bool {
    cx.confirms() && cx.config.ordered_reads == 0
}

/// Raises a read index to a slot with a recent time, and asks for that slot if none is on its way.
pub(super) fn with_current_time(index: Slot, slots: &Slots, cx: &mut Context) -> Slot {
    with_time_within(TIME_AGE_MS_MAX, index, slots, cx)
}

pub(super) fn with_time_within(age_ms_max: u64, index: Slot, slots: &Slots, cx: &mut Context) -> Slot {
    if index > cx.system.slot || cx.clock.since(cx.system.time) <= age_ms_max {
        return index;
    }
    slots.ask_for_slot(cx);
    cx.system.slot.next()
}
