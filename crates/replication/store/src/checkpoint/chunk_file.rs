//! A chunk file is written once, and changed only by a repair. It has chunks and their [lists](super::list).
//!
//! ```text
//!   0: sheet | 512: chunk chunk ... list | chunk ... list | ...
//! ```
//!
//! Each checksum starts with the number of the file and the offset. So bytes of another place do not pass.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::disk::Disk;
use crate::error::{Damage, Fault, StoreError};
use crate::names;
use crate::sheet::{self, SHEET_BYTES, Sheet};

/// A file is synced each time so many bytes were written. A single sync of a whole file would delay those of
/// the log on the same disk.
const SYNC_EVERY_BYTES: u64 = 4 << 20;

/// Bytes per read or write, unless a single chunk is larger. A block stays in the processor's cache while its
/// chunks are verified and copied.
pub(super) const BLOCK_BYTES: usize = 256 << 10;

/// A table's reference to a chunk file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct FileRef {
    pub(super) number: u64,
    pub(super) length: u64,
    /// The [weight](Spot::weight) of all that it has.
    pub(super) weight: u64,
    /// That of the part which the checkpoint needs.
    pub(super) live: u64,
}

/// The place of a chunk or of a list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Spot {
    /// Its number.
    pub file: u64,
    pub offset: u64,
    pub bytes: u32,
    crc: u32,
}

impl Spot {
    pub(super) fn file_name(&self) -> String {
        names::chunk_file(self.file)
    }

    /// One more than its bytes, so that an empty chunk keeps its file too.
    pub(super) fn weight(&self) -> u64 {
        u64::from(self.bytes) + 1
    }

    fn end(&self) -> u64 {
        self.offset + u64::from(self.bytes)
    }

    pub(super) fn verified<'a>(&self, bytes: &'a [u8]) -> Result<&'a [u8], Damage> {
        let is_right =
            bytes.len() == self.bytes as usize && self.crc == checksum(self.file, self.offset, bytes);
        is_right.then_some(bytes).ok_or_else(|| self.damage())
    }

    pub(super) fn damage(&self) -> Damage {
        Damage::new(&self.file_name(), self.offset, Fault::Chunk)
    }
}

/// The header of a chunk file.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
struct ChunkSheet {
    owner: [u8; 32],
    number: u64,
}

impl Sheet for ChunkSheet {
    const MAGIC: [u8; 8] = *b"smr-chnk";
}

pub(super) fn checksum(number: u64, place: u64, bytes: &[u8]) -> u32 {
    let of_place = crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), &place.to_le_bytes());
    crc32c::crc32c_append(of_place, bytes)
}

/// Writes a chunk file under a temporary name.
#[derive(Debug)]
pub(super) struct ChunkFileWriter {
    number: u64,
    made: String,
    weight: u64,
    /// Bytes that are not written yet. They belong at `written`.
    buffer: Vec<u8>,
    written: u64,
    synced: u64,
}

impl ChunkFileWriter {
    pub(super) fn begin<D: Disk>(
        disk: &mut D,
        owner: [u8; 32],
        number: u64,
    ) -> Result<ChunkFileWriter, StoreError> {
        let made = names::temporary(&names::chunk_file(number));
        disk.create(&made, 0).map_err(|e| StoreError::io(&made, "making", e))?;
        let buffer = sheet::encode(&ChunkSheet { owner, number });
        Ok(ChunkFileWriter { number, made, weight: 0, buffer, written: 0, synced: 0 })
    }

    pub(super) fn weight(&self) -> u64 {
        self.weight
    }

    /// Appends a chunk or a list.
    pub(super) fn add<D: Disk>(&mut self, disk: &mut D, chunk: &[u8]) -> Result<Spot, StoreError> {
        let (file, offset) = (self.number, self.written + self.buffer.len() as u64);
        let bytes = u32::try_from(chunk.len()).expect("the configuration limits chunks to 1 GiB");
        let spot = Spot { file, offset, bytes, crc: checksum(file, offset, chunk) };
        self.weight += spot.weight();
        if self.buffer.len() + chunk.len() > BLOCK_BYTES {
            self.write_buffer(disk)?;
        }
        if chunk.len() > BLOCK_BYTES {
            self.write(disk, chunk)?;
        } else {
            self.buffer.extend_from_slice(chunk);
        }
        Ok(spot)
    }

