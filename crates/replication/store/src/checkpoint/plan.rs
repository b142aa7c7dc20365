//! Decides which chunks of a checkpoint are written, and which files of its chain are abandoned.
//!
//! ```text
//!   chunks of the state:  in the base checkpoint --> stay in their files     others --> written
//!   files with few live chunks --> abandoned: their live chunks are written again
//! ```
//!
//! Files are abandoned until the remaining ones are within [`dead_bytes_max`], and are not too many. The
//! caller supplies the live chunks of an abandoned file again.
//! An urgent checkpoint abandons only those that exceed [`URGENT_SLACK`] times that limit.

use std::collections::BTreeSet;

use super::chunk_file::{FileRef, INDEX_ENTRY_BYTES, IndexEntry};
use super::{ChunkName, Chunks};
use crate::config::CHUNK_FILES_ADDED_MAX;
use crate::error::StoreError;

/// Up to this size, a state may have as many dead bytes as live ones. Their space costs less than the writes
/// that would reclaim it.
const SMALL_STATE_BYTES: u64 = 128 << 20;

/// The factor by which urgent checkpoints may exceed [`dead_bytes_max`].
const URGENT_SLACK: u64 = 2;

/// The file of a chunk that is still to be written.
const NOT_YET: u32 = u32::MAX;

/// Marks the absence of an entry.
const NONE: u32 = u32::MAX;

/// The plan for a checkpoint. Takes about 60 bytes of memory for each chunk, in old files and new.
#[derive(Debug)]
pub(super) struct Plan {
    /// Files of the base checkpoint, including those that are abandoned.
    files: Vec<FileRef>,
    /// For each of them, whether it is abandoned unless the checkpoint becomes urgent.
    sparse: Vec<bool>,
    entries: Vec<Entry>,
    /// A hash table over the entries by name, while chunks are missing. Open addressing, at most three
    /// quarters full.
    slots: Vec<u32>,
    salt: u64,
    /// The entry of each chunk, in order.
    order: Vec<u32>,
    used: Vec<bool>,
}

/// A chunk in a file, or one that is still to be written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Entry {
    name: ChunkName,
    bytes: u32,
    file: u32,
    index: u32,
}

/// The bytes of a file, and those of its chunks that the state needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Use {
    bytes: u64,
    live: u64,
}

impl Plan {
    /// An empty plan with capacity for `room` chunks. Old and new chunks together must be fewer than 2^32.
    pub(super) fn new(salt: u64, room: usize) -> Plan {
        Plan {
            files: Vec::new(),
            sparse: Vec::new(),
            entries: Vec::with_capacity(room),
            slots: Vec::new(),
            salt,
            order: Vec::new(),
            used: Vec::new(),
        }
    }

    /// Adds a file to which the checkpoint may refer. Returns the entry of its first
    /// chunk; the others follow in order.
    pub(super) fn add_file(&mut self, file: FileRef, index: &[IndexEntry]) -> u32 {
        let (number, first) = (small(self.files.len()), small(self.entries.len()));
        self.files.push(file);
        let entries = (0..).zip(index);
        self.entries.extend(entries.map(|(place, IndexEntry { name, spot })| Entry {
            name: *name,
            bytes: spot.bytes,
            file: number,
            index: place,
        }));
        first
    }

    /// Adds the names of the state. `before` has the entries of the base checkpoint in order. Most chunks are
    /// at the same position there, and the others are searched for.
    ///
    /// A chunk that the base does not have is written, even if a file contains it: chunks that no checkpoint
    /// needed were not verified.
    pub(super) fn take(
        &mut self,
        chunks: &dyn Chunks,
        before: &[Option<u32>],
        chunk_bytes_max: usize,
    ) -> Result<(), StoreError> {
        let had = |index: usize| {
            let entry = before.get(index).copied().flatten();
            entry.filter(|entry| self.entries[*entry as usize].name == chunks.name(index)).unwrap_or(NONE)
        };
        self.order = Vec::with_capacity(chunks.count());
        self.order.extend((0..chunks.count()).map(had));
        let missing = self.order.iter().filter(|entry| **entry == NONE).count();
        if missing > 0 {
            self.take_missing(chunks, before, missing, chunk_bytes_max)?;
        }
        self.used = vec![false; self.entries.len()];
        for entry in &self.order {
            self.used[*entry as usize] = true;
        }
        Ok(())
    }

