//! Reads the rows of a table in the order of an index.

use std::fmt;
use std::marker::PhantomData;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::RangeBounds;
use std::sync::Arc;

use super::INDEXES_NEED_ATOMIC;
use crate::index_definition::{IndexError, JsonRange};
use crate::key::{Key, KeyBytes, Prefix, escaped, pair};
use crate::key_range::{EVERYTHING, KeyRange, beginning_with};
use crate::paging::{Page, Paging, PagingError};
use crate::stripes::{Indexed, split};
use crate::value::decode;
use crate::{Table, Value};

/// The rows of a [`Table<K, V>`], sorted by fields of type `F`; see
/// [`State::index`](crate::State::index). Clones are cheap.
pub struct Index<F, K, V> {
    table: Table<K, V>,
    index: Arc<Indexed>,
    fields: PhantomData<fn() -> F>,
}

impl<F, K, V> Index<F, K, V> {
    pub(super) fn new(table: Table<K, V>, index: Arc<Indexed>) -> Index<F, K, V> {
        Index { table, index, fields: PhantomData }
    }

    fn within(&self, range: KeyRange) -> Query<'_, K, V> {
        Query { table: &self.table, index: &self.index, range }
    }
}

impl<F: Key, K, V> Index<F, K, V> {
    /// All rows of the index.
    pub fn all(&self) -> Query<'_, K, V> {
        self.within(EVERYTHING)
    }

    /// The rows with these fields.
    pub fn get<Q: KeyBytes<Of = F> + ?Sized>(&self, fields: &Q) -> Query<'_, K, V> {
        self.within(beginning_with(&pair(&fields.key_bytes(), &[])))
    }

    /// The rows whose fields begin with `prefix`.
    pub fn prefix<P: Prefix<F> + ?Sized>(&self, prefix: &P) -> Query<'_, K, V> {
        self.within(beginning_with(&escaped(&prefix.prefix_bytes(), 0)))
    }

    /// The rows with fields in `range`. Without a start, it leaves out those whose first field is `None`.
    pub fn range<Q: KeyBytes<Of = F> + ?Sized>(&self, range: impl RangeBounds<Q>) -> Query<'_, K, V> {
        let before = |fields: &Q| pair(&fields.key_bytes(), &[]);
        // The least encoding above that of `fields`.
        let after = |fields: &Q| pair(&[&fields.key_bytes()[..], &[0]].concat(), &[]);
        let start = match range.start_bound() {
            Included(fields) => Included(before(fields)),
            Excluded(fields) => Included(after(fields)),
            Unbounded => Included(F::AFTER_NONE.to_vec()),
        };
        let end = match range.end_bound() {
            Included(fields) => Excluded(after(fields)),
            Excluded(fields) => Excluded(before(fields)),
            Unbounded => Unbounded,
        };
        self.within((start, end))
    }
}

#[doc(hidden)]
impl<K, V> Index<JsonRange, K, V> {
    /// # Errors
    /// The conditions do not fit the fields.
    pub fn select(&self, range: &JsonRange) -> Result<Query<'_, K, V>, IndexError> {
        let (start, end) = self.index.definition.bounds(range)?;
        Ok(self.within((Included(start), end.map_or(Unbounded, Excluded))))
    }
}

impl<F, K, V> Clone for Index<F, K, V> {
    fn clone(&self) -> Index<F, K, V> {
        Index::new(self.table.clone(), Arc::clone(&self.index))
    }
}

impl<F, K, V> fmt::Debug for Index<F, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Index").field(&self.index).finish()
    }
}

/// Some rows of an [`Index`]. A read locks their range of the index and the rows that it returns, until the
/// command ends. It sees the earlier writes of the command.
///
/// A command that reads while it has the guard of a row of the table ends with a fault, since the guard may
/// have changed the fields.
#[derive(Debug)]
#[must_use = "it reads nothing by itself"]
pub struct Query<'a, K, V> {
    table: &'a Table<K, V>,
    index: &'a Indexed,
    range: KeyRange,
}

impl<K: Key, V: Value> Query<'_, K, V> {
    /// All of them, with their keys.
    pub async fn rows(self) -> Vec<(K, V)> {
        self.read(Paging::new()).await.rows
    }

    /// The first of them.
    pub async fn first(self) -> Option<(K, V)> {
        self.read(Paging::new().limit(1)).await.rows.pop()
    }

    /// One page of them.
    ///
    /// # Errors
    /// The cursor or the limit is not valid.
    pub async fn page(self, paging: Paging<'_>) -> Result<Page<K, V>, PagingError> {
        let range = paging.rest(&self.index.cursor_name, self.range)?;
        Ok(Query { range, ..self }.read(paging).await)
    }

    async fn read(self, paging: Paging<'_>) -> Page<K, V> {
        let (table, container) = (self.table.stripes(), &self.index.entries);
        let transaction = table.transaction().expect(INDEXES_NEED_ATOMIC);
        transaction.prepare_query(table);
        transaction.lock_range(container, &self.range).await;
        let entries = transaction.index_entries(self.index, self.range, paging);
        let keys = Vec::from_iter(entries.rows.iter().map(|(key, value)| split(key, value).1));
        // A write that keeps the fields locks no entry of the index.
        transaction.lock_or_escalate(table, &keys).await;
        let row = |key: &[u8]| {
            let row = K::from_key_bytes(key).zip(transaction.read(table, key).as_deref().map(decode));
            row.expect("each entry has a row, if the function of the index depends on its arguments alone")
        };
        let rows = paging.fill(&mut keys.into_iter().map(row));
        let is_cut = rows.len() < entries.rows.len();
        let cut = is_cut.then(|| paging.cursor(&self.index.cursor_name, &entries.rows[rows.len() - 1].0));
        Page { rows, cursor: cut.or(entries.cursor) }
    }
}
