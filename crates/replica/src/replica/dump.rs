//! The state and the log of a replica in memory, in the form of a store. A rescue reads them like a disk.

use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::record::Results;
use smr_consensus::{Protocol, Record, Written};
use smr_wire::Slot;

use super::Replica;
use crate::state::snapshot::Snapshot;

/// It has no votes, so no replica may resume from it.
#[derive(Debug)]
pub struct Dump {
    pub checkpoint: Option<(CheckpointCertificate, Arc<Snapshot>)>,
    pub records: Vec<Written>,
}

impl Replica {
    /// The newest certified state, and the decisions above it. `None` if this replica has neither, or if no
    /// certificate covers the state below its decisions.
    pub fn dump(&self) -> Option<Dump> {
        let checkpoint = self.checkpoints.offer(Slot(0), None);
        let slots = self.admitted.iter().chain(&self.decided);
        let mut records: Vec<Record> =
            slots.filter_map(|(slot, batch)| self.engine.decision(*slot, batch.clone())).collect();
        if self.is_converted() || (checkpoint.is_none() && records.is_empty()) {
            return None;
        }
        // Clients may have answers up to this slot, so the rescue must leave out no command there.
        let answered = Results { slot: self.executed, history: 0, program: 0, commands: Vec::new() };
        records.push(Record::Executed(answered));
        Some(Dump { checkpoint, records: records.into_iter().map(|record| self.written(record)).collect() })
    }
}
