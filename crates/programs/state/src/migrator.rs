//! Takes a stored state through migrations, forward or back. It drops and renames by itself, and hands out
//! the entries to convert in batches. No task runs during a call.
//!
//! A conversion may use the program's containers. So these hold the stored entries while it lasts.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use smr_wire::Timestamp;

use crate::batch::up_to_a_batch;
use crate::index::Detached;
use crate::migration::{Batch, Change, Converted, Converter, Migration, Unconverted};
use crate::migration_report::MigrationReport;
use crate::online::OnlineConversion;
use crate::shown::entry_name;
use crate::stored::{Stored, has_entries, untyped};
use crate::stripes::Stripes;
use crate::tree::Tree;
use crate::value::{TOO_LONG, fits};
use crate::{State, record};

#[doc(hidden)]
pub struct Migrator {
    stored: Stored,
    /// The state before the migration that is under way.
    before: Stored,
    indexes: Detached,
    time: Timestamp,
    reports: Vec<MigrationReport>,
    direction: Direction,
    /// Positions among the program's migrations. The first one is under way.
    left: VecDeque<usize>,
    conversion: Option<Conversion>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Direction {
    Forward,
    Back,
}

struct Conversion {
    converter: Converter,
    /// The entries before the conversion.
    source: Vec<Tree>,
    target: Arc<Stripes>,
    /// The keys of the last batch, in the order of their stripes.
    keys: Vec<Vec<u8>>,
    batches: u32,
}

#[doc(hidden)]
impl Migrator {
    /// For the migrations of `state` that `stored` has not recorded.
    pub fn forward(state: &State, stored: Stored, time: Timestamp) -> Result<Migrator, String> {
        let left = record::pending(&state.migrations, &stored.record)?.collect();
        Ok(Migrator::new(stored, time, Direction::Forward, left))
    }

    /// For the reverses of the migration `first` and all later ones.
    pub fn back(state: &State, stored: Stored, time: Timestamp, first: &str) -> Result<Migrator, String> {
        let left = record::reversal(&state.migrations, &stored.record, first)?.into();
        Ok(Migrator::new(stored, time, Direction::Back, left))
    }

    fn new(mut stored: Stored, time: Timestamp, direction: Direction, left: VecDeque<usize>) -> Migrator {
        let indexes = Detached::take(&mut stored);
        Migrator {
            indexes,
            before: stored.clone(),
            stored,
            time,
            reports: Vec::new(),
            direction,
            left,
            conversion: None,
        }
    }

    /// The next batch to convert, or `None` after the last migration.
    pub fn next(&mut self, state: &State) -> Result<Option<(Converter, Batch)>, String> {
        while let Some(migration) = self.left.front().map(|index| &state.migrations[*index]) {
            let batch = self.advance(state, migration).map_err(|why| self.failure(state, None, &why))?;
            if batch.is_some() {
                return Ok(batch);
            }
            self.record(migration);
            let earlier = &state.migrations[..self.left[0]];
            let is_declared = |name: &str| {
                state.declares(name) || earlier.iter().any(|other| other.change.containers().contains(&name))
            };
            let before = std::mem::replace(&mut self.before, self.stored.clone());
            self.reports.push(MigrationReport::of(migration, [&before, &self.stored], is_declared));
            self.left.pop_front();
        }
        Ok(None)
    }

    /// Stores the result of the last batch.
    pub fn store(&self, state: &State, converted: Converted) -> Result<(), String> {
        let Conversion { target, keys, .. } = self.conversion.as_ref().expect("a batch was handed out");
        for (key, value) in keys.iter().zip(self.checked(state, keys, converted)?) {
            target.of(key).tree.unordered(|tree| tree.store(key, value.as_deref()));
        }
        Ok(())
    }

    /// Runs all migrations, without reports. With the passes of `online`, conversions get no containers.
    pub fn run(
        mut self,
        state: &State,
        mut online: Option<&mut BTreeMap<usize, OnlineConversion>>,
        convert: &dyn Fn(&Converter, Batch) -> Converted,
    ) -> Result<Stored, String> {
        if self.left.is_empty() {
            self.indexes.attach(&mut self.stored);
            return Ok(self.stored);
        }
        while let Some(&index) = self.left.front() {
            let migration = &state.migrations[index];
            if let (Some(online), Some((container, converter))) = (&mut online, self.converter(migration)) {
                let source = self.stored.tables.remove(container).unwrap_or_default();
                let target = online.entry(index).or_default().pass(&source, &mut |entries| {
                    let keys = Vec::from_iter(entries.iter().map(|(key, _)| key.clone()));
                    let batch = Batch { number: 0, time: self.time, entries, is_online: true };
                    self.checked(state, &keys, convert(converter, batch))
                })?;
                self.stored.tables.insert(container.into(), target);
            } else if let Some((converter, batch)) =
                self.advance(state, migration).map_err(|why| self.failure(state, None, &why))?
            {
                self.store(state, convert(&converter, batch))?;
                continue;
            }
            self.record(migration);
            self.left.pop_front();
        }
        Ok(self.finish().0)
    }

    /// The result, without empty containers: the next program may declare them in another form.
    pub fn finish(mut self) -> (Stored, Vec<MigrationReport>) {
        self.stored.tables.retain(|_, trees| has_entries(trees));
        self.indexes.attach(&mut self.stored);
        (self.stored, self.reports)
    }

    fn record(&mut self, migration: &Migration) {
        match self.direction {
            Direction::Forward => self.stored.record.push(migration.name.clone()),
            Direction::Back => drop(self.stored.record.pop()),
        }
    }

