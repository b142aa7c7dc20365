//! Locked entries of a table, whose number is known only when the command runs.

use std::marker::PhantomData;

use smr_uds::MutexGuard;
use smr_wire::Timestamp;

use super::key::{Key, KeyBytes};
use super::stripes::Stripes;
use super::tree::Tree;
use super::value::{Value, decode, writable, write_back};

/// The entries that [`super::Table::lock_many`] has locked. The table stores each write at once.
pub struct Many<'a, K, V> {
    stripes: &'a Stripes,
    /// Sorted.
    keys: Vec<Vec<u8>>,
    /// The locks, each with the index of its stripe, in ascending order.
    trees: Vec<(usize, MutexGuard<'a, Tree>)>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<'a, K: Key, V: Value> Many<'a, K, V> {
    pub(super) fn new(
        stripes: &'a Stripes,
        keys: Vec<Vec<u8>>,
        trees: Vec<(usize, MutexGuard<'a, Tree>)>,
    ) -> Many<'a, K, V> {
        Many { stripes, keys, trees, types: PhantomData }
    }

    /// Number of locked keys.
    #[must_use]
    pub fn count(&self) -> usize {
        self.keys.len()
    }

    /// Whether `key` is one of the locked keys.
    #[must_use]
    pub fn has_locked<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        self.tree_of(&key.key_bytes()).is_some()
    }

    /// The value of `key`.
    ///
    /// # Panics
    /// If the key is not locked.
    #[must_use]
    pub fn get<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        self.trees[self.tree_of(&key).expect(LOCKED)].1.get(&key).map(decode)
    }

    /// Sets or removes the value of `key`.
    ///
    /// # Panics
    /// If the key is not locked, or as [`super::Table::insert`].
    pub fn set<Q: KeyBytes<Of = K> + ?Sized>(&mut self, key: &Q, value: Option<&V>) {
        let key = key.key_bytes();
        let tree = self.tree_of(writable(&key)).expect(LOCKED);
        write_back(&self.stripes.name, &mut self.trees[tree].1, &key, value);
    }

    /// Waits at the only locked entry, as [`super::Entry::wait`] or [`super::Entry::wait_until`].
    ///
    /// # Panics
    /// Unless exactly one key is locked.
    pub async fn wait(&mut self, until: Option<Timestamp>) {
        assert!(self.count() == 1, "a command waits with one locked key, not {}", self.count());
        let (place, tree) = self.trees.remove(0);
        let changed = &self.stripes.at(place).changed;
        let tree = match until {
            Some(until) => changed.wait_until(tree, until.0).await.0,
            None => changed.wait(tree).await,
        };
        self.trees.push((place, tree));
    }

    fn tree_of(&self, key: &[u8]) -> Option<usize> {
        self.keys.binary_search_by(|locked| locked.as_slice().cmp(key)).ok()?;
        self.trees.binary_search_by_key(&self.stripes.place_of(key), |(place, _)| *place).ok()
    }
}

const LOCKED: &str = "the command has locked this key";

impl<K, V> std::fmt::Debug for Many<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Many").field("table", &self.stripes.name).finish_non_exhaustive()
    }
}
