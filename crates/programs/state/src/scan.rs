//! The entries of a range of keys, from either end. A scan merges the stripes of a table with the writes of
//! its command. It costs one search in each stripe, and then a constant time for each entry.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use crate::key::Key;
use crate::key_range::KeyRange;
use crate::row::Row;
use crate::tree::{Rows, Tree};
use crate::value::{Value, decode};
use crate::written::Written;

pub(super) struct Scan<'a, K, V> {
    trees: Vec<&'a Tree>,
    written: Option<Arc<Written>>,
    /// The start and the end of the keys that are left.
    left: [Bound<Limit>; 2],
    /// For each direction, from its first use on.
    stored: [Option<Merged<'a>>; 2],
    types: PhantomData<fn() -> (K, V)>,
}

impl<'a, K: Key, V: Value> Scan<'a, K, V> {
    /// The entries of `trees` in a range, as they would be with `written`.
    pub(super) fn new(
        trees: impl IntoIterator<Item = &'a Tree>,
        written: Option<Arc<Written>>,
        (start, end): KeyRange,
    ) -> Scan<'a, K, V> {
        let (trees, left) = (trees.into_iter().collect(), [start.map(Limit::Key), end.map(Limit::Key)]);
        Scan { trees, written, left, stored: [None, None], types: PhantomData }
    }

    fn step(&mut self, direction: Direction) -> Option<(K, V)> {
        let side = direction as usize;
        loop {
            let [start, end] = self.left.each_ref().map(|bound| bound.as_ref().map(Limit::key));
            let is_left = |key: &[u8]| (start, end).contains(key);
            let from = [start, end][side];
            let stored = self.stored[side].get_or_insert_with(|| Merged::new(&self.trees, from, direction));
            let next = stored.peek().filter(|key| is_left(key));
            let own = self.written.as_deref().and_then(|Written { entries, .. }| match direction {
                Direction::Forward => entries.range::<[u8], _>((from, Bound::Unbounded)).next(),
                Direction::Backward => entries.range::<[u8], _>((Bound::Unbounded, from)).next_back(),
            });
            let is_first = |key: &[u8]| next.is_none_or(|next| direction.compare(key, next).is_le());
            let Some((key, value)) = own.filter(|(key, _)| is_left(key) && is_first(key)) else {
                next?;
                let row = stored.advance()?;
                let entry = decoded(row.key(), row.value());
                self.left[side] = Bound::Excluded(Limit::Row(row));
                return Some(entry);
            };
            if next.is_some_and(|replaced| replaced == key) {
                stored.advance();
            }
            self.left[side] = Bound::Excluded(Limit::Key(key.clone()));
            if let Some(value) = value {
                return Some(decoded(key, value));
            }
        }
    }
}

impl<K: Key, V: Value> Iterator for Scan<'_, K, V> {
    type Item = (K, V);

    fn next(&mut self) -> Option<(K, V)> {
        self.step(Direction::Forward)
    }
}

impl<K: Key, V: Value> DoubleEndedIterator for Scan<'_, K, V> {
    fn next_back(&mut self) -> Option<(K, V)> {
        self.step(Direction::Backward)
    }
}

fn decoded<K: Key, V: Value>(key: &[u8], value: &[u8]) -> (K, V) {
    let key = K::from_key_bytes(key).expect("what a table holds was encoded from its types, or checked");
    (key, decode(value))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Backward,
}

impl Direction {
    /// `Less` if a scan meets `one` before `other`.
    fn compare(self, one: &[u8], other: &[u8]) -> Ordering {
        if self == Direction::Forward { one.cmp(other) } else { other.cmp(one) }
    }
}

/// The key of a bound. That of a stored row needs no copy.
enum Limit {
    Key(Vec<u8>),
    Row(Row),
}

impl Limit {
    fn key(&self) -> &[u8] {
        match self {
            Limit::Key(key) => key,
            Limit::Row(row) => row.key(),
        }
    }
}

/// Merges the entries of several stripes by key.
struct Merged<'a>(BinaryHeap<Head<'a>>);

impl<'a> Merged<'a> {
    fn new(trees: &[&'a Tree], from: Bound<&[u8]>, direction: Direction) -> Merged<'a> {
        let head = |tree: &&'a Tree| {
            let rest = if direction == Direction::Forward { tree.from(from) } else { tree.after(from) };
            Head::of(rest, direction)
        };
        Merged(trees.iter().filter_map(head).collect())
    }

    /// The next key.
    fn peek(&self) -> Option<&[u8]> {
        self.0.peek().map(|head| head.row.key())
    }

    fn advance(&mut self) -> Option<Row> {
        let Head { row, rest, direction } = self.0.pop()?;
        self.0.extend(Head::of(rest, direction));
        Some(row)
    }
}

/// The next entry of a stripe. The one that a scan meets first is the greatest.
struct Head<'a> {
    row: Row,
    rest: Rows<'a>,
    direction: Direction,
}

impl<'a> Head<'a> {
    fn of(mut rest: Rows<'a>, direction: Direction) -> Option<Head<'a>> {
        let row = if direction == Direction::Forward { rest.next() } else { rest.previous() }?;
        Some(Head { row, rest, direction })
    }
}

impl Ord for Head<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.direction.compare(other.row.key(), self.row.key())
    }
}

impl PartialOrd for Head<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.row.key() == other.row.key()
    }
}

impl Eq for Head<'_> {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::stripes::Stripes;

    #[test]
    fn a_scan_from_either_end_or_from_both_equals_that_of_an_ordered_map() {
        let stripes = Arc::new(Stripes::new("t", 3, |_, _| true));
        let (mut trees, mut model) = (stripes.empty(), BTreeMap::new());
        // Each stripe gets several blocks.
        for key in (10..9000_u32).step_by(2) {
            trees[stripes.place_of(&key.to_be_bytes())].set(&key.to_be_bytes(), &[1; 400]);
            model.insert(key, [1_u8; 400]);
        }
        let mut entries = BTreeMap::new();
        for key in (0..9100_u32).step_by(7) {
            let value = (key % 3 > 0).then_some([2; 400]);
            entries.insert(key.to_be_bytes().to_vec(), value.map(Vec::from));
            _ = if let Some(value) = value { model.insert(key, value) } else { model.remove(&key) };
        }
        let written = Arc::new(Written { stripes, entries });
        let bounds = |key: u32| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded];
        let pairs = |(start, end)| bounds(start).map(|start| bounds(end).map(|end| (start, end)));
        for (start, end) in [(14, 98), (11, 12), (21, 8998), (700, 20)].map(pairs).concat().concat() {
            let bytes = |bound: Bound<u32>| bound.map(|key| key.to_be_bytes().to_vec());
            for backward_of_three in [0, 1, 3] {
                let mut scan = Scan::new(&trees, Some(Arc::clone(&written)), (bytes(start), bytes(end)));
                let mut expected = model.iter().filter(|(key, _)| (start, end).contains(key));
                for step in 0.. {
                    let (got, wanted) = match step % 3 < backward_of_three {
                        true => (scan.next_back(), expected.next_back()),
                        false => (scan.next(), expected.next()),
                    };
                    assert!(got == wanted.map(|(key, value)| (*key, *value)), "{start:?}, {end:?}: {step}");
                    if got.is_none() {
                        break;
                    }
                }
            }
        }
    }
}
