//! The sorted entries of a stripe: a copy-on-write tree of blocks and pages. A copy of the tree costs one
//! reference. The first write afterwards copies the path to the changed page.
//!
//! ```text
//!   Tree -- [Block, Block, ...] -- [Page, Page, ...]     up to BLOCK_PAGES_MAX pages to a block
//! ```
//!
//! The boundaries of pages and blocks depend on the history of the entries, not only on their set. They are
//! part of the state: a checkpoint has a chunk for each page and a section for each block.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use crate::frame::{Edit, Frame, can_merge, is_short};
use crate::journal::Journal;
use crate::load::Load;
use crate::page::{Page, Stamp};
use crate::pages::Pages;
use crate::row::{Bytes, Row};
use crate::run::{First, Run};
use crate::section::{SECTION_CHUNKS_MAX, Section};

/// Maximum number of pages in a block. The first write after a snapshot copies the list of pages in its
/// block, and the list of blocks. A checkpoint checks all pages of each changed block, and each unchanged
/// block once. Larger blocks make the first list longer, smaller ones the second.
pub(super) const BLOCK_PAGES_MAX: usize = SECTION_CHUNKS_MAX;

#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    blocks: Arc<Run<Block>>,
    load: Load,
    /// Bytes of all pages.
    page_bytes: u64,
    /// Follows `page_bytes`, for threads that do not hold the lock of the stripe.
    gauge: Arc<AtomicU64>,
    pub(super) journal: Journal,
    /// That of its stripe, if it is or was copied from the tree of one.
    pub(super) stamp: Option<Stamp>,
}

/// Adjacent pages. A block has at least one page, and a page at least one entry.
#[derive(Debug)]
pub(super) struct Block {
    pages: Pages,
    /// The section of the block in a checkpoint. Empty after a write to one of the pages.
    pub(super) section: OnceLock<Section>,
}

impl Block {
    fn new(pages: Pages) -> Block {
        Block { pages, section: OnceLock::new() }
    }

    pub(super) fn pages(&self) -> &Pages {
        &self.pages
    }
}

/// A block is copied only for a write, so the copy does not keep the section.
impl Clone for Block {
    fn clone(&self) -> Block {
        Block::new(self.pages.clone())
    }
}

impl First for Block {
    fn first_key(&self) -> &[u8] {
        self.pages.read(0).first_key()
    }
}

#[derive(Clone, Copy)]
struct At {
    block: usize,
    page: usize,
}

