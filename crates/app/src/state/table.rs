//! An ordered map from keys to values, with locks for single entries.

use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use smr_uds::MutexGuard;
use smr_wire::Timestamp;

use super::differing::{DIFFERS, readable};
use super::key::{Key, KeyBytes};
use super::many::Many;
use super::stripes::{Stripe, Stripes};
use super::tree::{Load, Tree};
use super::value::{TOO_LONG, Value, decode, fits, writable, write_back};
use super::view::{View, Whole};
use crate::writes::note;

/// Entries sorted by key. Clones are cheap and share the table.
///
/// The entries are distributed over locks by their keys, so commands on different keys nearly always run
/// concurrently. **Hold at most one lock of a table at a time.** Two entries may share a lock, and a command
/// that requests it twice ends with a fault. To lock several entries, request them in one call of
/// [`Table::lock_each`] or [`Table::lock_all`], which cannot deadlock. If a command holds entries of several
/// tables, all commands must lock the tables in the same order.
///
/// A value is decoded at its first access and encoded when its guard is dropped. If the value's own
/// `BorshSerialize` fails, the entry stays unchanged.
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
        let tree = self.stripes.of(&key).tree.lock().await;
        tree.get(&key).map(decode)
    }

    /// Whether `key` has a value.
    pub async fn contains<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        let key = key.key_bytes();
        self.stripes.of(&key).tree.lock().await.get(&key).map(readable).is_some()
    }

    /// Sets the value of `key`.
    ///
    /// # Panics
    /// If the key is longer than [`super::KEY_BYTES_MAX`] or the value is longer than
    /// [`super::VALUE_BYTES_MAX`]. The panic ends the command with a fault.
    pub async fn insert<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q, value: &V) {
        let key = key.key_bytes();
        // Encoding needs no lock, so it runs concurrently with other commands.
        let Ok(value) = borsh::to_vec(value) else { return };
        assert!(fits(&value), "{TOO_LONG}");
        let mut tree = self.stripes.of(writable(&key)).tree.lock().await;
        tree.set(&key, &value);
        note(&self.stripes.name, &key, Some(value));
    }

    /// Removes the value of `key`. Returns whether there was one.
    pub async fn remove<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> bool {
        let key = key.key_bytes();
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
        Entry::new(&self.stripes.name, stripe, stripe.tree.lock().await, key)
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
        let guards = self.stripes.lock_each(&keys).await;
        let places = keys.each_ref().map(|key| {
            let place = self.stripes.place_of(key);
            guards.iter().position(|(other, _)| *other == place).expect("all were locked")
        });
        let mut value = keys.iter().zip(places).map(|(key, place)| guards[place].1.get(key).map(decode));
        let values = std::array::from_fn(|_| value.next().expect("as many as keys"));
        drop(value);
        Entries { stripes: &self.stripes, guards, keys, places, values, wrote: false }
    }

    /// Locks the entries of any number of keys, without deadlock.
    pub async fn lock_many<Q: KeyBytes<Of = K>>(&self, keys: &[Q]) -> Many<'_, K, V> {
        let mut keys: Vec<Vec<u8>> = keys.iter().map(|key| key.key_bytes().into_owned()).collect();
        keys.sort_unstable();
        let trees = self.stripes.lock_each(&keys).await;
        Many::new(&self.stripes, keys, trees)
    }

    /// Wakes all commands that wait at the entry of `key`, as [`Entry::notify_all`].
    pub async fn notify_all<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) {
        self.stripes.of(&key.key_bytes()).changed.notify_all().await;
    }

    /// A consistent view of all entries. It holds no lock, so entries may have changed since. Use it for
    /// replies, not to decide what to write. A later write copies the pages that the view shares.
    pub async fn view(&self) -> View<K, V> {
        View::new(self.stripes.view().await)
    }

    /// Locks all entries until the guard is dropped. No command can insert one meanwhile.
    pub async fn lock_all(&self) -> Whole<'_, K, V> {
        Whole::new(&self.stripes, self.stripes.lock_all().await)
    }

    /// The value of `key`, while no command runs.
    #[must_use]
    pub fn get_at_rest<Q: KeyBytes<Of = K> + ?Sized>(&self, key: &Q) -> Option<V> {
        let key = key.key_bytes();
        self.stripes.of(&key).at_rest(|tree| tree.get(&key).map(decode))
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

/// A locked entry. It dereferences to the value, which is `None` if the key has none; assign to it to write.
/// The table stores the value when the guard is dropped. A value longer than [`super::VALUE_BYTES_MAX`] then
/// ends the command with a fault.
pub struct Entry<'a, V: Value> {
    table: &'a Arc<str>,
    stripe: &'a Stripe,
    /// `None` after [`Entry::wait`] has taken the lock.
    tree: Option<MutexGuard<'a, Tree>>,
    key: Vec<u8>,
    /// Decoded at the first access.
    value: OnceLock<Option<V>>,
    wrote: bool,
}

