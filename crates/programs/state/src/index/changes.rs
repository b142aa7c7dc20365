//! Sorts the changes of an index in bounded memory. They wait in runs of pages, which the cache evicts.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::page::Page;
use crate::row::Row;
use crate::tree::Tree;

/// Bytes of memory at which a run ends. A merge holds a page and the list of a block for each run.
const RUN_BYTES: usize = if cfg!(test) { 64 << 10 } else { 8 << 20 };

/// A key with its new value. `None` removes the entry.
pub(super) type Change = (Vec<u8>, Option<[u8; 2]>);

#[derive(Default)]
pub(super) struct Changes {
    runs: Vec<Tree>,
    unsorted: Vec<Change>,
    /// Of those.
    bytes: usize,
}

impl Changes {
    /// No other change may have its key.
    pub(super) fn push(&mut self, change: Change) {
        self.bytes += size_of::<Change>() + change.0.len();
        self.unsorted.push(change);
        if self.bytes >= RUN_BYTES {
            self.end_run();
        }
    }

    /// All of them, in ascending order.
    pub(super) fn sorted(&mut self) -> impl Iterator<Item = Change> {
        self.end_run();
        let change = |row: Row| (row.key().to_vec(), row.value().try_into().ok());
        let rows = |run| Tree::pages(run).flat_map(|page| Row::all(page.peek())).map(change);
        let mut runs = Vec::from_iter(self.runs.iter().map(rows));
        let heads = runs.iter_mut().enumerate().filter_map(|(run, rows)| Some(Reverse((rows.next()?, run))));
        let mut heads = BinaryHeap::from_iter(heads);
        std::iter::from_fn(move || {
            let Reverse((least, run)) = heads.pop()?;
            heads.extend(runs[run].next().map(|next| Reverse((next, run))));
            Some(least)
        })
    }

    fn end_run(&mut self) {
        let mut run = std::mem::take(&mut self.unsorted);
        run.sort_unstable();
        let rows = run.iter().map(|(key, value)| (&key[..], value.as_ref().map_or(&[][..], |it| &it[..])));
        self.runs.extend((self.bytes > 0).then(|| Tree::of_pages(&Page::all_of(&Vec::from_iter(rows)))));
        self.bytes = 0;
    }
}
