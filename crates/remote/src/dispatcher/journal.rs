//! What a new process must be told, in this order, to be where the last one was.
//!
//! A turn enters when its step arrives. A lock is granted only after the step that released it has arrived.
//! So the turns, repeated one by one, touch the memory of the process in the order of its locks.

use std::collections::{BTreeMap, VecDeque};

use smr_proto::v1::turn::Turn;
use smr_proto::v1::{Operation, Step};

use super::RunId;

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Record {
    /// The last snapshot of the process's own memory.
    Restore(Vec<u8>),
    /// A turn, and the [`request`] with which the run answered.
    Turn {
        run: RunId,
        turn: Turn,
        request: Option<Operation>,
    },
    Abort(RunId),
}

/// The operation for whose result a run waits after `step`. `None` if the run has ended.
pub(super) fn request(step: &Step) -> Option<&Operation> {
    step.operations.last().filter(|_| step.end.is_none())
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    records: BTreeMap<u64, Record>,
    /// The numbers of each run's records.
    of_run: BTreeMap<RunId, Vec<u64>>,
    /// The records that the current process has not got. Some may be forgotten by now.
    untold: VecDeque<u64>,
    last: u64,
}

impl Journal {
    /// Adds what the current process knows.
    pub(super) fn add(&mut self, record: Record) {
        self.last += 1;
        if let Record::Turn { run, .. } | Record::Abort(run) = &record {
            self.of_run.entry(*run).or_default().push(self.last);
        }
        self.records.insert(self.last, record);
    }

    /// Adds an abort, which the current process has yet to get.
    pub(super) fn abort(&mut self, run: RunId) {
        self.add(Record::Abort(run));
        self.untold.push_back(self.last);
    }

    pub(super) fn forget(&mut self, run: RunId) {
        for number in self.of_run.remove(&run).unwrap_or_default() {
            self.records.remove(&number);
        }
    }

    /// Starts from the first record, for a new process.
    pub(super) fn rewind(&mut self) {
        self.untold = self.records.keys().copied().collect();
    }

    pub(super) fn next_untold(&mut self) -> Option<Record> {
        std::iter::from_fn(|| self.untold.pop_front()).find_map(|number| self.records.get(&number).cloned())
    }
}
