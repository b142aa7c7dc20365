//! The pages of a block. A search needs only their first keys, so it reads nothing from the disk.

use std::ops::RangeBounds;
use std::slice;
use std::sync::Arc;

use crate::page::Page;
use crate::run::{First, Run};

/// The pages of one block, in the order of their keys. A clone shares each page until it is written.
#[derive(Clone, Debug)]
pub(crate) struct Pages(Run<Page>);

impl Pages {
    #[inline]
    pub(crate) fn new(pages: Vec<Arc<Page>>) -> Pages {
        Pages(Run::new(pages))
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.0.items().len()
    }

    /// Of all pages.
    pub(crate) fn bytes(&self) -> u64 {
        self.iter().map(|page| page.len() as u64).sum()
    }

    /// The memory of the list, without that of its pages.
    pub(crate) fn size(&self) -> usize {
        size_of::<Pages>() + self.len() * size_of::<(Arc<Page>, u64)>()
    }

    /// The index of the page that contains `key`, or would contain it.
    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> usize {
        self.0.find(key)
    }

    #[inline]
    pub(crate) fn read(&self, index: usize) -> &Arc<Page> {
        &self.0.items()[index]
    }

    /// The page for a write. The caller must call [`Pages::renew`] if its first key changes.
    #[inline]
    pub(crate) fn write(&mut self, index: usize) -> &mut Arc<Page> {
        self.0.item_mut(index)
    }

    /// All pages, for a checkpoint, a conversion or a check.
    #[inline]
    pub(crate) fn iter(&self) -> slice::Iter<'_, Arc<Page>> {
        self.0.items().iter()
    }

    /// Updates the list after the first key of a page has changed.
    #[inline]
    pub(crate) fn renew(&mut self, index: usize) {
        self.0.renew(index);
    }

    /// Replaces the pages in `range`.
    #[inline]
    pub(crate) fn splice(&mut self, range: impl RangeBounds<usize> + Clone, pages: Vec<Arc<Page>>) {
        self.0.splice(range, pages);
    }

    /// Splits the list, and returns the pages from `at` on.
    #[inline]
    pub(crate) fn split_off(&mut self, at: usize) -> Pages {
        Pages(self.0.split_off(at))
    }
}

impl First for Page {
    fn first_key(&self) -> &[u8] {
        Page::first_key(self)
    }
}
