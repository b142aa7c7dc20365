//! The record of a zone's supervisor. It stores only what keeps a process from being readmitted twice.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use smr_machines::Handle;
use smr_machines::process::no_process;
use smr_node::Public;
use smr_os::files::{FileError, Secrecy, read_json, write_atomically};
use smr_plan::Blueprint;
use smr_records::record::{Record, ReplicaRecord};
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::ServiceError;
use smr_wire::{ReplicaId, ServiceId};

const BYTES_MAX: usize = 1 << 20;

/// The last incarnation of a replica that the administrator or this zone admitted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Known {
    pub(super) public: Public,
    /// The process that has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) process: Option<Handle>,
}

pub(super) struct ZoneRecord {
    path: PathBuf,
    known: RefCell<BTreeMap<ReplicaId, Known>>,
    record: RefCell<Record>,
}

impl ZoneRecord {
    /// Reads the file at `path`. `granted` has the replicas of the zone, as the administrator knew them.
    pub(super) fn open(
        path: PathBuf,
        service: ServiceId,
        blueprint: Blueprint,
        mut granted: BTreeMap<ReplicaId, Known>,
    ) -> Result<ZoneRecord, FileError> {
        let stored: BTreeMap<ReplicaId, Known> = read_json(&path, BYTES_MAX)?.unwrap_or_default();
        granted.iter_mut().for_each(|(replica, known)| *known = stored.get(replica).unwrap_or(known).clone());
        let replica = |replica| {
            let known = granted.get(&ReplicaId(replica));
            let process = known.and_then(|known| known.process.clone()).unwrap_or_else(no_process);
            ReplicaRecord { public: known.map(|known| known.public.clone()), ..ReplicaRecord::new(process) }
        };
        let replicas = (0..blueprint.replicas).map(replica).collect();
        let record = Record { service: Some(service), replicas, ..Record::new(blueprint) };
        Ok(ZoneRecord { path, known: granted.into(), record: record.into() })
    }
}

impl RecordStore for ZoneRecord {
    fn record(&self) -> Result<Option<Record>, ServiceError> {
        Ok(Some(self.record.borrow().clone()))
    }

    fn keep(&self, record: &Record) -> Result<(), ServiceError> {
        let mut known = self.known.borrow().clone();
        for (replica, kept) in
            record.replica_ids().zip(&record.replicas).filter(|(_, kept)| kept.readmitted.is_some())
        {
            known.extend(
                kept.public
                    .clone()
                    .map(|public| (replica, Known { public, process: Some(kept.handle.clone()) })),
            );
        }
        if known != *self.known.borrow() {
            let json = serde_json::to_vec(&known).expect("plain data with text keys");
            write_atomically(&self.path, &json, Secrecy::Secret)?;
        }
        self.known.replace(known);
        self.record.replace(record.clone());
        Ok(())
    }

    /// A zone has one supervisor, which locks its directory.
    fn lock(&self) -> Result<Lock, ServiceError> {
        Ok(Box::new(()))
    }
}

#[cfg(test)]
mod tests;
