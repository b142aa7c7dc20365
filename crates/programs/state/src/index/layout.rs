//! A tree whose pages and blocks depend only on its entries, not on the order of their arrival.
//!
//! The hash of a key decides whether its entry begins a *segment*, and whether that also begins a *group*, as
//! in content-defined chunking. Each segment has pages of its own, and each group blocks of its own. So a
//! change rebuilds one or two of each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use crate::frame::{Frame, PAGE_BYTES_MAX};
use crate::load::Load;
use crate::page::Page;
use crate::tree::{BLOCK_PAGES_MAX, Tree};
use crate::writes::hashed;

/// Mean bytes of the keys in a segment. More makes fuller pages, but each change costs a pass more.
const SEGMENT_BYTES: u64 = PAGE_BYTES_MAX as u64 / 2;

/// The same for a group. It is a multiple, so that each group begins with a segment.
const GROUP_BYTES: u64 = SEGMENT_BYTES * BLOCK_PAGES_MAX as u64 / 2;

/// Both maps are by first key. The empty key stands for the entries before the first beginning.
#[derive(Default)]
pub(super) struct Layout {
    segments: BTreeMap<Vec<u8>, (Vec<Arc<Page>>, Load)>,
    groups: BTreeMap<Vec<u8>, Tree>,
}

/// A key with its new value. `None` removes the entry.
pub(super) type Change = (Vec<u8>, Option<[u8; 2]>);

impl Layout {
    /// Applies changes of different keys, and returns the whole tree.
    pub(super) fn apply(&mut self, changes: &[Change]) -> Tree {
        let mut touched = around(&self.segments, changes.iter().map(|(key, _)| key));
        let pages: Vec<_> = touched
            .iter()
            .filter_map(|it| self.segments.remove(it))
            .flat_map(|it| it.0)
            .map(|page| page.peek())
            .collect();
        for entries in merged(&pages, changes).chunk_by(|_, (next, _)| !begins(next, SEGMENT_BYTES)) {
            let first = Some(entries[0].0).filter(|key| begins(key, SEGMENT_BYTES)).unwrap_or_default();
            let load = entries.iter().map(|(key, value)| Load::of(key, Some(value))).sum();
            self.segments.insert(first.to_vec(), (Page::all_of(entries), load));
            touched.insert(first.to_vec());
        }
        self.regroup(&touched);
        Tree::joined(self.groups.values())
    }

    /// Follows the segments that have come, gone or changed.
    fn regroup(&mut self, touched: &BTreeSet<Vec<u8>>) {
        self.groups.entry(Vec::new()).or_default();
        for first in touched.iter().filter(|first| begins(first, GROUP_BYTES)) {
            match self.segments.contains_key(first) {
                true => self.groups.insert(first.clone(), Tree::default()),
                false => self.groups.remove(first),
            };
        }
        for first in around(&self.groups, touched.iter()) {
            let later = self.segments.range(first.clone()..);
            let own = later.take_while(|(key, _)| **key == first || !begins(key, GROUP_BYTES));
            let pages: Vec<_> = own.clone().flat_map(|(_, (pages, _))| pages).cloned().collect();
            let tree = Tree::of_pages(&pages, own.map(|(_, (_, load))| *load).sum());
            self.groups.insert(first, tree);
        }
    }
}

/// Whether a key begins a part of `mean_bytes`. The empty key does not.
fn begins(key: &[u8], mean_bytes: u64) -> bool {
    hashed(0, key) % mean_bytes < key.len() as u64
}

/// The parts that hold `keys`, and the predecessor of each part that begins with one: that border may move.
fn around<'a, T>(parts: &BTreeMap<Vec<u8>, T>, keys: impl Iterator<Item = &'a Vec<u8>>) -> BTreeSet<Vec<u8>> {
    let last =
        |end: Bound<&Vec<u8>>| Some(parts.range::<Vec<u8>, _>((Unbounded, end)).next_back()?.0.clone());
    keys.flat_map(|key| [Included(key), Excluded(key)]).filter_map(last).collect()
}

/// The entries of ascending pages after the changes.
fn merged<'a>(pages: &'a [Arc<Frame>], changes: &'a [Change]) -> Vec<(&'a [u8], &'a [u8])> {
    let new = changes.iter().map(|(key, value)| (&key[..], value.as_ref().map(|value| &value[..])));
    let old = pages.iter().flat_map(|page| page.rows()).map(|(key, value)| (key, Some(value)));
    let mut all: Vec<_> = new.chain(old).collect();
    // The sort is stable, so a change precedes the entry that it replaces.
    all.sort_by_key(|(key, _)| *key);
    all.dedup_by_key(|(key, _)| *key);
    all.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}
