//! A chunk of a checkpoint.

use std::sync::Arc;
use std::{fmt, io};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;

use crate::block::Block;
use crate::frame::digest_of;
use crate::page::{Page, Stamp};
use crate::pages::Pages;
use crate::row::Bytes;

/// Bytes of a chunk that is no page: part of an application's own snapshot, or of the host's state.
pub const PIECE_BYTES: usize = 64 << 10;

/// Length of the number of pieces.
const COUNT_BYTES: usize = 4;

/// The reason why bytes were refused as a state of an application.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the snapshot cannot be used: {0}")]
pub struct RestoreError(String);

impl RestoreError {
    /// An error with this reason, which is shown to the operator.
    pub fn new(reason: impl Into<String>) -> RestoreError {
        RestoreError(reason.into())
    }

    #[doc(hidden)]
    pub fn reason(&self) -> &str {
        &self.0
    }
}

/// A chunk of a checkpoint: bytes and their digest ([`Digest::of_bulk`]). Clones are cheap. A chunk of a
/// table shares the memory of its page until a command writes the page.
#[derive(Clone)]
pub struct Chunk(Handle);

#[derive(Clone)]
enum Handle {
    Page(Arc<Page>),
    /// The page at this index, whose record need not be in memory.
    In(Arc<Block>, u8),
}

impl Chunk {
    /// A chunk of these bytes, from a peer or a disk.
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Chunk {
        Chunk::of_page(Page::of_bytes(bytes))
    }

    /// Splits bytes into chunks of [`PIECE_BYTES`]; the last one may be shorter.
    pub(super) fn pieces(bytes: &[u8]) -> Vec<Chunk> {
        bytes.chunks(PIECE_BYTES).map(|piece| Chunk::new(piece.to_vec())).collect()
    }

    /// Splits a header into chunks that precede other chunks. The first one begins with their number.
    ///
    /// # Panics
    /// If there are 2^32 chunks or more.
    #[must_use]
    pub fn before_others(bytes: &[u8]) -> Vec<Chunk> {
        let pieces = (COUNT_BYTES + bytes.len()).div_ceil(PIECE_BYTES);
        let pieces = u32::try_from(pieces).expect("what stands before others is small");
        Chunk::pieces(&[&pieces.to_le_bytes(), bytes].concat())
    }

    /// Separates the header of [`Chunk::before_others`] from the other chunks. `None` if these chunks have no
    /// such header.
    #[must_use]
    pub fn split_others(chunks: &[Chunk]) -> Option<(Vec<u8>, &[Chunk])> {
        let (pieces, others) = chunks.split_at_checked(chunks.first()?.header_pieces()?)?;
        Some((Chunk::joined(pieces).split_off(COUNT_BYTES), others))
    }

    pub(super) fn joined(chunks: &[Chunk]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(chunks.iter().map(Chunk::size).sum());
        chunks.iter().for_each(|chunk| bytes.extend_from_slice(&chunk.bytes()));
        bytes
    }

    /// The number of chunks of the header that begins with this chunk.
    pub(super) fn header_pieces(&self) -> Option<usize> {
        let count = u32::from_le_bytes(*self.bytes().first_chunk()?);
        usize::try_from(count).ok().filter(|count| *count > 0)
    }

    pub(super) fn of_page(page: Arc<Page>) -> Chunk {
        Chunk(Handle::Page(page))
    }

    /// The pages of a block. It reads nothing.
    pub(super) fn all_in(block: &Arc<Block>) -> impl Iterator<Item = Chunk> {
        (0..=u8::MAX).take(block.count()).map(|index| Chunk(Handle::In(Arc::clone(block), index)))
    }

    /// A block of these chunks. If they are [all of one](Chunk::all_in), it is that one.
    pub(super) fn block(chunks: &[Chunk]) -> Arc<Block> {
        let new = || Block::new(Pages::new(chunks.iter().map(Chunk::page).collect()));
        Chunk::whole_block(chunks).map_or_else(new, Arc::clone)
    }

    fn whole_block(chunks: &[Chunk]) -> Option<&Arc<Block>> {
        let Handle::In(block, 0) = &chunks.first()?.0 else { return None };
        (chunks.len() == block.count() && chunks.is_sorted_by(Chunk::precedes)).then_some(block)
    }

    /// Whether `next` is the next page of its block.
    fn precedes(&self, next: &Chunk) -> bool {
        matches!((&self.0, &next.0), (Handle::In(one, at), Handle::In(other, next))
            if Arc::ptr_eq(one, other) && at + 1 == *next)
    }

    /// The blocks of which `chunks` have all pages.
    pub(super) fn whole_blocks(chunks: &[Chunk]) -> impl Iterator<Item = &Arc<Block>> {
        chunks.chunk_by(Chunk::precedes).filter_map(Chunk::whole_block)
    }

    /// Makes a restore check the sections that a start has left on disk, since another program may get them.
    #[doc(hidden)]
    pub fn distrust(chunks: &[Chunk]) {
        Chunk::whole_blocks(chunks).for_each(|block| block.restamp_unread(Stamp::PLACED));
    }

    /// The sum of their [sizes](Chunk::size). It reads no list of a whole section.
    #[must_use]
    pub fn size_of_all(chunks: &[Chunk]) -> u64 {
        let size = |run: &[Chunk]| match Chunk::whole_block(run) {
            Some(block) => block.bytes(),
            None => run.iter().map(|chunk| chunk.size() as u64).sum(),
        };
        chunks.chunk_by(Chunk::precedes).map(size).sum()
    }

    pub(super) fn page(&self) -> Arc<Page> {
        match &self.0 {
            Handle::Page(page) => Arc::clone(page),
            Handle::In(block, index) => Arc::clone(block.pages().read(usize::from(*index))),
        }
    }

    /// False if the bytes no longer match the computed digest, which means a memory error.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.page().is_sound()
    }

    /// The digest that a chunk of these bytes has.
    #[must_use]
    pub fn digest_of(bytes: &[u8]) -> Digest {
        digest_of(bytes)
    }

    /// The bytes of the chunk. A replica may have to read them from its disk.
    #[must_use]
    pub fn bytes(&self) -> Bytes {
        Bytes::whole(self.page().peek())
    }

    /// The number of its bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        self.page().len()
    }

    /// The digest of the bytes. The first call computes it.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.page().digest()
    }

    /// For tests: a copy with one flipped bit and the digest of the original, as a memory error leaves it.
    /// `bit` counts modulo the length.
    #[must_use]
    pub fn flipped(&self, bit: usize) -> Chunk {
        Chunk::of_page(self.page().flipped(bit))
    }

    /// Whether both share their memory, so that the second one needs none of its own.
    #[must_use]
    pub fn is(&self, other: &Chunk) -> bool {
        Arc::ptr_eq(&self.page(), &other.page())
    }
}

/// Encodes the bytes directly, without a copy.
impl BorshSerialize for Chunk {
    fn serialize<W: io::Write>(&self, writer: &mut W) -> io::Result<()> {
        self.bytes()[..].serialize(writer)
    }
}

impl BorshDeserialize for Chunk {
    fn deserialize_reader<R: io::Read>(reader: &mut R) -> io::Result<Chunk> {
        Vec::deserialize_reader(reader).map(Chunk::new)
    }
}

impl PartialEq for Chunk {
    fn eq(&self, other: &Chunk) -> bool {
        self.is(other) || *self.bytes() == *other.bytes()
    }
}

impl Eq for Chunk {}

impl fmt::Debug for Chunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Chunk({} bytes, {})", self.size(), self.digest())
    }
}