impl Tree {
    /// Builds a tree from these pages, with the given number of pages in each block. Pages with the `stamp`,
    /// and those that this tree contains, were checked before; `check` verifies the others. Pages that are
    /// only in this tree are not read, because a memory error may have damaged them.
    pub(super) fn replaced(
        &self,
        pages: &[Arc<Page>],
        blocks: &[u32],
        stamp: Stamp,
        check: impl Fn(&Frame) -> Result<(), &'static str>,
    ) -> Result<Tree, &'static str> {
        let own = self.shared_blocks().iter().flat_map(|block| block.pages().iter());
        let own: BTreeSet<*const Page> = own.map(Arc::as_ptr).collect();
        let (mut loads, mut previous) = (Vec::with_capacity(pages.len()), None);
        for page in pages {
            let new = (!page.has(stamp) && !own.contains(&Arc::as_ptr(page))).then(|| page.peek());
            new.as_deref().map_or(Ok(()), &check)?;
            loads.push(new.as_deref().map_or_else(|| page.load(), Frame::load));
            if let Some((before, frame)) = previous.replace((page, new.clone())) {
                // Between known pages the first keys suffice, so that an abort reads nothing from the disk.
                let frame = frame.or_else(|| new.map(|_| before.peek()));
                if frame.as_deref().map_or(before.first_key(), Frame::last_key) >= page.first_key() {
                    return Err("its keys do not ascend");
                }
            }
        }
        let (mut rest, mut made) = (pages, Vec::with_capacity(blocks.len()));
        for count in blocks {
            let count = usize::try_from(*count).ok().filter(|count| (1..=BLOCK_PAGES_MAX).contains(count));
            let (block, after) =
                count.and_then(|count| rest.split_at_checked(count)).ok_or("no such blocks")?;
            made.push(Arc::new(Block::new(Pages::new(block.to_vec()))));
            rest = after;
        }
        if !rest.is_empty() {
            return Err("no such blocks");
        }
        let (load, page_bytes) = (loads.into_iter().sum(), bytes_of(pages) as u64);
        Ok(Tree { blocks: Arc::new(Run::new(made)), load, page_bytes, ..Tree::default() })
    }

    /// A tree of ascending pages that have this `load`, in blocks of about equal length.
    pub(super) fn of_pages(pages: &[Arc<Page>], load: Load) -> Tree {
        let length = pages.len().div_ceil(pages.len().div_ceil(BLOCK_PAGES_MAX).max(1)).max(1);
        let blocks = pages.chunks(length).map(|pages| Arc::new(Block::new(Pages::new(pages.to_vec()))));
        let page_bytes = bytes_of(pages) as u64;
        Tree { blocks: Arc::new(Run::new(blocks.collect())), load, page_bytes, ..Tree::default() }
    }

    /// A tree with the blocks of ascending trees.
    pub(super) fn joined<'a>(trees: impl Iterator<Item = &'a Tree> + Clone) -> Tree {
        Tree {
            blocks: Arc::new(Run::new(trees.clone().flat_map(Tree::shared_blocks).cloned().collect())),
            load: trees.clone().map(Tree::load).sum(),
            page_bytes: trees.map(Tree::page_bytes).sum(),
            ..Tree::default()
        }
    }

    /// An empty tree that stores its bytes in `gauge` after each change.
    pub(super) fn of_stripe(gauge: Arc<AtomicU64>, stamp: Stamp) -> Tree {
        Tree { gauge, stamp: Some(stamp), ..Tree::default() }
    }

    /// Takes the entries of `other`, and keeps its own gauge, journal and stamp.
    pub(super) fn assign(&mut self, other: Tree) {
        *self = Tree { gauge: Arc::clone(&self.gauge), journal: self.journal, stamp: self.stamp, ..other };
        self.gauge.store(self.page_bytes, Ordering::Relaxed);
    }

    pub(super) fn page_bytes(&self) -> u64 {
        self.page_bytes
    }

    /// Notes that pages of `old` bytes have become pages of `new` bytes.
    fn resize(&mut self, old: usize, new: usize) {
        self.page_bytes = self.page_bytes + new as u64 - old as u64;
        self.gauge.store(self.page_bytes, Ordering::Relaxed);
    }

    pub(super) fn load(&self) -> Load {
        self.load
    }

    /// The number of pages of each block.
    pub(super) fn blocks(&self) -> Vec<u32> {
        let count = |block: &Arc<Block>| u32::try_from(block.pages().len()).expect("few pages");
        self.blocks.items().iter().map(count).collect()
    }

    pub(super) fn shared_blocks(&self) -> &[Arc<Block>] {
        self.blocks.items()
    }

    pub(super) fn stamp_pages(&self, stamp: Stamp) {
        self.shared_blocks().iter().flat_map(|block| block.pages().iter()).for_each(|page| page.stamp(stamp));
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let frame = self.page(self.find(key)?).frame();
        let index = frame.search(key).ok()?;
        Some(Row::new(frame, index).value)
    }

    /// Sets the value of `key`. Writes nothing if the value is equal.
    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) {
        let new = Load::of(key, Some(value));
        let Some(at) = self.find(key) else {
            self.journal.note(&(key, Some(value)));
            let page = Page::new(Frame::new(key, value));
            self.resize(0, page.len());
            self.blocks = Arc::new(Run::new(vec![Arc::new(Block::new(Pages::new(vec![page])))]));
            self.load = new;
            return;
        };
        let frame = self.page(at).frame();
        let found = frame.search(key);
        let old = found.ok().map(|index| frame.entry(index).1);
        if old == Some(value) {
            return;
        }
        self.load.replace(Load::of(key, old), new);
        self.journal.note(&(key, Some(value)));
        let edit = Edit::Put { found, key, value };
        match frame.overflow(edit) {
            None => self.edit(at, frame, edit),
            Some(frames) => self.replace(at, frames.into_iter().map(Page::new).collect()),
        }
    }

    /// Sets or removes the value of `key`.
    pub(super) fn store(&mut self, key: &[u8], value: Option<&[u8]>) {
        match value {
            Some(value) => self.set(key, value),
            None => _ = self.remove(key),
        }
    }

    /// Returns whether the entry existed.
    pub(super) fn remove(&mut self, key: &[u8]) -> bool {
        let Some(at) = self.find(key) else { return false };
        let frame = self.page(at).frame();
        let Ok(index) = frame.search(key) else { return false };
        self.load.replace(Load::of(key, Some(frame.entry(index).1)), Load::default());
        self.journal.note(&(key, None::<&[u8]>));
        if frame.count() > 1 {
            self.edit(at, frame, Edit::Remove(index));
        } else {
            self.replace(at, Vec::new());
        }
        true
    }

    /// The entries from `start` on, in order.
    pub(super) fn from(&self, start: Bound<&[u8]>) -> Rows<'_> {
        let mut rows = Rows { tree: self, at: At { block: 0, page: 0 }, frame: None, index: 0 };
        if let Bound::Included(key) | Bound::Excluded(key) = start
            && let Some(at) = self.find(key)
        {
            rows.at = at;
            rows.index = match rows.frame().search(key) {
                Ok(index) if matches!(start, Bound::Excluded(_)) => index + 1,
                Ok(index) | Err(index) => index,
            };
        }
        rows
    }

    /// The position behind the last entry up to `end`, for [`Rows::previous`].
    pub(super) fn after(&self, end: Bound<&[u8]>) -> Rows<'_> {
        match end {
            Bound::Included(key) => self.from(Bound::Excluded(key)),
            Bound::Excluded(key) => self.from(Bound::Included(key)),
            Bound::Unbounded => Rows {
                tree: self,
                at: At { block: self.blocks.items().len(), page: 0 },
                frame: None,
                index: 0,
            },
        }
    }

    /// The page that contains `key`, or would contain it.
    fn find(&self, key: &[u8]) -> Option<At> {
        let block = self.blocks.find(key);
        let page = self.blocks.items().get(block)?.pages.find(key);
        Some(At { block, page })
    }

    fn page(&self, at: At) -> &Arc<Page> {
        self.blocks.items()[at.block].pages.read(at.page)
    }

    fn page_mut(&mut self, at: At) -> &mut Arc<Page> {
        self.block_mut(at.block).write(at.page)
    }

    /// Mutable access to the pages of a block.
    fn block_mut(&mut self, block: usize) -> &mut Pages {
        let block = Arc::make_mut(Arc::make_mut(&mut self.blocks).item_mut(block));
        // The section shares the pages. Without this, a write would have to copy them.
        block.section.take();
        &mut block.pages
    }

    /// Edits the page whose bytes are `frame`.
    fn edit(&mut self, at: At, frame: Arc<Frame>, edit: Edit<'_>) {
        let before = frame.bytes().len();
        let after = Page::edit(self.page_mut(at), frame, edit);
        self.resize(before, after);
        if edit.changes_first_key() {
            self.block_mut(at.block).renew(at.page);
            if at.page == 0 {
                Arc::make_mut(&mut self.blocks).renew(at.block);
            }
        }
        if is_short(after) {
            self.merge(at);
        }
    }

    /// Merges a short page with a neighbour in its block.
    fn merge(&mut self, at: At) {
        let pages = self.blocks.items()[at.block].pages();
        for left in [Some(at.page), at.page.checked_sub(1)].into_iter().flatten() {
            if left + 1 >= pages.len() {
                continue;
            }
            let [one, other] = [left, left + 1].map(|index| pages.read(index));
            if can_merge(one.len(), other.len()) {
                let merged = Frame::merged(&one.frame(), &other.frame());
                self.resize(one.len() + other.len(), merged.bytes().len());
                self.block_mut(at.block).splice(left..left + 2, vec![Page::new(merged)]);
                return;
            }
        }
    }

    /// Replaces a page by these pages.
    fn replace(&mut self, at: At, pages: Vec<Arc<Page>>) {
        self.resize(self.page(at).len(), bytes_of(&pages));
        let block = self.block_mut(at.block);
        block.splice(at.page..=at.page, pages);
        let len = block.len();
        let right = (len > BLOCK_PAGES_MAX).then(|| block.split_off(len / 2));
        let blocks = Arc::make_mut(&mut self.blocks);
        if len == 0 {
            blocks.splice(at.block..=at.block, Vec::new());
            return;
        }
        if at.page == 0 {
            blocks.renew(at.block);
        }
        if let Some(right) = right {
            blocks.splice(at.block + 1..at.block + 1, vec![Arc::new(Block::new(right))]);
        }
    }
}

