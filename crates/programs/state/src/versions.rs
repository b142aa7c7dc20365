//! A [`State`] across the versions of its program: its migrations, and the containers that it only carries.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

use crate::batch::up_to_a_batch;
use crate::cut::Cut;
use crate::head::{Head, read_head};
use crate::index::IndexBuilds;
use crate::index_definition::is_index;
use crate::migration::{Change, Migration};
use crate::stored::Stored;
use crate::{Chunk, RestoreError, Section, State, is_of_import, record};

/// Longest name of a migration.
pub const MIGRATION_NAME_BYTES_MAX: usize = 64;

impl State {
    /// Adds a migration, after the earlier ones. When a release begins, the migrations that its state has not
    /// recorded run before any command. A new service records all of them without effect.
    ///
    /// Every later version must keep it. A program without it counts as an earlier version, for which the
    /// service has to reverse the migration.
    ///
    /// # Panics
    /// If a migration has this name already, or the name is not 1 to 64 printable bytes.
    pub fn migrate(&mut self, migration: Migration) {
        let name = &migration.name;
        let is_plain =
            (1..=MIGRATION_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control);
        assert!(
            is_plain,
            "the name of migration {name:?} needs 1 to {MIGRATION_NAME_BYTES_MAX} printable bytes"
        );
        assert!(
            self.migrations.iter().all(|other| other.name != *name),
            "two migrations have the name {name}"
        );
        self.carried().record.push(name.clone());
        self.migrations.push(migration);
    }

    /// Gives `read` all encoded entries of a container in batches, while no command runs.
    #[doc(hidden)]
    pub fn with_batches<R>(
        &self,
        container: &str,
        read: impl FnOnce(&mut dyn Iterator<Item = Vec<(Vec<u8>, Vec<u8>)>>) -> R,
    ) -> R {
        let trees = self.tables.get(container).map(|table| table.at_rest()).unwrap_or_default();
        let mut entries = trees.iter().flat_map(|tree| tree.from(Bound::Unbounded));
        read(
            &mut std::iter::repeat_with(|| up_to_a_batch(&mut entries)).take_while(|batch| !batch.is_empty()),
        )
    }

    /// Whether the program has a container with this name.
    #[doc(hidden)]
    #[must_use]
    pub fn declares(&self, container: &str) -> bool {
        self.tables.contains_key(container)
    }

    /// Whether a migration that `chunks` lack is a conversion, or one from `reverses` on.
    #[doc(hidden)]
    pub fn converts(&self, chunks: &[Chunk], reverses: Option<&str>) -> bool {
        let record = read_head(chunks).map(|head| head.record).unwrap_or_default();
        let staying = record.iter().take_while(|name| Some(name.as_str()) != reverses).count();
        self.migrations
            .iter()
            .skip(staying)
            .any(|migration| matches!(migration.change, Change::Convert { .. }))
    }

    /// Whether migrations have to run, or indexes to change, before commands can use the state in `chunks`.
    #[doc(hidden)]
    pub fn must_migrate(&self, chunks: &[Chunk]) -> bool {
        read_head(chunks).is_ok_and(|head| {
            let pending = record::pending(&self.migrations, &head.record);
            pending.is_ok_and(|left| !left.is_empty() || !self.has_indexes_in(&head))
        })
    }

    fn has_indexes_in(&self, head: &Head) -> bool {
        self.has_indexes_of(head.tables.iter().map(|table| table.name.as_str()))
    }

    /// The oldest migration that the current program has to reverse before this one can take `chunks`.
    #[doc(hidden)]
    pub fn first_to_reverse(&self, chunks: &[Chunk]) -> Result<Option<String>, String> {
        // A restore reports chunks that are no state at all.
        let record = read_head(chunks).map(|head| head.record).unwrap_or_default();
        record::first_to_reverse(&self.migrations, &record)
    }

