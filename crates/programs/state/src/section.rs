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

use crate::chunk::Chunk;

/// Maximum number of chunks in a section. Larger sections make a checkpoint check more chunks for each
/// change. Smaller ones make the list of sections longer.
pub const SECTION_CHUNKS_MAX: usize = 64;

/// Adjacent chunks and the digest over their digests. Clones are cheap.
#[derive(Clone)]
pub struct Section(Arc<Inner>);

struct Inner {
    chunks: Vec<Chunk>,
    digest: Digest,
    bytes: u64,
    /// The first byte of each chunk's digest, which selects the snapshots that hash the chunk again. A
    /// separate array keeps them in a few cache lines.
    turns: Vec<u8>,
}

impl Section {
    /// A section of these chunks. Computes the digests that are missing.
    ///
    /// # Panics
    /// If there are no chunks, or more than [`SECTION_CHUNKS_MAX`].
    #[must_use]
    pub fn new(chunks: Vec<Chunk>) -> Section {
        assert!((1..=SECTION_CHUNKS_MAX).contains(&chunks.len()), "a section of {} chunks", chunks.len());
        let leaves: Vec<Digest> = chunks.iter().map(Chunk::digest).collect();
        let turns = leaves.iter().map(|leaf| leaf.0[0]).collect();
        let bytes = chunks.iter().map(|chunk| chunk.size() as u64).sum();
        Section(Arc::new(Inner { digest: Section::digest_of(&leaves), bytes, chunks, turns }))
    }

    /// Distributes any number of chunks over as few sections as possible.
    #[must_use]
    pub fn of_all(chunks: &[Chunk]) -> Vec<Section> {
        chunks.chunks(SECTION_CHUNKS_MAX).map(|chunks| Section::new(chunks.to_vec())).collect()
    }

    /// The chunks of all sections, in order.
    #[must_use]
    pub fn flat(sections: &[Section]) -> Vec<Chunk> {
        sections.iter().flat_map(Section::chunks).cloned().collect()
    }

    /// The digest of a section whose chunks have these digests.
    #[must_use]
    pub fn digest_of(leaves: &[Digest]) -> Digest {
        let leaves: Vec<u8> = leaves.iter().flat_map(|leaf| leaf.0).collect();
        Digest::of("SMRCLOUD-SECTION-V1", &[&leaves])
    }

    /// The digest over the digests of the chunks.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.0.digest
    }

    /// Bytes of all chunks.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.0.bytes
    }

    /// The chunks of the section, in order.
    #[must_use]
    pub fn chunks(&self) -> &[Chunk] {
        &self.0.chunks
    }

    /// The chunks for whose first digest byte `is_turn` holds.
    pub(super) fn whose_turn(&self, is_turn: impl Fn(u8) -> bool) -> impl Iterator<Item = &Chunk> {
        self.0
            .chunks
            .iter()
            .zip(&self.0.turns)
            .filter(move |(_, turn)| is_turn(**turn))
            .map(|(chunk, _)| chunk)
    }
}

impl PartialEq for Section {
    fn eq(&self, other: &Section) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0.chunks == other.0.chunks
    }
}

impl Eq for Section {}

impl fmt::Debug for Section {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Section({} chunks, {})", self.0.chunks.len(), self.0.digest)
    }
}
