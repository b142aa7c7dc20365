//! The chunks of a state, by their number.

use std::io;
use std::ops::Range;

use smr_state::outline::header_chunks;
use smr_state::{Chunk, SECTION_CHUNKS_MAX};

use super::StateError;

/// The usual size of a read, and of a replica's answer.
pub const READ_BYTES: u64 = 1 << 20;

/// A source of one certified state. It returns only what it has verified.
pub trait Sections {
    /// The number of chunks of each section.
    fn lengths(&self) -> &[u8];

    /// The wanted chunk, and any number of those after it.
    ///
    /// # Errors
    /// The source has failed.
    fn read(&mut self, wanted: Wanted) -> io::Result<Vec<Chunk>>;
}

#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    pub section: usize,
    /// Its place in the section.
    pub chunk: usize,
    /// The reader has no use for the chunks of more sections.
    pub sections_max: usize,
}

/// In pages.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    pub done: u64,
    pub of: u64,
}

/// Reads the values at the beginning of a state in order, and its pages in any order.
pub struct Chunks<'a> {
    source: &'a mut dyn Sections,
    /// The number of the first chunk of each section, and then the number of all chunks.
    starts: Vec<usize>,
    /// The first chunk after the values that were read or skipped.
    next: usize,
    pub(super) progress: Progress,
    on_progress: &'a dyn Fn(Progress),
}

impl<'a> Chunks<'a> {
    pub fn new(source: &'a mut dyn Sections, on_progress: &'a dyn Fn(Progress)) -> Chunks<'a> {
        let mut starts = vec![0];
        for length in source.lengths() {
            starts.push(starts[starts.len() - 1] + usize::from(*length));
        }
        Chunks { source, starts, next: 0, progress: Progress::default(), on_progress }
    }

    /// The bytes of the next value; see [`Chunk::before_others`].
    ///
    /// # Errors
    /// [`StateError`].
    pub fn value(&mut self) -> Result<Vec<u8>, StateError> {
        let chunks = self.header(usize::MAX)?.ok_or(ENDS_EARLY)?;
        Ok(Chunk::split_others(&chunks).ok_or(ENDS_EARLY)?.0)
    }

    /// Skips a value that ends with a count, and so many further values. Each has sections of its own. So
    /// only one that fills its first section has to be read.
    ///
    /// # Errors
    /// [`StateError`].
    pub fn skip_list(&mut self) -> Result<(), StateError> {
        for _ in 0..u64::from_le_bytes(*self.value()?.last_chunk().ok_or(ENDS_EARLY)?) {
            let end = self.starts.get(self.section_of(self.next) + 1).ok_or(ENDS_EARLY)?;
            let count = match end - self.next {
                SECTION_CHUNKS_MAX => header_chunks(&self.read(self.rest(), 1)?[0]).ok_or(ENDS_EARLY)?,
                count => count,
            };
            self.skip(count)?;
        }
        Ok(())
    }

    /// The chunks of the next value. `None` if no value of at most `chunks_max` chunks follows.
    pub(super) fn header(&mut self, chunks_max: usize) -> Result<Option<Vec<Chunk>>, StateError> {
        let rest = self.rest();
        let mut chunks = if rest.is_empty() { Vec::new() } else { self.read(rest.clone(), 1)? };
        let count =
            chunks.first().and_then(header_chunks).filter(|count| *count <= chunks_max.min(rest.len()));
        let Some(count) = count else { return Ok(None) };
        let own = self.skip(count)?;
        while chunks.len() < count {
            chunks.extend(self.read(own.start + chunks.len()..own.end, 1)?);
        }
        chunks.truncate(count);
        Ok(Some(chunks))
    }

    pub(super) fn skip(&mut self, count: usize) -> Result<Range<usize>, StateError> {
        if count > self.rest().len() {
            return Err(ENDS_EARLY);
        }
        self.next += count;
        Ok(self.next - count..self.next)
    }

    pub(super) fn rest(&self) -> Range<usize> {
        self.next..self.starts[self.starts.len() - 1]
    }

    /// The first chunks of a range that is not empty: at least one.
    pub(super) fn read(
        &mut self,
        range: Range<usize>,
        sections_max: usize,
    ) -> Result<Vec<Chunk>, StateError> {
        let (section, last) = (self.section_of(range.start), self.section_of(range.end - 1));
        let (chunk, sections_max) =
            (range.start - self.starts[section], sections_max.min(last + 1 - section));
        let mut chunks =
            self.source.read(Wanted { section, chunk, sections_max }).map_err(StateError::Source)?;
        chunks.truncate(range.len());
        if chunks.is_empty() { Err(ENDS_EARLY) } else { Ok(chunks) }
    }

    /// The middle one of the chunks of `range`, after its first, that begin a section.
    pub(super) fn middle(&self, range: &Range<usize>) -> Option<usize> {
        let later = &self.starts[self.section_of(range.start) + 1..];
        let within = &later[..later.partition_point(|start| *start < range.end)];
        within.get(within.len() / 2).copied()
    }

    pub(super) fn count_done(&mut self, pages: usize) {
        self.progress.done = self.progress.of.min(self.progress.done + pages as u64);
        (self.on_progress)(self.progress);
    }

    fn section_of(&self, chunk: usize) -> usize {
        self.starts.partition_point(|start| *start <= chunk) - 1
    }
}

const ENDS_EARLY: StateError = StateError::Unreadable("it ends too soon");
