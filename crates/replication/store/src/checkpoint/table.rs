//! The table of a checkpoint: the file and position of every chunk, in order.
//!
//! ```text
//!   0: sheet | 512: part 0, the header | part 1, files and runs
//!   a part: crc (4) | length (4) | number (4) | bytes
//! ```
//!
//! Consecutive chunks of the state are often consecutive in a file too. Such a run takes one entry.

use borsh::{BorshDeserialize, BorshSerialize};

use super::chunk_file::{self, FileRef};
use super::{ChunkPlace, Placer, Standing};
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::{Damage, Fault, OpenError};
use crate::names;
use crate::sheet::{self, SHEET_BYTES, Sheet, SheetFault, VERSION, word};

const PART_HEAD_BYTES: usize = 12;

/// The content of a checkpoint's file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Table {
    pub(super) slot: u64,
    pub(super) header: Vec<u8>,
    /// Number of the chunk file that was verified when this checkpoint was kept; 0 for none.
    pub(super) verified: u64,
    pub(super) files: Vec<FileRef>,
    pub(super) places: Vec<ChunkRef>,
}

/// The place of a chunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct ChunkRef {
    /// Position among the files of the table, from 0.
    pub(super) file: u32,
    /// Position in the index of the file, from 0.
    pub(super) index: u32,
}

/// The header of a table.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct CheckpointSheet {
    owner: [u8; 32],
    slot: u64,
}

impl Sheet for CheckpointSheet {
    const MAGIC: [u8; 8] = *b"smr-chkp";
}

/// The content of part 1.
#[derive(BorshSerialize, BorshDeserialize)]
struct Body {
    verified: u64,
    files: Vec<FileRef>,
    runs: Vec<Run>,
}

/// Chunks that are consecutive in the state and in a file.
#[derive(BorshSerialize, BorshDeserialize)]
struct Run {
    file: u32,
    first: u32,
    count: u32,
}

impl Table {
    /// The whole content of the file.
    pub(super) fn encode(&self, owner: [u8; 32]) -> Vec<u8> {
        let mut runs: Vec<Run> = Vec::new();
        for ChunkRef { file, index } in &self.places {
            match runs.last_mut() {
                Some(run) if run.file == *file && run.first + run.count == *index => run.count += 1,
                _ => runs.push(Run { file: *file, first: *index, count: 1 }),
            }
        }
        let body = Body { verified: self.verified, files: self.files.clone(), runs };
        let mut bytes = sheet::encode(&CheckpointSheet { owner, slot: self.slot });
        self.add_part(&mut bytes, 0, |bytes| bytes.extend_from_slice(&self.header));
        self.add_part(&mut bytes, 1, |bytes| {
            borsh::to_writer(bytes, &body).expect("memory takes every byte");
        });
        bytes
    }

    pub(super) fn found(self, owner: [u8; 32]) -> FoundCheckpoint {
        let Table { slot, header, files, places, .. } = self;
        FoundCheckpoint { slot, header, owner, files, places }
    }

    fn add_part(&self, bytes: &mut Vec<u8>, number: u32, add: impl FnOnce(&mut Vec<u8>)) {
        let at = bytes.len();
        bytes.resize(at + PART_HEAD_BYTES, 0);
        add(bytes);
        let length = bytes.len() - at - PART_HEAD_BYTES;
        let length = u32::try_from(length).expect("the configuration limits parts");
        bytes[at + 4..at + 8].copy_from_slice(&length.to_le_bytes());
        bytes[at + 8..at + 12].copy_from_slice(&number.to_le_bytes());
        let crc = checksum(self.slot, &bytes[at + 4..]);
        bytes[at..at + 4].copy_from_slice(&crc.to_le_bytes());
    }

    /// Reads the table of the checkpoint after `slot`. Damage to it does not prevent the store from opening,
    /// so it is returned as a value.
    pub(super) fn read<D: Disk>(
        disk: &D,
        config: &StoreConfig,
        owner: [u8; 32],
        slot: u64,
    ) -> Result<Result<Table, Damage>, OpenError> {
        let file = names::checkpoint(slot);
        let sheet = match chunk_file::read(disk, &file, 0, SHEET_BYTES) {
            Ok(sheet) => sheet::decode::<CheckpointSheet>(&sheet),
            Err(damage) => return Ok(Err(damage)),
        };
        match sheet {
            Ok(sheet) if sheet.slot == slot && sheet.owner == owner => {}
            Ok(sheet) if sheet.slot == slot => return Err(OpenError::OtherOwner { file }),
            Err(SheetFault::Version(found)) => {
                return Err(OpenError::Version { file, found, ours: VERSION });
            }
            Ok(_) | Err(SheetFault::Destroyed) => return Ok(Err(Damage::new(&file, 0, Fault::Header))),
        }
        Ok(read_parts(disk, config, slot, &file))
    }
}

