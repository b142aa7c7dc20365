//! Writes the new chunks and lists of a checkpoint into new files, which keep their temporary names.

use super::chunk_file::{ChunkFileWriter, FileRef, Spot};
use super::list::{StoredChunk, StoredSection};
use super::plan::Plan;
use super::sections::{GivenChunk, Sections};
use crate::config::CHUNK_FILES_ADDED_MAX;
use crate::disk::Disk;
use crate::error::StoreError;

pub(super) struct Writing<'a, D> {
    pub(super) disk: &'a mut D,
    pub(super) owner: [u8; 32],
    pub(super) plan: &'a mut Plan,
    pub(super) state: &'a dyn Sections,
    /// The number of the first new file.
    pub(super) first: u64,
    /// A file ends with the section that brings it to this weight.
    pub(super) file_bytes: u64,
}

#[derive(Default)]
pub(super) struct Written {
    pub(super) sections: Vec<StoredSection>,
    /// The new ones.
    pub(super) files: Vec<FileRef>,
    /// Of the new chunks.
    pub(super) bytes: u64,
    current: Option<ChunkFileWriter>,
}

impl<D: Disk> Writing<'_, D> {
    /// [`StoreError::Damaged`] means that the base is of no use.
    pub(super) fn run(mut self) -> Result<Written, StoreError> {
        let (mut written, moves) = (Written::default(), self.plan.moves_sections());
        for index in 0..self.state.count() {
            let section = match self.plan.same[index].map(|same| self.plan.base.sections[same].clone()) {
                Some(same) if moves => self.moved(index, same, &mut written)?,
                Some(same) => same,
                None => self.write_section(index, None, &mut written)?,
            };
            written.sections.push(section);
            let may_end = written.files.len() + 1 < CHUNK_FILES_ADDED_MAX;
            if let Some(full) = written.current.take_if(|file| may_end && file.weight() >= self.file_bytes) {
                written.files.push(full.finish(self.disk)?);
            }
        }
        if let Some(last) = written.current.take() {
            written.files.push(last.finish(self.disk)?);
        }
        Ok(written)
    }

    /// An unchanged section, outside of the abandoned files.
    fn moved(
        &mut self,
        index: usize,
        same: StoredSection,
        written: &mut Written,
    ) -> Result<StoredSection, StoreError> {
        self.hurry_if_urgent();
        if !self.plan.moves_sections() {
            return Ok(same);
        }
        let chunks = same.read_list(self.disk).map_err(StoreError::Damaged)?;
        let spots = same.spots(&chunks);
        if !spots.iter().any(|spot| self.plan.is_abandoned(spot)) {
            return Ok(same);
        }
        self.plan.release(&spots);
        self.write_section(index, Some(&chunks), written)
    }

    /// `before` is the list of an equal section.
    fn write_section(
        &mut self,
        index: usize,
        before: Option<&[StoredChunk]>,
        written: &mut Written,
    ) -> Result<StoredSection, StoreError> {
        let (state, mut list) = (self.state, Vec::<StoredChunk>::new());
        for given in state.chunks(index) {
            let is_it = |chunk: &&StoredChunk| chunk.name == given.name;
            if let Some(repeated) = list.iter().find(is_it) {
                list.push(repeated.clone());
                continue;
            }
            let old = match before {
                Some(before) => before.iter().find(is_it).cloned(),
                None => {
                    let Plan { reusable, base, .. } = &mut *self.plan;
                    reusable.take(&given.name, self.disk, base).map_err(StoreError::Damaged)?
                }
            };
            list.push(match old {
                Some(old) if self.stays(&old.spot) => old,
                _ => self.write_chunk(index, given, written)?,
            });
        }
        let spot = self.add(&borsh::to_vec(&list).expect("memory takes every byte"), written)?;
        let section = StoredSection::new(state.name(index), &list, spot);
        self.plan.hold(&section.spots(&list));
        Ok(section)
    }

    fn stays(&mut self, spot: &Spot) -> bool {
        if self.plan.is_abandoned(spot) {
            self.hurry_if_urgent();
        }
        !self.plan.is_abandoned(spot)
    }

    fn hurry_if_urgent(&mut self) {
        if self.state.is_urgent() {
            self.plan.hurry();
        }
    }

    fn write_chunk(
        &mut self,
        section: usize,
        GivenChunk { name, read, .. }: GivenChunk<'_>,
        written: &mut Written,
    ) -> Result<StoredChunk, StoreError> {
        let (bytes, note) = read();
        let spot = self.add(&bytes, written)?;
        if !self.state.is_sound(&name, &bytes) {
            return Err(StoreError::Unsound { section });
        }
        written.bytes += bytes.len() as u64;
        Ok(StoredChunk { name, note, spot })
    }

    fn add(&mut self, bytes: &[u8], written: &mut Written) -> Result<Spot, StoreError> {
        let number = self.first + written.files.len() as u64;
        let file = match &mut written.current {
            Some(file) => file,
            none => none.insert(ChunkFileWriter::begin(self.disk, self.owner, number)?),
        };
        file.add(self.disk, bytes)
    }
}
