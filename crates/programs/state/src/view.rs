//! Many entries of a table: a consistent view, or the locked table.

use std::marker::PhantomData;
use std::ops::RangeBounds;
use std::sync::Arc;

use smr_scheduler::MutexGuard;

use crate::key::{Key, KeyBytes, Prefix};
use crate::key_range::{EVERYTHING, KeyRange, beginning_with, bounds};
use crate::load::Load;
use crate::paging::{Page, Paging, PagingError};
use crate::scan::Scan;
use crate::stripes::Stripes;
use crate::transaction::Transaction;
use crate::tree::Tree;
use crate::value::{Value, decode, encode, writable};
use crate::writes::note;
use crate::written::Written;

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
        View { written: Some(transaction.written(table, range)), ..View::new(transaction.trees(table)) }
    }

    /// Number and size of all entries.
    #[must_use]
    pub fn load(&self) -> Load {
        self.loads().sum()
    }

    /// The value of `key`, in a table of one stripe.
    #[doc(hidden)]
    pub fn get_unstriped<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let ([tree], key) = (&self.trees[..], key.key_bytes()) else { panic!("the table has stripes") };
        let own = self.written.as_ref().and_then(|written| written.entries.get(&*key));
        own.map_or_else(|| tree.get(&key).as_deref().map(decode), |own| own.as_deref().map(decode))
    }

    /// Number and size of the entries of each stripe.
    pub fn loads(&self) -> impl Iterator<Item = Load> {
        loads(&self.trees, self.written.as_deref()).into_iter()
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, V)> {
        Scan::new(&self.trees, self.written.clone(), EVERYTHING)
    }

    /// The entries with keys in `range`, sorted by key.
    pub fn range<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl DoubleEndedIterator<Item = (K, V)> {
        Scan::new(&self.trees, self.written.clone(), bounds(&range))
    }

    /// The entries whose keys begin with `prefix`, sorted by key.
    pub fn prefix<P: Prefix<K> + ?Sized>(&self, prefix: &P) -> impl DoubleEndedIterator<Item = (K, V)> {
        Scan::new(&self.trees, self.written.clone(), beginning_with(&prefix.prefix_bytes()))
    }
}

/// A consistent view of the entries in a range of keys. Later writes do not change it.
#[derive(Debug)]
pub struct RangeView<K, V> {
    view: View<K, V>,
    table: Arc<str>,
    range: KeyRange,
}

impl<K: Key, V: Value> RangeView<K, V> {
    pub(super) async fn of(table: &Arc<Stripes>, range: KeyRange) -> RangeView<K, V> {
        RangeView { view: View::of(table, &range).await, table: Arc::clone(&table.name), range }
    }

    /// The entries, sorted by key. With `rev`, a scan begins at the last one.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, V)> {
        Scan::new(&self.view.trees, self.view.written.clone(), self.range.clone())
    }

    /// One page of the entries.
    ///
    /// # Errors
    /// The cursor or the limit is not valid.
    pub fn page(&self, paging: Paging<'_>) -> Result<Page<K, V>, PagingError> {
        let rest = paging.rest(&self.table, self.range.clone())?;
        Ok(paging.page(&self.table, Scan::new(&self.view.trees, self.view.written.clone(), rest)))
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
                let trees = transaction.trees(stripes);
                Lock::Keys(transaction, trees)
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
            Lock::Stripes(trees) => trees[self.stripes.place_of(&key)].get(&key).as_deref().map(decode),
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
        if let Some(value) = encode(&self.stripes.name, value) {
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
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (K, V)> {
        self.within(EVERYTHING)
    }

    /// The entries with keys in `range`, sorted by key.
    pub fn range<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl DoubleEndedIterator<Item = (K, V)> {
        self.within(bounds(&range))
    }

    /// The entries whose keys begin with `prefix`, sorted by key.
    pub fn prefix<P: Prefix<K> + ?Sized>(&self, prefix: &P) -> impl DoubleEndedIterator<Item = (K, V)> {
        self.within(beginning_with(&prefix.prefix_bytes()))
    }

    /// One page of the entries with keys in `range`.
    ///
    /// # Errors
    /// The cursor or the limit is not valid.
    pub fn page<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
        paging: Paging<'_>,
    ) -> Result<Page<K, V>, PagingError> {
        let rest = paging.rest(&self.stripes.name, bounds(&range))?;
        Ok(paging.page(&self.stripes.name, self.within(rest)))
    }

    fn within(&self, range: KeyRange) -> impl DoubleEndedIterator<Item = (K, V)> {
        let (trees, written): (Vec<&Tree>, _) = match &self.lock {
            Lock::Stripes(trees) => (trees.iter().map(|tree| &**tree).collect(), None),
            Lock::Keys(transaction, trees) => {
                (trees.iter().collect(), Some(transaction.written(self.stripes, &range)))
            }
        };
        Scan::new(trees, written, range)
    }
}

impl<K, V> std::fmt::Debug for Whole<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Whole").field("table", &self.stripes.name).finish_non_exhaustive()
    }
}

/// The load of each stripe, as it would be with `written`.
fn loads(trees: &[Tree], written: Option<&Written>) -> Vec<Load> {
    let mut loads: Vec<Load> = trees.iter().map(Tree::load).collect();
    let Some(Written { stripes, entries }) = written else { return loads };
    for (key, value) in entries {
        let place = stripes.place_of(key);
        loads[place]
            .replace(Load::of(key, trees[place].get(key).as_deref()), Load::of(key, value.as_deref()));
    }
    loads
}
