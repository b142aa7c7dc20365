//! Indexes of tables. Each is a hidden container of one stripe, whose name is its definition:
//!
//! ```text
//!   key = the encoded fields of a row, then the key of that row      value = the length of the fields
//! ```
//!
//! The entries follow from the rows alone. A command updates them in its transaction, and a state that lacks
//! an index of its program gets it as it gets a migration. A unique index has the same entries, so it can
//! hold the duplicates that exist within a command or a build.

mod build;
mod changes;
mod layout;
mod query;
mod versions;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

pub use self::query::{Index, Query};
pub(super) use self::versions::Detached;
pub use self::versions::IndexBuilds;
pub use self::versions::IndexReport;
use crate::index_definition::{Encoded, Fields, IndexDefinition, JsonRange, Reason, json};
use crate::key::{Key, pair};
use crate::stripes::{Indexed, Stripes};
use crate::{State, Table, Value};

/// The reason why an application that is not atomic has no indexes.
pub const INDEXES_NEED_ATOMIC: &str = "only an atomic application can have indexes";

impl State {
    /// Adds an index, which sorts the rows of `table` by the result of `fields`, and then by their keys. It
    /// leaves out the rows for which that is `None`. To find rows by an optional field, return
    /// `Some(option)`, or a pair with the option. The application must be atomic.
    ///
    /// `fields` must depend on its arguments alone. A release builds an index with a new name, and drops one
    /// that it does not declare. **A changed function needs a new name.**
    ///
    /// ```
    /// use smr_state::{Paging, State, Table};
    ///
    /// let mut state = State::new();
    /// // The customer and the day of each order.
    /// let orders: Table<u64, (String, u32)> = state.table("orders");
    /// let by_customer = state.index(&orders, "by_customer", |_, order| Some(order));
    /// # let _ = async {
    /// let newest = by_customer.prefix(&("Ann",)).page(Paging::new().backwards().limit(20)).await;
    /// # };
    /// ```
    ///
    /// # Panics
    /// If the table has an index with this name already, or belongs to another state.
    pub fn index<F: Key, K: Key, V: Value>(
        &mut self,
        table: &Table<K, V>,
        name: &str,
        fields: impl Fn(K, V) -> Option<F> + Send + Sync + 'static,
    ) -> Index<F, K, V> {
        self.add_index(table, IndexDefinition::new(&table.stripes().name, name), typed(fields))
    }

    /// Like [`State::index`]. A command is refused if two rows have equal fields at its end, unless these
    /// contain `None`.
    ///
    /// # Panics
    /// As [`State::index`].
    pub fn unique_index<F: Key, K: Key, V: Value>(
        &mut self,
        table: &Table<K, V>,
        name: &str,
        fields: impl Fn(K, V) -> Option<F> + Send + Sync + 'static,
    ) -> Index<F, K, V> {
        let definition =
            IndexDefinition { is_unique: true, ..IndexDefinition::new(&table.stripes().name, name) };
        self.add_index(table, definition, typed(fields))
    }

    /// For the host of applications in other languages, whose values are JSON.
    #[doc(hidden)]
    pub fn json_index(
        &mut self,
        table: &Table<Vec<u8>, Vec<u8>>,
        definition: IndexDefinition,
    ) -> Index<JsonRange, Vec<u8>, Vec<u8>> {
        let fields = json::fields(&definition.fields);
        self.add_index(table, definition, fields)
    }

    fn add_index<F, K: Key, V: Value>(
        &mut self,
        table: &Table<K, V>,
        definition: IndexDefinition,
        fields: Fields,
    ) -> Index<F, K, V> {
        let is_own = self.tables.get(&definition.table).is_some_and(|own| Arc::ptr_eq(own, table.stripes()));
        assert!(is_own, "{definition}: the table belongs to another state");
        let is_new = self.indexes_of(&definition.table).all(|other| other.definition.name != definition.name);
        assert!(is_new, "{definition} is declared twice");
        let fits = |key: &[u8], value: &[u8]| IndexDefinition::row_key(key, value).is_some();
        let entries = Arc::new(Stripes::new(&definition.container(), 1, fits));
        self.add(&entries);
        let index =
            Arc::new(Indexed { cursor_name: definition.without_defaults(), definition, entries, fields });
        self.indexes.push(Arc::clone(&index));
        // The order of locks and refusals must not depend on that of the declarations.
        self.indexes.sort_by(|one, other| one.entries.name.cmp(&other.entries.name));
        Index::new(table.clone(), index)
    }

    #[doc(hidden)]
    pub fn has_indexes(&self) -> bool {
        !self.indexes.is_empty()
    }

    pub(super) fn indexes_of(&self, table: &str) -> impl Iterator<Item = &Arc<Indexed>> {
        self.indexes.iter().filter(move |index| index.definition.table == table)
    }
}

fn typed<F: Key, K: Key, V: Value>(fields: impl Fn(K, V) -> Option<F> + Send + Sync + 'static) -> Fields {
    Box::new(move |key, value| {
        let (key, value) = K::from_key_bytes(key).zip(borsh::from_slice(value).ok()).ok_or(Reason::Types)?;
        // A build has to name the row.
        let encode = || {
            fields(key, value)
                .map(|it| Encoded { bytes: pair(&it.key_bytes(), &[]), has_null: it.has_none() })
        };
        catch_unwind(AssertUnwindSafe(encode)).map_err(|_| Reason::Panicked)
    })
}
