//! Fills a hidden table and its indexes, and swaps them in by reference.

use std::sync::Arc;

use smr_crypto::Digest;
use smr_scheduler::Span;
use smr_wire::encode_onto;

use super::{Imports, part_of};
use crate::import::{Existing, Id, Problem, Progress, Refusal, Row, key_digest};
use crate::index_definition::is_index;
use crate::key_range::Interval;
use crate::stored::has_entries;
use crate::stripes::{DIFFERS, Indexed, KEY_BYTES_MAX, Stripes, rows_with, split};
use crate::tree::Tree;
use crate::value::{TOO_LONG, fits};

#[doc(hidden)]
impl Imports<'_> {
    /// The key locks that [`Imports::begin`] and [`Imports::commit`] need for a table.
    pub fn spans_of(&self, table: &str) -> Result<Vec<Span>, Refusal> {
        self.table(table)?;
        Ok(self.state.index_spans(table).chain([Interval::default().span(table.as_bytes())]).collect())
    }

    /// Stores encoded rows and the problems of the others, if they are the next ones.
    pub fn add(&self, id: &Id, position: u64, rows: Vec<Result<Row, Problem>>) -> Result<Progress, Refusal> {
        let (mut open, table) = self.current(id)?;
        let count = rows.len() as u64;
        if !open.expects(position) {
            return Ok(open);
        } else if count > open.rows - position {
            return Err(Refusal::Malformed);
        }
        let mut hidden = self.copy(table, |container| self.hidden(id, container));
        let mut added = Vec::new();
        let mut add = |row: Row| hidden.add(&row).map(|()| encode_onto(&mut added, &row));
        let problems = Vec::from_iter(rows.into_iter().filter_map(|row| row.and_then(&mut add).err()));
        self.put(&hidden_name(id, table), hidden.rows);
        hidden
            .indexes
            .into_iter()
            .for_each(|(index, trees)| self.put(&hidden_name(id, &index.entries), trees));
        open.note(&added);
        Ok(self.advance(open, count, &problems))
    }

    /// The caller also holds the lock of commits.
    pub fn commit(&self, id: &Id, existing: Existing) -> Result<Progress, Refusal> {
        let (open, table) = self.current(id)?;
        if open.is_complete {
            return Ok(open);
        }
        let Hidden { rows, indexes, .. } = self.outcome(&open, table, existing)?;
        let indexes = indexes.into_iter().map(|(index, trees)| (&*index.entries, trees));
        for (container, trees) in indexes.chain([(table, rows)]) {
            for (place, new) in trees.into_iter().enumerate() {
                container.at(place).tree.unordered(|tree| {
                    tree.assign(new);
                    tree.journal.note(&open.contents);
                });
            }
        }
        self.remove_parts(&id.target);
        Ok(self.store(Progress { is_complete: true, ..open }))
    }

    /// The table as a commit would leave it now.
    pub(super) fn outcome<'a>(
        &'a self,
        open: &Progress,
        table: &'a Stripes,
        existing: Existing,
    ) -> Result<Hidden<'a>, Refusal> {
        let imported = self.copy(table, |container| self.hidden(&open.id, container));
        match existing {
            _ if open.position < open.rows || open.problems > 0 => Err(Refusal::Malformed),
            Existing::Refuse if has_entries(&table.unordered()) => Err(Refusal::NotEmpty),
            Existing::Refuse | Existing::Replace => Ok(imported),
            Existing::Keep => imported.appended_to(self.copy(table, detached)),
        }
    }

    pub(super) fn table(&self, name: &str) -> Result<&Stripes, Refusal> {
        let is_table = |name: &&String| !is_index(name) && !self.state.streams.contains_key(*name);
        match self.state.tables.get_key_value(name) {
            Some((name, table)) if is_table(&name) => Ok(table),
            _ => Err(Refusal::NoSuchTable(self.state.tables.keys().filter(is_table).cloned().collect())),
        }
    }

    /// See [`Progress::program`]. The name of an index has its definition.
    pub(super) fn program(&self, table: &Stripes) -> Digest {
        let containers = Vec::from_iter(self.with_indexes(table).map(|it| (&*it.name, it.empty().len())));
        let migrations = self.state.carried().record.clone();
        // The hidden indexes of format 11 lack the rows with a null, so such an import begins again.
        let tag =
            if containers.len() > 1 { "SMRCLOUD-IMPORT-PROGRAM-V2" } else { "SMRCLOUD-IMPORT-PROGRAM-V1" };
        Digest::of_value(tag, &(self.release, migrations, containers))
    }

    /// Fails if a release has come since the import began.
    pub(super) fn current(&self, id: &Id) -> Result<(Progress, &Stripes), Refusal> {
        let (open, table) = (self.open(id)?, self.table(id.target.name())?);
        if open.is_complete || open.program == self.program(table) {
            Ok((open, table))
        } else {
            Err(Refusal::Released)
        }
    }

    fn with_indexes<'a>(&'a self, table: &'a Stripes) -> impl Iterator<Item = &'a Stripes> {
        self.state.indexes_of(&table.name).map(|index| Arc::as_ref(&index.entries)).chain([table])
    }

    fn copy<'a>(&'a self, table: &'a Stripes, trees: impl Fn(&Stripes) -> Vec<Tree>) -> Hidden<'a> {
        let indexes = self.state.indexes_of(&table.name).map(|index| (&**index, trees(&index.entries)));
        Hidden { table, rows: trees(table), indexes: indexes.collect() }
    }

    fn hidden(&self, id: &Id, container: &Stripes) -> Vec<Tree> {
        self.trees(&hidden_name(id, container)).unwrap_or_else(|| container.empty())
    }
}

