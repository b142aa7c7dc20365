//! The indexes in a transaction. A guard writes when it is dropped, and cannot lock then. So a write only
//! notes its row. Its entries are derived before the next query, and locked at the end of the command.
//!
//! A query locks its range of the index, which excludes phantoms. A write to a unique index also locks the
//! fields alone, so no two commands judge the same values at once.

use std::sync::Arc;

use smr_scheduler::{Access, Span};

use super::{Transaction, Used, Written, lock_key};
use crate::index_definition::IndexError;
use crate::key_range::{EVERYTHING, KeyRange, beginning_with};
use crate::paging::{Page, Paging};
use crate::scan::Scan;
use crate::stripes::{IndexEntry, Indexed, Stripes, exclusive_fields};

/// Most rows that a query locks one by one. For more it locks the table, which costs the scheduler less.
const LOCKED_ROWS_MAX: usize = 4096;

/// The writes of a command to an index.
struct Changed {
    index: Arc<Indexed>,
    written: Arc<Written>,
}

#[doc(hidden)]
impl Transaction {
    /// The last step of an attempt that is going to commit.
    pub async fn complete_indexes() -> Result<(), IndexError> {
        let Some(transaction) = Transaction::current().filter(|it| it.access == Access::Write) else {
            return Ok(());
        };
        let changed = transaction.changed_indexes()?;
        let spans: Vec<Span> = changed.iter().flat_map(|one| transaction.missing_locks(one)).collect();
        if !spans.is_empty() {
            transaction.request(spans).await;
        }
        let mut unique = changed.iter().filter(|one| one.index.definition.is_unique);
        unique.find(|one| one.adds_duplicate()).map_or(Ok(()), |one| Err(one.index.duplicate()))
    }

    /// Lets a query see the earlier writes to `table`.
    pub(crate) fn prepare_query(&self, table: &Arc<Stripes>) {
        let has_guard = self.using(table, |used| !used.guarded.is_empty());
        assert!(
            !has_guard,
            "a command used an index while it had a guard of that table; drop the guard first"
        );
        self.progress().has_queried = true;
        // The command may still correct a refused row.
        let _ = self.derive(table);
    }

    /// One page of the entries in a locked range of an index.
    pub(crate) fn index_entries(
        &self,
        index: &Indexed,
        range: KeyRange,
        paging: Paging<'_>,
    ) -> Page<Vec<u8>, [u8; 2]> {
        let (trees, written) = (self.trees(&index.entries), self.written(&index.entries, &range));
        paging.of_any_size().page(&index.cursor_name, Scan::new(&trees, Some(written), range))
    }

    pub(crate) async fn lock_or_escalate(&self, table: &Arc<Stripes>, keys: &[&[u8]]) {
        match keys.len() {
            ..=LOCKED_ROWS_MAX => self.lock(table, keys).await,
            _ => self.lock_range(table, &EVERYTHING).await,
        }
    }

    fn changed_indexes(&self) -> Result<Vec<Changed>, IndexError> {
        let tables =
            Vec::from_iter(self.progress().tables.values().map(|used| Arc::clone(&used.written.stripes)));
        tables.iter().try_for_each(|table| self.derive(table))?;
        let progress = self.progress();
        let changed = |index: &Arc<Indexed>| {
            let written = Arc::clone(&progress.tables.get(&index.entries.name)?.written);
            Some(Changed { index: Arc::clone(index), written })
        };
        Ok(tables.iter().flat_map(|table| table.indexes()).filter_map(changed).collect())
    }

    /// Writes the entries of the noted rows of `table`. A refused row has none, and stays noted.
    fn derive(&self, table: &Arc<Stripes>) -> Result<(), IndexError> {
        let (noted, written) =
            self.using(table, |it| (std::mem::take(&mut it.unindexed), Arc::clone(&it.written)));
        let mut result = Ok(());
        for (key, old) in noted {
            let (old, new) = (old.unwrap_or_else(|| self.committed(table, &key)), &written.entries[&key]);
            for index in table.indexes() {
                let [before, after] = [&old, new].map(|value| index.entry(&key, value.as_deref()));
                if let Err(error) = &after {
                    result = result.and(Err(error.clone()));
                    self.using(table, |used| used.unindexed.insert(key.clone(), Some(new.clone())));
                }
                if before != after {
                    self.using(&index.entries, |used| {
                        used.replace(index, [before, after].map(|it| it.ok().flatten()));
                    });
                }
            }
        }
        result
    }

    fn missing_locks(&self, Changed { index, written }: &Changed) -> Vec<Span> {
        self.using(&index.entries, |used| {
            // The entry of a row with the empty key is its fields.
            let fields = used.unique_fields.iter().filter(|fields| !written.entries.contains_key(*fields));
            let keys = written.entries.keys().chain(fields).filter(|key| !used.locked.contains(key));
            keys.map(|key| Span::Key(lock_key(&index.entries.name, key))).collect()
        })
    }
}

impl Used {
    /// Replaces an entry of an index.
    fn replace(&mut self, index: &Indexed, [old, new]: [Option<IndexEntry>; 2]) {
        if index.definition.is_unique {
            self.unique_fields.extend(
                old.iter().chain(&new).filter_map(|it| Some(exclusive_fields(&it.key, &it.value)?.to_vec())),
            );
        }
        let entries = &mut Arc::make_mut(&mut self.written).entries;
        entries.extend(old.map(|old| (old.key, None)));
        entries.extend(new.map(|new| (new.key, Some(new.value.to_vec()))));
    }
}

impl Changed {
    fn adds_duplicate(&self) -> bool {
        let trees = self.index.entries.unordered();
        let mut added =
            self.written.entries.iter().filter_map(|(key, value)| exclusive_fields(key, value.as_ref()?));
        added.any(|fields| {
            let written = Some(Arc::clone(&self.written));
            Scan::<Vec<u8>, [u8; 2]>::new(&trees, written, beginning_with(fields)).nth(1).is_some()
        })
    }
}
