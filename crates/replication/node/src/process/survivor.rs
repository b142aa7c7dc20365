//! What is left of a stopped replica, for an administrator who continues a service after more than f replicas
//! are lost. Nothing in its directory changes.

use std::path::Path;

use smr_consensus::Written;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_replica::{Genesis, Snapshot};
use smr_store::{FoundCheckpoint, salvage};
use smr_wire::{ReplicaId, Slot};

use crate::store::files::Files;
use crate::store::recovery::{DiskError, owner};
use crate::store::{DAMAGED_DIR, LIFE_FILE, STORE_DIR, is_copy, loading};

/// The readable part of a replica's store.
#[derive(Debug)]
pub struct Survivor {
    files: Files,
    /// Newest first.
    checkpoints: Vec<FoundCheckpoint>,
    /// Everything in the log that can be read, in its order.
    pub records: Vec<Written>,
    /// Reasons why the replica cannot resume from its store.
    pub damages: Vec<String>,
}

impl Survivor {
    /// Reads the store of replica `me` in its directory `dir`.
    ///
    /// # Errors
    /// There is no store, it belongs to another replica, or it cannot be read at all.
    pub fn read(dir: &Path, genesis: &Genesis, me: ReplicaId) -> Result<Survivor, DiskError> {
        let is_begun =
            |store: &Path| std::fs::metadata(store.join(LIFE_FILE)).is_ok_and(|life| life.len() > 0);
        let (first, damaged) = (dir.join(STORE_DIR), dir.join(DAMAGED_DIR));
        // A replica whose store is damaged begins another one, in which it has not voted yet.
        let (store, is_aside) = match is_begun(&first) {
            true => (first, false),
            false if is_begun(&damaged) => (damaged, true),
            false => return Err(DiskError::Gone(first)),
        };
        let files = Files::beside_its_user(&store)?;
        let salvaged = salvage(files.clone(), &owner(genesis, me))?;
        let mut damages: Vec<String> = salvaged.damages.iter().map(ToString::to_string).collect();
        if is_aside {
            damages.push(format!("its store was damaged before, and is kept as {DAMAGED_DIR}"));
        } else if is_copy(dir) == Some(true) {
            damages.push("it was copied or put back from a backup, so later votes may be missing".to_owned());
        }
        let read = |bytes: &Vec<u8>| smr_wire::decode::<Written>(bytes, bytes.len()).ok();
        let records: Vec<Written> = salvaged.records.iter().filter_map(read).collect();
        if let Some(unknown @ 1..) = salvaged.records.len().checked_sub(records.len()) {
            damages.push(format!("{unknown} of its records have a form that this program does not know"));
        }
        Ok(Survivor { files, checkpoints: salvaged.checkpoints, records, damages })
    }

    /// The slots of the intact checkpoints, newest first.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        self.checkpoints.iter().map(|found| Slot(found.slot))
    }

    /// The state after `slot` in its stored format, with its certificate, whose votes the caller checks.
    ///
    /// # Errors
    /// Why there is no such state, in words.
    pub fn state(&self, slot: Slot) -> Result<(CheckpointCertificate, Snapshot), String> {
        let found = self.checkpoints.iter().find(|found| found.slot == slot.0);
        let found = found.ok_or_else(|| format!("there is no checkpoint after slot {slot}"))?;
        let chunks = loading::read_all(&self.files, found).map_err(|damage| damage.to_string())?;
        Snapshot::of_kept(&found.header, &chunks).map_err(|error| error.to_string())
    }
}
