//! The layout of a checkpoint, for tools that read only some of its pages.

use std::sync::Arc;

pub use super::events::item::StreamItem;
pub use super::timer_pages::{held_timer, scheduled_timer};
use crate::frame::Frame;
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

/// The bytes of a chunk that is a well-formed page.
#[derive(Clone, Debug)]
pub struct CheckedPage(Arc<Frame>);

impl CheckedPage {
    /// `None` if the chunk is no page.
    #[must_use]
    pub fn new(chunk: &Chunk) -> Option<CheckedPage> {
        Some(chunk.page().peek()).filter(|frame| frame.is_well_formed()).map(CheckedPage)
    }

    /// The number of entries, at least one.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.count()
    }

    /// An encoded key and its value.
    #[must_use]
    pub fn entry(&self, index: usize) -> (&[u8], &[u8]) {
        self.0.entry(index)
    }

    /// All entries, in order.
    pub fn entries(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0.rows()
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