fn bytes_of(pages: &[Arc<Page>]) -> usize {
    pages.iter().map(|page| page.len()).sum()
}

/// An iterator over the entries of a tree. It holds one page at a time.
pub(super) struct Rows<'a> {
    tree: &'a Tree,
    at: At,
    /// The bytes of that page, once they are needed.
    frame: Option<Arc<Frame>>,
    index: usize,
}

impl Rows<'_> {
    /// Moves back by one entry, and returns it.
    pub(super) fn previous(&mut self) -> Option<Row> {
        if self.index == 0 {
            if self.at.page == 0 {
                let block = self.at.block.checked_sub(1)?;
                self.at = At { block, page: self.tree.blocks.items()[block].pages().len() };
            }
            (self.at.page, self.frame) = (self.at.page - 1, None);
            self.index = self.frame().count();
        }
        self.index -= 1;
        Some(Row::new(Arc::clone(self.frame()), self.index))
    }

    fn frame(&mut self) -> &Arc<Frame> {
        self.frame.get_or_insert_with(|| self.tree.page(self.at).frame())
    }
}

impl Iterator for Rows<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        loop {
            if self.at.page >= self.tree.blocks.items().get(self.at.block)?.pages.len() {
                self.at = At { block: self.at.block + 1, page: 0 };
            } else if self.index < self.frame().count() {
                self.index += 1;
                return Some(Row::new(Arc::clone(self.frame()), self.index - 1));
            } else {
                (self.at.page, self.frame, self.index) = (self.at.page + 1, None, 0);
            }
        }
    }
}

/// Memory errors for tests.
impl Tree {
    /// Flips a bit of a page; both numbers count modulo their range. Returns false if there is no page.
    pub(super) fn flip(&mut self, page: usize, bit: usize) -> bool {
        let count: usize = self.blocks.items().iter().map(|block| block.pages().len()).sum();
        let mut page = page.checked_rem(count).unwrap_or_default();
        for block in 0..self.blocks.items().len() {
            let len = self.blocks.items()[block].pages().len();
            if page < len {
                let page = self.page_mut(At { block, page });
                *page = page.flipped(bit);
                return true;
            }
            page -= len;
        }
        false
    }
}
