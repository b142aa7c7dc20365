//! Fills a hidden table and its indexes, and swaps them in by reference.

use std::ops::Bound;
use std::sync::Arc;

use smr_crypto::Digest;
use smr_scheduler::Span;
use smr_wire::encode_onto;

use super::{Imports, part_of};
use crate::import::{Id, Problem, Progress, Refusal, Row, key_digest};
use crate::index_definition::is_index;
use crate::key_range::Interval;
use crate::stored::has_entries;
use crate::stripes::{DIFFERS, Indexed, KEY_BYTES_MAX, Stripes, split};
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
        let indexes =
            self.state.indexes_of(&table.name).map(|index| (&**index, self.hidden(id, &index.entries)));
        let mut hidden = Hidden { table, rows: self.hidden(id, table), indexes: indexes.collect() };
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
    pub fn commit(&self, id: &Id, replaces: bool) -> Result<Progress, Refusal> {
        let (open, table) = self.current(id)?;
        if open.is_complete {
            return Ok(open);
        } else if open.position < open.rows || open.problems > 0 {
            return Err(Refusal::Malformed);
        } else if !replaces && has_entries(&table.unordered()) {
            return Err(Refusal::NotEmpty);
        }
        for container in self.with_indexes(table) {
            for (place, hidden) in self.hidden(id, container).into_iter().enumerate() {
                container.at(place).tree.unordered(|tree| {
                    tree.assign(hidden);
                    tree.journal.note(&open.contents);
                });
            }
        }
        self.remove_parts(&id.target);
        Ok(self.store(Progress { is_complete: true, ..open }))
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
        Digest::of_value("SMRCLOUD-IMPORT-PROGRAM-V1", &(self.release, migrations, containers))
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

    fn hidden(&self, id: &Id, container: &Stripes) -> Vec<Tree> {
        self.trees(&hidden_name(id, container)).unwrap_or_else(|| container.empty())
    }
}

struct Hidden<'a> {
    table: &'a Stripes,
    rows: Vec<Tree>,
    indexes: Vec<(&'a Indexed, Vec<Tree>)>,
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
fn rival(index: &Indexed, entries: &Tree, key: &[u8], value: &[u8]) -> Option<Digest> {
    let entry = index.entry(key, Some(value)).ok()??;
    let (fields, _) = split(&entry.key, &entry.value);
    entries.from(Bound::Included(fields)).next()?.0.strip_prefix(fields).map(key_digest)
}

fn hidden_name(id: &Id, container: &Stripes) -> String {
    part_of(&id.target, &format!("for {}", container.name))
}
