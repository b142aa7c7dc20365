//! Lets another process do the slow parts of a release: the [online conversions](crate::online), and the
//! builds of indexes.
//!
//! ```text
//!   state --Needs::part_of--> some tables --passes, in the other process--> Prepared
//!     \---------------------- migrations and builds, which take their results from it <--/
//! ```
//!
//! Each result is a function of those tables alone. So the migrated state is the same without them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;

use crate::index::IndexBuilds;
use crate::index_definition::IndexDefinition;
use crate::migration::Change;
use crate::online::OnlineConversion;
use crate::stored::Stored;
use crate::{Chunk, State};

/// The containers that the migrations and indexes of a program read.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
#[doc(hidden)]
pub struct Needs {
    /// Those of each migration, in the order of the program.
    migrations: Vec<Vec<String>>,
    /// The table of each index, by the container of the index.
    indexes: BTreeMap<String, String>,
}

#[doc(hidden)]
impl Needs {
    pub fn of(state: &State) -> Needs {
        let read = |change: &Change| match change {
            Change::Drop(_) => Vec::new(),
            change => change.containers().map(String::from).into(),
        };
        let indexes =
            state.indexes.iter().map(|it| (it.entries.name.to_string(), it.definition.table.clone()));
        Needs {
            migrations: state.migrations.iter().map(|migration| read(&migration.change)).collect(),
            indexes: indexes.collect(),
        }
    }

    /// The tables for the migrations and indexes that `stored` lacks, with their indexes. `None` if it needs
    /// no table.
    pub fn part_of(&self, stored: &Stored) -> Option<Stored> {
        let unindexed = self.indexes.iter().filter(|(index, _)| !stored.tables.contains_key(index.as_str()));
        let migrated = self.migrations.iter().skip(stored.record.len()).flatten();
        let tables =
            BTreeSet::from_iter(migrated.chain(unindexed.map(|(_, table)| table)).map(String::as_str));
        let mut part = stored.clone();
        part.tables.retain(|name, _| {
            let index = IndexDefinition::of_container(name);
            tables.contains(index.as_ref().map_or(&**name, |index| index.table.as_str()))
        });
        (!part.tables.is_empty()).then_some(part)
    }
}

/// The results of a last pass.
#[derive(Debug)]
#[doc(hidden)]
pub struct Prepared {
    /// The digest of the part that the pass has read.
    source: Digest,
    /// An index has the name of its container. A conversion has its position among the migrations.
    results: Stored,
}

#[doc(hidden)]
impl Prepared {
    pub fn of(
        part: &Stored,
        conversions: &BTreeMap<usize, OnlineConversion>,
        indexes: &IndexBuilds,
    ) -> Result<Prepared, String> {
        let converted =
            conversions.iter().map(|(position, it)| (position.to_string().into(), it.target.clone()));
        let tables = converted.chain(indexes.results()).filter(|(_, trees)| !trees.is_empty()).collect();
        Ok(Prepared { source: part.digest()?, results: Stored { tables, record: Vec::new() } })
    }

    /// Gives the results to the next pass, unless they are those of another `part`.
    pub fn supply(
        self,
        part: &Stored,
        conversions: &mut BTreeMap<usize, OnlineConversion>,
        indexes: &mut IndexBuilds,
    ) {
        if part.digest() != Ok(self.source) {
            return;
        }
        for (name, trees) in self.results.tables {
            match name.parse() {
                Ok(position) => conversions.entry(position).or_default().prepared = Some(trees),
                Err(_) => drop(indexes.prepared.insert(name, trees)),
            }
        }
    }
}

/// A digest covers the results, so their file needs no sync.
impl BorshSerialize for Prepared {
    fn serialize<W: Write>(&self, writer: &mut W) -> io::Result<()> {
        (self.source, self.results.digest().map_err(io::Error::other)?, self.results.chunks())
            .serialize(writer)
    }
}

impl BorshDeserialize for Prepared {
    fn deserialize_reader<R: Read>(reader: &mut R) -> io::Result<Prepared> {
        let (source, digest, chunks) = <(Digest, Digest, Vec<Chunk>)>::deserialize_reader(reader)?;
        let results = Stored::read(&chunks).ok().filter(|results| results.digest() == Ok(digest));
        Ok(Prepared { source, results: results.ok_or_else(|| io::Error::other("the results are damaged"))? })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

    use super::*;
    use crate::Table;
    use crate::index_definition::is_index;

    #[test]
    fn a_prepared_index_needs_only_its_table_and_is_built_again_only_for_other_rows() {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        let mut state = State::new();
        let [table, _]: [Table<u8, u8>; 2] = ["t", "other"].map(|name| state.table(name));
        state.index(&table, "i", |_, value| Some(value).inspect(|_| _ = CALLS.fetch_add(1, Relaxed)));
        let with_row = |value| {
            let mut stored = state.stored();
            stored.tables.retain(|name, _| !is_index(name));
            stored.tables.get_mut("t").unwrap()[table.stripes().place_of(&[1])].store(&[1], Some(&[value]));
            (Needs::of(&state).part_of(&stored).unwrap(), stored)
        };
        let (part, mut builds) = (with_row(7).0, IndexBuilds::default());
        assert!(part.tables.keys().map(|name| &**name).eq(["t"]));
        builds.pass(&state, &mut part.clone());
        for (value, calls) in [(7, 0), (8, 1)] {
            let prepared = Prepared::of(&part, &BTreeMap::new(), &builds).unwrap();
            let ((own_part, mut stored), mut own) = (with_row(value), IndexBuilds::default());
            let expected = state.with_indexes(stored.clone()).unwrap().digest();
            prepared.supply(&own_part, &mut BTreeMap::new(), &mut own);
            CALLS.store(0, Relaxed);
            own.pass(&state, &mut stored);
            assert_eq!((CALLS.load(Relaxed), stored.digest()), (calls, expected));
        }
    }
}
