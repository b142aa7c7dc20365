//! Compares a state with the base of its checkpoint, and decides what is written.
//!
//! ```text
//!   section that the base has --> stays as it is, unless it uses an abandoned file
//!   other section --> a new list;  its chunks that the base has stay in their files, the others are written
//! ```
//!
//! It reads only the lists of the sections that the state no longer has.

use std::collections::{BTreeMap, BTreeSet};

use super::chunk_file::Spot;
use super::cleaning::{self, URGENT_SLACK, Use, left_behind};
use super::list::{Name, StoredChunk};
use super::reusable::Reusable;
use super::sections::{GivenChunk, Sections};
use super::table::Table;
use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;

#[derive(Debug)]
pub(super) struct Plan {
    /// Its files count only the sections that stay as live, and what the writer has added since.
    pub(super) base: Table,
    /// For each section of the state, the equal one of the base.
    pub(super) same: Vec<Option<usize>>,
    pub(super) reusable: Reusable,
    /// For each file of the base: what the state is expected to need of it, and what happens to it.
    live: Vec<u64>,
    fates: Vec<Fate>,
    /// The weight of the new chunks and lists.
    added: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Fate {
    Stays,
    /// It is abandoned unless the checkpoint becomes urgent.
    Sparse,
    Abandoned,
}

impl Plan {
    /// [`StoreError::Damaged`] means that the base is of no use.
    pub(super) fn new<D: Disk>(
        disk: &D,
        config: &StoreConfig,
        base: Table,
        state: &dyn Sections,
    ) -> Result<Plan, StoreError> {
        let (same, dropped) = compare(&base, state);
        let (reusable, fates) = (Reusable::new(config.salt), vec![Fate::Stays; base.files.len()]);
        let mut plan = Plan { base, same, reusable, live: Vec::new(), fates, added: 0 };
        for index in dropped {
            let chunks = plan.base.sections[index].read_list(disk).map_err(StoreError::Damaged)?;
            plan.release(&plan.base.sections[index].spots(&chunks));
            plan.reusable.add(index, &chunks, |number| position(&plan.base, number).expect(LISTED));
        }
        plan.live = plan.base.files.iter().map(|file| file.live).collect();
        plan.reusable.begin();
        for section in 0..state.count() {
            if plan.same[section].is_none() {
                plan.expect(&state.chunks(section), config.chunk_bytes_max)?;
            }
        }
        plan.reusable.begin();
        plan.clean(config.chunk_files_max);
        Ok(plan)
    }

    /// Counts the chunks of a new section.
    fn expect(&mut self, chunks: &[GivenChunk<'_>], bytes_max: usize) -> Result<(), StoreError> {
        self.added += (chunks.len() * StoredChunk::BYTES_MIN) as u64;
        for (index, GivenChunk { name, size, .. }) in chunks.iter().enumerate() {
            if *size > bytes_max {
                return Err(StoreError::TooLarge { what: "chunk", bytes: *size, bytes_max });
            }
            if chunks[..index].iter().all(|earlier| earlier.name != *name) {
                let file = self.reusable.guess(name, *size);
                *file.map_or(&mut self.added, |file| &mut self.live[file]) += *size as u64 + 1;
            }
        }
        Ok(())
    }

    /// Abandons files until the rest is within the limits.
    fn clean(&mut self, files_max: usize) {
        let uses = self.base.files.iter().zip(&self.live);
        let uses = Vec::from_iter(uses.map(|(file, live)| Use { bytes: file.weight, live: *live }));
        // Each section that moves leaves its list behind. So a cleaning counts all lists as dead.
        let (mut without_lists, mut lists) = (uses.clone(), 0);
        for list in self.same.iter().flatten().map(|same| self.base.sections[*same].list) {
            without_lists[position(&self.base, list.file).expect(LISTED)].live -= list.weight();
            lists += list.weight();
        }
        for (slack, fate) in [(1, Fate::Sparse), (URGENT_SLACK, Fate::Abandoned)] {
            let left = left_behind(&uses, self.added, files_max, slack);
            if left.iter().zip(&uses).any(|(is_left, file)| *is_left && file.live > 0) {
                let left = left_behind(&without_lists, self.added + lists, files_max, slack);
                self.fates
                    .iter_mut()
                    .zip(left)
                    .filter(|(_, is_left)| *is_left)
                    .for_each(|(it, _)| *it = fate);
            }
        }
    }

    /// Also abandons `suspects` with dead chunks, until their live ones have `bytes`.
    pub(super) fn erase(&mut self, suspects: &BTreeSet<u64>, mut bytes: u64) {
        for ((file, live), fate) in self.base.files.iter().zip(&self.live).zip(&mut self.fates) {
            if suspects.contains(&file.number) && *live < file.weight && bytes > 0 {
                (*fate, bytes) = (Fate::Sparse.max(*fate), bytes.saturating_sub(*live));
            }
        }
    }

    /// Abandons a file in any case.
    pub(super) fn abandon(&mut self, number: u64) {
        position(&self.base, number).into_iter().for_each(|file| self.fates[file] = Fate::Abandoned);
    }

    /// Lets the chunks that only compaction would still write stay in their files.
    pub(super) fn hurry(&mut self) {
        self.fates.iter_mut().filter(|fate| **fate == Fate::Sparse).for_each(|fate| *fate = Fate::Stays);
    }

    /// Whether a section may use an abandoned file.
    pub(super) fn moves_sections(&self) -> bool {
        self.base.files.iter().zip(&self.fates).any(|(file, fate)| *fate != Fate::Stays && file.live > 0)
    }

    pub(super) fn is_abandoned(&self, spot: &Spot) -> bool {
        position(&self.base, spot.file).is_some_and(|file| self.fates[file] != Fate::Stays)
    }

    /// Notes that the state no longer needs these places.
    pub(super) fn release(&mut self, spots: &[Spot]) {
        for spot in spots {
            let file = position(&self.base, spot.file).expect(LISTED);
            self.base.files[file].live -= spot.weight();
        }
    }

    /// Notes that it needs these. Those in new files are live anyway.
    pub(super) fn hold(&mut self, spots: &[Spot]) {
        for spot in spots {
            if let Some(file) = position(&self.base, spot.file) {
                self.base.files[file].live += spot.weight();
            }
        }
    }

    /// See [`cleaning::file_bytes`].
    pub(super) fn file_bytes(&self, files_max: usize) -> u64 {
        let moved = self.live.iter().zip(&self.fates).filter(|(_, fate)| **fate != Fate::Stays);
        let written = self.added + moved.map(|(live, _)| live).sum::<u64>();
        cleaning::file_bytes(self.added + self.live.iter().sum::<u64>(), written, files_max)
    }
}

/// The equal section of the base for each of the state, and those of the base that are left over.
fn compare(base: &Table, state: &dyn Sections) -> (Vec<Option<usize>>, Vec<usize>) {
    let mut left: BTreeMap<&Name, Vec<usize>> = BTreeMap::new();
    for (index, section) in base.sections.iter().enumerate() {
        left.entry(&section.name).or_default().push(index);
    }
    let same = (0..state.count()).map(|section| left.get_mut(&state.name(section))?.pop()).collect();
    let mut dropped = Vec::from_iter(left.into_values().flatten());
    dropped.sort_unstable();
    (same, dropped)
}

fn position(base: &Table, number: u64) -> Option<usize> {
    base.files.binary_search_by_key(&number, |file| file.number).ok()
}

const LISTED: &str = "a table names the files of its lists and of their chunks";
