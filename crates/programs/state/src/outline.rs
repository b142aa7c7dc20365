//! The layout of a checkpoint, for tools that read only some of its pages.

pub use super::events::item::StreamItem;
pub use super::timer_pages::{held_timer, scheduled_timer};
use crate::stripes::stripe_of;
use crate::{Chunk, head};

/// The pages of one container. They follow those of the previous one.
#[derive(Clone, Debug)]
pub struct Outline {
    /// Of the container.
    pub name: String,
    /// The number of pages of each stripe.
    pub pages: Vec<usize>,
}

impl Outline {
    /// The containers that the first chunks of an application list. `None` for other chunks.
    #[must_use]
    pub fn all(header: &[Chunk]) -> Option<Vec<Outline>> {
        let outline = |table: head::TableHead| {
            let pages = Vec::from_iter(table.blocks.iter().map(|blocks| pages_of(blocks)));
            (!pages.is_empty()).then_some(Outline { name: table.name, pages })
        };
        head::read_head(header).ok()?.tables.into_iter().map(outline).collect()
    }

    /// The only stripe that may have `key`.
    #[must_use]
    pub fn stripe_of(&self, key: &[u8]) -> usize {
        stripe_of(key, self.pages.len())
    }
}

/// A chunk that is a well-formed page.
#[derive(Clone, Debug)]
pub struct CheckedPage(Chunk);

impl CheckedPage {
    /// `None` if the chunk is no page.
    #[must_use]
    pub fn new(chunk: Chunk) -> Option<CheckedPage> {
        chunk.page().is_well_formed().then_some(CheckedPage(chunk))
    }

    /// The number of entries, at least one.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.page().count()
    }

    /// An encoded key and its value.
    #[must_use]
    pub fn entry(&self, index: usize) -> (&[u8], &[u8]) {
        self.0.page().entry(index)
    }
}

/// The number of chunks of the header that begins with `first`; see [`Chunk::before_others`].
#[must_use]
pub fn header_chunks(first: &Chunk) -> Option<usize> {
    first.header_pieces()
}

#[doc(hidden)]
pub fn pages_of(blocks: &[u32]) -> usize {
    blocks.iter().map(|pages| *pages as usize).sum()
}
