//! Keeps indexes current where rows change outside of commands: in releases.
//!
//! Migrations remove the indexes of each table that they change. Afterwards a state gets the indexes that its
//! program declares, and loses all others. So no program carries an index that it does not maintain.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_scheduler::Span;

use super::build::Build;
use crate::head::read_head;
use crate::index_definition::{IndexDefinition, is_index};
use crate::key_range::Interval;
use crate::migration_report::counted;
use crate::stored::Stored;
use crate::stripes::Indexed;
use crate::tree::Tree;
use crate::{BATCH_ENTRIES_MAX, Chunk, State};

/// The builds of the indexes that a state lacks, by container.
#[derive(Default)]
#[doc(hidden)]
pub struct IndexBuilds {
    builds: BTreeMap<Arc<str>, Build>,
    /// The results of the next pass, if another process has [prepared](crate::prepared) them.
    pub(crate) prepared: BTreeMap<Arc<str>, Vec<Tree>>,
}

#[doc(hidden)]
impl IndexBuilds {
    /// Gives `stored` exactly the indexes of `state`. Returns whether it had others.
    pub fn pass(&mut self, state: &State, stored: &mut Stored) -> bool {
        let had_others = !state.has_indexes_of(stored.tables.keys().map(|name| &**name));
        stored.tables.retain(|name, _| !is_index(name) || state.declares(name));
        self.builds.retain(|name, _| !stored.tables.contains_key(name) && !self.prepared.contains_key(name));
        for index in &state.indexes {
            let name = &index.entries.name;
            if !stored.tables.contains_key(name) {
                let entries = self.prepared.remove(name).unwrap_or_else(|| {
                    let build = self.builds.entry(Arc::clone(name)).or_default();
                    vec![build.pass(index, stored.trees(&index.definition.table))]
                });
                stored.tables.insert(Arc::clone(name), entries);
            }
        }
        had_others
    }

    /// Fails if an index refuses rows of the last pass.
    pub fn check(&self, state: &State) -> Result<(), String> {
        let check =
            |index: &Arc<Indexed>| self.builds.get(&index.entries.name).map_or(Ok(()), |it| it.check(index));
        state.indexes.iter().try_for_each(check)
    }

    /// The containers that the last pass has built.
    pub(crate) fn results(&self) -> impl Iterator<Item = (Arc<str>, Vec<Tree>)> {
        self.builds.iter().map(|(name, build)| (Arc::clone(name), vec![build.entries.clone()]))
    }
}

/// A state before its migrations, which run without its indexes. It keeps the addresses of its blocks in use.
pub(crate) struct Detached(Stored);

impl Detached {
    pub(crate) fn take(stored: &mut Stored) -> Detached {
        let indexes = stored.tables.extract_if(.., |name, _| is_index(name));
        let mut before = Stored { tables: indexes.collect(), ..Stored::default() };
        for index in Vec::from_iter(before.tables.keys().filter_map(|it| IndexDefinition::of_container(it))) {
            before.tables.insert(index.table.as_str().into(), stored.trees(&index.table).to_vec());
        }
        Detached(before)
    }

    /// Returns the indexes of the tables that no migration has written.
    pub(crate) fn attach(self, migrated: &mut Stored) {
        let blocks = |stored: &Stored, table: &str| {
            Vec::from_iter(stored.trees(table).iter().flat_map(Tree::shared_blocks).map(Arc::as_ptr))
        };
        for (name, entries) in &self.0.tables {
            if let Some(IndexDefinition { table, .. }) = IndexDefinition::of_container(name)
                && blocks(&self.0, &table) == blocks(migrated, &table)
            {
                migrated.tables.insert(Arc::clone(name), entries.clone());
            }
        }
    }
}

/// An index that a release adds or changes.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct IndexReport {
    /// Its table.
    pub collection: String,
    /// Of the index.
    pub name: String,
    /// The rows of the table.
    pub rows: u64,
    /// Those that are not in the index.
    pub left_out: u64,
}

impl fmt::Display for IndexReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IndexReport { collection, name, rows, left_out } = self;
        write!(f, "index `{name}` is built from {} of `{collection}`", counted(*rows, "row"))?;
        if *left_out > 0 { write!(f, " (it leaves out {left_out} without its fields)") } else { Ok(()) }
    }
}