    /// One value for each of the `keys`, that a page can take.
    fn checked(
        &self,
        state: &State,
        keys: &[Vec<u8>],
        converted: Converted,
    ) -> Result<Vec<Option<Vec<u8>>>, String> {
        let values =
            converted.map_err(|Unconverted { key, why, .. }| self.failure(state, key.as_deref(), &why))?;
        if values.len() != keys.len() {
            let why = format!("it gave {} values for {} entries", values.len(), keys.len());
            return Err(self.failure(state, None, &why));
        }
        match keys.iter().zip(&values).find(|(_, value)| !value.as_deref().is_none_or(fits)) {
            Some((key, _)) => Err(self.failure(state, Some(key), TOO_LONG)),
            None => Ok(values),
        }
    }

    /// The container and the function of a conversion.
    fn converter<'a>(&self, migration: &'a Migration) -> Option<(&'a str, &'a Converter)> {
        let Change::Convert { container, forward, back } = &migration.change else { return None };
        Some((container, if self.direction == Direction::Forward { forward } else { back.as_ref()? }))
    }

    /// Continues with `migration`. `None` once it is complete.
    fn advance(
        &mut self,
        state: &State,
        migration: &Migration,
    ) -> Result<Option<(Converter, Batch)>, String> {
        match (&migration.change, self.direction) {
            (Change::Drop(container), _) => drop(self.stored.tables.remove(container.as_str())),
            (Change::Rename { from, to }, Direction::Forward)
            | (Change::Rename { from: to, to: from }, Direction::Back) => self.rename(from, to)?,
            (Change::Convert { .. }, _) => {
                let (container, converter) = self.converter(migration).expect("the reversal was checked");
                return self.convert(state, container, converter);
            }
        }
        Ok(None)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), String> {
        if self.stored.has_entries(to) {
            return Err(format!("it renames `{from}` to `{to}`, which has entries already"));
        }
        let trees = self.stored.tables.remove(from);
        self.stored.tables.extend(trees.map(|trees| (to.into(), trees)));
        Ok(())
    }

    fn convert(
        &mut self,
        state: &State,
        container: &str,
        converter: &Converter,
    ) -> Result<Option<(Converter, Batch)>, String> {
        if self.conversion.is_none() && self.stored.has_entries(container) {
            self.conversion = Some(self.lend(state, container, converter)?);
        }
        let Some(conversion) = &mut self.conversion else { return Ok(None) };
        if let Some(batch) = conversion.next_batch(self.time) {
            return Ok(Some((Arc::clone(&conversion.converter), batch)));
        }
        let target = Arc::clone(&conversion.target);
        self.conversion = None;
        self.take_back(state)?;
        self.stored.tables.insert(Arc::clone(&target.name), target.at_rest());
        Ok(None)
    }

    /// Gives the stored entries to the program's containers.
    fn lend(&self, state: &State, container: &str, converter: &Converter) -> Result<Conversion, String> {
        for table in state.tables.values() {
            table.replace(self.entries_for(table).cloned().unwrap_or_else(|| table.empty()));
        }
        let source = self.stored.tables[container].clone();
        let target = match state.tables.get(container).filter(|table| self.entries_for(table).is_some()) {
            Some(table) => Arc::clone(table),
            None => untyped(container, source.len()).map_err(|error| error.to_string())?,
        };
        target.replace(source.clone());
        Ok(Conversion { converter: Arc::clone(converter), source, target, keys: Vec::new(), batches: 0 })
    }

    /// Stores what the conversion has left in the program's containers.
    fn take_back(&mut self, state: &State) -> Result<(), String> {
        for table in state.tables.values() {
            let trees = table.at_rest();
            if self.entries_for(table).is_some() || !self.stored.has_entries(&table.name) {
                self.stored.tables.insert(Arc::clone(&table.name), trees);
            } else if has_entries(&trees) {
                return Err(format!(
                    "it wrote to `{}`, which is another kind of container at its turn",
                    table.name
                ));
            }
        }
        Ok(())
    }

    /// The stored container with the name of `table`, if that can hold it.
    fn entries_for(&self, table: &Stripes) -> Option<&Vec<Tree>> {
        self.stored.tables.get(&table.name).filter(|trees| trees.len() == table.empty().len())
    }

    fn failure(&self, state: &State, key: Option<&[u8]>, why: &str) -> String {
        let Migration { name, change } = &state.migrations[self.left[0]];
        let fails = if self.direction == Direction::Forward { "fails" } else { "cannot be reversed" };
        match key {
            Some(key) => {
                format!("migration `{name}` {fails} at {}: {why}", entry_name(change.containers()[0], key))
            }
            None => format!("migration `{name}` {fails}: {why}"),
        }
    }
}

impl Conversion {
    /// An entry on which replicas differ stays as it is, until a command writes it.
    fn next_batch(&mut self, time: Timestamp) -> Option<Batch> {
        let last = self.keys.last();
        let stripe = last.map_or(0, |key| self.target.place_of(key));
        let after = last.map_or(Bound::Unbounded, |key| Bound::Excluded(&key[..]));
        let later = self.source[stripe + 1..].iter().flat_map(|tree| tree.from(Bound::Unbounded));
        let all = self.source[stripe].from(after).chain(later);
        let entries = up_to_a_batch(all);
        self.keys = entries.iter().map(|(key, _)| key.clone()).collect();
        self.batches += 1;
        (!entries.is_empty()).then_some(Batch { number: self.batches, time, entries, is_online: false })
    }
}
