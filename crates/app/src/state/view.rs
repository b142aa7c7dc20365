//! Many entries of a table: a consistent view, or the locked table.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::marker::PhantomData;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use smr_uds::MutexGuard;

use super::key::{Key, KeyBytes};
use super::stripes::Stripes;
use super::transaction::{Transaction, Written};
use super::tree::{Entries, Load, Tree};
use super::value::{TOO_LONG, Value, decode, fits, writable};
use crate::writes::note;

/// A consistent view of all entries of a table. Later writes do not change it.
#[derive(Debug)]
pub struct View<K, V> {
    trees: Vec<Tree>,
    /// The earlier writes of an atomic command, which the trees do not have yet.
    written: Option<Arc<Written>>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Key, V: Value> View<K, V> {
    pub(super) fn new(trees: Vec<Tree>) -> View<K, V> {
        View { trees, written: None, types: PhantomData }
    }

    /// A view for the running command, which is valid within `range`.
    pub(super) async fn of(table: &Arc<Stripes>, range: &KeyRange) -> View<K, V> {
        let Some(transaction) = table.transaction() else { return View::new(table.view().await) };
        transaction.lock_range(table, range).await;
        View { written: Some(transaction.written(table, range)), ..View::new(table.unordered()) }
    }

    /// Number and size of all entries.
    #[must_use]
    pub fn load(&self) -> Load {
        self.loads().sum()
    }

    /// Number and size of the entries of each stripe.
    pub fn loads(&self) -> impl Iterator<Item = Load> {
        loads(&self.trees, self.written.as_deref()).into_iter()
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (K, V)> {
        merged(self.trees.iter(), self.written.clone(), EVERYTHING)
    }

    /// The entries with keys in `range`, sorted by key.
    pub fn range<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl Iterator<Item = (K, V)> {
        merged(self.trees.iter(), self.written.clone(), bounds(&range))
    }
}

/// A consistent view of the entries in a range of keys. Later writes do not change it.
#[derive(Debug)]
pub struct RangeView<K, V> {
    view: View<K, V>,
    range: KeyRange,
}

impl<K: Key, V: Value> RangeView<K, V> {
    pub(super) async fn of(table: &Arc<Stripes>, range: KeyRange) -> RangeView<K, V> {
        RangeView { view: View::of(table, &range).await, range }
    }

    /// The entries, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (K, V)> {
        merged(self.view.trees.iter(), self.view.written.clone(), self.range.clone())
    }
}

/// A locked table. Only the holder can insert, change or remove entries.
pub struct Whole<'a, K, V> {
    stripes: &'a Arc<Stripes>,
    lock: Lock<'a>,
    types: PhantomData<fn() -> (K, V)>,
}

enum Lock<'a> {
    Stripes(Vec<MutexGuard<'a, Tree>>),
    /// The transaction that has locked all keys, and the committed entries.
    Keys(Arc<Transaction>, Vec<Tree>),
}

impl<'a, K: Key, V: Value> Whole<'a, K, V> {
    pub(super) async fn lock(stripes: &'a Arc<Stripes>) -> Whole<'a, K, V> {
        let lock = match stripes.transaction() {
            None => Lock::Stripes(stripes.lock_all().await),
            Some(transaction) => {
                transaction.lock_range(stripes, &EVERYTHING).await;
                Lock::Keys(transaction, stripes.unordered())
            }
        };
        Whole { stripes, lock, types: PhantomData }
    }

    /// Number and size of all entries.
    #[must_use]
    pub fn load(&self) -> Load {
        match &self.lock {
            Lock::Stripes(trees) => trees.iter().map(|tree| tree.load()).sum(),
            Lock::Keys(transaction, trees) => transaction.load(self.stripes, trees),
        }
    }

    /// The value of `key`.
    #[must_use]
    pub fn get<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        match &self.lock {
            Lock::Stripes(trees) => trees[self.stripes.place_of(&key)].get(&key).map(decode),
            Lock::Keys(transaction, _) => transaction.read(self.stripes, &key).as_deref().map(decode),
        }
    }

    /// Sets the value of `key`.
    ///
    /// # Panics
    /// If the key is longer than [`super::KEY_BYTES_MAX`] or the value is longer than
    /// [`super::VALUE_BYTES_MAX`]. The panic ends the command with a fault.
    pub fn insert<Q: KeyBytes<Of = K> + ?Sized>(&mut self, key: &Q, value: &V) {
        let key = key.key_bytes();
        let trees = match &mut self.lock {
            Lock::Stripes(trees) => trees,
            Lock::Keys(transaction, _) => {
                return transaction.write(self.stripes, writable(&key), Some(value));
            }
        };
        if let Ok(value) = borsh::to_vec(value) {
            assert!(fits(&value), "{TOO_LONG}");
            trees[self.stripes.place_of(writable(&key))].set(&key, &value);
            note(&self.stripes.name, &key, Some(value));
        }
    }

