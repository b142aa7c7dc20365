//! What a caller hands to a checkpoint: named sections of named chunks.

use std::borrow::Cow;

use super::list::{Name, Note};
use super::table::FoundCheckpoint;

/// The sections of a checkpoint, in order. The writer asks for all names, for the chunks of new sections, and
/// for the bytes of new chunks. It also asks for those that it moves to another file.
pub trait Sections {
    fn count(&self) -> usize;

    /// Equal names mean equal chunks.
    fn name(&self, section: usize) -> Name;

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>>;

    /// Whether the `bytes` of a chunk still match its name, since memory may fail. Called for each new chunk
    /// after it was copied.
    fn is_sound(&self, name: &Name, bytes: &[u8]) -> bool;

    /// Whether clients wait for this checkpoint. That may change while it is written.
    fn is_urgent(&self) -> bool {
        false
    }

    /// The numbers of the files in which the caller has met damage.
    fn damaged_files(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Called once the checkpoint is durable. Later checkpoints may remove its files.
    fn on_kept(&self, _kept: &FoundCheckpoint) {}
}

/// A chunk whose bytes may have to come from a file of the other chain.
pub struct GivenChunk<'a> {
    pub name: Name,
    pub size: usize,
    pub read: Box<dyn FnOnce() -> (Cow<'a, [u8]>, Note) + 'a>,
}

impl<'a> GivenChunk<'a> {
    /// A chunk in memory, with an empty note.
    #[must_use]
    pub fn of_bytes(name: Name, bytes: &'a [u8]) -> GivenChunk<'a> {
        GivenChunk { name, size: bytes.len(), read: Box::new(move || (bytes.into(), Note::default())) }
    }
}

impl std::fmt::Debug for GivenChunk<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "GivenChunk({} bytes)", self.size)
    }
}

/// For tests and benchmarks, whose names no attacker chooses.
impl<B: AsRef<[u8]>> Sections for Vec<Vec<(Name, B)>> {
    fn count(&self) -> usize {
        self.len()
    }

    /// Eight checksums of the names, each over four bytes of all.
    fn name(&self, section: usize) -> Name {
        let lane = |lane: usize| {
            let parts = self[section].iter().map(|(name, _)| &name[4 * lane..][..4]);
            parts.fold(0, crc32c::crc32c_append).to_le_bytes()
        };
        std::array::from_fn::<_, 8, _>(lane).as_flattened().try_into().expect("32 bytes")
    }

    fn chunks(&self, section: usize) -> Vec<GivenChunk<'_>> {
        self[section].iter().map(|(name, bytes)| GivenChunk::of_bytes(*name, bytes.as_ref())).collect()
    }

    /// These names do not depend on the bytes, so there is no check.
    fn is_sound(&self, _name: &Name, _bytes: &[u8]) -> bool {
        true
    }
}
