//! An ordered map from keys to values, with locks for single entries.

use std::marker::PhantomData;
use std::ops::RangeBounds;
use std::sync::Arc;

use crate::differing::readable;
use crate::entry::{Entries, Entry};
use crate::held::Held;
use crate::key::{Key, KeyBytes, Prefix};
use crate::key_range::{EVERYTHING, beginning_with, bounds};
use crate::many::Many;
use crate::stripes::{DIFFERS, Stripes};
use crate::value::{Value, decode, encode, writable};
use crate::view::{RangeView, View, Whole};
use crate::writes::note;

/// Entries sorted by key. Clones are cheap and share the table.
///
/// In an atomic application, each call locks its keys until the command ends,
/// in any order. Commands on different keys share no lock. While a command has the guard of an
/// entry, any other use of that entry ends it with a fault.
///
/// In other applications, the entries are distributed over 16 locks by their keys. **Hold at most one lock of
/// a table at a time.** Two entries may share a lock, and a command that requests it twice ends with a fault.
/// To lock several entries, request them in one call of [`Table::lock_each`] or [`Table::lock_all`], which
/// cannot deadlock. If a command holds entries of several tables, all commands must lock the tables in the
/// same order.
///
/// A value is decoded at its first access and encoded when its guard is dropped. If the value's own
/// `BorshSerialize` fails, the entry stays unchanged, and an atomic command ends with a fault.
pub struct Table<K, V> {
    stripes: Arc<Stripes>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Key, V: Value> Table<K, V> {
    pub(super) fn new(name: &str, stripes: u32) -> Table<K, V> {
        let fits = |key: &[u8], value: &[u8]| {
            K::from_key_bytes(key).is_some_and(|read| *read.key_bytes() == *key)
                && (value == DIFFERS || borsh::from_slice::<V>(value).is_ok())
        };
        Table { stripes: Arc::new(Stripes::new(name, stripes, fits)), types: PhantomData }
    }

    pub(super) fn stripes(&self) -> &Arc<Stripes> {
        &self.stripes
    }

    /// The value of `key`.
    pub async fn get<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        if let Some(transaction) = self.stripes.transaction() {
            transaction.lock(&self.stripes, &[&key]).await;
            return transaction.read(&self.stripes, &key).as_deref().map(decode);
        }
        let tree = self.stripes.of(&key).tree.lock().await;
        tree.get(&key).as_deref().map(decode)
    }

