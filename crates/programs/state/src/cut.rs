//! A snapshot by reference, and the chunks that a checkpoint stores of it.
//!
//! ```text
//!   commands paused --cut--> Cut --sections, on any thread--> [Section of chunks, Section of chunks, ...]
//!                       |        the pages are unchanged; a later write copies its page first
//!                       commands continue at once (`rolling`), or when the sections exist (`quiescent`)
//! ```
//!
//! A block of pages without a write since the previous snapshot keeps its section, and an unchanged page
//! keeps its chunk and digest. To detect memory errors, each snapshot hashes a share of the unchanged pages
//! again. Every page in memory is hashed within [`SOUND_WITHIN_CUTS`] snapshots.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use smr_crypto::Digest;

use crate::block::Block;
use crate::chunk::Chunk;
use crate::index_definition::shown_container;
use crate::own_snapshot::OwnSnapshot;
use crate::section::Section;
use crate::stored::{Stored, head};
use crate::timer_pages::TimerPages;
use crate::tree::Tree;

/// Number of snapshots within which each unchanged page is hashed again. A smaller number detects memory
/// errors earlier, but makes each snapshot hash more unchanged pages.
pub const SOUND_WITHIN_CUTS: u64 = 64;

/// A page in memory does not match its digest any more.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("memory has failed: a page of table {table} does not have the bytes that were written to it")]
pub struct Damaged {
    /// The table that contains the page.
    pub table: String,
}

/// A snapshot by reference. It keeps its pages until all of its clones are dropped. The next
/// snapshot of the same host waits for that.
#[derive(Clone)]
pub struct Cut {
    before: Option<Arc<Before>>,
    parts: Arc<Parts>,
    /// Declared last, so that it is dropped after the pages.
    _held: Option<Arc<Held>>,
}

enum Parts {
    Tables { stored: Stored, number: u64 },
    Own(OwnSnapshot),
}

/// The state of the host. Its chunks precede those of the application.
struct Before {
    header: Box<dyn Fn() -> Vec<Chunk> + Send + Sync>,
    timers: TimerPages,
    /// The number of the host's snapshot.
    number: u64,
}

/// Calls the function when the last clone is dropped.
struct Held(Box<dyn Fn() + Send + Sync>);

impl Drop for Held {
    fn drop(&mut self) {
        (self.0)();
    }
}

impl Cut {
    /// The snapshot of an application that encodes its whole state itself.
    #[must_use]
    pub fn of_snapshot(bytes: Vec<u8>) -> Cut {
        Cut { before: None, parts: Arc::new(Parts::Own(OwnSnapshot(bytes))), _held: None }
    }

    pub(super) fn of_tables(stored: Stored, number: u64) -> Cut {
        let parts = Parts::Tables { stored, number };
        Cut { before: None, parts: Arc::new(parts), _held: None }
    }

    /// `None` for an own snapshot.
    #[doc(hidden)]
    pub fn tables(&self) -> Option<&Stored> {
        if let Parts::Tables { stored, .. } = &*self.parts { Some(stored) } else { None }
    }

    /// Adds the state of a host, in its snapshot with this `number`. `done` is called when all clones are
    /// dropped.
    #[doc(hidden)]
    pub fn within(
        self,
        header: impl Fn() -> Vec<Chunk> + Send + Sync + 'static,
        timers: TimerPages,
        number: u64,
        done: impl Fn() + Send + Sync + 'static,
    ) -> Cut {
        let before = Before { header: Box::new(header), timers, number };
        Cut { before: Some(Arc::new(before)), _held: Some(Arc::new(Held(Box::new(done)))), ..self }
    }

    /// All sections of the checkpoint, in order.
    ///
    /// # Errors
    /// [`Damaged`], if a memory error was found. The state must not be signed then.
    pub fn sections(self) -> Result<Vec<Section>, Damaged> {
        let mut chunking = self.chunking();
        loop {
            if let Some(sections) = chunking.step(usize::MAX)? {
                return Ok(sections);
            }
        }
    }

    /// Makes the sections in steps, so that the caller can do other work in between.
    #[must_use]
    pub fn chunking(self) -> Chunking {
        let before = self.before.as_deref();
        let mut sections = before.map_or_else(Vec::new, |before| Section::of_all(&(before.header)()));
        let timers = before.iter().flat_map(|before| before.timers.shared_blocks()).cloned();
        let timers = (sections.len()..).zip(timers).collect();
        let mut left = VecDeque::new();
        match &*self.parts {
            Parts::Own(own) => sections.extend(own.sections()),
            Parts::Tables { stored, .. } => {
                sections.extend(Section::of_all(&head(stored)));
                for (place, trees) in stored.tables.values().enumerate() {
                    let blocks = trees.iter().flat_map(Tree::shared_blocks);
                    left.extend(blocks.map(|block| (place, Arc::clone(block))));
                }
            }
        }
        Chunking { cut: self, sections, timers, left }
    }
}

impl PartialEq for Cut {
    fn eq(&self, other: &Cut) -> bool {
        Arc::ptr_eq(&self.parts, &other.parts)
    }
}