fn read_parts<D: Disk>(disk: &D, config: &StoreConfig, slot: u64, file: &str) -> Result<Table, Damage> {
    let at = SHEET_BYTES as u64;
    let header = read_part(disk, file, slot, 0, at)?;
    let at = at + (PART_HEAD_BYTES + header.len()) as u64;
    let body = read_part(disk, file, slot, 1, at)?;
    let wrong = || Damage::new(file, at, Fault::Part { part: 1 });
    let Body { verified, files, runs } = Body::try_from_slice(&body).map_err(|_| wrong())?;
    let mut places = Vec::new();
    for run in runs {
        let chunks = files.get(run.file as usize).map_or(0, |file| file.chunks);
        let fits = u64::from(run.first) + u64::from(run.count) <= u64::from(chunks);
        if !fits || places.len() + run.count as usize > config.chunks_max as usize {
            return Err(wrong());
        }
        places.extend((run.first..run.first + run.count).map(|index| ChunkRef { file: run.file, index }));
    }
    Ok(Table { slot, header, verified, files, places })
}

fn read_part<D: Disk>(disk: &D, file: &str, slot: u64, number: u32, at: u64) -> Result<Vec<u8>, Damage> {
    let wrong = || Damage::new(file, at, Fault::Part { part: number });
    let head = chunk_file::read(disk, file, at, PART_HEAD_BYTES)?;
    let head = head.get(..PART_HEAD_BYTES).ok_or_else(wrong)?;
    let length = word(head, 4) as usize;
    let part = chunk_file::read(disk, file, at + PART_HEAD_BYTES as u64, length)?;
    let crc = crc32c::crc32c_append(checksum(slot, &head[4..]), &part);
    if part.len() != length || word(head, 8) != number || word(head, 0) != crc {
        return Err(wrong());
    }
    Ok(part)
}

fn checksum(slot: u64, covered: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&slot.to_le_bytes()), covered)
}

/// A checkpoint whose table is intact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FoundCheckpoint {
    /// The state after this slot.
    pub slot: u64,
    /// The header that was passed to [`super::CheckpointWriter::keep`].
    pub header: Vec<u8>,
    owner: [u8; 32],
    files: Vec<FileRef>,
    places: Vec<ChunkRef>,
}

impl FoundCheckpoint {
    /// Reads and verifies all chunks, in one pass over each file. Returns what `load` makes of each, in the
    /// order of the state.
    ///
    /// # Errors
    /// A file is damaged or cannot be read.
    pub fn read<D: Disk, C>(
        &self,
        disk: &D,
        mut load: impl FnMut(ChunkPlace<'_>, &[u8]) -> C,
    ) -> Result<Vec<C>, Damage> {
        let mut chunks = Vec::from_iter(self.places.iter().map(|_| None));
        for (file, wanted) in self.by_file() {
            let take = |position: usize, place: ChunkPlace<'_>, bytes: &[u8]| {
                chunks[position] = Some(load(place, bytes));
            };
            chunk_file::read_chunks(disk, self.owner, file, &wanted, take)?;
        }
        Ok(chunks.into_iter().map(|chunk| chunk.expect("each is in a file")).collect())
    }

    /// As [`FoundCheckpoint::read`], but keeps no chunk in memory.
    ///
    /// # Errors
    /// The same.
    pub fn verify<D: Disk>(&self, disk: &D) -> Result<(), Damage> {
        self.read(disk, |_, _| ()).map(drop)
    }

    /// Reads only the indexes. It leaves out a file whose index is damaged, which a later checkpoint finds.
    pub(super) fn locate<D: Disk>(&self, disk: &D, mut placer: Placer<'_>) {
        for (file, wanted) in self.by_file() {
            let Ok(entries) = chunk_file::read_index(disk, self.owner, file) else { continue };
            let file = &names::chunk_file(file.number);
            for (index, position) in wanted {
                placer(position, ChunkPlace { file, offset: entries[index].spot.offset });
            }
        }
    }

    /// For each file, its chunks in ascending order: the position in its index, and that in the state.
    fn by_file(&self) -> impl Iterator<Item = (&FileRef, Vec<(usize, usize)>)> {
        let mut wanted = vec![Vec::new(); self.files.len()];
        for (position, place) in self.places.iter().enumerate() {
            wanted[place.file as usize].push((place.index as usize, position));
        }
        wanted.iter_mut().for_each(|chunks| chunks.sort_unstable());
        self.files.iter().zip(wanted)
    }

    /// The summary that a [`super::CheckpointWriter`] needs.
    pub(crate) fn standing(&self) -> Standing {
        Standing { slot: self.slot, files: self.files.iter().map(|file| file.number).collect() }
    }
}

/// Reads the table of the checkpoint after `slot`, and none of its chunks.
pub(crate) fn find<D: Disk>(
    disk: &D,
    config: &StoreConfig,
    owner: [u8; 32],
    slot: u64,
) -> Result<Result<FoundCheckpoint, Damage>, OpenError> {
    Ok(Table::read(disk, config, owner, slot)?.map(|table| table.found(owner)))
}