const HELD: &str = "an entry has its lock until it waits or is dropped";

impl<'a, V: Value> Entry<'a, V> {
    fn new(
        table: &'a Arc<str>,
        stripe: &'a Stripe,
        tree: MutexGuard<'a, Tree>,
        key: Vec<u8>,
    ) -> Entry<'a, V> {
        Entry { table, stripe, tree: Some(tree), key, value: OnceLock::new(), wrote: false }
    }

    /// Sets the value without decoding the old one.
    pub fn set(&mut self, value: V) {
        self.value = OnceLock::from(Some(value));
        self.wrote = true;
    }

    /// Removes the value without decoding it.
    pub fn clear(&mut self) {
        self.value = OnceLock::from(None);
        self.wrote = true;
    }

    /// The encoded value in the table, without changes made through this guard.
    #[must_use]
    pub fn stored(&self) -> Option<&[u8]> {
        self.tree().get(&self.key).map(readable)
    }

    /// The length of [`Entry::stored`], without reading it.
    #[must_use]
    pub fn stored_bytes(&self) -> Option<usize> {
        self.tree().get(&self.key).map(<[u8]>::len)
    }

    /// Number and bytes of all entries that share this lock, without changes made through this guard. An
    /// application can enforce a byte limit with it, without a lock that all writers share.
    #[must_use]
    pub fn load(&self) -> Load {
        self.tree().load()
    }

    /// Releases the lock until a command calls [`Entry::notify_all`] on an entry with the same lock, and
    /// takes it again. Check the condition again afterwards, because that may be another entry.
    /// [`smr_uds::Condvar::wait`] and [`crate::Application::execute`] describe when a command may wait.
    #[must_use = "the entry is locked again"]
    pub async fn wait(mut self) -> Entry<'a, V> {
        self.flush();
        let (table, stripe, key) = (self.table, self.stripe, std::mem::take(&mut self.key));
        let tree = self.tree.take().expect(HELD);
        drop(self);
        Entry::new(table, stripe, stripe.changed.wait(tree).await, key)
    }

    /// Waits while `condition` holds for the value.
    #[must_use = "the entry is locked again"]
    pub async fn wait_while(mut self, condition: impl Fn(&Option<V>) -> bool) -> Entry<'a, V> {
        while condition(&self) {
            self = self.wait().await;
        }
        self
    }

    /// Like [`Entry::wait`], but at most until the agreed time `until`. Also returns whether that time has
    /// come. The command begins from the top then, like after any wait, and does not wait here any more. So
    /// count from [`Context::decided`](crate::Context::decided), which stays the same:
    ///
    /// ```
    /// # use smr_app::{Context, state::Table};
    /// # async fn seat(seats: &Table<String, String>, ctx: &Context) -> &'static str {
    /// let until = ctx.decided().plus_ms(60_000);
    /// let (mut seat, is_late) = seats.lock("12a").await.wait_while_until(Option::is_some, until).await;
    /// if is_late {
    ///     return "error: the seat was taken for a whole minute";
    /// }
    /// *seat = Some(ctx.caller().to_string());
    /// # "ok" }
    /// ```
    ///
    /// In a service that behaves by a version before 3, the wait has no limit.
    pub async fn wait_until(mut self, until: Timestamp) -> (Entry<'a, V>, bool) {
        self.flush();
        let (table, stripe, key) = (self.table, self.stripe, std::mem::take(&mut self.key));
        let tree = self.tree.take().expect(HELD);
        drop(self);
        let (tree, is_over) = stripe.changed.wait_until(tree, until.0).await;
        (Entry::new(table, stripe, tree, key), is_over)
    }

    /// Waits while `condition` holds for the value, but at most until the agreed time `until`, as
    /// [`Entry::wait_until`]. Also returns whether the condition still holds.
    pub async fn wait_while_until(
        mut self,
        condition: impl Fn(&Option<V>) -> bool,
        until: Timestamp,
    ) -> (Entry<'a, V>, bool) {
        let mut is_over = false;
        while condition(&self) {
            if is_over {
                return (self, true);
            }
            (self, is_over) = self.wait_until(until).await;
        }
        (self, false)
    }

    /// Wakes all commands that wait at this entry. Like a lock, this call takes a turn in the scheduler.
    pub async fn notify_all(&mut self) {
        self.stripe.changed.notify_all().await;
    }

    fn tree(&self) -> &Tree {
        self.tree.as_deref().expect(HELD)
    }

    /// Accesses the tree mutably only if there is a change: a command may not wait after a mutable access.
    fn flush(&mut self) {
        if std::mem::take(&mut self.wrote)
            && let Some(tree) = self.tree.as_deref_mut()
        {
            write_back(self.table, tree, &self.key, self.value.get().and_then(Option::as_ref));
        }
    }
}

