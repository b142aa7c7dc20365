//! The expected contents of a store after it is opened, computed from the calls and their results.

use std::collections::BTreeMap;
use std::ops::Range;

use smr_store::{Disk, FileEntry, Found};

pub(super) const CHECKPOINTS_KEPT: usize = 2;

/// Maximum number of chunk files for each checkpoint. It is the smallest valid number, so that the store
/// merges files often.
pub(super) const CHUNK_FILES_MAX: usize = 32;

/// Most that a chunk weighs beyond its bytes: an entry in a list, and the list itself.
const LIST_BYTES: usize = 74;

/// Bytes of a file's header.
const SHEET_BYTES: usize = 512;

/// The calls to a store, and the guarantees that follow from their results.
#[derive(Clone, Debug, Default)]
pub(super) struct Expected {
    /// All records in the order of their appending, without those that a prune has removed.
    records: Vec<Record>,
    durable: usize,
    /// Minimum number of records that the disk proves to be durable.
    proven: usize,
    /// Index of the first record that must survive.
    needed_from: usize,
    /// A prune that has not returned.
    pruning: Option<Pruning>,
    /// The checkpoints that may be on the disk, each with header and chunks.
    checkpoints: BTreeMap<u64, (Vec<u8>, Vec<Vec<u8>>)>,
    /// Slots of the checkpoints that the store must keep, ascending.
    kept: Vec<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Record {
    /// `None` for a record of a prune's head.
    slot: Option<u64>,
    bytes: Vec<u8>,
}

#[derive(Clone, Debug)]
struct Pruning {
    slot: u64,
    head: Range<usize>,
    needed_from: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Allowed {
    /// All durable records must exist.
    Nothing,
    /// The last group may be missing, because a flipped bit may have removed the only proof of it.
    TheLastGroup,
}

impl Expected {
    pub(super) fn appended(&mut self, slot: u64, bytes: Vec<u8>) {
        self.records.push(Record { slot: Some(slot), bytes });
    }

    /// Removes the last record, which the store refused.
    pub(super) fn refused(&mut self) {
        self.records.pop();
    }

    /// Marks all records as durable, and returns how many were not before.
    pub(super) fn synced(&mut self) -> u64 {
        let more = self.records.len() - self.durable;
        if more > 0 {
            self.proven = self.durable;
            self.durable = self.records.len();
        }
        more as u64
    }

    /// Marks all records as durable and proven.
    pub(super) fn closed(&mut self) {
        self.synced();
        self.proven = self.durable;
    }

    pub(super) fn prunes(&mut self, slot: u64, head: &[Vec<u8>]) {
        let begin = self.records.len();
        let above = |record: &Record| record.slot.is_some_and(|at| at > slot);
        let needed_from = self.records.iter().position(above).unwrap_or(begin);
        self.records.extend(head.iter().map(|bytes| Record { slot: None, bytes: bytes.clone() }));
        self.pruning = Some(Pruning { slot, head: begin..self.records.len(), needed_from });
    }

    pub(super) fn pruned(&mut self) {
        let pruning = self.pruning.take().expect("a prune has begun");
        self.needed_from = self.needed_from.max(pruning.needed_from);
        self.closed();
    }

    pub(super) fn keeps(&mut self, slot: u64, header: &[u8], chunks: &[Vec<u8>]) {
        self.checkpoints.insert(slot, (header.to_vec(), chunks.to_vec()));
    }

    pub(super) fn kept(&mut self, slot: u64) {
        self.kept.push(slot);
        self.kept.drain(..self.kept.len().saturating_sub(CHECKPOINTS_KEPT));
    }

    /// Checks the size of the chunk files: at most twice the bytes of the kept checkpoints.
    pub(super) fn check_room(&self, files: &[FileEntry]) -> Result<(), String> {
        let files: Vec<&FileEntry> = files.iter().filter(|file| file.name.starts_with("ck-")).collect();
        let bytes: u64 = files.iter().map(|file| file.bytes).sum();
        let of_state = |slot: &u64| -> u64 {
            self.checkpoints[slot].1.iter().map(|chunk| (chunk.len() + LIST_BYTES) as u64).sum()
        };
        let state: u64 = self.kept.iter().map(of_state).sum();
        let bytes_max = 2 * state + (SHEET_BYTES * files.len()) as u64;
        if bytes > bytes_max {
            return Err(format!("{bytes} bytes in {} files for {state} of states", files.len()));
        }
        let files_max = CHECKPOINTS_KEPT * CHUNK_FILES_MAX;
        if files.len() > files_max {
            return Err(format!("{} files of chunks, and there may be {files_max}", files.len()));
        }
        Ok(())
    }

    /// Records the removal of a file. If it was a checkpoint, the store falls back to the previous one.
    pub(super) fn lost(&mut self, file: &str) {
        let Some(slot) = file.strip_prefix("cp-").and_then(|slot| slot.parse().ok()) else { return };
        // An unconfirmed checkpoint may have replaced the oldest one.
        let gone = if self.kept.contains(&slot) { Some(slot) } else { self.kept.first().copied() };
        self.kept.retain(|kept| Some(*kept) != gone);
    }

