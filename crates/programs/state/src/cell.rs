//! Containers for a single value and for a number.

use std::ops::{Deref, DerefMut};

use smr_wire::Timestamp;

use crate::entry::Entry;
use crate::table::Table;
use crate::value::Value;

/// A single value behind a lock. Every access encodes or decodes the whole value, so use a [`Table`] for
/// large ones. Clones are cheap and share the value.
#[derive(Debug)]
pub struct Cell<T> {
    /// The value is the only entry. The table is empty before the first write.
    table: Table<(), T>,
    first: fn() -> T,
}

impl<T: Value> Cell<T> {
    pub(super) fn new(table: Table<(), T>, first: fn() -> T) -> Cell<T> {
        Cell { table, first }
    }

    /// Locks the value until the guard is dropped.
    pub async fn lock(&self) -> CellGuard<'_, T> {
        let entry = self.table.lock(&()).await;
        CellGuard { first: entry.is_none().then(self.first), entry }
    }

    /// Replaces the value without reading it.
    pub async fn set(&self, value: T) {
        self.table.insert(&(), &value).await;
    }

    /// The current value.
    pub async fn get(&self) -> T {
        self.table.get(&()).await.unwrap_or_else(self.first)
    }

    /// The value, while no command runs.
    #[must_use]
    pub fn at_rest(&self) -> T {
        self.table.view_at_rest().iter().next().map_or_else(self.first, |(_, value)| value)
    }

    /// Replaces the value, in a state that no host has.
    #[doc(hidden)]
    pub fn set_at_rest(&self, value: &T) {
        let mut trees = self.table.stripes().at_rest();
        trees[0].set(&[], &smr_wire::encode(value));
        self.table.stripes().replace(trees);
    }
}

impl<T> Clone for Cell<T> {
    fn clone(&self) -> Cell<T> {
        Cell { table: self.table.clone(), first: self.first }
    }
}

/// The locked value of a [`Cell`].
#[derive(Debug)]
pub struct CellGuard<'a, T: Value> {
    entry: Entry<'a, T>,
    /// The initial value, if no command has written the cell yet.
    first: Option<T>,
}

const THERE: &str = "the value that was never written, or the one that was";

impl<'a, T: Value> CellGuard<'a, T> {
    /// Releases the lock until a command calls [`CellGuard::notify_all`], and takes it again. See
    /// [`Entry::wait`].
    #[must_use = "the value is locked again"]
    pub async fn wait(self) -> CellGuard<'a, T> {
        let entry = self.entry.wait().await;
        CellGuard { first: self.first.filter(|_| entry.is_none()), entry }
    }

    /// Like [`CellGuard::wait`], but at most until the agreed time `until`. Also returns whether that time
    /// has come. See [`Entry::wait_until`].
    pub async fn wait_until(self, until: Timestamp) -> (CellGuard<'a, T>, bool) {
        let (entry, is_over) = self.entry.wait_until(until).await;
        (CellGuard { first: self.first.filter(|_| entry.is_none()), entry }, is_over)
    }

    /// Wakes all commands that wait at this cell. Like a lock, this call takes a turn in the scheduler.
    pub async fn notify_all(&mut self) {
        self.entry.notify_all().await;
    }
}

impl<T: Value> Deref for CellGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.first.as_ref().or(self.entry.as_ref()).expect(THERE)
    }
}

impl<T: Value> DerefMut for CellGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        if let Some(first) = self.first.take() {
            self.entry.set(first);
        }
        self.entry.as_mut().expect(THERE)
    }
}

/// A number behind a lock. Clones are cheap and share the number.
#[derive(Clone, Debug)]
pub struct Counter(Cell<u64>);

impl Counter {
    pub(super) fn new(cell: Cell<u64>) -> Counter {
        Counter(cell)
    }

    pub(super) fn table(&self) -> &Table<(), u64> {
        &self.0.table
    }

    /// Adds `more` and returns the new number. Returns `None` and changes nothing if the result would exceed
    /// `u64::MAX`.
    pub async fn add(&self, more: u64) -> Option<u64> {
        self.add_up_to(more, u64::MAX).await
    }

    /// Adds `more` and returns the new number. Returns `None` and changes nothing if the result would exceed
    /// `most`.
    pub async fn add_up_to(&self, more: u64, most: u64) -> Option<u64> {
        let mut number = self.0.lock().await;
        let sum = number.checked_add(more).filter(|sum| *sum <= most)?;
        *number = sum;
        Some(sum)
    }

    /// Subtracts `less` and returns the new number. Returns `None` and changes nothing if the result would be
    /// negative.
    pub async fn take(&self, less: u64) -> Option<u64> {
        let mut number = self.0.lock().await;
        let rest = number.checked_sub(less)?;
        *number = rest;
        Some(rest)
    }

    /// Replaces the number without reading it.
    pub async fn set(&self, number: u64) {
        self.0.set(number).await;
    }

    /// The current number.
    pub async fn get(&self) -> u64 {
        self.0.get().await
    }

    /// The number, while no command runs.
    #[must_use]
    pub fn at_rest(&self) -> u64 {
        self.0.at_rest()
    }
}
