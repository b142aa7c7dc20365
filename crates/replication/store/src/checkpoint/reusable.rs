//! The chunks of the base's sections that a checkpoint drops. Its new sections have most of them too.
//!
//! Each takes 16 bytes of memory here. Its name and its place stay in its list on the disk.

use std::ops::Range;

use super::list::{Name, StoredChunk};
use super::table::Table;
use crate::disk::Disk;
use crate::error::Damage;

#[derive(Debug)]
pub(super) struct Reusable {
    salt: u64,
    /// Sorted by their hashes, once all are added.
    candidates: Vec<Candidate>,
    /// The list that was read last, with the index of its section.
    last: Option<(u32, Vec<StoredChunk>)>,
}

#[derive(Debug)]
struct Candidate {
    hash: u32,
    section: u32,
    bytes: u32,
    /// Position among the files of the base.
    file: u16,
    /// In its list.
    position: u8,
    is_taken: bool,
}

impl Reusable {
    pub(super) fn new(salt: u64) -> Reusable {
        Reusable { salt, candidates: Vec::new(), last: None }
    }

    /// Adds the `chunks` of a section of the base. `file` gives the position of a file.
    pub(super) fn add(&mut self, section: usize, chunks: &[StoredChunk], file: impl Fn(u64) -> usize) {
        let section = u32::try_from(section).expect("the configuration limits sections");
        for (position, StoredChunk { name, spot, .. }) in (0..=u8::MAX).zip(chunks) {
            if chunks[..usize::from(position)].iter().all(|earlier| earlier.spot != *spot) {
                let file = u16::try_from(file(spot.file)).expect("the configuration limits files");
                let (hash, bytes) = (self.hash(name), spot.bytes);
                self.candidates.push(Candidate { hash, section, bytes, file, position, is_taken: false });
            }
        }
    }

    /// Makes all chunks available, again if some were taken.
    pub(super) fn begin(&mut self) {
        self.candidates.sort_unstable_by_key(|it| (it.hash, it.section, it.position));
        self.candidates.iter_mut().for_each(|candidate| candidate.is_taken = false);
    }

    /// Takes what is almost certainly this chunk, and reads nothing. Returns the position of its file.
    pub(super) fn guess(&mut self, name: &Name, bytes: usize) -> Option<usize> {
        let free = self.free(name);
        let found = self.candidates[free].iter_mut().find(|it| !it.is_taken && it.bytes as usize == bytes)?;
        found.is_taken = true;
        Some(found.file.into())
    }

    /// Takes the chunk with this name. No other section gets its place.
    pub(super) fn take<D: Disk>(
        &mut self,
        name: &Name,
        disk: &D,
        base: &Table,
    ) -> Result<Option<StoredChunk>, Damage> {
        let free = self.free(name);
        for candidate in self.candidates[free].iter_mut().filter(|candidate| !candidate.is_taken) {
            let (_, list) = match &mut self.last {
                Some(last) if last.0 == candidate.section => last,
                other => other
                    .insert((candidate.section, base.sections[candidate.section as usize].read_list(disk)?)),
            };
            let chunk = &list[usize::from(candidate.position)];
            if chunk.name == *name {
                candidate.is_taken = true;
                return Ok(Some(chunk.clone()));
            }
        }
        Ok(None)
    }

    /// The candidates for a name. Equal chunks are taken in order, so it skips the taken ones at once. After
    /// a collision it may skip a free one, which is then written again.
    fn free(&self, name: &Name) -> Range<usize> {
        let hash = self.hash(name);
        let start = self.candidates.partition_point(|it| it.hash < hash);
        let all = &self.candidates[start..];
        let all = &all[..all.partition_point(|it| it.hash == hash)];
        start + all.partition_point(|it| it.is_taken)..start + all.len()
    }

    /// Names are digests, so their first bytes spread evenly. The salt prevents that a client causes
    /// collisions by choosing chunks.
    fn hash(&self, name: &Name) -> u32 {
        let drawn = u64::from_le_bytes(name[..8].try_into().expect("8 of 32 bytes"));
        u32::try_from((drawn ^ self.salt).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32).expect("32 bits")
    }
}
