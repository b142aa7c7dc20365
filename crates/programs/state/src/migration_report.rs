//! What one migration has done to a state.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;

use crate::migration::{Change, Migration};
use crate::row::Row;
use crate::stored::Stored;
use crate::tree::Tree;

/// Equal in all processes, if the migration is deterministic.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct MigrationReport {
    /// Of the migration.
    pub name: String,
    /// What it does.
    pub kind: MigrationKind,
    /// Whether its reverse has run.
    pub reversed: bool,
    /// By its name before this step.
    pub collection: String,
    /// Whether the state, the program or an earlier migration has that name.
    pub known: bool,
    /// Of the collection, before this step.
    pub rows: u64,
    /// The rows of the collection that it has changed, added, moved or removed.
    pub changed: u64,
    /// The removed ones among them.
    pub removed: u64,
    /// The rows that it has changed in other collections.
    pub changed_elsewhere: u64,
    /// Of all pages afterwards.
    pub digest: Digest,
}

/// What a migration does with its collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MigrationKind {
    /// [`Migration::convert`].
    Convert,
    /// [`Migration::rename`].
    Rename,
    /// [`Migration::drop`].
    Drop,
}

impl MigrationReport {
    /// Compares the states around a migration. `is_declared` is asked about a name that the state lacks.
    pub(super) fn of(
        Migration { name, change }: &Migration,
        [before, after]: [&Stored; 2],
        is_declared: impl Fn(&str) -> bool,
    ) -> MigrationReport {
        let reversed = after.record.len() < before.record.len();
        let collection = change.containers()[usize::from(reversed)];
        let rows = before.trees(collection).iter().map(|tree| tree.load().entries).sum();
        let changes = |name: &str| changes(before.trees(name), after.trees(name));
        let (kind, (changed, removed), changed_elsewhere) = match change {
            Change::Drop(_) => (MigrationKind::Drop, (rows, rows), 0),
            Change::Rename { .. } => (MigrationKind::Rename, (rows, 0), 0),
            Change::Convert { .. } => {
                let others = after.tables.keys().filter(|name| &name[..] != collection);
                (MigrationKind::Convert, changes(collection), others.map(|name| changes(name).0).sum())
            }
        };
        let pages = after.tables.values().flatten().flat_map(Tree::pages).map(|page| page.digest());
        MigrationReport {
            name: name.clone(),
            kind,
            reversed,
            collection: collection.to_owned(),
            known: reversed || before.tables.contains_key(collection) || is_declared(collection),
            rows,
            changed,
            removed,
            changed_elsewhere,
            digest: Digest::of_value("SMRCLOUD-MIGRATED-V1", &Vec::from_iter(pages)),
        }
    }

    /// The step, as the subject of a sentence.
    #[doc(hidden)]
    pub fn subject(&self) -> String {
        format!("{}migration `{}`", if self.reversed { "the reverse of " } else { "" }, self.name)
    }
}

impl fmt::Display for MigrationReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MigrationReport { collection, changed, removed, changed_elsewhere, .. } = self;
        let (subject, rows) = (self.subject(), counted(self.rows, "row"));
        match self.kind {
            MigrationKind::Drop => return write!(f, "{subject} drops `{collection}` with {rows}"),
            MigrationKind::Rename => return write!(f, "{subject} renames `{collection}` with {rows}"),
            MigrationKind::Convert => write!(f, "{subject} changes {changed} of {rows} of `{collection}`")?,
        }
        if *removed > 0 {
            write!(f, " (it removes {removed})")?;
        }
        if *changed_elsewhere > 0 {
            write!(f, ", and {} of other collections", counted(*changed_elsewhere, "row"))?;
        }
        Ok(())
    }
}

#[doc(hidden)]
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The number of rows that differ, and of the removed ones among them.
fn changes(before: &[Tree], after: &[Tree]) -> (u64, u64) {
    let (empty, mut changed, mut removed) = (Tree::default(), 0, 0);
    for (stripe, new) in after.iter().enumerate() {
        let old = before.get(stripe).unwrap_or(&empty);
        if old.shared_blocks().iter().map(Arc::as_ptr).eq(new.shared_blocks().iter().map(Arc::as_ptr)) {
            continue;
        }
        let [mut old, mut new] = [old, new].map(|tree| tree.from(Bound::Unbounded).peekable());
        while let Some(row) = old.peek() {
            let order = new.peek().map_or(Ordering::Less, |other| row.key().cmp(other.key()));
            let (old, new) = (old.next_if(|_| order.is_le()), new.next_if(|_| order.is_ge()));
            changed += u64::from(old.as_ref().map(Row::pair) != new.as_ref().map(Row::pair));
            removed += u64::from(order.is_lt());
        }
        changed += new.count() as u64;
    }
    (changed, removed)
}