    /// A container of this program whose entries a reversal has moved to a name that it does not know. Then
    /// it is no earlier version, but a later one from which the rename was deleted.
    #[doc(hidden)]
    pub fn renamed_away(&self, current: &[Chunk], reversed: &[Chunk]) -> Option<String> {
        let filled = |chunks| {
            let heads = read_head(chunks).into_iter().flat_map(|head| head.tables);
            let filled = heads.filter(|head| head.blocks.iter().any(|blocks| !blocks.is_empty()));
            filled.map(|head| head.name).filter(|name| !is_index(name)).collect::<BTreeSet<String>>()
        };
        let (current, reversed) = (filled(current), filled(reversed));
        let is_declared = |name: &&String| self.tables.contains_key(*name);
        reversed.difference(&current).find(|name| !is_declared(name))?;
        current.difference(&reversed).find(is_declared).cloned()
    }

    /// All containers, while no command runs.
    #[doc(hidden)]
    pub fn stored(&self) -> Stored {
        let mut stored = self.carried().clone();
        stored.tables.extend(self.tables.values().map(|table| (table.name.clone(), table.at_rest())));
        stored
    }

    /// Updates `seen` while commands run. Returns false if it has left out a stripe that one of them holds.
    #[doc(hidden)]
    pub fn glance(&self, seen: &mut Stored) -> bool {
        let (mut before, mut is_whole) = (std::mem::replace(seen, self.carried().clone()), true);
        for table in self.tables.values() {
            let mut trees = before.tables.remove(&table.name).unwrap_or_else(|| table.empty());
            is_whole &= table.glance(&mut trees);
            seen.tables.insert(table.name.clone(), trees);
        }
        is_whole
    }

    /// Checks the entries of `stored` against their types. A page is read only once.
    #[doc(hidden)]
    pub fn check(&self, stored: &Stored) -> Result<(), RestoreError> {
        let mut both =
            self.tables.values().filter_map(|table| Some((table, stored.tables.get(&table.name)?)));
        both.try_for_each(|(table, trees)| table.check_trees(trees))
    }

    #[doc(hidden)]
    pub fn cut_of(&self, mut stored: Stored) -> Cut {
        for name in &self.optional {
            if !stored.has_entries(name) {
                stored.tables.remove(name.as_str());
            }
        }
        Cut::of_tables(stored, self.cuts.fetch_add(1, Ordering::Relaxed))
    }

    /// The result of migrations, with the indexes of this program.
    #[doc(hidden)]
    pub fn with_indexes(&self, mut stored: Stored) -> Result<Stored, String> {
        let mut builds = IndexBuilds::default();
        builds.pass(self, &mut stored);
        builds.check(self).map(|()| stored)
    }

    /// Replaces the whole state by the result of migrations, and checks all entries against their types.
    #[doc(hidden)]
    pub fn restore_migrated(&self, stored: Stored) -> Result<(), RestoreError> {
        let sections =
            self.cut_of(stored).sections().map_err(|damaged| RestoreError::new(damaged.to_string()))?;
        self.restore(&Section::flat(&sections))
    }

    /// Empties the containers. A restore trusts their pages, and a migration leaves unchecked ones.
    #[doc(hidden)]
    pub fn clear(&self) {
        self.tables.values().for_each(|table| table.replace(table.empty()));
    }

    /// Fails unless the program and the state in `chunks` have come equally far.
    pub(super) fn check_record(&self, chunks: &[Chunk]) -> Result<(), RestoreError> {
        let head = read_head(chunks)?;
        let pending = record::pending(&self.migrations, &head.record);
        match self.migrations[pending.map_err(RestoreError::new)?].first() {
            Some(Migration { name, .. }) => Err(RestoreError::new(format!("migration `{name}` has not run"))),
            None if !self.has_indexes_in(&head) => {
                Err(RestoreError::new("it has other indexes than the program"))
            }
            None => Ok(()),
        }
    }

    /// Fails for the state of another application: this one would carry all entries, and begin empty.
    pub(super) fn check_related(&self, stored: &Stored) -> Result<(), RestoreError> {
        let is_related =
            self.tables.keys().any(|name| !is_index(name) && stored.tables.contains_key(name.as_str()));
        match stored.tables.keys().find(|name| !is_related && !is_of_import(name) && stored.has_entries(name))
        {
            Some(name) => Err(RestoreError::new(format!(
                "the program declares none of its containers, such as `{name}`"
            ))),
            None => Ok(()),
        }
    }

    pub(super) fn carried(&self) -> MutexGuard<'_, Stored> {
        self.carried.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
