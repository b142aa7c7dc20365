//! A sorted list whose search reads few of its items.

use std::ops::RangeBounds;
use std::sync::Arc;

/// An item of a [`Run`].
pub(super) trait First {
    /// The smallest key in the item.
    fn first_key(&self) -> &[u8];
}

/// Items sorted by their first keys. A separate array contains a few bytes of each first key. A search reads
/// this array, and then only the items whose bytes in it are equal.
#[derive(Debug)]
pub(super) struct Run<T> {
    items: Vec<Arc<T>>,
    /// The common prefix of all first keys.
    prefix: Vec<u8>,
    /// The next eight bytes of each first key, see [`head`].
    heads: Vec<u64>,
}

impl<T> Clone for Run<T> {
    fn clone(&self) -> Run<T> {
        Run { items: self.items.clone(), prefix: self.prefix.clone(), heads: self.heads.clone() }
    }
}

impl<T> Default for Run<T> {
    fn default() -> Run<T> {
        Run { items: Vec::new(), prefix: Vec::new(), heads: Vec::new() }
    }
}

impl<T: First> Run<T> {
    pub(super) fn new(items: Vec<Arc<T>>) -> Run<T> {
        let mut run = Run { items, ..Run::default() };
        run.rebuild();
        run
    }

    pub(super) fn items(&self) -> &[Arc<T>] {
        &self.items
    }

    /// Mutable access to an item. The caller must call [`Run::renew`] if the first key changes.
    pub(super) fn item_mut(&mut self, index: usize) -> &mut Arc<T> {
        &mut self.items[index]
    }

    /// The index of the item that may contain `key`: the last one whose first key is not above it, or the
    /// first item.
    pub(super) fn find(&self, key: &[u8]) -> usize {
        let Some(rest) = key.strip_prefix(self.prefix.as_slice()) else {
            return if key < self.prefix.as_slice() { 0 } else { self.items.len().saturating_sub(1) };
        };
        let wanted = head(rest);
        let low = self.heads.partition_point(|head| *head < wanted);
        let alike = self.heads[low..].partition_point(|head| *head == wanted);
        let begun = self.items[low..low + alike].partition_point(|item| item.first_key() <= key);
        (low + begun).saturating_sub(1)
    }

    /// Updates the list after the first key of the item at `index` has changed.
    pub(super) fn renew(&mut self, index: usize) {
        match self.items[index].first_key().strip_prefix(self.prefix.as_slice()) {
            Some(rest) => self.heads[index] = head(rest),
            None => self.rebuild(),
        }
    }

    /// Replaces the items in `range`.
    pub(super) fn splice(&mut self, range: impl RangeBounds<usize> + Clone, items: Vec<Arc<T>>) {
        let heads: Option<Vec<u64>> = items
            .iter()
            .map(|item| item.first_key().strip_prefix(self.prefix.as_slice()).map(head))
            .collect();
        self.items.splice(range.clone(), items);
        match heads {
            Some(heads) => drop(self.heads.splice(range, heads)),
            None => self.rebuild(),
        }
    }

    /// Splits the list, and returns the items from `at` on.
    pub(super) fn split_off(&mut self, at: usize) -> Run<T> {
        let right = self.items.split_off(at);
        self.rebuild();
        Run::new(right)
    }

    fn rebuild(&mut self) {
        let first = |item: Option<&Arc<T>>| item.map(|item| item.first_key().to_vec()).unwrap_or_default();
        let (mut prefix, last) = (first(self.items.first()), first(self.items.last()));
        let common = prefix.iter().zip(&last).take_while(|(one, other)| one == other).count();
        prefix.truncate(common);
        // A section of chunks that are no pages is not sorted, and never searched.
        self.heads = self.items.iter().map(|item| item.first_key().get(common..).map_or(0, head)).collect();
        self.prefix = prefix;
    }
}

/// The first eight bytes as a number, padded with zeros. A greater key never has a smaller number.
fn head(key: &[u8]) -> u64 {
    if let Some(bytes) = key.first_chunk() {
        return u64::from_be_bytes(*bytes);
    }
    key.iter().zip(0..).fold(0, |head, (byte, place)| head | u64::from(*byte) << (56 - 8 * place))
}
