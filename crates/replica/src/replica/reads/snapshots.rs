//! Runs reads on the state after the last confirmed slot, while later slots execute.
//!
//! No client sees a command before the log has decided its confirmation, so the read index covers that
//! entry. A read thus waits until its index is admitted, and the slots that are confirmed by then have ended.
//! It does not wait for an open slot: it takes its place before that slot, and has its time.
//!
//! A read that hangs or ends its process fails here. In the log it would hold up all other commands.
//! Any read may be such a one. So it also stays out of the log if its quorum or its slot is late.

use std::collections::{BTreeMap, BTreeSet};

use smr_app::HostCommand;
use smr_app::host::snapshot_reads::{Abandoned, ReadOutcome, ReadPoint};
use smr_app::host::tentative::Call;
use smr_consensus::Entry;
use smr_crypto::Digest;
use smr_wire::{Outcome, Slot};

use super::{Read, Reading, Round, keys_of};
use crate::interface::effect::{Effect, ReadSource};
use crate::replica::Replica;
use crate::replica::execution::outcome_of;
use crate::replies::waiting::ConnectionId;
use crate::state::confirmation::{Mistake, Quarantines, fault};
use crate::state::sessions::Key;

/// Most age of the agreed time when a read begins, in ms. On an idle service nothing would expire otherwise.
const TIME_AGE_MS_MAX: u64 = 100;

/// Number of running reads from which further ones wait. Each keeps the pages of its snapshot.
const RUNNING_MAX: usize = 256;

#[derive(Clone, Debug, Default)]
pub(super) struct Snapshots {
    /// The reads that have waited for their index or for room in this period.
    queued: BTreeSet<Key>,
    running: BTreeMap<Key, Running>,
    /// Of this replica alone.
    quarantines: Quarantines,
    /// The numbers of the release and of the administrator's order under which they began.
    since: (u32, u32),
}

#[derive(Clone, Debug)]
struct Running {
    /// Its request, unless that has gone to the log.
    entry: Option<Entry>,
    command: HostCommand,
    slot: Slot,
}

impl Snapshots {
    pub(super) fn note_queued(&mut self, read: &Read) {
        if read.source == ReadSource::Snapshot {
            self.queued.extend(keys_of(&read.entry));
        }
    }
}

impl Reading {
    pub(super) fn count_queued(&mut self) {
        self.snapshots.queued.clear();
        let reads = self.rounds.iter().flat_map(|round| &round.reads).chain(&self.next);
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
    pub(super) fn joins_earlier(&mut self, connection: ConnectionId, keys: &[Key]) -> bool {
        let Snapshots { queued, running, .. } = &self.reading.snapshots;
        let runs = |key: &&Key| running.get(key).is_some_and(|read| read.entry.is_some());
        keys.iter().filter(runs).for_each(|key| self.waiting.add(*key, connection));
        keys.iter().any(|key| {
            runs(&key) || (queued.contains(key) && self.waiting.connection(key) == Some(connection))
        })
    }

    /// Raises a read index to a slot with a recent time, and asks for that slot if none is on its way.
    pub(super) fn with_current_time(&mut self, index: Slot) -> Slot {
        if index > self.system.slot || self.clock.since(self.system.time) <= TIME_AGE_MS_MAX {
            return index;
        }
        self.ask_for_slot();
        self.system.slot.next()
    }

    /// Whether reads with this index can begin.
    pub(super) fn has_snapshot_for(&self, index: Slot) -> bool {
        let precedes_open = self.system.confirmation.first_open() == Some(self.executed.next());
        let is_covered = match self.confirming.confirmed_end() {
            Some(_) => index <= self.executed || (index <= self.system.slot && precedes_open),
            None => index <= self.executed && (self.executing.is_empty() || !self.confirms()),
        };
        let has_room = self.reading.snapshots.running.len() < RUNNING_MAX;
        is_covered && has_room && self.draining.is_none() && !self.is_switching()
    }

    pub(super) fn read_snapshot(&mut self, round: &mut Round) {
        let (slot, mut commands) = (self.executed, Vec::new());
        for read in self.take_allowed(round, ReadSource::Snapshot) {
            if self.reading.snapshots.running.len() < RUNNING_MAX {
                self.begin_reads(&read.entry, &mut commands);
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
            behaviour: self.system.version.behaviour(),
        };
        self.effects.push(Effect::ReadSnapshot { point, commands });
    }

    fn begin_reads(&mut self, entry: &Entry, commands: &mut Vec<(Key, HostCommand)>) {
        let (slot, clock) = (self.executed, self.clock);
        for (key, read) in keys_of(entry).into_iter().zip(Vec::from_iter(self.commands_of(entry))) {
            let command = match read.expect("the request is allowed") {
                Ok(command) => command,
                // In the log, it would take the reads of other users with it.
                Err(denial) => {
                    self.answer_read(key, slot, denial);
                    continue;
                }
            };
            if let Some(why) = self.read_quarantines().refusal(command.caller, command.split().1, clock) {
                self.answer_read(key, slot, Outcome::Fault(why));
            } else if let Some(running) = self.reading.snapshots.running.get_mut(&key) {
                running.entry = Some(entry.clone());
            } else {
                let running = Running { entry: Some(entry.clone()), command: command.clone(), slot };
                self.reading.snapshots.running.insert(key, running);
                commands.push((key, command));
            }
        }
    }

    pub(in crate::replica) fn on_snapshot_read(&mut self, outcomes: Vec<(Key, ReadOutcome)>) {
        for (key, outcome) in outcomes {
            let running = self.reading.snapshots.running.remove(&key);
            let Some(Running { entry: Some(entry), command, slot }) = running else { continue };
            let outcome = match outcome {
                Ok(outcome) if !self.is_silent() => outcome_of(outcome, self.system.version),
                Err(Abandoned::Hangs) => self.condemn_read(&command, Mistake::Hang),
                Err(Abandoned::Lingers) => Outcome::Fault(fault(Mistake::Hang, &[])),
                Err(Abandoned::Exits) => self.condemn_read(&command, Mistake::Exit),
                Err(Abandoned::NeedsLog) => {
                    self.order_running(key, entry);
                    continue;
                }
                Ok(_) | Err(_) => {
                    self.waiting.connection(&key).into_iter().for_each(|it| self.ask_to_repeat(it, &[key]));
                    continue;
                }
            };
            self.answer_read(key, slot, outcome);
        }
    }

    /// Handles a round that has waited for a period. Without room, its clients are asked to repeat.
    pub(super) fn hurry_snapshot(&mut self, round: &mut Round) {
        if self.reading.snapshots.running.len() >= RUNNING_MAX {
            round.reads.drain(..).for_each(|read| self.ask_to_repeat(read.connection, &keys_of(&read.entry)));
        } else if !round.reads.is_empty() && round.slot > self.system.slot {
            // A view change may have dropped that slot. The ordering also notices a silent primary by this.
            self.ask_for_slot();
        }
    }

    /// Sends the whole request of a read through the log, because its client has signed it as one.
    fn order_running(&mut self, key: Key, entry: Entry) {
        let Some(connection) = self.waiting.connection(&key) else { return };
        for other in keys_of(&entry) {
            self.reading.snapshots.running.entry(other).and_modify(|running| running.entry = None);
        }
        self.order_read(Read { connection, entry, source: ReadSource::Snapshot });
    }

    fn condemn_read(&mut self, read: &HostCommand, mistake: Mistake) -> Outcome {
        let clock = self.clock;
        self.read_quarantines().strike(&Call::of(read.caller, read.split().1), clock);
        Outcome::Fault(fault(mistake, &[]))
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