impl<V: Value> Deref for Entry<'_, V> {
    type Target = Option<V>;

    fn deref(&self) -> &Option<V> {
        self.value.get_or_init(|| self.tree().get(&self.key).map(decode))
    }
}

impl<V: Value> DerefMut for Entry<'_, V> {
    fn deref_mut(&mut self) -> &mut Option<V> {
        let _ = &**self;
        self.wrote = true;
        self.value.get_mut().expect("just decoded")
    }
}

impl<V: Value> Drop for Entry<'_, V> {
    fn drop(&mut self) {
        // After a wait the guard has no tree, and the changes were written before.
        self.flush();
    }
}

impl<V: Value> std::fmt::Debug for Entry<'_, V> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entry").field("key", &self.key).finish_non_exhaustive()
    }
}

/// Several locked entries. They dereference to their values, in the order of the given keys.
pub struct Entries<'a, V: Value, const N: usize> {
    stripes: &'a Stripes,
    /// The locks, each with the index of its stripe, in ascending order.
    guards: Vec<(usize, MutexGuard<'a, Tree>)>,
    keys: [Vec<u8>; N],
    /// The index in `guards` for each key.
    places: [usize; N],
    values: [Option<V>; N],
    wrote: bool,
}

impl<V: Value, const N: usize> Entries<'_, V, N> {
    /// Wakes all commands that wait at the entry at `index`. Like a lock, this call takes a turn in the
    /// scheduler.
    pub async fn notify_all(&mut self, index: usize) {
        self.stripes.at(self.guards[self.places[index]].0).changed.notify_all().await;
    }
}

impl<V: Value, const N: usize> Deref for Entries<'_, V, N> {
    type Target = [Option<V>; N];

    fn deref(&self) -> &[Option<V>; N] {
        &self.values
    }
}

impl<V: Value, const N: usize> DerefMut for Entries<'_, V, N> {
    fn deref_mut(&mut self) -> &mut [Option<V>; N] {
        self.wrote = true;
        &mut self.values
    }
}

impl<V: Value, const N: usize> Drop for Entries<'_, V, N> {
    fn drop(&mut self) {
        if self.wrote {
            for ((key, place), value) in self.keys.iter().zip(self.places).zip(&self.values) {
                write_back(&self.stripes.name, &mut self.guards[place].1, key, value.as_ref());
            }
        }
    }
}

impl<V: Value, const N: usize> std::fmt::Debug for Entries<'_, V, N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entries").field("keys", &self.keys).finish_non_exhaustive()
    }
}
