//! Erasure: afterwards, no file has a record or a dead chunk from before a slot.
//!
//! ```text
//!   begin: all files are suspect; used spares are removed
//!   each prune:      a suspect segment is removed, and never becomes a spare
//!   each checkpoint: a suspect file without dead chunks is cleared; some of the others are abandoned
//!   no suspect file is left: names synced --> the empty file erased-SLOT
//! ```
//!
//! Files leave by the usual steps, so the store keeps its checkpoints and their log at all times. A
//! checkpoint rewrites about one file more than usual. After a crash, an erasure begins again.

use std::collections::BTreeSet;

use crate::disk::Disk;
use crate::error::StoreError;
use crate::{names, segment};

/// The progress among the segments, or among the chunk files.
#[derive(Debug, Default)]
pub(crate) struct Erasure {
    slot: u64,
    /// By number.
    pub(crate) suspects: BTreeSet<u64>,
}

impl Erasure {
    pub(crate) fn new(slot: u64, suspects: impl Iterator<Item = u64>) -> Erasure {
        Erasure { slot, suspects: suspects.collect() }
    }

    /// Whether the erasure for `slot` has neither begun nor ended.
    pub(crate) fn lacks<D: Disk>(&self, disk: &D, slot: u64) -> Result<bool, StoreError> {
        Ok(self.slot != slot && !is_complete(disk, slot)?)
    }
}

pub(crate) fn remove_used_spares<D: Disk>(disk: &mut D) -> Result<(), StoreError> {
    remove_all(disk, |name| names::is_spare(name) && name != names::NEW_SPARE)
}

/// Records that no suspect file is left.
pub(crate) fn complete<D: Disk>(disk: &mut D, slot: u64) -> Result<(), StoreError> {
    if is_complete(disk, slot)? {
        return Ok(());
    }
    remove_all(disk, |name| name.starts_with(names::ERASED))?;
    // No removed file may reappear beside the new one.
    segment::sync_directory(disk)?;
    let name = names::erased(slot);
    disk.create(&name, 0).map_err(|e| StoreError::io(&name, "making", e))?;
    segment::sync_directory(disk)
}

fn is_complete<D: Disk>(disk: &D, slot: u64) -> Result<bool, StoreError> {
    let name = names::erased(slot);
    Ok(segment::list(disk)?.iter().any(|file| file.name == name))
}

fn remove_all<D: Disk>(disk: &mut D, is_selected: impl Fn(&str) -> bool) -> Result<(), StoreError> {
    let files = segment::list(disk)?;
    files.iter().filter(|file| is_selected(&file.name)).try_for_each(|file| segment::remove(disk, &file.name))
}