/// A table with its indexes that no command sees.
pub(super) struct Hidden<'a> {
    pub(super) table: &'a Stripes,
    pub(super) rows: Vec<Tree>,
    pub(super) indexes: Vec<(&'a Indexed, Vec<Tree>)>,
}

impl Hidden<'_> {
    /// A refused row may stay in some indexes. An import with such a row never commits.
    fn add(&mut self, Row { line, key, value }: &Row) -> Result<(), Problem> {
        let refuse = |why: &str| Problem::new(*line, why);
        let rows = &mut self.rows[self.table.place_of(key)];
        if key.len() > KEY_BYTES_MAX {
            return Err(refuse("its key is too long"));
        } else if !fits(value) {
            return Err(refuse(TOO_LONG));
        } else if value == DIFFERS || !(self.table.fits)(key, value) {
            return Err(refuse("its key or value is not of the declared type"));
        } else if rows.get(key).is_some() {
            return Err(Problem { earlier: Some(key_digest(key)), ..refuse("another row has the same key") });
        }
        for (index, trees) in &mut self.indexes {
            if let Err(why) = index.add(&mut trees[0], key, value) {
                return Err(Problem {
                    earlier: rival(index, &trees[0], key, value),
                    ..Problem::new(*line, why)
                });
            }
        }
        rows.set(key, value);
        Ok(())
    }
}

/// The row that has the same fields in an index.
pub(super) fn rival(index: &Indexed, entries: &Tree, key: &[u8], value: &[u8]) -> Option<Digest> {
    let entry = index.entry(key, Some(value)).ok()??;
    let (fields, _) = split(&entry.key, &entry.value);
    rows_with(entries, fields).next().map(|key| key_digest(&key))
}

/// A plain clone of a tree would report its writes to the gauge and the journal of its stripe.
fn detached(container: &Stripes) -> Vec<Tree> {
    let detach = |live| {
        let mut copy = Tree::default();
        copy.assign(live);
        copy
    };
    container.unordered().into_iter().map(detach).collect()
}

fn hidden_name(id: &Id, container: &Stripes) -> String {
    part_of(&id.target, &format!("for {}", container.name))
}
