//! A segment, a file of the log. It starts as a file of zeros or a reused one, gets its header, is synced,
//! and then gets its name. After that only its records and its seal are written.
//!
//! ```text
//!   0: header | 512: seal, once another segment follows | 4096: records ... | room for a marker
//! ```

use borsh::{BorshDeserialize, BorshSerialize};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::names;
use crate::record::{HEAD_BYTES, RECORDS_AT, Seed};
use crate::sheet::{self, Sheet};

/// Offset of the seal.
pub(crate) const SEAL_AT: usize = 512;

const BLOCK_BYTES: u64 = 4096;

/// The header of a segment.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Header {
    pub(crate) owner: [u8; 32],
    /// Never reused.
    pub(crate) number: u64,
    /// This segment replaces all segments from this one on.
    pub(crate) covers_from: u64,
    /// The log begins with the segment that covers this one.
    pub(crate) oldest: u64,
    /// Sequence of its first record.
    pub(crate) first: u64,
    /// All records up to this sequence were durable when the segment got its name.
    pub(crate) settled: u64,
    /// Records up to this slot were removed from the log.
    pub(crate) pruned: u64,
    /// [`StoreConfig::salt`] when the segment was made.
    pub(crate) salt: u64,
    /// Length of the file.
    pub(crate) bytes: u64,
}

impl Header {
    pub(crate) fn seed(&self) -> Seed {
        Seed::new(self.number, self.salt)
    }
}

impl Sheet for Header {
    const MAGIC: [u8; 8] = *b"smr-log\0";
}

/// Marks that another segment follows. Without it, a log that lost its last segment
/// would look like a shorter one.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Seal {
    /// Number of the segment that contains the seal.
    pub(crate) number: u64,
}

impl Sheet for Seal {
    const MAGIC: [u8; 8] = *b"smr-seal";
}

/// Names the owner of the directory, and proves that it contains a log.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Owner {
    pub(crate) owner: [u8; 32],
}

impl Sheet for Owner {
    const MAGIC: [u8; 8] = *b"smr-owns";
}

/// Makes the segment that `header` describes, with `records` in it. It is durable under its name when this
/// returns. The returned header has the length of the file.
pub(crate) fn make<D: Disk>(
    disk: &mut D,
    config: &StoreConfig,
    header: &Header,
    records: &[u8],
) -> Result<Header, StoreError> {
    let needed = ((RECORDS_AT + records.len() + HEAD_BYTES) as u64).next_multiple_of(BLOCK_BYTES);
    let header = Header { bytes: needed.max(config.segment_bytes), ..header.clone() };
    let name = names::segment(header.number);
    let spare = find_spare(disk, header.bytes)?;
    let made = spare.unwrap_or_else(|| names::temporary(&name));
    if made.starts_with(names::TEMPORARY) {
        disk.create(&made, header.bytes).map_err(|e| StoreError::io(&made, "making", e))?;
    }
    // Zeros up to the first record overwrite the seal from an earlier use of the file.
    let mut bytes = sheet::encode(&header);
    bytes.resize(RECORDS_AT, 0);
    bytes.extend_from_slice(records);
    disk.write(&made, 0, &bytes).map_err(|e| StoreError::io(&made, "writing", e))?;
    publish(disk, &made, &name)?;
    Ok(header)
}

/// Syncs a finished file and gives it its final name.
pub(crate) fn publish<D: Disk>(disk: &mut D, made: &str, name: &str) -> Result<(), StoreError> {
    disk.sync(made).map_err(|e| StoreError::io(made, "syncing", e))?;
    disk.rename(made, name).map_err(|e| StoreError::io(name, "naming", e))?;
    sync_directory(disk)
}

/// Marks durably that another segment follows `number`.
pub(crate) fn seal<D: Disk>(disk: &mut D, number: u64) -> Result<(), StoreError> {
    let name = names::segment(number);
    let bytes = sheet::encode(&Seal { number });
    disk.write(&name, SEAL_AT as u64, &bytes).map_err(|e| StoreError::io(&name, "sealing", e))?;
    disk.sync(&name).map_err(|e| StoreError::io(&name, "syncing", e))
}

/// Turns unused segments into spares, up to the limit, and removes the others.
pub(crate) fn recycle<D: Disk>(disk: &mut D, config: &StoreConfig, old: &[u64]) -> Result<(), StoreError> {
    if old.is_empty() {
        return Ok(());
    }
    let files = list(disk)?;
    let mut spares = files.iter().filter(|file| names::is_spare(&file.name)).count();
    for number in old {
        let name = names::segment(*number);
        let fits = files.iter().any(|file| file.name == name && file.bytes == config.segment_bytes);
        if fits && spares < config.spares_max {
            disk.rename(&name, &names::spare(*number)).map_err(|e| StoreError::io(&name, "naming", e))?;
            spares += 1;
        } else {
            remove(disk, &name)?;
        }
    }
    // Before a spare is written: after a crash it must not have its old name with another header.
    sync_directory(disk)
}

/// Makes a spare segment of zeros, unless there is one. Returns whether it did. This takes long, so it is
/// called on a thread other than that of the log, with a second handle to the disk.
///
/// # Errors
/// The disk fails. No data is lost then.
pub fn make_spare<D: Disk>(disk: &mut D, config: &StoreConfig) -> Result<bool, StoreError> {
    if find_spare(disk, config.segment_bytes)?.is_some() || config.spares_max == 0 {
        return Ok(false);
    }
    let made = names::temporary(names::NEW_SPARE);
    let filled = fill(disk, &made, config.segment_bytes);
    if filled.is_err() {
        // The incomplete file takes space that the log may need.
        let _ = disk.remove(&made);
    }
    filled.map(|()| true)
}

fn fill<D: Disk>(disk: &mut D, made: &str, bytes: u64) -> Result<(), StoreError> {
    disk.create(made, bytes).map_err(|e| StoreError::io(made, "making", e))?;
    disk.sync(made).map_err(|e| StoreError::io(made, "syncing", e))?;
    disk.rename(made, names::NEW_SPARE).map_err(|e| StoreError::io(made, "naming", e))
}

pub(crate) fn list<D: Disk>(disk: &D) -> Result<Vec<crate::FileEntry>, StoreError> {
    disk.list().map_err(|e| StoreError::io("the directory", "listing", e))
}

pub(crate) fn remove<D: Disk>(disk: &mut D, name: &str) -> Result<(), StoreError> {
    disk.remove(name).map_err(|e| StoreError::io(name, "removing", e))
}

pub(crate) fn sync_directory<D: Disk>(disk: &mut D) -> Result<(), StoreError> {
    disk.sync_directory().map_err(|e| StoreError::io("the directory", "syncing", e))
}

fn find_spare<D: Disk>(disk: &D, bytes: u64) -> Result<Option<String>, StoreError> {
    let files = list(disk)?;
    Ok(files
        .into_iter()
        .find(|file| names::is_spare(&file.name) && file.bytes == bytes)
        .map(|file| file.name))
}
