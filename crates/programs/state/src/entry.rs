//! Locked entries of a table, as guards that dereference to their values.

use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};

use smr_scheduler::MutexGuard;
use smr_wire::Timestamp;

use crate::differing::readable;
use crate::held::Held;
use crate::load::Load;
use crate::row::Bytes;
use crate::stripes::{Stripe, Stripes};
use crate::transaction::Transaction;
use crate::tree::Tree;
use crate::value::{Value, decode, write_back};

/// A locked entry. It dereferences to the value, which is `None` if the key has none; assign to it to write.
/// The table stores the value when the guard is dropped. A value longer than [`super::VALUE_BYTES_MAX`] then
/// ends the command with a fault.
pub struct Entry<'a, V: Value> {
    table: &'a Arc<Stripes>,
    /// `None` while [`Entry::wait`] has the lock.
    lock: Option<Lock<'a>>,
    key: Vec<u8>,
    /// Decoded at the first access.
    value: OnceLock<Option<V>>,
    wrote: bool,
}

enum Lock<'a> {
    /// With the encoded value, from the first access on.
    Stripe(&'a Stripe, MutexGuard<'a, Tree>, OnceLock<Option<Bytes>>),
    /// The transaction that has locked the key, and the encoded value at that time.
    Key(Arc<Transaction>, Option<Vec<u8>>),
}

const HELD: &str = "an entry has its lock until it waits or is dropped";

impl<'a, V: Value> Entry<'a, V> {
    pub(super) fn of_stripe(
        table: &'a Arc<Stripes>,
        stripe: &'a Stripe,
        tree: MutexGuard<'a, Tree>,
        key: Vec<u8>,
    ) -> Entry<'a, V> {
        let lock = Some(Lock::Stripe(stripe, tree, OnceLock::new()));
        Entry { table, lock, key, value: OnceLock::new(), wrote: false }
    }

    pub(super) fn of_transaction(
        table: &'a Arc<Stripes>,
        transaction: Arc<Transaction>,
        key: Vec<u8>,
    ) -> Entry<'a, V> {
        let stored = transaction.read(table, &key);
        transaction.guard(table, &key);
        Entry { table, lock: Some(Lock::Key(transaction, stored)), key, value: OnceLock::new(), wrote: false }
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
        self.encoded().map(readable)
    }

    /// The length of [`Entry::stored`], without reading it.
    #[must_use]
    pub fn stored_bytes(&self) -> Option<usize> {
        self.encoded().map(<[u8]>::len)
    }

    /// Number and bytes of all entries that share this lock, without changes made through this guard. An
    /// application can enforce a byte limit with it, without a lock that all writers share. In an atomic
    /// application, each entry has a lock of its own.
    #[must_use]
    pub fn load(&self) -> Load {
        match self.lock.as_ref().expect(HELD) {
            Lock::Stripe(_, tree, _) => tree.load(),
            Lock::Key(_, stored) => Load::of(&self.key, stored.as_deref()),
        }
    }

    /// Releases the lock until a command calls [`Entry::notify_all`] on an entry with the same lock, and
    /// takes it again. Check the condition again afterwards, because that may be another entry.
    /// [`smr_scheduler::Condvar::wait`] and `Application::execute` describe when a command may wait.
    ///
    /// An atomic command may wait at any point. It is undone, and starts again when this key is notified.
    #[must_use = "the entry is locked again"]
    pub async fn wait(self) -> Entry<'a, V> {
        self.wait_for(None).await.0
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
    /// count from `Context::decided`, which stays the same:
    ///
    /// ```
    /// # use smr_state::Table;
    /// # use smr_wire::{ClientId, Timestamp};
    /// # trait Asked { fn decided(&self) -> Timestamp; fn caller(&self) -> ClientId; }
    /// # type Context = Box<dyn Asked>;
    /// # async fn seat(seats: &Table<String, String>, ctx: &Context) -> &'static str {
    /// let until = ctx.decided().plus_ms(60_000);
    /// let (mut seat, is_late) = seats.lock("12a").await.wait_while_until(Option::is_some, until).await;
    /// if is_late {
    ///     return "error: the seat was taken for a whole minute";
    /// }
    /// *seat = Some(ctx.caller().to_string());
    /// # "ok" }
    /// ```
    pub async fn wait_until(self, until: Timestamp) -> (Entry<'a, V>, bool) {
        self.wait_for(Some(until)).await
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
        match self.lock.as_ref().expect(HELD) {
            Lock::Stripe(stripe, ..) => stripe.changed.notify_all().await,
            Lock::Key(transaction, _) => transaction.notify(self.table, &self.key),
        }
    }

    async fn wait_for(mut self, until: Option<Timestamp>) -> (Entry<'a, V>, bool) {
        self.flush();
        let (table, key) = (self.table, std::mem::take(&mut self.key));
        let lock = self.lock.take().expect(HELD);
        drop(self);
        match lock {
            Lock::Stripe(stripe, tree, _) => {
                let (tree, is_over) = match until {
                    Some(until) => stripe.changed.wait_until(tree, until.0).await,
                    None => (stripe.changed.wait(tree).await, false),
                };
                (Entry::of_stripe(table, stripe, tree, key), is_over)
            }
            Lock::Key(transaction, _) => {
                transaction.wait(table, &key, until).await;
                (Entry::of_transaction(table, transaction, key), true)
            }
        }
    }

    fn encoded(&self) -> Option<&[u8]> {
        match self.lock.as_ref().expect(HELD) {
            Lock::Stripe(_, tree, stored) => stored.get_or_init(|| tree.get(&self.key)).as_deref(),
            Lock::Key(_, stored) => stored.as_deref(),
        }
    }

    /// Gives the value back. It accesses the tree mutably only if there is a change: a command may not wait
    /// after a mutable access.
    fn flush(&mut self) {
        let changed = std::mem::take(&mut self.wrote).then(|| self.value.get().and_then(Option::as_ref));
        match (&mut self.lock, changed) {
            (Some(Lock::Stripe(_, tree, stored)), Some(value)) => {
                // Otherwise the write would copy the page.
                stored.take();
                write_back(&self.table.name, tree, &self.key, value);
            }
            (Some(Lock::Key(transaction, _)), changed) => {
                transaction.unguard(self.table, &self.key);
                changed.into_iter().for_each(|value| transaction.write(self.table, &self.key, value));
            }
            _ => {}
        }
    }
}