    /// Adds entries for the chunks of the state that have none.
    fn take_missing(
        &mut self,
        chunks: &dyn Chunks,
        before: &[Option<u32>],
        missing: usize,
        bytes_max: usize,
    ) -> Result<(), StoreError> {
        // A split page moves all later ones, so most of the missing chunks may be in the base.
        let count = before.len() + missing;
        self.slots = vec![NONE; (count + count / 3 + 1).next_power_of_two()];
        for entry in before.iter().flatten() {
            if let Err(slot) = self.find(&self.entries[*entry as usize].name) {
                self.slots[slot] = *entry;
            }
        }
        for index in 0..chunks.count() {
            if self.order[index] != NONE {
                continue;
            }
            let name = chunks.name(index);
            self.order[index] = match self.find(&name) {
                Ok(entry) => entry,
                Err(slot) => {
                    let bytes = chunks.size(index);
                    if bytes > bytes_max {
                        return Err(StoreError::TooLarge { what: "chunk", bytes, bytes_max });
                    }
                    self.slots[slot] = small(self.entries.len());
                    self.entries.push(Entry { name, bytes: small(bytes), file: NOT_YET, index: 0 });
                    self.slots[slot]
                }
            };
        }
        self.slots = Vec::new();
        Ok(())
    }

    /// Abandons files until the rest is within the limits.
    pub(super) fn compact(&mut self, files_max: usize) {
        let mut uses: Vec<Use> = self.files.iter().map(|file| Use { bytes: file.bytes(), live: 0 }).collect();
        let mut added = 0;
        for (entry, _) in self.entries.iter().zip(&self.used).filter(|(_, used)| **used) {
            let bytes = u64::from(entry.bytes) + INDEX_ENTRY_BYTES as u64;
            match uses.get_mut(entry.file as usize) {
                Some(file) => file.live += bytes,
                None => added += bytes,
            }
        }
        self.sparse = left_behind(&uses, added, files_max, 1);
        let left = left_behind(&uses, added, files_max, URGENT_SLACK);
        self.leave(|file| left[file as usize]);
    }

    /// After [`Plan::compact`], also abandons `suspects` with dead chunks, until their live ones have
    /// `bytes`. Returns the suspects without dead chunks.
    pub(super) fn erase(&mut self, suspects: &BTreeSet<u64>, mut bytes: u64) -> Vec<u64> {
        let mut cleared = Vec::new();
        if suspects.is_empty() {
            return cleared;
        }
        let mut live = vec![(0, 0); self.files.len()];
        for (entry, _) in self.entries.iter().zip(&self.used).filter(|(_, used)| **used) {
            if let Some((chunks, live_bytes)) = live.get_mut(entry.file as usize) {
                *chunks += 1;
                *live_bytes += u64::from(entry.bytes);
            }
        }
        let files = self.files.iter().zip(live).zip(&mut self.sparse);
        for ((file, (chunks, live_bytes)), is_sparse) in
            files.filter(|((file, _), _)| suspects.contains(&file.number))
        {
            if chunks == file.chunks {
                cleared.push(file.number);
            } else if bytes > 0 {
                (*is_sparse, bytes) = (true, bytes.saturating_sub(live_bytes));
            }
        }
        cleared
    }

    /// Lets the chunks that only compaction would still write stay in their files.
    pub(super) fn hurry(&mut self) {
        self.sparse.clear();
    }

    fn is_due(&self, entry: &Entry) -> bool {
        entry.file == NOT_YET || self.sparse.get(entry.file as usize) == Some(&true)
    }

    /// Abandons files. Their chunks are written again.
    pub(super) fn leave(&mut self, is_left: impl Fn(u32) -> bool) {
        for entry in &mut self.entries {
            if entry.file != NOT_YET && is_left(entry.file) {
                entry.file = NOT_YET;
            }
        }
    }

    /// Files with chunks that the state needs, with their positions.
    pub(super) fn needed(&self) -> Vec<(u32, FileRef)> {
        let mut needed = vec![false; self.files.len()];
        for (entry, used) in self.entries.iter().zip(&self.used) {
            if let Some(file) = needed.get_mut(entry.file as usize) {
                *file |= *used && !self.is_due(entry);
            }
        }
        let files = (0..).zip(&self.files).zip(needed);
        files.filter(|(_, needed)| *needed).map(|((place, file), _)| (place, *file)).collect()
    }

