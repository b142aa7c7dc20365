//! What a new process must receive, in this order, to be where the last one was.
//!
//! A turn enters when its step arrives. A lock is granted only after the step that released it has arrived.
//! So the turns, repeated one by one, touch the memory of the process in the order of its locks.

use std::collections::{BTreeMap, VecDeque};

use smr_proto::v1::operation::Operation::Wait;
use smr_proto::v1::step::End;
use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Operation, Step};

use super::RunId;

#[derive(Clone, PartialEq, Debug)]
#[expect(clippy::large_enum_variant, reason = "all records but one are turns")]
pub(super) enum Record {
    /// The last snapshot of the process's own memory.
    Restore(Vec<u8>),
    Turn {
        run: RunId,
        turn: Turn,
        then: Then,
    },
}

/// How a run answered a turn. It must do so again in a new process.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Then {
    Asks(Operation),
    Replies,
    Fails,
}

impl Then {
    pub(super) fn of(step: &Step) -> Then {
        match (&step.end, step.operations.last()) {
            (None, Some(operation)) => Then::Asks(operation.clone()),
            (Some(End::Reply(_) | End::Text(_) | End::Data(_) | End::Result(_) | End::Converted(_)), _) => {
                Then::Replies
            }
            _ => Then::Fails,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    records: BTreeMap<u64, Record>,
    /// The numbers of each run's records.
    of_run: BTreeMap<RunId, Vec<u64>>,
    /// The records that the current process has not got. Some may be forgotten by now.
    unsent: VecDeque<u64>,
    last: u64,
}

impl Journal {
    /// Adds what the current process knows.
    pub(super) fn add(&mut self, record: Record) {
        self.last += 1;
        if let Record::Turn { run, .. } = &record {
            self.of_run.entry(*run).or_default().push(self.last);
        }
        self.records.insert(self.last, record);
    }

    /// Whether the current process has started the run.
    pub(super) fn has_sent(&self, run: RunId) -> bool {
        let first = self.of_run.get(&run).and_then(|numbers| numbers.first());
        first.is_some_and(|first| self.unsent.front().is_none_or(|unsent| first < unsent))
    }

    /// Whether the run has last asked to wait on a condition.
    pub(super) fn waits(&self, run: RunId) -> bool {
        let last = self.of_run.get(&run).and_then(|numbers| self.records.get(numbers.last()?));
        let Some(Record::Turn { then: Then::Asks(asked), .. }) = last else { return false };
        matches!(asked.operation, Some(Wait(_)))
    }

    pub(super) fn forget(&mut self, run: RunId) {
        for number in self.of_run.remove(&run).unwrap_or_default() {
            self.records.remove(&number);
        }
    }

    /// Starts from the first record, for a new process.
    pub(super) fn rewind(&mut self) {
        self.unsent = self.records.keys().copied().collect();
    }

    pub(super) fn next_unsent(&mut self) -> Option<Record> {
        std::iter::from_fn(|| self.unsent.pop_front()).find_map(|number| self.records.get(&number).cloned())
    }
}
