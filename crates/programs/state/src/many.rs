//! Locked entries of a table, whose number is known only when the command runs.

use std::marker::PhantomData;
use std::sync::Arc;

use smr_wire::Timestamp;

use crate::held::Held;
use crate::key::{Key, KeyBytes};
use crate::stripes::Stripes;
use crate::value::{Value, writable};

/// The entries that [`super::Table::lock_many`] has locked. The table stores each write at once.
pub struct Many<'a, K, V> {
    stripes: &'a Arc<Stripes>,
    /// Sorted.
    keys: Vec<Vec<u8>>,
    held: Held<'a>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<'a, K: Key, V: Value> Many<'a, K, V> {
    pub(super) fn new(stripes: &'a Arc<Stripes>, keys: Vec<Vec<u8>>, held: Held<'a>) -> Many<'a, K, V> {
        Many { stripes, keys, held, types: PhantomData }
    }

    /// Number of locked keys.
    #[must_use]
    pub fn count(&self) -> usize {
        self.keys.len()
    }

    /// Whether `key` is one of the locked keys.
    #[must_use]
    pub fn has_locked<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        self.contains(&key.key_bytes())
    }

    /// The value of `key`.
    ///
    /// # Panics
    /// If the key is not locked.
    #[must_use]
    pub fn get<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        assert!(self.contains(&key), "{LOCKED}");
        self.held.get(self.stripes, &key)
    }

    /// Sets or removes the value of `key`.
    ///
    /// # Panics
    /// If the key is not locked, or as [`super::Table::insert`].
    pub fn set<Q: KeyBytes<Of = K> + ?Sized>(&mut self, key: &Q, value: Option<&V>) {
        let key = key.key_bytes();
        assert!(self.contains(writable(&key)), "{LOCKED}");
        self.held.set(self.stripes, &key, value);
    }

    /// Waits at the only locked entry, as [`super::Entry::wait`] or [`super::Entry::wait_until`].
    ///
    /// # Panics
    /// Unless exactly one key is locked.
    pub async fn wait(&mut self, until: Option<Timestamp>) {
        assert!(self.count() == 1, "a command waits with one locked key, not {}", self.count());
        let trees = match &mut self.held {
            Held::Stripes(trees) => trees,
            Held::Keys(transaction) => return transaction.wait(self.stripes, &self.keys[0], until).await,
        };
        let (place, tree) = trees.remove(0);
        let changed = &self.stripes.at(place).changed;
        let tree = match until {
            Some(until) => changed.wait_until(tree, until.0).await.0,
            None => changed.wait(tree).await,
        };
        trees.push((place, tree));
    }

    fn contains(&self, key: &[u8]) -> bool {
        self.keys.binary_search_by(|locked| locked.as_slice().cmp(key)).is_ok()
    }
}

const LOCKED: &str = "the command has locked this key";

impl<K, V> std::fmt::Debug for Many<'_, K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Many").field("table", &self.stripes.name).finish_non_exhaustive()
    }
}
