//! Reads a checkpoint whose table has version 2. That table names the place of every chunk, and each of its
//! files ends with an index. No checkpoint builds on it.
//!
//! ```text
//!   0: sheet | 512: chunk chunk ... | index: for each chunk name (32) | length (4) | crc (4)
//! ```

use std::ops::Range;

use borsh::BorshDeserialize;

use super::chunk_file::{BLOCK_BYTES, check_sheet, checksum, length, read};
use crate::disk::Disk;
use crate::error::{Damage, Fault};
use crate::sheet::{SHEET_BYTES, word};

const INDEX_ENTRY_BYTES: usize = 40;

/// Part 1 of such a table.
#[derive(Clone, PartialEq, Eq, Debug, BorshDeserialize)]
pub(super) struct FlatTable {
    verified: u64,
    files: Vec<File>,
    runs: Vec<Run>,
}

#[derive(Clone, PartialEq, Eq, Debug, BorshDeserialize)]
struct File {
    number: u64,
    chunks: u32,
    index_at: u64,
    index_crc: u32,
}

/// Chunks that are consecutive in the state and in a file.
#[derive(Clone, PartialEq, Eq, Debug, BorshDeserialize)]
struct Run {
    /// Position among the files of the table.
    file: u32,
    first: u32,
    count: u32,
}

impl FlatTable {
    pub(super) fn decode(bytes: &[u8]) -> Option<FlatTable> {
        let table = FlatTable::try_from_slice(bytes).ok()?;
        let fits = |run: &Run| {
            let both = table.files.get(run.file as usize).zip(run.first.checked_add(run.count));
            both.is_some_and(|(file, end)| end <= file.chunks)
        };
        table.runs.iter().all(fits).then_some(table)
    }

    pub(super) fn files(&self) -> Vec<u64> {
        self.files.iter().map(|file| file.number).collect()
    }

    /// Reads and verifies all chunks, in one pass over each file.
    pub(super) fn read<D: Disk, C>(
        &self,
        disk: &D,
        owner: [u8; 32],
        mut load: impl FnMut(&[u8]) -> C,
    ) -> Result<Vec<C>, Damage> {
        let (mut by_file, mut chunks) = (vec![Vec::new(); self.files.len()], Vec::new());
        for (file, index) in
            self.runs.iter().flat_map(|run| (run.first..).take(run.count as usize).map(|at| (run.file, at)))
        {
            by_file[file as usize].push((index as usize, chunks.len()));
            chunks.push(None);
        }
        for (file, mut wanted) in self.files.iter().zip(by_file) {
            wanted.sort_unstable();
            file.read(disk, owner, &wanted, |position, bytes| chunks[position] = Some(load(bytes)))?;
        }
        Ok(chunks.into_iter().map(|chunk| chunk.expect("each is in a file")).collect())
    }
}

impl File {
    /// `wanted` has ascending positions in the index, each with that in the state.
    fn read<D: Disk>(
        &self,
        disk: &D,
        owner: [u8; 32],
        mut wanted: &[(usize, usize)],
        mut take: impl FnMut(usize, &[u8]),
    ) -> Result<(), Damage> {
        let name = check_sheet(disk, owner, self.number)?;
        let entries = self.read_index(disk, &name)?;
        while let [(first, _), rest @ ..] = wanted {
            let from = entries[*first].0.start;
            let more = rest.partition_point(|(index, _)| entries[*index].0.end - from <= BLOCK_BYTES as u64);
            let bytes = read(disk, &name, from, length(entries[wanted[more].0].0.end - from))?;
            for (index, position) in &wanted[..=more] {
                let (range, crc) = &entries[*index];
                let chunk = bytes.get(length(range.start - from)..length(range.end - from));
                let chunk = chunk.filter(|chunk| checksum(self.number, *index as u64, chunk) == *crc);
                take(*position, chunk.ok_or_else(|| Damage::new(&name, range.start, Fault::Chunk))?);
            }
            wanted = &rest[more..];
        }
        Ok(())
    }

    /// The bytes and the checksum of each chunk.
    fn read_index<D: Disk>(&self, disk: &D, name: &str) -> Result<Vec<(Range<u64>, u32)>, Damage> {
        let bytes = (self.chunks as usize).saturating_mul(INDEX_ENTRY_BYTES);
        let index = read(disk, name, self.index_at, bytes)?;
        let crc = crc32c::crc32c_append(crc32c::crc32c(&self.number.to_le_bytes()), &index);
        if index.len() != bytes || crc != self.index_crc {
            return Err(Damage::new(name, self.index_at, Fault::Index));
        }
        let mut end = SHEET_BYTES as u64;
        let entries = index.as_chunks::<INDEX_ENTRY_BYTES>().0.iter().map(|entry| {
            let start = end;
            end += u64::from(word(entry, 32));
            (start..end, word(entry, 36))
        });
        Ok(entries.collect())
    }
}
