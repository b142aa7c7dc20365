//! The state of an application that encodes it itself, without collections. Its chunks are pieces of those
//! bytes, so no two checkpoints share a page, and each one hashes everything.

use crate::chunk::Chunk;
use crate::section::Section;

/// The bytes of `Application::snapshot`.
#[derive(Debug)]
pub struct OwnSnapshot(pub Vec<u8>);

impl OwnSnapshot {
    /// Joins the chunks of the application in a checkpoint.
    #[must_use]
    pub fn of_chunks(chunks: &[Chunk]) -> OwnSnapshot {
        OwnSnapshot(Chunk::joined(chunks))
    }

    pub(crate) fn sections(&self) -> Vec<Section> {
        Section::of_all(&Chunk::pieces(&self.0))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.len() as u64
    }
}
