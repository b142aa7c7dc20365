//! The sorted entries of a stripe: a copy-on-write tree of blocks and pages. A copy of the tree costs one
//! reference. The first write afterwards copies the path to the changed page.
//!
//! ```text
//!   Tree -- [Block, Block, ...] -- [Page, Page, ...]     up to BLOCK_PAGES_MAX pages to a block
//! ```
//!
//! The boundaries of pages and blocks depend on the history of the entries, not only on their set. They are
//! part of the state: a checkpoint has a chunk for each page and a section for each block.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::block::Block;
use crate::frame::{Edit, Frame, can_merge, is_short};
use crate::journal::Journal;
use crate::load::Load;
use crate::page::{Page, Stamp};
use crate::pages::Pages;
use crate::row::{Bytes, Row};
use crate::run::{First, Run};
use crate::section::SECTION_CHUNKS_MAX;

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

#[derive(Clone, Copy)]
struct At {
    block: usize,
    page: usize,
}

impl Tree {
    /// A tree of ascending blocks.
    pub(super) fn of_blocks(blocks: Vec<Arc<Block>>) -> Tree {
        let load = blocks.iter().map(|block| block.load()).sum();
        let page_bytes = blocks.iter().map(|block| block.bytes()).sum();
        Tree { blocks: Arc::new(Run::new(blocks)), load, page_bytes, ..Tree::default() }
    }

    /// A tree of ascending pages, in blocks of about equal length.
    pub(super) fn of_pages(pages: &[Arc<Page>]) -> Tree {
        let length = pages.len().div_ceil(pages.len().div_ceil(BLOCK_PAGES_MAX).max(1)).max(1);
        Tree::of_blocks(pages.chunks(length).map(|pages| Block::new(Pages::new(pages.to_vec()))).collect())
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
        let count = |block: &Arc<Block>| u32::try_from(block.count()).expect("few pages");
        self.blocks.items().iter().map(count).collect()
    }

    pub(super) fn shared_blocks(&self) -> &[Arc<Block>] {
        self.blocks.items()
    }

    /// All pages. It leaves the cache as it is.
    pub(super) fn pages(&self) -> impl Iterator<Item = Arc<Page>> {
        self.shared_blocks().iter().flat_map(|block| block.each_page())
    }

    /// The block that contains `key`, or would contain it.
    pub(super) fn block_of(&self, key: &[u8]) -> Option<&Arc<Block>> {
        self.blocks.items().get(self.blocks.find(key))
    }

    pub(super) fn has_block(&self, block: &Arc<Block>) -> bool {
        self.block_of(block.first_key()).is_some_and(|own| Arc::ptr_eq(own, block))
    }

    /// Whether it has a page with the same bytes. It reads no page.
    pub(super) fn has_page(&self, page: &Page) -> bool {
        self.locate(page.first_key()).is_some_and(|(at, pages)| {
            let own = pages.read(at.page);
            own.first_key() == page.first_key() && own.equals(page)
        })
    }

    pub(super) fn stamp_pages(&self, stamp: Stamp) {
        self.shared_blocks().iter().for_each(|block| block.stamp(stamp));
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Bytes> {
        let (_, frame) = self.find(key)?;
        let index = frame.search(key).ok()?;
        Some(Row::new(frame, index).value)
    }

    /// Sets the value of `key`. Writes nothing if the value is equal.
    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) {
        let new = Load::of(key, Some(value));
        let Some((at, frame)) = self.find(key) else {
            self.journal.note(&(key, Some(value)));
            let page = Page::new(Frame::new(key, value));
            self.resize(0, page.len());
            self.blocks = Arc::new(Run::new(vec![Block::new(Pages::new(vec![page]))]));
            self.load = new;
            return;
        };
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
            Some(frames) => self.replace(at, &frame, frames.into_iter().map(Page::new).collect()),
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
        let Some((at, frame)) = self.find(key) else { return false };
        let Ok(index) = frame.search(key) else { return false };
        self.load.replace(Load::of(key, Some(frame.entry(index).1)), Load::default());
        self.journal.note(&(key, None::<&[u8]>));
        if frame.count() > 1 {
            self.edit(at, frame, Edit::Remove(index));
        } else {
            self.replace(at, &frame, Vec::new());
        }
        true
    }