    /// Compares the contents of an opened store, and adopts them for the next calls.
    pub(super) fn check<D: Disk>(&mut self, found: &Found, disk: &D, allowed: Allowed) -> Result<(), String> {
        if !found.lost.is_empty() {
            self.drop_replaced(found);
        }
        let durable = match allowed {
            Allowed::Nothing => self.durable,
            Allowed::TheLastGroup => self.proven,
        };
        let begin = self.place_of(found, durable)?;
        let end = begin + found.records.len();
        for (place, bytes) in found.records.iter().enumerate() {
            if self.records[begin + place].bytes != *bytes {
                return Err(format!("record {place} of those found is not what was appended there"));
            }
        }
        let mut needed_from = self.needed_from;
        if let Some(Pruning { head, needed_from: then, .. }) = &self.pruning {
            if end >= head.end {
                needed_from = needed_from.max(*then);
            } else if end > head.start {
                return Err(format!("{} of {} records of a head", end - head.start, head.len()));
            }
        }
        if end < durable {
            return Err(format!("{} records that were durable are missing at the end", durable - end));
        }
        if begin > needed_from && needed_from < durable.max(end) {
            return Err(format!(
                "{} records that are needed are missing at the beginning",
                begin - needed_from
            ));
        }
        self.check_checkpoints(found, disk)?;
        self.records.truncate(end);
        self.records.drain(..begin);
        self.pruning = None;
        (self.durable, self.proven) = (self.records.len(), self.records.len());
        self.needed_from = needed_from.saturating_sub(begin);
        Ok(())
    }

    /// After reported damage, the log may lack records that every checkpoint found replaces.
    fn drop_replaced(&mut self, found: &Found) {
        let oldest = found.checkpoints.last().map_or(0, |checkpoint| checkpoint.slot);
        self.kept.retain(|slot| *slot >= found.pruned);
        let is_gone = |record: &Record| {
            record.slot.is_some_and(|slot| (1..=oldest).contains(&slot))
                && !found.records.contains(&record.bytes)
        };
        while let Some(gone) = self.records.iter().position(is_gone) {
            self.records.remove(gone);
            let pruning = self
                .pruning
                .iter_mut()
                .flat_map(|it| [&mut it.head.start, &mut it.head.end, &mut it.needed_from]);
            for index in pruning.chain([&mut self.durable, &mut self.proven, &mut self.needed_from]) {
                *index -= usize::from(*index > gone);
            }
        }
    }

    /// The index of the first record found. Records are unique, so its bytes determine the index.
    fn place_of(&self, found: &Found, durable: usize) -> Result<usize, String> {
        let Some(first) = found.records.first() else {
            // An empty log is correct only if a prune, possibly an unfinished one, has removed all durable
            // records.
            let not_yet = durable <= self.needed_from;
            let pruning = self.pruning.as_ref().filter(|pruning| !not_yet && found.pruned >= pruning.slot);
            return Ok(pruning.map_or(durable, |pruning| pruning.head.end));
        };
        let begin = self.records.iter().position(|record| record.bytes == *first);
        let begin = begin.ok_or("the first record that was found was never appended, or was cut before")?;
        if begin + found.records.len() > self.records.len() {
            return Err("more records than were appended".to_string());
        }
        Ok(begin)
    }

    fn check_checkpoints<D: Disk>(&mut self, found: &Found, disk: &D) -> Result<(), String> {
        let mut slots = Vec::new();
        for checkpoint in &found.checkpoints {
            let slot = checkpoint.slot;
            let chunks = checkpoint.read(disk, <[u8]>::to_vec).map_err(|damage| damage.to_string())?;
            if slots.is_empty() && chunks != found.chunks {
                return Err(format!("the store opened with other chunks than those of slot {slot}"));
            }
            if self.checkpoints.get(&slot) != Some(&(checkpoint.header.clone(), chunks)) {
                return Err(format!("the checkpoint of slot {slot} is not what was kept"));
            }
            slots.push(slot);
        }
        if !slots.is_sorted_by(|newer, older| newer > older) {
            return Err(format!("checkpoints in the order {slots:?}"));
        }
        let skipped = found.skipped.len();
        let newest = self.kept.last().filter(|_| skipped == 0);
        // An unconfirmed newer checkpoint may have replaced the newest one.
        if newest.is_some_and(|newest| slots.first().is_none_or(|found| found < newest)) {
            return Err(format!("the checkpoints {:?} were kept, and {slots:?} are found", self.kept));
        }
        let all = slots.len() + skipped;
        if all < self.kept.len() || (skipped > 0 && slots.is_empty() && found.pruned > 0) {
            return Err(format!("of {} checkpoints {} are found", self.kept.len(), slots.len()));
        }
        // Skipped checkpoints no longer exist. An unfinished checkpoint that survived a crash counts as kept.
        slots.truncate(CHECKPOINTS_KEPT);
        slots.reverse();
        self.kept = slots;
        Ok(())
    }
}
