//! A tree whose pages and blocks depend only on its entries, not on the order of their arrival.
//!
//! The hash of a key decides whether its entry begins a *segment*, and whether that also begins a *group*, as
//! in content-defined chunking. Each segment has pages of its own, and each group blocks of its own. So a
//! change rebuilds one or two of each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use super::changes::Change;
use crate::frame::{Frame, PAGE_BYTES_MAX};
use crate::page::Page;
use crate::tree::{BLOCK_PAGES_MAX, Tree};
use crate::writes::hashed;

/// Mean bytes of the keys in a segment. More makes fuller pages, but each change costs a pass more.
const SEGMENT_BYTES: u64 = PAGE_BYTES_MAX as u64 / 2;

/// The same for a group. It is a multiple, so that each group begins with a segment.
const GROUP_BYTES: u64 = SEGMENT_BYTES * BLOCK_PAGES_MAX as u64 / 2;

/// Most changes that are applied at once. Each may need the pages of two groups.
const APPLIED_MAX: usize = 512;

/// By first key. The empty key stands for the entries before the first beginning.
#[derive(Default)]
pub(super) struct Layout {
    groups: BTreeMap<Vec<u8>, Tree>,
}

/// The pages of some segments, by first key as the groups are.
type Segments = BTreeMap<Vec<u8>, Vec<Arc<Page>>>;

impl Layout {
    /// Applies ascending changes of different keys, and returns the whole tree.
    pub(super) fn apply(&mut self, changes: impl Iterator<Item = Change>) -> Tree {
        let mut changes = changes.peekable();
        while changes.peek().is_some() {
            self.apply_some(&Vec::from_iter(changes.by_ref().take(APPLIED_MAX)));
        }
        Tree::joined(self.groups.values())
    }

    fn apply_some(&mut self, changes: &[Change]) {
        let keys = || changes.iter().map(|(key, _)| key);
        let groups = around(&self.groups, keys()).into_iter().filter_map(|first| self.groups.remove(&first));
        let pages = Vec::from_iter(groups.flat_map(|group| Vec::from_iter(group.pages())));
        let segments = parts(&pages, SEGMENT_BYTES, |page| page.first_key());
        let mut segments: Segments = segments.map(|(first, pages)| (first, pages.to_vec())).collect();

        let touched = around(&segments, keys()).into_iter().filter_map(|first| segments.remove(&first));
        let frames = Vec::from_iter(touched.flatten().map(|page| page.peek()));
        for (first, entries) in parts(&merged(&frames, changes), SEGMENT_BYTES, |(key, _)| key) {
            segments.insert(first, Page::all_of(entries));
        }

        let pages = Vec::from_iter(segments.into_values().flatten());
        for (first, pages) in parts(&pages, GROUP_BYTES, |page| page.first_key()) {
            self.groups.insert(first, Tree::of_pages(pages));
        }
    }
}

/// Splits ascending items where their keys begin a part of `mean_bytes`. Each part comes with its key.
fn parts<T>(items: &[T], mean_bytes: u64, key: fn(&T) -> &[u8]) -> impl Iterator<Item = (Vec<u8>, &[T])> {
    items.chunk_by(move |_, next| !begins(key(next), mean_bytes)).map(move |part| {
        (Some(key(&part[0])).filter(|key| begins(key, mean_bytes)).unwrap_or_default().to_vec(), part)
    })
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
