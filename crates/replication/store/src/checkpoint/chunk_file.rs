//! A chunk file is written once and never changed. Tables refer to it, and contain the checksum of its index.
//!
//! ```text
//!   0: sheet | 512: chunk chunk ... | index: for each chunk name (32) | length (4) | crc (4)
//! ```
//!
//! All checksums start with the number of the file, and those of chunks also with the position in the index.
//! So bytes of another file or position do not pass as a chunk of this one.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize};

use super::{ChunkName, ChunkPlace};
use crate::disk::Disk;
use crate::error::{Damage, Fault, StoreError};
use crate::names;
use crate::sheet::{self, SHEET_BYTES, Sheet, word};

/// A file is synced each time so many bytes were written. A single sync of a whole file would delay those of
/// the log on the same disk.
const SYNC_EVERY_BYTES: u64 = 4 << 20;

/// Bytes per read or write, unless a single chunk is larger. A block stays in the processor's cache while its
/// chunks are verified and copied.
const BLOCK_BYTES: usize = 256 << 10;

/// Bytes of an index entry.
pub(super) const INDEX_ENTRY_BYTES: usize = 40;

/// A table's reference to a chunk file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct FileRef {
    pub(super) number: u64,
    pub(super) chunks: u32,
    /// Offset of the index, directly behind the chunks.
    index_at: u64,
    index_crc: u32,
}

impl FileRef {
    pub(super) fn chunk_bytes(&self) -> u64 {
        self.index_at - SHEET_BYTES as u64
    }

    /// Length of the whole file.
    pub(super) fn bytes(&self) -> u64 {
        self.index_at.saturating_add(u64::from(self.chunks) * INDEX_ENTRY_BYTES as u64)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct IndexEntry {
    pub(super) name: ChunkName,
    pub(super) spot: Spot,
}

/// The place of a chunk in its file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Spot {
    pub(super) offset: u64,
    pub(super) bytes: u32,
    crc: u32,
}

impl Spot {
    fn end(&self) -> u64 {
        self.offset + u64::from(self.bytes)
    }

    /// Whether `bytes` match the length and checksum of this chunk.
    fn is(&self, number: u64, index: usize, bytes: &[u8]) -> bool {
        bytes.len() == self.bytes as usize && self.crc == chunk_crc(number, index, bytes)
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

fn chunk_crc(number: u64, index: usize, chunk: &[u8]) -> u32 {
    let of_place =
        crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), &(index as u64).to_le_bytes());
    crc32c::crc32c_append(of_place, chunk)
}

fn index_crc(number: u64, index: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), index)
}

/// Writes a chunk file under a temporary name.
#[derive(Debug)]
pub(super) struct ChunkFileWriter {
    number: u64,
    made: String,
    index: Vec<u8>,
    chunks: u32,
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
        Ok(ChunkFileWriter { number, made, index: Vec::new(), chunks: 0, buffer, written: 0, synced: 0 })
    }

    pub(super) fn bytes(&self) -> u64 {
        self.written + self.buffer.len() as u64 - SHEET_BYTES as u64
    }

    /// Appends a chunk. Returns its position in the index.
    pub(super) fn add<D: Disk>(
        &mut self,
        disk: &mut D,
        name: &ChunkName,
        chunk: &[u8],
    ) -> Result<u32, StoreError> {
        let place = self.chunks;
        let length = u32::try_from(chunk.len()).expect("the configuration limits chunks to 1 GiB");
        self.index.extend_from_slice(name);
        self.index.extend_from_slice(&length.to_le_bytes());
        self.index.extend_from_slice(&chunk_crc(self.number, place as usize, chunk).to_le_bytes());
        self.chunks += 1;
        if self.buffer.len() + chunk.len() > BLOCK_BYTES {
            self.write_buffer(disk)?;
        }
        if chunk.len() > BLOCK_BYTES {
            self.write(disk, chunk)?;
        } else {
            self.buffer.extend_from_slice(chunk);
        }
        Ok(place)
    }

    /// Appends the index and syncs the file, which keeps its temporary name.
    pub(super) fn finish<D: Disk>(mut self, disk: &mut D) -> Result<FileRef, StoreError> {
        self.write_buffer(disk)?;
        let index_at = self.written;
        let index = std::mem::take(&mut self.index);
        self.write(disk, &index)?;
        self.sync(disk)?;
        let index_crc = index_crc(self.number, &index);
        Ok(FileRef { number: self.number, chunks: self.chunks, index_at, index_crc })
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

/// Reads the index of the file to which a table refers.
pub(super) fn read_index<D: Disk>(
    disk: &D,
    owner: [u8; 32],
    file: &FileRef,
) -> Result<Vec<IndexEntry>, Damage> {
    let name = names::chunk_file(file.number);
    let sheet = sheet::decode::<ChunkSheet>(&read(disk, &name, 0, SHEET_BYTES)?);
    if sheet != Ok(ChunkSheet { owner, number: file.number }) {
        return Err(Damage::new(&name, 0, Fault::Header));
    }
    let bytes = (file.chunks as usize).saturating_mul(INDEX_ENTRY_BYTES);
    let index = read(disk, &name, file.index_at, bytes)?;
    if index.len() != bytes || index_crc(file.number, &index) != file.index_crc {
        return Err(Damage::new(&name, file.index_at, Fault::Index));
    }
    let mut offset = SHEET_BYTES as u64;
    let entries = index.as_chunks::<INDEX_ENTRY_BYTES>().0.iter().map(|entry| {
        let spot = Spot { offset, bytes: word(entry, 32), crc: word(entry, 36) };
        offset = spot.end();
        IndexEntry { name: entry[..32].try_into().expect("32 bytes"), spot }
    });
    Ok(entries.collect())
}

/// Reads and verifies the `wanted` chunks of a file, and passes each to `take` with its tag. They are given
/// by their positions in the index, in ascending order.
pub(super) fn read_chunks<D: Disk, T: Copy>(
    disk: &D,
    owner: [u8; 32],
    file: &FileRef,
    mut wanted: &[(usize, T)],
    mut take: impl FnMut(T, ChunkPlace<'_>, &[u8]),
) -> Result<(), Damage> {
    let (name, entries) = (names::chunk_file(file.number), read_index(disk, owner, file)?);
    while let [(first, _), rest @ ..] = wanted {
        let from = entries[*first].spot.offset;
        let more = rest.partition_point(|(index, _)| entries[*index].spot.end() - from <= BLOCK_BYTES as u64);
        let bytes = read(disk, &name, from, length(entries[wanted[more].0].spot.end() - from))?;
        for (index, tag) in &wanted[..=more] {
            let spot = &entries[*index].spot;
            let chunk = bytes.get(length(spot.offset - from)..length(spot.end() - from));
            let chunk = chunk.filter(|chunk| spot.is(file.number, *index, chunk));
            let place = ChunkPlace { file: &name, offset: spot.offset };
            take(*tag, place, chunk.ok_or_else(|| damaged_chunk(&name, *index, spot))?);
        }
        wanted = &rest[more..];
    }
    Ok(())
}

fn damaged_chunk(name: &str, index: usize, spot: &Spot) -> Damage {
    Damage::new(name, spot.offset, Fault::Chunk { chunk: index })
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
fn length(bytes: u64) -> usize {
    usize::try_from(bytes).expect("no more than a chunk")
}
