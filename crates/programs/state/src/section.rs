//! A section: adjacent chunks of a checkpoint with a common digest.
//!
//! ```text
//!   state = tree over [Section, Section, ...]      Section = digest over the digests of [Chunk, Chunk, ...]
//! ```
//!
//! A section without changes is reused. So the cost of a checkpoint depends on the changes, plus one check
//! for each unchanged section.

use std::fmt;
use std::sync::Arc;

use smr_crypto::Digest;

use crate::block::{self, Block};
use crate::chunk::Chunk;
use crate::page_list::{PageList, Summary};

/// Maximum number of chunks in a section. Larger sections make a checkpoint check more chunks for each
/// change. Smaller ones make the list of sections longer.
pub const SECTION_CHUNKS_MAX: usize = 64;

/// Adjacent chunks and the digest over their digests. Clones are cheap.
#[derive(Clone)]
pub struct Section(Arc<Block>);

impl Section {
    /// A section of these chunks. Computes the digests that are missing.
    ///
    /// # Panics
    /// If there are no chunks, or more than [`SECTION_CHUNKS_MAX`].
    #[must_use]
    pub fn new(chunks: &[Chunk]) -> Section {
        assert!((1..=SECTION_CHUNKS_MAX).contains(&chunks.len()), "a section of {} chunks", chunks.len());
        Section::of_block(Chunk::block(chunks))
    }

    pub(super) fn of_block(block: Arc<Block>) -> Section {
        block.digest();
        Section(block)
    }

    /// A section of the replica's own checkpoint that stays on disk until it is needed.
    #[doc(hidden)]
    pub fn unread(summary: Summary, list: Arc<dyn PageList>) -> Section {
        Section(Block::unread(summary, list))
    }

    /// Distributes any number of chunks over as few sections as possible.
    #[must_use]
    pub fn of_all(chunks: &[Chunk]) -> Vec<Section> {
        chunks.chunks(SECTION_CHUNKS_MAX).map(Section::new).collect()
    }

    /// The chunks of all sections, in order. It reads nothing, and takes 16 bytes for each.
    #[must_use]
    pub fn flat(sections: &[Section]) -> Vec<Chunk> {
        let mut chunks = Vec::with_capacity(sections.iter().map(Section::count).sum());
        chunks.extend(sections.iter().flat_map(|section| Chunk::all_in(&section.0)));
        chunks
    }

    /// The digest of a section whose chunks have these digests.
    #[must_use]
    pub fn digest_of(leaves: &[Digest]) -> Digest {
        block::digest_of(leaves.iter().copied())
    }

    /// The digest over the digests of the chunks.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.0.digest()
    }

    /// Bytes of all chunks.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.bytes()
    }

    /// The number of its chunks.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.count()
    }

    /// The chunks of the section, in order. A replica may have to read their list from its disk.
    #[must_use]
    pub fn chunks(&self) -> Vec<Chunk> {
        self.0.each_page().map(Chunk::of_page).collect()
    }

    /// One of them. Their list stays in the cache, for the next one.
    #[must_use]
    pub fn chunk(&self, index: usize) -> Option<Chunk> {
        (index < self.count()).then(|| Chunk::of_page(Arc::clone(self.0.pages().read(index))))
    }

    /// Whether [`Chunk::is_sound`] holds for all chunks. It reads nothing.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.0.to_hash(|_| true).iter().all(|page| page.is_sound())
    }

    /// Lets the cache evict it without a write, because `list` has its chunks.
    #[doc(hidden)]
    pub fn move_to(&self, list: Arc<dyn PageList>) {
        self.0.move_to(list);
    }
}

impl PartialEq for Section {
    fn eq(&self, other: &Section) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.chunks() == other.chunks()
    }
}

impl Eq for Section {}

impl fmt::Debug for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Section({} chunks, {})", self.count(), self.digest())
    }
}