    /// Bytes of chunks at which a new file ends. This keeps the number of new files within its limit. Also,
    /// files of this size with half of their bytes dead are at most half as many as may stay.
    pub(super) fn file_bytes(&self, bytes_min: u64, files_max: usize) -> u64 {
        let used = self.entries.iter().zip(&self.used).filter(|(_, used)| **used);
        let state: u64 = used.map(|(entry, _)| u64::from(entry.bytes)).sum();
        let shared = self.bytes_to_write().div_ceil(CHUNK_FILES_ADDED_MAX as u64);
        let full = (4 * state).div_ceil(stay_max(files_max) as u64);
        bytes_min.max(shared).max(full)
    }

    fn bytes_to_write(&self) -> u64 {
        let entries = self.entries.iter().zip(&self.used);
        entries.filter(|(entry, used)| **used && self.is_due(entry)).map(|(e, _)| u64::from(e.bytes)).sum()
    }

    /// Whether the chunk at `index` of the state must still be written.
    pub(super) fn is_to_write(&self, index: usize) -> bool {
        self.is_due(&self.entries[self.order[index] as usize])
    }

    /// Records that the chunk at `index` of the state is now at `place` of the new file `added`.
    pub(super) fn written(&mut self, index: usize, added: usize, place: u32) {
        let file = small(self.files.len() + added);
        let entry = &mut self.entries[self.order[index] as usize];
        (entry.file, entry.index) = (file, place);
    }

    /// The old files. The numbers of new ones follow theirs.
    pub(super) fn files(&self) -> &[FileRef] {
        &self.files
    }

    /// File and position of every chunk of the state, in order.
    pub(super) fn places(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        self.order.iter().map(|entry| &self.entries[*entry as usize]).map(|entry| (entry.file, entry.index))
    }

    /// The entry of a chunk by name, or the free slot for it.
    fn find(&self, name: &ChunkName) -> Result<u32, usize> {
        let mut slot = self.slot_of(name);
        loop {
            match self.slots[slot] {
                NONE => return Err(slot),
                number if self.entries[number as usize].name == *name => return Ok(number),
                _ => slot = (slot + 1) % self.slots.len(),
            }
        }
    }

    /// Names are digests, so their first bytes spread evenly. The salt prevents that a client causes
    /// collisions by choosing chunks.
    fn slot_of(&self, name: &ChunkName) -> usize {
        let drawn = u64::from_le_bytes(name[..8].try_into().expect("8 of 32 bytes"));
        let mixed = (drawn ^ self.salt).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        usize::try_from(mixed).expect("32 bits") % self.slots.len()
    }
}

/// Converts a number of files, chunks or bytes, which the configuration keeps below 2^32.
fn small(number: usize) -> u32 {
    u32::try_from(number).expect("the configuration limits files, chunks and their bytes")
}

/// Limit for the dead bytes of a chain whose state has `state` bytes. A higher limit takes more of the disk,
/// and a start reads more. With a lower one, more live chunks are written again for each change.
fn dead_bytes_max(state: u64) -> u64 {
    state.min(SMALL_STATE_BYTES).max(state / 5)
}

/// Decides which files are abandoned, when `added` bytes are written in any case.
fn left_behind(files: &[Use], added: u64, files_max: usize, slack: u64) -> Vec<bool> {
    let mut left: Vec<bool> = files.iter().map(|file| file.live == 0).collect();
    let state = added + files.iter().map(|file| file.live).sum::<u64>();
    let mut bytes = state + files.iter().map(|file| file.bytes - file.live).sum::<u64>();
    bytes -= files.iter().filter(|file| file.live == 0).map(|file| file.bytes).sum::<u64>();
    let mut staying: Vec<usize> = (0..files.len()).filter(|file| !left[*file]).collect();
    // Files with the largest dead share go first, since they free most bytes per byte rewritten.
    staying.sort_by_key(|file| std::cmp::Reverse((files[*file].bytes << 16) / files[*file].live));
    let frees = |file: usize| files[file].bytes - files[file].live;
    let going = staying.iter().take_while(|file| {
        let too_many = bytes > state + slack * dead_bytes_max(state);
        bytes -= if too_many { frees(**file) } else { 0 };
        too_many
    });
    let going = going.count();
    staying.drain(..going).for_each(|file| left[file] = true);
    // Several of the smallest at once. If they went one by one, each checkpoint
    // would rewrite the same chunks.
    let stay_max = stay_max(files_max);
    if staying.len() > stay_max {
        staying.sort_by_key(|file| files[*file].live);
        let going = staying.len() - stay_max / 4 * 3;
        staying.drain(..going).for_each(|file| left[file] = true);
    }
    left
}