impl<V: Value> Deref for Entry<'_, V> {
    type Target = Option<V>;

    fn deref(&self) -> &Option<V> {
        self.value.get_or_init(|| self.encoded().map(decode))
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
        // After a wait the guard has no lock, and the changes were written before.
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
    table: &'a Arc<Stripes>,
    held: Held<'a>,
    keys: [Vec<u8>; N],
    values: [Option<V>; N],
    wrote: bool,
}

impl<'a, V: Value, const N: usize> Entries<'a, V, N> {
    pub(super) fn new(table: &'a Arc<Stripes>, held: Held<'a>, keys: [Vec<u8>; N]) -> Entries<'a, V, N> {
        let values = keys.each_ref().map(|key| held.get(table, key));
        if let Held::Keys(transaction) = &held {
            keys.iter().for_each(|key| transaction.guard(table, key));
        }
        Entries { table, held, keys, values, wrote: false }
    }

    /// Wakes all commands that wait at the entry at `index`. Like a lock, this call takes a turn in the
    /// scheduler.
    pub async fn notify_all(&mut self, index: usize) {
        match &self.held {
            Held::Stripes(_) => self.table.of(&self.keys[index]).changed.notify_all().await,
            Held::Keys(transaction) => transaction.notify(self.table, &self.keys[index]),
        }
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
        if let Held::Keys(transaction) = &self.held {
            self.keys.iter().for_each(|key| transaction.unguard(self.table, key));
        }
        if self.wrote {
            for (key, value) in self.keys.iter().zip(&self.values) {
                self.held.set(self.table, key, value.as_ref());
            }
        }
    }
}

impl<V: Value, const N: usize> std::fmt::Debug for Entries<'_, V, N> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entries").field("keys", &self.keys).finish_non_exhaustive()
    }
}
