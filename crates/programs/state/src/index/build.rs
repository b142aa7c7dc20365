//! Builds an index while commands write to its table. As in an [online conversion](crate::online),
//! each pass reads only the pages that have changed since the last one, and its result does not depend on
//! that one.

use std::collections::{BTreeMap, BTreeSet};

use super::changes::Changes;
use super::layout::Layout;
use crate::changed_rows::changed_rows;
use crate::index_definition::IndexError;
use crate::migration_report::counted;
use crate::row::Row;
use crate::shown::shown;
use crate::stripes::{Indexed, exclusive_fields, rows_with};
use crate::tree::Tree;

/// Most pairs of duplicates that an error names.
const NAMED_MAX: usize = 3;

/// The last pass of one index.
#[derive(Default)]
pub(super) struct Build {
    rows: Vec<Tree>,
    layout: Layout,
    pub(super) entries: Tree,
    /// By the key of the row.
    refused: BTreeMap<Vec<u8>, IndexError>,
    /// The fields of several rows in a unique index.
    duplicates: BTreeSet<Vec<u8>>,
}

impl Build {
    /// The entries for the stripes in `rows`. These may be of different moments, or of a slot that the log
    /// will abort. So no row fails a pass.
    pub(super) fn pass(&mut self, index: &Indexed, rows: &[Tree]) -> Tree {
        let mut changes = self.changes(index, rows);
        self.entries = self.layout.apply(changes.sorted());
        if index.definition.is_unique {
            let is_duplicate = |fields: &[u8]| rows_with(&self.entries, fields).nth(1).is_some();
            let added =
                changes.sorted().filter_map(|(key, value)| Some(exclusive_fields(&key, &value?)?.to_vec()));
            self.duplicates.retain(|fields| is_duplicate(fields));
            self.duplicates.extend(added.filter(|fields| is_duplicate(fields)));
        }
        self.entries.clone()
    }

    /// Fails if the last pass had rows that no command could write with this index.
    pub(super) fn check(&self, index: &Indexed) -> Result<(), String> {
        const ADVICE: &str = "correct the rows by a command or a migration";
        if let Some((key, error)) = self.refused.first_key_value() {
            let rows = counted(self.refused.len() as u64, "row");
            return Err(format!("{error}; it refuses {rows}, first at key {}; {ADVICE}", shown(key)));
        }
        if self.duplicates.is_empty() {
            return Ok(());
        }
        let groups = self.duplicates.iter().map(|fields| rows_with(&self.entries, fields));
        let pairs = groups
            .clone()
            .take(NAMED_MAX)
            .map(|keys| Vec::from_iter(keys.take(2).map(|key| shown(&key))).join(" and "));
        Err(format!(
            "{} is unique, but {} rows have the values of another one, such as the keys {}; {ADVICE}",
            index.definition,
            groups.flatten().count(),
            Vec::from_iter(pairs).join(", ")
        ))
    }

    /// The changes of entries since the last pass.
    fn changes(&mut self, index: &Indexed, rows: &[Tree]) -> Changes {
        let (before, mut changes) = (std::mem::replace(&mut self.rows, rows.to_vec()), Changes::default());
        for rows in changed_rows([&before, rows]) {
            let key = rows.iter().flatten().next().expect("one copy has the row").key();
            let [old, new] = rows.each_ref().map(|row| index.entry(key, row.as_ref().map(Row::value)));
            match &new {
                Ok(_) => self.refused.remove(key),
                Err(error) => self.refused.insert(key.to_vec(), error.clone()),
            };
            if old != new {
                old.into_iter().flatten().for_each(|old| changes.push((old.key, None)));
                new.into_iter().flatten().for_each(|new| changes.push((new.key, Some(new.value))));
            }
        }
        changes
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use super::*;
    use crate::cache::{Cache, InMemory};
    use crate::changed_rows::unshared;
    use crate::{Chunk, State, Table};

    #[test]
    fn a_later_pass_costs_only_its_changes_and_gives_the_result_of_a_first_one() {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        let mut state = State::new();
        let table: Table<u32, u32> = state.table("t");
        state.unique_index(&table, "i", |_, value| {
            CALLS.fetch_add(1, Relaxed);
            (value % 9 > 0).then(|| format!("{value:x<width$}", width = value as usize % 1021))
        });
        let (index, mut build, mut random) = (&state.indexes[0], Build::default(), 1_u64);
        let (mut rows, mut before) = ([Tree::default(), Tree::default()], Tree::default());
        // The number of writes, and the removals among eight of them.
        for (round, (writes, removals)) in
            [(4000, 0), (0, 0), (1, 0), (30, 4), (900, 4), (6000, 8), (40_000, 8), (2, 0)]
                .repeat(3)
                .into_iter()
                .enumerate()
        {
            for _ in 0..writes {
                random = random * 48271 % 0x7fff_ffff;
                let [key, value] = [random % 3001, random % 50_021].map(|it| u32::try_from(it).unwrap());
                let value = value.to_le_bytes();
                rows[key as usize % 2].store(&key.to_be_bytes(), (random % 8 >= removals).then_some(&value));
            }
            CALLS.store(0, Relaxed);
            let (later, mut fresh) = (build.pass(index, &rows), Build::default());
            assert!(CALLS.load(Relaxed) <= 2 * writes);
            assert!(unshared(Some(&later), Some(&before)).count() <= 20 * writes);
            let first = fresh.pass(index, &rows);
            assert!(later.pages().map(|it| it.digest()).eq(first.pages().map(|it| it.digest())));
            assert_eq!((later.blocks(), &build.refused), (first.blocks(), &fresh.refused));
            assert_eq!(build.duplicates, fresh.duplicates);
            // Replicas of different releases must build the same blocks.
            if round == 0 {
                assert_eq!(
                    later.blocks(),
                    [8, 40, 18, 40, 40, 21, 35, 38, 21, 14, 39, 4, 54, 54, 40, 3, 10, 26, 21, 28]
                );
            }

            let all = rows.iter().flat_map(|tree| tree.from(Bound::Unbounded));
            let keys = BTreeSet::from_iter(
                all.filter_map(|it| Some(index.entry(it.key(), Some(it.value())).ok()??.key)),
            );
            assert!(later.from(Bound::Unbounded).map(|row| row.key().to_vec()).eq(keys));
            let owned = Vec::from_iter(later.pages().map(Chunk::of_page));
            let restored = index.entries.check(&owned, &[later.blocks()]).unwrap().remove(0);
            assert_eq!((restored.load(), restored.page_bytes()), (later.load(), later.page_bytes()));
            before = later;
        }
    }

    #[test]
    fn a_build_keeps_no_page_beyond_the_cache() {
        let mut state = State::new();
        let table: Table<u32, u32> = state.table("t");
        state.unique_index(&table, "i", |_, value| Some(format!("{:x<300}", value.reverse_bits())));
        let cache = Cache::new(Arc::new(InMemory), 64 << 10);
        let (_entered, mut rows, mut build) = (cache.enter(), Tree::default(), Build::default());
        (0..8000_u32).for_each(|row| rows.set(&row.to_be_bytes(), &row.to_le_bytes()));
        assert_eq!(build.pass(&state.indexes[0], &[rows]).load().entries, 8000);
        assert!(cache.bytes() <= cache.bytes_max(), "{cache:?}");
    }
}