    /// Syncs the file, which keeps its temporary name.
    pub(super) fn finish<D: Disk>(mut self, disk: &mut D) -> Result<FileRef, StoreError> {
        self.write_buffer(disk)?;
        self.sync(disk)?;
        Ok(FileRef { number: self.number, length: self.written, weight: self.weight, live: self.weight })
    }

    fn write_buffer<D: Disk>(&mut self, disk: &mut D) -> Result<(), StoreError> {
        let mut buffer = std::mem::take(&mut self.buffer);
        self.write(disk, &buffer)?;
        buffer.clear();
        self.buffer = buffer;
        Ok(())
    }

    fn write<D: Disk>(&mut self, disk: &mut D, bytes: &[u8]) -> Result<(), StoreError> {
        if bytes.is_empty() {
            return Ok(());
        }
        disk.write(&self.made, self.written, bytes).map_err(|e| StoreError::io(&self.made, "writing", e))?;
        self.written += bytes.len() as u64;
        if self.written - self.synced >= SYNC_EVERY_BYTES {
            self.sync(disk)?;
        }
        Ok(())
    }

    fn sync<D: Disk>(&mut self, disk: &mut D) -> Result<(), StoreError> {
        self.synced = self.written;
        disk.sync(&self.made).map_err(|e| StoreError::io(&self.made, "syncing", e))
    }
}

/// Checks the header of the file with this number, and returns its name.
pub(super) fn check_sheet<D: Disk>(disk: &D, owner: [u8; 32], number: u64) -> Result<String, Damage> {
    let name = names::chunk_file(number);
    let sheet = sheet::decode::<ChunkSheet>(&read(disk, &name, 0, SHEET_BYTES)?);
    if sheet == Ok(ChunkSheet { owner, number }) {
        Ok(name)
    } else {
        Err(Damage::new(&name, 0, Fault::Header))
    }
}

/// Checks the header of a file, and that its end is there.
pub(super) fn check<D: Disk>(disk: &D, owner: [u8; 32], file: &FileRef) -> Result<(), Damage> {
    let (name, last) = (check_sheet(disk, owner, file.number)?, file.length.saturating_sub(1));
    if read(disk, &name, last, 1)?.is_empty() { Err(Damage::new(&name, last, Fault::Chunk)) } else { Ok(()) }
}

/// Reads and verifies chunks. Those that lie close behind each other take one read.
pub(super) fn read_all<D: Disk, C>(
    disk: &D,
    mut spots: &[Spot],
    mut load: impl FnMut(&[u8]) -> C,
) -> Result<Vec<C>, Damage> {
    let mut loaded = Vec::with_capacity(spots.len());
    while let [first, rest @ ..] = spots {
        let is_near = |spot: &&Spot| {
            spot.file == first.file
                && spot.offset >= first.offset
                && spot.end() - first.offset <= BLOCK_BYTES as u64
        };
        let (run, later) = spots.split_at(1 + rest.iter().take_while(is_near).count());
        let end = run.iter().map(Spot::end).fold(0, u64::max);
        let bytes = read(disk, &first.file_name(), first.offset, length(end - first.offset))?;
        for spot in run {
            let chunk = bytes.get(length(spot.offset - first.offset)..length(spot.end() - first.offset));
            loaded.push(load(spot.verified(chunk.ok_or_else(|| spot.damage())?)?));
        }
        spots = later;
    }
    Ok(loaded)
}

/// Reads from the disk, and reports a failure as damage.
pub(super) fn read<D: Disk>(disk: &D, file: &str, offset: u64, bytes: usize) -> Result<Vec<u8>, Damage> {
    disk.read(file, offset, bytes).map_err(|error| {
        let fault = match error.kind() {
            io::ErrorKind::NotFound => Fault::Missing,
            _ => Fault::Unreadable(error.to_string()),
        };
        Damage::new(file, offset, fault)
    })
}

/// The length of a range within a block or chunk.
pub(super) fn length(bytes: u64) -> usize {
    usize::try_from(bytes).expect("no more than a chunk")
}
