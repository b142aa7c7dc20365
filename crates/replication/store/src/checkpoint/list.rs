//! A stored section. Its list names each chunk and its place, and is stored beside the chunks.
//!
//! ```text
//!   table: section, section, ... --> list: chunk, chunk, ... --> bytes
//! ```
//!
//! Each arrow is a [`Spot`], with the checksum of its target. A place belongs to one section only, so sums
//! over the lists give the live bytes of a file exactly.

use borsh::{BorshDeserialize, BorshSerialize};

use super::chunk_file::{self, Spot};
use crate::disk::Disk;
use crate::error::Damage;

/// Identifies the bytes of a chunk, or the chunks of a section. The caller guarantees that, for instance by
/// a digest.
pub type Name = [u8; 32];

/// What the caller needs to know of a chunk or a section without reading it.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Note {
    /// A section has that of its first chunk.
    pub first_key: Vec<u8>,
    /// A section has the sums of these two.
    pub entries: u32,
    pub entry_bytes: u32,
}

/// An entry of a list.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct StoredChunk {
    pub name: Name,
    pub note: Note,
    pub spot: Spot,
}

/// An entry of a table.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct StoredSection {
    pub name: Name,
    pub note: Note,
    /// The number of its chunks.
    pub chunks: u32,
    /// Of all chunks.
    pub bytes: u64,
    pub list: Spot,
}

impl StoredSection {
    pub(super) fn new(name: Name, chunks: &[StoredChunk], list: Spot) -> StoredSection {
        let notes = chunks.iter().map(|chunk| &chunk.note);
        let note = Note {
            first_key: notes.clone().next().map_or_else(Vec::new, |first| first.first_key.clone()),
            entries: notes.clone().map(|note| note.entries).sum(),
            entry_bytes: notes.map(|note| note.entry_bytes).sum(),
        };
        let bytes = chunks.iter().map(|chunk| u64::from(chunk.spot.bytes)).sum();
        StoredSection { name, note, chunks: u32::try_from(chunks.len()).expect("few chunks"), bytes, list }
    }

    /// Reads and verifies all chunks, and returns what `load` makes of each.
    ///
    /// # Errors
    /// A file is damaged or cannot be read.
    pub fn read<D: Disk, C>(&self, disk: &D, load: impl FnMut(&[u8]) -> C) -> Result<Vec<C>, Damage> {
        let spots = Vec::from_iter(self.read_list(disk)?.into_iter().map(|chunk| chunk.spot));
        chunk_file::read_all(disk, &spots, load)
    }

    /// Reads and verifies its list.
    ///
    /// # Errors
    /// The same.
    pub fn read_list<D: Disk>(&self, disk: &D) -> Result<Vec<StoredChunk>, Damage> {
        let list = self.list;
        StoredChunk::list(list, &chunk_file::read(disk, &list.file_name(), list.offset, list.bytes as usize)?)
    }

    /// The places that it uses, each once, if these are its `chunks`.
    pub(super) fn spots(&self, chunks: &[StoredChunk]) -> Vec<Spot> {
        let mut spots = Vec::from_iter(chunks.iter().map(|chunk| chunk.spot).chain([self.list]));
        spots.sort_unstable();
        spots.dedup();
        spots
    }
}

impl StoredChunk {
    /// The least bytes of an entry.
    pub(super) const BYTES_MIN: usize = 68;

    /// Reads and verifies its bytes.
    ///
    /// # Errors
    /// They are damaged or cannot be read.
    pub fn read<D: Disk>(&self, disk: &D) -> Result<Vec<u8>, Damage> {
        chunk_file::read_all(disk, &[self.spot], <[u8]>::to_vec).map(|mut one| one.swap_remove(0))
    }

    /// Verifies and decodes the `bytes` of the list at `spot`.
    ///
    /// # Errors
    /// They are damaged.
    pub fn list(spot: Spot, bytes: &[u8]) -> Result<Vec<StoredChunk>, Damage> {
        borsh::from_slice(spot.verified(bytes)?).map_err(|_| spot.damage())
    }
}