impl State {
    /// Whether the program declares exactly the indexes among these ascending containers.
    pub(crate) fn has_indexes_of<'a>(&self, containers: impl Iterator<Item = &'a str>) -> bool {
        containers.filter(|name| is_index(name)).eq(self.indexes.iter().map(|index| &*index.entries.name))
    }

    /// The locks of all indexes of a table.
    pub(crate) fn index_spans(&self, table: &str) -> impl Iterator<Item = Span> {
        self.indexes_of(table).map(|index| Interval::default().span(index.entries.name.as_bytes()))
    }

    /// For a rehearsal, after a restore of `chunks`: reports the new indexes, and compares the others with
    /// their rows. Only that finds a changed function.
    #[doc(hidden)]
    pub fn examine_indexes(&self, chunks: &[Chunk], on_batch: &dyn Fn()) -> Result<Vec<IndexReport>, String> {
        let (before, mut reports) =
            (read_head(chunks).map(|head| head.tables).unwrap_or_default(), Vec::new());
        for index in &self.indexes {
            let IndexDefinition { table, name, .. } = index.definition.clone();
            let (rows, entries) = (self.tables[&table].at_rest(), index.entries.at(0).at_rest(Tree::clone));
            if before.iter().all(|head| *head.name != *index.entries.name) {
                let rows = rows.iter().map(|tree| tree.load().entries).sum();
                reports.push(IndexReport {
                    collection: table,
                    name,
                    rows,
                    left_out: rows - entries.load().entries,
                });
            } else if !index.gives(&rows, &entries, on_batch) {
                return Err(format!(
                    "{} has other entries than this program derives from the rows; give a changed index a new \
                     name, so that the release builds it",
                    index.definition
                ));
            }
        }
        Ok(reports)
    }
}

#[doc(hidden)]
impl Stored {
    /// The state in `chunks` without its indexes of JSON that lack rows, so that its program builds them
    /// again. `None` if it has no such index.
    pub fn without_partial_indexes(chunks: &[Chunk]) -> Option<Stored> {
        let definition =
            |container: &str| IndexDefinition::of_container(container).filter(|it| !it.fields.is_empty());
        read_head(chunks).ok()?.tables.iter().find_map(|head| definition(&head.name))?;
        let mut stored = Stored::read(chunks).ok()?;
        let count =
            |container: &str| stored.trees(container).iter().map(|tree| tree.load().entries).sum::<u64>();
        let is_partial = |name: &&Arc<str>| definition(name).is_some_and(|it| count(name) < count(&it.table));
        let partial = Vec::from_iter(stored.tables.keys().filter(is_partial).cloned());
        stored.tables.retain(|name, _| !partial.contains(name));
        (!partial.is_empty()).then_some(stored)
    }
}

impl Indexed {
    fn gives(&self, rows: &[Tree], entries: &Tree, on_batch: &dyn Fn()) -> bool {
        let mut found = 0;
        for (number, row) in rows.iter().flat_map(|tree| tree.from(Bound::Unbounded)).enumerate() {
            if number.is_multiple_of(BATCH_ENTRIES_MAX) {
                on_batch();
            }
            match self.entry(row.key(), Some(row.value())) {
                Ok(None) => {}
                Ok(Some(entry)) if entries.get(&entry.key).is_some() => found += 1,
                _ => return false,
            }
        }
        found == entries.load().entries
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{JsonField, TextOrder};

    #[test]
    fn a_migration_drops_an_index_only_if_it_lacks_rows() {
        let mut state = State::new();
        let table = state.table("t");
        let fields = vec![JsonField { pointer: "/a".into(), order: TextOrder::Bytes, defaults: Vec::new() }];
        state.json_index(
            &table,
            IndexDefinition { table: "t".into(), name: "i".into(), is_unique: false, fields },
        );
        let mut stored = state.stored();
        let mut after_unindexed_row = |key: &[u8], row: &str, builds: bool| {
            let place = table.stripes().place_of(key);
            stored.tables.get_mut("t").unwrap()[place].store(key, Some(&smr_wire::encode(&row)));
            if builds {
                stored.tables.retain(|name, _| !is_index(name));
                IndexBuilds::default().pass(&state, &mut stored);
            }
            Stored::without_partial_indexes(&stored.chunks()).map(|it| Vec::from_iter(it.tables.into_keys()))
        };
        assert_eq!(after_unindexed_row(b"1", r#"{"a":null}"#, true), None);
        assert_eq!(after_unindexed_row(b"2", "{}", false), Some(vec!["t".into()]));
    }
}