    /// Whether `key` has a value.
    pub async fn contains<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        let key = key.key_bytes();
        if let Some(transaction) = self.stripes.transaction() {
            transaction.lock(&self.stripes, &[&key]).await;
            return transaction.read(&self.stripes, &key).as_deref().map(readable).is_some();
        }
        self.stripes.of(&key).tree.lock().await.get(&key).as_deref().map(readable).is_some()
    }

    /// Sets the value of `key`.
    ///
    /// # Panics
    /// If the key is longer than [`super::KEY_BYTES_MAX`] or the value is longer than
    /// [`super::VALUE_BYTES_MAX`]. The panic ends the command with a fault.
    pub async fn insert<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q, value: &V) {
        let key = key.key_bytes();
        if let Some(transaction) = self.stripes.transaction() {
            transaction.lock(&self.stripes, &[writable(&key)]).await;
            return transaction.write(&self.stripes, &key, Some(value));
        }
        // Encoding needs no lock, so it runs concurrently with other commands.
        let Some(value) = encode(&self.stripes.name, value) else { return };
        let mut tree = self.stripes.of(writable(&key)).tree.lock().await;
        tree.set(&key, &value);
        note(&self.stripes.name, &key, Some(value));
    }

    /// Removes the value of `key`. Returns whether there was one.
    pub async fn remove<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        let key = key.key_bytes();
        if let Some(transaction) = self.stripes.transaction() {
            transaction.lock(&self.stripes, &[&key]).await;
            return transaction.remove(&self.stripes, &key);
        }
        let mut tree = self.stripes.of(&key).tree.lock().await;
        note(&self.stripes.name, &key, None);
        tree.get(&key).is_some() && tree.remove(&key)
    }

    /// Locks the entry of `key`, with or without a value, until the guard is dropped.
    ///
    /// # Panics
    /// If the key is longer than [`super::KEY_BYTES_MAX`]. The panic ends the command with a fault.
    pub async fn lock<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Entry<'_, V> {
        let key = key.key_bytes().into_owned();
        let stripe = self.stripes.of(writable(&key));
        if let Some(transaction) = self.stripes.transaction() {
            transaction.lock(&self.stripes, &[&key]).await;
            return Entry::of_transaction(&self.stripes, transaction, key);
        }
        Entry::of_stripe(&self.stripes, stripe, stripe.tree.lock().await, key)
    }

    /// Locks the entries of these keys, which must be different.
    ///
    /// # Panics
    /// If two keys are equal, or one is longer than [`super::KEY_BYTES_MAX`]. The panic ends the command with
    /// a fault.
    pub async fn lock_each<Q: KeyBytes<Of = K> + ?Sized, const N: usize>(
        &self,
        keys: [&Q; N],
    ) -> Entries<'_, V, N> {
        let keys = keys.map(|key| key.key_bytes().into_owned());
        for (index, key) in keys.iter().enumerate() {
            assert!(!keys[..index].contains(key), "two keys are equal");
            writable(key);
        }
        Entries::new(&self.stripes, Held::lock(&self.stripes, &keys).await, keys)
    }

    /// Locks the entries of any number of keys, without deadlock.
    pub async fn lock_many<Q: KeyBytes<Of = K>>(&self, keys: &[Q]) -> Many<'_, K, V> {
        let mut keys: Vec<Vec<u8>> = keys.iter().map(|key| key.key_bytes().into_owned()).collect();
        keys.sort_unstable();
        let held = Held::lock(&self.stripes, &keys).await;
        Many::new(&self.stripes, keys, held)
    }

    /// Wakes all commands that wait at the entry of `key`, as [`Entry::notify_all`].
    pub async fn notify_all<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) {
        let key = key.key_bytes();
        match self.stripes.transaction() {
            Some(transaction) => transaction.notify(&self.stripes, &key),
            None => self.stripes.of(&key).changed.notify_all().await,
        }
    }

    /// A consistent view of all entries. A later write copies the pages that the view shares.
    ///
    /// An atomic command locks the whole table for it. Other commands hold no lock afterwards, so entries may
    /// have changed since: they can use the view for replies, but not to decide what to write.
    pub async fn view(&self) -> View<K, V> {
        View::of(&self.stripes, &EVERYTHING).await
    }

    /// Like [`Table::view`], for the entries with keys in `range`. An atomic command locks only this range,
    /// with its absent keys.
    pub fn range<Q: KeyBytes<Of = K> + ?Sized>(
        &self,
        range: impl RangeBounds<Q>,
    ) -> impl Future<Output = RangeView<K, V>> + Send {
        RangeView::of(&self.stripes, bounds(&range))
    }

    /// Like [`Table::range`], for the keys that begin with `prefix`.
    pub fn prefix<P: Prefix<K> + ?Sized>(&self, prefix: &P) -> impl Future<Output = RangeView<K, V>> + Send {
        RangeView::of(&self.stripes, beginning_with(&prefix.prefix_bytes()))
    }

    /// Locks all entries until the guard is dropped. No command can insert one meanwhile.
    pub async fn lock_all(&self) -> Whole<'_, K, V> {
        Whole::lock(&self.stripes).await
    }

    /// The value of `key`, while no command runs.
    #[must_use]
    pub fn get_at_rest<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        self.stripes.of(&key).at_rest(|tree| tree.get(&key).as_deref().map(decode))
    }

    /// All entries, while no command runs.
    #[must_use]
    pub fn view_at_rest(&self) -> View<K, V> {
        View::new(self.stripes.at_rest())
    }
}

impl<K, V> Clone for Table<K, V> {
    fn clone(&self) -> Table<K, V> {
        Table { stripes: Arc::clone(&self.stripes), types: PhantomData }
    }
}

impl<K, V> std::fmt::Debug for Table<K, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Table").field(&self.stripes.name).finish()
    }
}
