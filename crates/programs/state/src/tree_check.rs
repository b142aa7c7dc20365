//! Builds a tree from the chunks of a checkpoint, and checks the pages that this process does not know.

use std::sync::Arc;

use crate::block::Block;
use crate::chunk::Chunk;
use crate::frame::Frame;
use crate::page::{Page, Stamp};
use crate::run::First;
use crate::tree::{BLOCK_PAGES_MAX, Tree};

/// The last part of the tree so far.
enum Last {
    KnownBlock(Arc<Block>),
    KnownPage(Arc<Page>),
    NewPage(Arc<Frame>),
}

impl Tree {
    /// Builds a tree from these chunks, with the given number of pages in each block. Blocks and pages with
    /// one of the `stamps`, and those that this tree contains, were checked before; `check` verifies the
    /// others. Pages that are only in this tree are not decoded, because a memory error may have damaged
    /// them.
    pub(super) fn replaced(
        &self,
        mut chunks: &[Chunk],
        counts: &[u32],
        stamps: &[Stamp],
        check: impl Fn(&Frame) -> Result<(), &'static str>,
    ) -> Result<Tree, &'static str> {
        let (mut blocks, mut last) = (Vec::with_capacity(counts.len()), None::<Last>);
        let mut add = |next: Last| {
            let ascends = last.as_ref().is_none_or(|last| last.precedes(&next));
            last = Some(next);
            ascends.then_some(()).ok_or("its keys do not ascend")
        };
        for count in counts {
            let count = usize::try_from(*count).ok().filter(|count| (1..=BLOCK_PAGES_MAX).contains(count));
            let block = Chunk::block(count.and_then(|count| chunks.split_off(..count)).ok_or(NO_BLOCKS)?);
            if stamps.iter().any(|stamp| block.has(*stamp)) || self.has_block(&block) {
                add(Last::KnownBlock(Arc::clone(&block)))?;
            } else {
                for page in block.each_page() {
                    if stamps.iter().any(|stamp| page.has(*stamp)) || self.has_page(&page) {
                        add(Last::KnownPage(page))?;
                    } else {
                        let frame = page.peek();
                        check(&frame)?;
                        add(Last::NewPage(frame))?;
                    }
                }
            }
            if block.load().entries == 0 {
                return Err("memory has failed: a chunk is no longer a page");
            }
            blocks.push(block);
        }
        if chunks.is_empty() { Ok(Tree::of_blocks(blocks)) } else { Err(NO_BLOCKS) }
    }
}

impl Last {
    fn precedes(&self, next: &Last) -> bool {
        let key = next.first_key();
        match (self, next) {
            (Last::NewPage(frame), _) => frame.last_key() < key,
            (Last::KnownPage(page), Last::NewPage(_)) => page.peek().last_key() < key,
            (Last::KnownBlock(block), Last::NewPage(_)) => {
                block.each_page().last().is_some_and(|page| page.peek().last_key() < key)
            }
            // Between known parts the first keys suffice, so that an abort reads no page from the disk.
            _ => self.first_key() < key,
        }
    }

    fn first_key(&self) -> &[u8] {
        match self {
            Last::KnownBlock(block) => block.first_key(),
            Last::KnownPage(page) => page.first_key(),
            Last::NewPage(frame) => frame.first_key(),
        }
    }
}

const NO_BLOCKS: &str = "no such blocks";