/// Number of old files that may stay, since new ones are added.
fn stay_max(files_max: usize) -> usize {
    files_max - CHUNK_FILES_ADDED_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILES_MAX: usize = CHUNK_FILES_ADDED_MAX + 4;

    fn files<const N: usize>(of: [(u64, u64); N]) -> Vec<Use> {
        of.iter().map(|(bytes, live)| Use { bytes: *bytes, live: *live }).collect()
    }

    #[test]
    fn files_stay_while_at_most_half_of_all_is_dead() {
        let half_dead = files([(1000, 500), (400, 200)]);
        assert_eq!(left_behind(&half_dead, 0, FILES_MAX, 1), [false, false]);
        let one_more = files([(1000, 500), (400, 199)]);
        assert_eq!(left_behind(&one_more, 0, FILES_MAX, 1), [false, true]);
        assert_eq!(left_behind(&one_more, 10, FILES_MAX, 1), [false, false], "what is added lives");
    }

    #[test]
    fn the_dead_bytes_of_a_large_state_are_at_most_a_fifth_of_it() {
        let with_dead = |bytes: u64| files([(4 << 30, 4 << 30), ((1 << 30) + bytes, 1 << 30)]);
        assert_eq!(left_behind(&with_dead(1 << 30), 0, FILES_MAX, 1), [false, false]);
        assert_eq!(left_behind(&with_dead((1 << 30) + 1), 0, FILES_MAX, 1), [false, true]);
    }

    #[test]
    fn those_go_first_of_which_least_lives() {
        let of = files([(1000, 900), (1000, 100), (1000, 0), (1000, 200)]);
        assert_eq!(left_behind(&of, 0, FILES_MAX, 1), [false, true, true, false]);
    }

    #[test]
    fn of_too_many_the_smallest_become_one() {
        let four = files([(10, 10), (900, 900), (30, 30), (20, 20)]);
        assert_eq!(left_behind(&four, 5, FILES_MAX, 1), [false; 4]);
        let five = files([(10, 10), (900, 900), (30, 30), (20, 20), (40, 40)]);
        assert_eq!(left_behind(&five, 5, FILES_MAX, 1), [true, false, false, true, false]);
    }

    #[test]
    fn names_are_found_again_however_many_there_are_and_wherever() {
        let name = |number: u64| -> ChunkName {
            let mut name = [0; 32];
            name[..8].copy_from_slice(&(number << 40).to_le_bytes());
            name
        };
        let chunks: Vec<(ChunkName, [u8; 3])> =
            (0..5000).map(|number| (name(number % 4000), [1; 3])).collect();
        let mut first = Plan::new(5, 10);
        first.take(&chunks, &[], 3).unwrap();
        assert_eq!(first.bytes_to_write(), 4000 * 3, "each is written once");
        first.written(0, 7, 9);
        assert!(!first.is_to_write(4000) && first.is_to_write(4001));
        assert_eq!(first.places().nth(4000), Some((7, 9)));

        // All but the last hundred are in the base, in another order.
        let mut next = Plan::new(5, 0);
        next.entries = first.entries[..3900].to_vec();
        for (place, entry) in (0..).zip(&mut next.entries) {
            (entry.file, entry.index) = (3, place);
        }
        let before: Vec<Option<u32>> = (0..1000).chain((1000..3900).rev()).map(Some).collect();
        next.take(&chunks, &before, 3).unwrap();
        assert_eq!(next.bytes_to_write(), 100 * 3);
        assert!(next.places().take(3900).eq((0..3900).map(|place| (3, place))));
    }
}
