//! Snapshots: the state at a slot, in chunks. Up to [`SECTION_CHUNKS_MAX`] neighbouring chunks form a
//! section, and a Merkle tree covers the sections. Checkpoints, storage and transfer all use this form.
//!
//! ```text
//!   digest of a checkpoint = H(number of sections, root of their tree)
//!   sections: system state | sessions | idempotency keys | logins | the application's host | the application
//! ```
//!
//! Each session has sections of its own. Chunks of tables share memory with the application until it writes
//! to them. So a snapshot costs only what has changed since.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::{Digest, merkle};
use smr_state::{Chunk, SECTION_CHUNKS_MAX, Section, state_bytes};

use crate::state::idempotency::IdempotencyKeys;
use crate::state::sections::sections_of;
use crate::state::sessions::Sessions;
use crate::state::system::SystemState;
use crate::state::system::state_size::StateSize;
pub use crate::state::system::stored::Unreadable;

/// A snapshot, with the Merkle tree that proves each section.
#[derive(Clone, Debug)]
pub struct Snapshot {
    sections: Vec<Section>,
    bytes: u64,
    tree: merkle::Tree,
}

/// A transfer sends the leaves of the tree in blocks of `2^BLOCK_HEIGHT`, which is 128 KiB.
pub const BLOCK_HEIGHT: u32 = 12;

/// The digest that a checkpoint certifies, for a snapshot with `count` sections under `root`.
pub fn digest(count: u32, root: &Digest) -> Digest {
    Digest::of("SMRCLOUD-STATE-V1", &[&count.to_le_bytes(), &root.0])
}

/// The number of lists between the system state and the host: sessions, keys and logins. The first value of
/// each ends with the number of its further values, in 64 bits. So a tool can skip them.
pub const LISTS: usize = 3;

/// Number of a chunk for questions of replicas. Each section takes up [`SECTION_CHUNKS_MAX`] numbers, however
/// many chunks it has.
pub fn place(section: u32, chunk: usize) -> u32 {
    section * SECTION_PLACES + u32::try_from(chunk).expect("a section has few chunks")
}

/// Section and chunk of a [`place`].
pub fn at_place(place: u32) -> (usize, usize) {
    ((place / SECTION_PLACES) as usize, (place % SECTION_PLACES) as usize)
}

#[expect(clippy::cast_possible_truncation, reason = "it is 64")]
const SECTION_PLACES: u32 = SECTION_CHUNKS_MAX as u32;

/// Most sections of a snapshot, so that a [`place`] fits into 32 bits.
pub const SECTIONS_MAX: u32 = u32::MAX / SECTION_PLACES;

impl Snapshot {
    /// The snapshot of a service whose application has the sections `application`.
    pub fn new(system: &SystemState, application: Vec<Section>) -> Snapshot {
        let mut sections = sections_of(system);
        sections.extend(system.sessions.sections());
        sections.extend(system.idempotency.sections());
        sections.extend(system.web.logins.sections());
        sections.extend(application);
        Snapshot::of_sections(sections)
    }

    pub fn of_sections(sections: Vec<Section>) -> Snapshot {
        let tree = merkle::Tree::new(sections.iter().map(Section::digest).collect());
        let bytes = sections.iter().map(Section::bytes).sum();
        Snapshot { bytes, sections, tree }
    }

    /// The digest that a checkpoint certifies.
    pub fn digest(&self) -> Digest {
        digest(self.count(), &self.root())
    }

    pub fn root(&self) -> Digest {
        self.tree.root()
    }

    /// Number of sections, at least one.
    pub fn count(&self) -> u32 {
        self.tree.count()
    }

    pub fn sections(&self) -> &[Section] {
        &self.sections
    }

    pub fn chunk(&self, place: u32) -> Option<Chunk> {
        let (section, chunk) = at_place(place);
        self.sections.get(section)?.chunk(chunk)
    }

    /// Bytes of all chunks.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number with which the system state begins; see [`crate::FORMAT`]. `None` if there is none.
    pub fn format(&self) -> Option<u16> {
        let (bytes, _) = Chunk::split_others(&Section::flat(&self.sections))?;
        bytes.first_chunk().copied().map(u16::from_le_bytes)
    }

    /// The system state, and the chunks of the application.
    ///
    /// # Errors
    /// The chunks are no valid state, or one of another format.
    pub fn read(&self) -> Result<(SystemState, Vec<Chunk>), Unreadable> {
        let mut chunks = Section::flat(&self.sections);
        let (bytes, others) = Chunk::split_others(&chunks).ok_or("it ends too soon".to_owned())?;
        let mut system = SystemState::read(&bytes)?;
        let (sessions, others) = Sessions::read(others)?;
        let (idempotency, others) = IdempotencyKeys::read(others)?;
        let application = system.web.read_logins(others)?;
        let size = StateSize::new(&system, state_bytes(application));
        let of_system = chunks.len() - application.len();
        chunks.drain(..of_system);
        Ok((SystemState { sessions, idempotency, size, ..system }, chunks))
    }

    /// A block of the tree's leaves, with its Merkle path.
    pub fn leaves(&self, block: u32) -> Option<(Vec<Digest>, merkle::Path)> {
        let (leaves, path) = self.tree.block(BLOCK_HEIGHT, block)?;
        Some((leaves.to_vec(), path))
    }

    /// The header that precedes the chunks on disk. [`Snapshot::of_kept`] needs it to restore the sections.
    pub fn header(&self, certificate: &CheckpointCertificate) -> Vec<u8> {
        smr_wire::encode(&Header { certificate: certificate.clone(), lengths: self.lengths() })
    }

    /// The number of chunks of each section.
    pub fn lengths(&self) -> Vec<u8> {
        let length = |section: &Section| u8::try_from(section.count()).expect("a section has few chunks");
        self.sections.iter().map(length).collect()
    }

    /// Restores a snapshot and its certificate from disk. It decodes no chunk, so the snapshot may have any
    /// [format](Snapshot::format).
    pub fn of_kept(
        header: &[u8],
        mut chunks: &[Chunk],
    ) -> Result<(CheckpointCertificate, Snapshot), NoState> {
        let Header { certificate, lengths } =
            smr_wire::decode(header, header.len()).map_err(|error| NoState::Foreign(error.to_string()))?;
        let fits = lengths.iter().all(|length| (1..=SECTION_CHUNKS_MAX).contains(&usize::from(*length)));
        if !fits || lengths.iter().map(|length| usize::from(*length)).sum::<usize>() != chunks.len() {
            return Err(NoState::Changed);
        }
        let section = |length: u8| Section::new(chunks.split_off(..usize::from(length)).expect("it fits"));
        let state = Snapshot::of_sections(lengths.into_iter().map(section).collect());
        if state.digest() != certificate.checkpoint.digest {
            return Err(NoState::Changed);
        }
        Ok((certificate, state))
    }
}

/// Reason why a snapshot on disk cannot be used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoState {
    /// This program cannot read the snapshot.
    #[error("the snapshot was written by another version of SMRCloud: {0}")]
    Foreign(String),
    /// The snapshot differs from the certified one.
    #[error("the snapshot differs from its certificate; memory may have failed before it was written")]
    Changed,
}

#[derive(BorshSerialize, BorshDeserialize)]
struct Header {
    certificate: CheckpointCertificate,
    /// Number of chunks of each section.
    lengths: Vec<u8>,
}