impl Eq for Cut {}

impl fmt::Debug for Cut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cut").finish_non_exhaustive()
    }
}

/// A snapshot that a host reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Taken {
    /// As finished sections.
    Whole(Vec<Section>),
    /// By reference. Another thread makes the sections while commands continue.
    Cut(Cut),
}

impl Taken {
    /// Bytes of the application's chunks and of the timers' pages. Equal for both forms of a snapshot.
    #[must_use]
    pub fn state_bytes(&self) -> u64 {
        match self {
            Taken::Whole(sections) => state_bytes(&Section::flat(sections)),
            Taken::Cut(cut) => {
                cut.before.as_ref().map_or(0, |before| before.timers.page_bytes())
                    + match &*cut.parts {
                        Parts::Own(own) => own.bytes(),
                        Parts::Tables { stored, .. } => {
                            let pages: u64 = stored.tables.values().flatten().map(Tree::page_bytes).sum();
                            pages + head(stored).iter().map(|chunk| chunk.size() as u64).sum::<u64>()
                        }
                    }
            }
        }
    }

    /// All sections of the checkpoint, in order.
    ///
    /// # Errors
    /// [`Damaged`], if a memory error was found.
    pub fn sections(self) -> Result<Vec<Section>, Damaged> {
        match self {
            Taken::Whole(sections) => Ok(sections),
            Taken::Cut(cut) => cut.sections(),
        }
    }
}

/// [`Taken::state_bytes`] of the snapshot with these chunks.
#[must_use]
pub fn state_bytes(chunks: &[Chunk]) -> u64 {
    let of_host = chunks.first().and_then(Chunk::header_pieces).unwrap_or_default();
    Chunk::size_of_all(chunks.get(of_host..).unwrap_or_default())
}

/// A snapshot that is being converted to sections.
#[derive(Debug)]
pub struct Chunking {
    cut: Cut,
    sections: Vec<Section>,
    /// The remaining blocks of timers, each with the index of its section.
    timers: VecDeque<(usize, Arc<Block>)>,
    /// The remaining blocks, each with the index of its table.
    left: VecDeque<(usize, Arc<Block>)>,
}

impl Chunking {
    /// Hashes changed pages and the current share of the unchanged ones. Stops after `bytes_max` bytes, but
    /// makes at least one section. Returns the whole checkpoint when nothing is left, and `None` before.
    ///
    /// # Errors
    /// [`Damaged`], if a memory error was found.
    pub fn step(&mut self, bytes_max: usize) -> Result<Option<Vec<Section>>, Damaged> {
        let mut bytes = 0;
        while let Some((index, block)) = self.timers.pop_front() {
            let section = self.cut.section(&block, &mut bytes);
            self.sections.insert(index, section.ok_or_else(|| Damaged { table: "of timers".to_owned() })?);
            if bytes >= bytes_max {
                return Ok(None);
            }
        }
        while let Some((table, block)) = self.left.pop_front() {
            let section = self.cut.section(&block, &mut bytes);
            self.sections.push(section.ok_or_else(|| Damaged { table: self.cut.name_of(table) })?);
            if bytes >= bytes_max && !self.left.is_empty() {
                return Ok(None);
            }
        }
        Ok(Some(std::mem::take(&mut self.sections)))
    }
}

impl Cut {
    /// The section of a block; adds the hashed bytes to `bytes`. `None` if a memory error was found.
    fn section(&self, block: &Arc<Block>, bytes: &mut usize) -> Option<Section> {
        let pages = block.to_hash(|first| self.checks(first));
        *bytes += pages.iter().map(|page| page.len()).sum::<usize>();
        pages.iter().all(|page| page.is_sound()).then(|| Section::of_block(Arc::clone(block)))
    }

    fn name_of(&self, table: usize) -> String {
        match &*self.parts {
            Parts::Tables { stored, .. } => {
                shown_container(stored.tables.keys().nth(table).expect("it has a block")).to_string()
            }
            Parts::Own(_) => String::new(),
        }
    }

    /// Whether this snapshot hashes an unchanged page again. The first byte of its digest decides, so other
    /// pages that come or go cannot postpone its turn.
    fn checks(&self, first: u8) -> bool {
        let number = match &*self.parts {
            Parts::Tables { number, .. } => *number,
            Parts::Own(_) => self.before.as_ref().map_or(0, |before| before.number),
        };
        u64::from(first) % SOUND_WITHIN_CUTS == number % SOUND_WITHIN_CUTS
    }
}

#[doc(hidden)]
impl Stored {
    /// The digest of all pages. Blocks keep their parts of it for the next call or checkpoint.
    pub fn digest(&self) -> Result<Digest, String> {
        let sections = Cut::of_tables(self.clone(), 0).sections().map_err(|damaged| damaged.to_string())?;
        Ok(Digest::of_value("SMRCLOUD-SWAPPED-V1", &Vec::from_iter(sections.iter().map(Section::digest))))
    }
}