    /// Removes the value of `key`. Returns whether there was one.
    pub fn remove<Q: KeyBytes<Of = K> + ?Sized>(&mut self, key: &Q) -> bool {
        let key = key.key_bytes();
        let tree = match &mut self.lock {
            Lock::Stripes(trees) => &mut trees[self.stripes.place_of(&key)],
            Lock::Keys(transaction, _) => return transaction.remove(self.stripes, &key),
        };
        note(&self.stripes.name, &key, None);
        tree.get(&key).is_some() && tree.remove(&key)
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (K, V)> {
        self.within(EVERYTHING)
    }

    /// The entries with keys in `range`, sorted by key.
    pub fn range<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl Iterator<Item = (K, V)> {
        self.within(bounds(&range))
    }

    fn within(&self, range: KeyRange) -> impl Iterator<Item = (K, V)> {
        let (trees, written): (Vec<&Tree>, _) = match &self.lock {
            Lock::Stripes(trees) => (trees.iter().map(|tree| &**tree).collect(), None),
            Lock::Keys(transaction, trees) => {
                (trees.iter().collect(), Some(transaction.written(self.stripes, &range)))
            }
        };
        merged(trees.into_iter(), written, range)
    }
}

impl<K, V> std::fmt::Debug for Whole<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Whole").field("table", &self.stripes.name).finish_non_exhaustive()
    }
}

/// The bounds of a range of encoded keys.
pub(super) type KeyRange = (Bound<Vec<u8>>, Bound<Vec<u8>>);

pub(super) const EVERYTHING: KeyRange = (Bound::Unbounded, Bound::Unbounded);

pub(super) fn bounds<Q: KeyBytes + ?Sized>(range: &impl RangeBounds<Q>) -> KeyRange {
    let bytes = |key: &Q| key.key_bytes().into_owned();
    (range.start_bound().map(bytes), range.end_bound().map(bytes))
}

/// The load of each stripe, as it would be with `written`.
fn loads(trees: &[Tree], written: Option<&Written>) -> Vec<Load> {
    let mut loads: Vec<Load> = trees.iter().map(Tree::load).collect();
    let Some(Written { stripes, entries }) = written else { return loads };
    for (key, value) in entries {
        let place = stripes.place_of(key);
        loads[place].replace(Load::of(key, trees[place].get(key)), Load::of(key, value.as_deref()));
    }
    loads
}

/// The entries of `trees` in `range`, as they would be with `written`.
fn merged<'a, K: Key, V: Value>(
    trees: impl Iterator<Item = &'a Tree>,
    written: Option<Arc<Written>>,
    (mut start, end): KeyRange,
) -> impl Iterator<Item = (K, V)> {
    let first = start.as_ref().map(Vec::as_slice);
    let mut stored = Merged::new(trees.map(|tree| tree.from(first)).collect()).peekable();
    let is_within = move |key: &[u8]| (Bound::Unbounded, end.as_ref().map(Vec::as_slice)).contains(key);
    let decoded = |key: &[u8], value: &[u8]| {
        let key = K::from_key_bytes(key).expect("what a table holds was encoded from its types, or checked");
        (key, decode(value))
    };
    std::iter::from_fn(move || {
        loop {
            let rest = (start.as_ref(), Bound::Unbounded);
            let own = written.as_ref().and_then(|written| written.entries.range::<Vec<u8>, _>(rest).next());
            let own = own.filter(|(key, _)| stored.peek().is_none_or(|(next, _)| key.as_slice() <= *next));
            let Some((key, value)) = own.filter(|(key, _)| is_within(key)) else {
                return stored.next_if(|(key, _)| is_within(key)).map(|(key, value)| decoded(key, value));
            };
            stored.next_if(|(replaced, _)| replaced == key);
            start = Bound::Excluded(key.clone());
            if let Some(value) = value {
                return Some(decoded(key, value));
            }
        }
    })
}

/// Merges the entries of several stripes by key.
struct Merged<'a> {
    rests: Vec<Entries<'a>>,
    /// The next entry of each stripe, with the index of the stripe.
    heads: BinaryHeap<Reverse<(Pair<'a>, usize)>>,
}

type Pair<'a> = (&'a [u8], &'a [u8]);

impl<'a> Merged<'a> {
    fn new(mut rests: Vec<Entries<'a>>) -> Merged<'a> {
        let heads = rests.iter_mut().enumerate();
        let heads = heads.filter_map(|(place, rest)| Some(Reverse((rest.next()?, place)))).collect();
        Merged { rests, heads }
    }
}

impl<'a> Iterator for Merged<'a> {
    type Item = Pair<'a>;

    fn next(&mut self) -> Option<Pair<'a>> {
        let Reverse((pair, place)) = self.heads.pop()?;
        self.heads.extend(self.rests[place].next().map(|next| Reverse((next, place))));
        Some(pair)
    }
}
