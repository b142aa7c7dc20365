//! Work for the program as plain data, from its admission until its slot is confirmed.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_exec::host::tentative::ParkedTimer;
use smr_exec::host::timers::TimerChange;
use smr_state::Place;
use smr_wire::web::Visitor;
use smr_wire::{ClientId, Slot, Timestamp};

use super::Callers;
use crate::state::sessions::Key;

/// What a task counts for beside its command. A constant, since all builds must agree on it.
const TASK_BYTES: usize = 128;

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub enum Work {
    Command(Command),
    /// A command that does not run again, with the text of its fault.
    Refused {
        key: Key,
        why: String,
    },
    /// So many due timers start.
    Timers {
        budget: u16,
        parked: Vec<ParkedTimer>,
    },
    /// The migrations of the last release take effect.
    Release,
    /// This migration and all later ones are reversed.
    Reversal(String),
}

/// A command that its session has admitted.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Command {
    pub key: Key,
    /// As the host gets them. The caller of an envelope is not its client.
    pub caller: ClientId,
    pub bytes: Vec<u8>,
    pub deadline: Option<Timestamp>,
    /// Whether its client may only read.
    pub is_reader: bool,
}

/// A culprit that waits on a condition, with the text of its fault.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Stop {
    pub place: Place,
    pub why: String,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Task {
    pub(super) work: Work,
    /// Whether it needs a slot of its own.
    pub(super) is_alone: bool,
    /// Aborts without an observed mistake, of slots that had only this task.
    pub(super) attempts: u8,
    /// The deferrals that have begun since its admission.
    pub(super) deferrals: u8,
}

/// All that a slot starts.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Started {
    /// The agreed time of the slot.
    pub(super) time: Timestamp,
    pub(super) tasks: Vec<Task>,
    pub changes: Vec<TimerChange>,
    pub stops: Vec<Stop>,
}

impl Command {
    pub(super) fn callers(&self) -> Callers {
        Callers::of(self.caller, &self.bytes)
    }

    /// The bytes that the application receives.
    pub(super) fn content(&self) -> &[u8] {
        Visitor::split(self.caller, &self.bytes).1
    }
}

impl Work {
    pub(super) fn bytes(&self) -> usize {
        TASK_BYTES + if let Work::Command(command) = self { command.bytes.len() } else { 0 }
    }

    pub fn is_timers(&self) -> bool {
        matches!(self, Work::Timers { .. })
    }

    pub fn is_migration(&self) -> bool {
        matches!(self, Work::Release | Work::Reversal(_))
    }

    /// Whether it relies on the state that the tasks before it leave. A timer is parked by its index.
    pub(super) fn keeps_its_place(&self) -> bool {
        self.is_migration() || matches!(self, Work::Timers { parked, .. } if !parked.is_empty())
    }

    /// The command of a client that it stands for.
    pub fn key(&self) -> Option<Key> {
        match self {
            Work::Command(Command { key, .. }) | Work::Refused { key, .. } => Some(*key),
            Work::Timers { .. } | Work::Release | Work::Reversal(_) => None,
        }
    }
}

impl Task {
    pub(super) fn new(work: Work) -> Task {
        Task { is_alone: work.is_migration(), work, attempts: 0, deferrals: 0 }
    }

    /// The same work in tasks that run alone, with at most one timer each.
    pub(super) fn isolated(self) -> Vec<Task> {
        let Work::Timers { budget: budget @ 2.., parked } = &self.work else {
            return vec![Task { is_alone: true, ..self }];
        };
        let single = |index: u16| {
            let own = parked.iter().filter(|timer| timer.index == u32::from(index));
            let parked = own.map(|timer| ParkedTimer { index: 0, ..timer.clone() }).collect();
            Task { work: Work::Timers { budget: 1, parked }, is_alone: true, attempts: 0, ..self }
        };
        (0..*budget).map(single).collect()
    }
}

impl Started {
    pub fn works(&self) -> impl Iterator<Item = &Work> {
        self.tasks.iter().map(|task| &task.work)
    }

    pub(super) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.works().filter_map(|work| if let Work::Command(command) = work { Some(command) } else { None })
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty() && self.changes.is_empty() && self.stops.is_empty()
    }

    /// Whether `next` can share the slot. No task joins a change of timers, since it might hang.
    pub(super) fn takes(&self, next: &Task) -> bool {
        self.changes.is_empty()
            && self.tasks.first().is_none_or(|first| !first.is_alone && !next.is_alone)
            && !(next.work.is_timers() && self.works().any(Work::is_timers))
    }

    /// Whether the slot starts several commands or timers.
    pub(super) fn has_several(&self) -> bool {
        self.tasks.len() > 1 || self.works().any(|work| matches!(work, Work::Timers { budget: 2.., .. }))
    }

    /// The index of the task that ran at `place`, if these are the tasks of `slot`.
    pub(super) fn index_of(&self, slot: Slot, place: &Place) -> Option<usize> {
        let works = self.works().enumerate().filter(|_| place.slot == slot);
        let found = match place.path[..] {
            [] => works.filter(|(_, work)| work.key().is_some()).nth(place.position as usize),
            _ => works.into_iter().find(|(_, work)| work.is_timers()),
        };
        found.map(|(index, _)| index)
    }
}