    /// The entries from `start` on, in order.
    pub(super) fn from(&self, start: Bound<&[u8]>) -> Rows<'_> {
        let mut rows = Rows::before(self, 0);
        if let Bound::Included(key) | Bound::Excluded(key) = start
            && let Some((at, pages)) = self.locate(key)
        {
            (rows.at, rows.pages) = (at, Some(pages));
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
            Bound::Unbounded => Rows::before(self, self.blocks.items().len()),
        }
    }

    /// The page that contains `key`, or would contain it, and the pages of its block.
    fn locate(&self, key: &[u8]) -> Option<(At, Arc<Pages>)> {
        let block = self.blocks.find(key);
        let pages = self.blocks.items().get(block)?.pages();
        Some((At { block, page: pages.find(key) }, pages))
    }

    /// That page, and its bytes.
    fn find(&self, key: &[u8]) -> Option<(At, Arc<Frame>)> {
        self.locate(key).map(|(at, pages)| (at, pages.read(at.page).frame()))
    }

    /// Changes the pages of a block. The caller renews the list of blocks if its first key changes.
    fn change<R>(&mut self, block: usize, change: impl FnOnce(&mut Pages) -> R) -> R {
        Block::edit(Arc::make_mut(&mut self.blocks).item_mut(block), change)
    }

    /// Edits the page whose bytes are `frame`.
    fn edit(&mut self, at: At, frame: Arc<Frame>, edit: Edit<'_>) {
        let before = frame.bytes().len();
        let after = self.change(at.block, |pages| {
            let after = Page::edit(pages.write(at.page), frame, edit);
            if edit.changes_first_key() {
                pages.renew(at.page);
            }
            after
        });
        self.resize(before, after);
        if edit.changes_first_key() && at.page == 0 {
            Arc::make_mut(&mut self.blocks).renew(at.block);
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
                // Otherwise the change would copy them.
                drop(pages);
                return self.change(at.block, |pages| pages.splice(left..left + 2, vec![Page::new(merged)]));
            }
        }
    }

    /// Replaces the page whose bytes are `old` by these pages.
    fn replace(&mut self, at: At, old: &Frame, new: Vec<Arc<Page>>) {
        self.resize(old.bytes().len(), bytes_of(&new));
        if new.is_empty() && self.blocks.items()[at.block].count() == 1 {
            return Arc::make_mut(&mut self.blocks).splice(at.block..=at.block, Vec::new());
        }
        let right = self.change(at.block, |pages| {
            pages.splice(at.page..=at.page, new);
            (pages.len() > BLOCK_PAGES_MAX).then(|| pages.split_off(pages.len() / 2))
        });
        let blocks = Arc::make_mut(&mut self.blocks);
        if at.page == 0 {
            blocks.renew(at.block);
        }
        if let Some(right) = right {
            blocks.splice(at.block + 1..at.block + 1, vec![Block::new(right)]);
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
    /// The pages of that block and the bytes of that page, once they are needed.
    pages: Option<Arc<Pages>>,
    frame: Option<Arc<Frame>>,
    index: usize,
}

impl Rows<'_> {
    fn before(tree: &Tree, block: usize) -> Rows<'_> {
        Rows { tree, at: At { block, page: 0 }, pages: None, frame: None, index: 0 }
    }

    /// Moves back by one entry, and returns it.
    pub(super) fn previous(&mut self) -> Option<Row> {
        if self.index == 0 {
            if self.at.page == 0 {
                *self = Rows::before(self.tree, self.at.block.checked_sub(1)?);
                self.at.page = self.pages().len();
            }
            (self.at.page, self.frame) = (self.at.page - 1, None);
            self.index = self.frame().count();
        }
        self.index -= 1;
        Some(Row::new(Arc::clone(self.frame()), self.index))
    }

    fn pages(&mut self) -> &Pages {
        self.pages.get_or_insert_with(|| self.tree.blocks.items()[self.at.block].pages())
    }

    fn frame(&mut self) -> &Arc<Frame> {
        let page = self.at.page;
        let frame = self.frame.take().unwrap_or_else(|| self.pages().read(page).frame());
        self.frame.insert(frame)
    }
}

impl Iterator for Rows<'_> {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        while self.at.block < self.tree.blocks.items().len() {
            if self.at.page >= self.pages().len() {
                *self = Rows::before(self.tree, self.at.block + 1);
            } else if self.index < self.frame().count() {
                self.index += 1;
                return Some(Row::new(Arc::clone(self.frame()), self.index - 1));
            } else {
                (self.at.page, self.frame, self.index) = (self.at.page + 1, None, 0);
            }
        }
        None
    }
}

/// Memory errors for tests.
impl Tree {
    /// Flips a bit of a page; both numbers count modulo their range. Returns false if there is no page.
    pub(super) fn flip(&mut self, page: usize, bit: usize) -> bool {
        let count: usize = self.blocks.items().iter().map(|block| block.count()).sum();
        let mut page = page.checked_rem(count).unwrap_or_default();
        for block in 0..self.blocks.items().len() {
            let len = self.blocks.items()[block].count();
            if page < len {
                self.change(block, |pages| *pages.write(page) = pages.read(page).flipped(bit));
                return true;
            }
            page -= len;
        }
        false
    }
}
