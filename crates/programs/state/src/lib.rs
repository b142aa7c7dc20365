//! Containers that write their own checkpoints. An application that keeps its whole state here needs no
//! snapshot code.
//!
//! - [`Table`]: entries by key, in order; entries are locked one by one, several in one call, or all at once;
//! - [`Index`]: the rows of a table by fields of their values;
//! - [`Cell`]: a single value;
//! - [`Counter`]: a number;
//! - [`Sequence`]: numbers for new rows, with gaps;
//! - [`Stream`]: events for clients and workers outside.
//!
//! The crate `smr-exec` executes commands on them, and has a whole example.
//!
//! **Design.** A table distributes its entries over *stripes* by a hash of their keys. Each stripe has one
//! lock and keeps its entries in order, in *pages* of a few kilobytes. Pages make snapshots and checkpoints
//! cheap:
//!
//! - A page stores the encoded entries that a checkpoint contains, and is itself a chunk of the checkpoint.
//!   So a table of many small entries needs less memory than a `BTreeMap`.
//! - A snapshot takes one reference for each stripe. The first write to a page after a snapshot copies the
//!   page.
//! - A checkpoint writes only changed pages again.
//! - A replica keeps the pages that commands use in memory, and reads the others from its disk.
//! - Pages are split and merged under the lock of the stripe, and a checkpoint names them. So all replicas
//!   have the same pages, also after they have restored a checkpoint.

mod batch;
mod block;
#[doc(hidden)]
pub mod cache;
pub mod call;
mod cell;
mod changed_rows;
mod chunk;
mod contents;
mod cut;
mod differing;
mod entry;
mod events;
mod frame;
mod head;
mod held;
#[doc(hidden)]
pub mod hosting;
pub mod import;
mod imports;
mod index;
mod index_definition;
mod journal;
mod key;
mod key_range;
mod load;
mod many;
mod migration;
mod migration_report;
mod migrator;
mod online;
pub mod outline;
mod own_snapshot;
mod page;
#[doc(hidden)]
pub mod page_list;
mod pages;
mod paging;
mod place;
mod prepared;
mod read_ranges;
mod record;
mod row;
mod run;
mod scan;
mod section;
mod sequence;
mod shown;
mod spilled_list;
mod stored;
mod stream;
mod stripes;
mod table;
pub mod text;
mod timer;
mod timer_pages;
mod transaction;
mod tree;
mod tree_check;
mod value;
mod versions;
mod view;
mod writes;
mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use journal::Journal;
use stored::Stored;
use stripes::Stripes;
use transaction::lock_key;

pub use batch::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX};
pub use cell::{Cell, CellGuard, Counter};
pub use chunk::{Chunk, PIECE_BYTES, RestoreError};
pub use contents::{Contents, PageReader, contents, is_differing};
pub use cut::{Chunking, Cut, Damaged, SOUND_WITHIN_CUTS, Taken, state_bytes};
pub use entry::{Entries, Entry};
pub use events::{StreamOptions, is_event_key, stream_entry};
pub use imports::is_of_import;
pub use index::{INDEXES_NEED_ATOMIC, Index, IndexReport, Query};
pub use index_definition::{
    FieldDefault, INDEX_KEY_BYTES_MAX, IndexDefinition, IndexError, JsonField, JsonRange, TextOrder, is_index,
};
pub use key::{Key, KeyBytes, Prefix};
pub use load::Load;
pub use many::Many;
pub use migration::{Batch, Converted, Converter, Migration, Unconverted};
pub use migration_report::{MigrationKind, MigrationReport};
pub use paging::{Page, Paging, PagingError};
pub use place::Place;
pub use read_ranges::ReadRange;
pub use row::Bytes;
pub use section::{SECTION_CHUNKS_MAX, Section};
pub use sequence::Sequence;
pub use shown::entry_name;
pub use stream::{STREAMS_NEED_ATOMIC, Stream};
pub use stripes::{KEY_BYTES_MAX, STRIPES_MAX, VALUE_BYTES_MAX};
pub use table::Table;
pub use timer::{Timer, TimerState};
pub use timer_pages::TIMER_COMMAND_BYTES_MAX;
pub use value::Value;
pub use versions::MIGRATION_NAME_BYTES_MAX;
pub use view::{RangeView, View, Whole};
pub use writes::{Write, note_failure, note_undecodable};

/// Default number of stripes of a table. With more stripes, more commands run concurrently, but a view of all
/// entries takes more locks.
pub const STRIPES: u32 = 16;

/// The named containers of an application. Their names and types must be equal on all replicas. A later
/// version of the program changes them by a [`Migration`].
#[derive(Debug, Default)]
pub struct State {
    tables: BTreeMap<String, Arc<Stripes>>,
    /// Each is also one of the `tables`.
    streams: BTreeMap<String, Arc<events::Shared>>,
    /// Sorted by the names of their containers, which are among the `tables`.
    indexes: Vec<Arc<stripes::Indexed>>,
    /// The names of those `tables` that a checkpoint has only with entries.
    optional: Vec<String>,
    /// The names of those `tables` that are counters or sequences.
    counters: BTreeSet<String>,
    /// Oldest first.
    migrations: Vec<Migration>,
    /// The containers that only other versions of the program declare, and the record of migrations.
    carried: Mutex<Stored>,
    /// Number of snapshots taken. It selects the unchanged pages that the next one hashes again. Differs
    /// between replicas.
    cuts: AtomicU64,
}

impl State {
    /// A state without containers.
    #[must_use]
    pub fn new() -> State {
        State::default()
    }

    /// Adds a table.
    ///
    /// # Panics
    /// If a container has this name already.
    pub fn table<K: Key, V: Value>(&mut self, name: &str) -> Table<K, V> {
        self.table_in_stripes(name, STRIPES)
    }

    /// Adds a table with this number of stripes, 1..=[`STRIPES_MAX`]. See [`STRIPES`].
    ///
    /// # Panics
    /// If a container has this name already, or the number is out of range.
    pub fn table_in_stripes<K: Key, V: Value>(&mut self, name: &str, stripes: u32) -> Table<K, V> {
        let table = Table::new(name, stripes);
        self.add(table.stripes());
        table
    }

    /// Adds a table of one stripe to a built-in application. Checkpoints leave it out while it is empty, so
    /// they equal those of a release without it.
    #[doc(hidden)]
    pub fn optional_table<K: Key, V: Value>(&mut self, name: &str) -> Table<K, V> {
        self.optional.push(name.to_owned());
        self.table_in_stripes(name, 1)
    }

    fn add(&mut self, table: &Arc<Stripes>) {
        let before = self.tables.insert(table.name.to_string(), Arc::clone(table));
        assert!(before.is_none(), "two containers have the name {}", table.name);
    }

    /// Adds a cell. Its value is `first()` until a command writes one.
    ///
    /// # Panics
    /// If a container has this name already.
    pub fn cell<T: Value>(&mut self, name: &str, first: fn() -> T) -> Cell<T> {
        Cell::new(self.table_in_stripes(name, 1), first)
    }

    /// Adds a counter, which starts at zero.
    ///
    /// # Panics
    /// If a container has this name already.
    pub fn counter(&mut self, name: &str) -> Counter {
        Counter::new(self.counting_cell(name))
    }

    /// Adds a sequence, whose first number is 1.
    ///
    /// # Panics
    /// If a container has this name already.
    pub fn sequence(&mut self, name: &str) -> Sequence {
        Sequence::new(self.counter(name))
    }

    /// For tests: flips a bit of a page in memory, as a memory error does. `draw` selects the bit. Returns
    /// false if there is no page, or if a command holds the locks.
    #[must_use]
    pub fn flip_bit(&self, draw: u64) -> bool {
        let draw = usize::try_from(draw >> 1).unwrap_or(usize::MAX);
        let first = draw.checked_rem(self.tables.len()).unwrap_or_default();
        let tables = self.tables.values().cycle().skip(first).take(self.tables.len());
        tables.into_iter().any(|table| table.flip_bit(draw / 7))
    }

    /// From now on, commands use the containers only through their transactions.
    #[doc(hidden)]
    pub fn make_atomic(&self) {
        for table in self.tables.values() {
            table.make_atomic(self.indexes_of(&table.name).cloned().collect());
        }
    }

    /// Replaces the journals of all stripes, while no command runs.
    #[doc(hidden)]
    pub fn set_journals(&self, journal: Journal) {
        self.tables.values().for_each(|table| table.set_journals(journal));
    }

    /// The tables for whose locks commands wait, each with their number. `keys` are those for which atomic
    /// commands wait.
    #[doc(hidden)]
    pub fn contention(&self, keys: &[Vec<u8>]) -> Vec<(Arc<str>, usize)> {
        let queued = |table: &Arc<Stripes>| {
            let prefix = lock_key(&table.name, &[]);
            let count = table.queued() + keys.iter().filter(|key| key.starts_with(&prefix)).count();
            (count > 0).then(|| (index_definition::shown_container(&table.name), count))
        };
        self.tables.values().filter_map(queued).collect()
    }

    /// Bytes of all pages. It takes no lock, so it depends on timing while commands run.
    #[doc(hidden)]
    pub fn page_bytes(&self) -> u64 {
        self.tables.values().map(|table| table.page_bytes()).sum()
    }

    /// Takes a snapshot by reference, while no command runs. The cost depends on the number of stripes, not
    /// on their contents.
    ///
    /// # Panics
    /// If a command holds a lock, or if the caller is inside [`smr_scheduler::Mutex::at_rest`].
    #[must_use]
    pub fn cut(&self) -> Cut {
        self.cut_of(self.stored())
    }

    /// Replaces the whole state, while no command runs. Containers that the chunks do not name become empty.
    /// Those that the program does not declare stay unchanged, and are part of its checkpoints.
    ///
    /// # Errors
    /// If the chunks do not fit the containers or their migrations. The state is unchanged then.
    ///
    /// # Panics
    /// If a command holds a lock, or if the caller is inside [`smr_scheduler::Mutex::at_rest`].
    pub fn restore(&self, chunks: &[Chunk]) -> Result<(), RestoreError> {
        self.check_record(chunks)?;
        self.take(Stored::read_as(chunks, &self.tables)?)
    }

    /// Lets the next restore trust the sections that a start has left on disk. This program has written them,
    /// or [`Chunk::distrust`] was called.
    #[doc(hidden)]
    pub fn trust_unread(&self, chunks: &[Chunk]) {
        if Chunk::whole_blocks(chunks).any(|block| block.has(page::Stamp::UNREAD))
            && let Ok(stored) = Stored::read(chunks)
        {
            self.tables.values().for_each(|table| table.trust_unread(stored.trees(&table.name)));
            // A later program may declare the others.
            Chunk::distrust(chunks);
        }
    }

    /// Empties a table of a built-in application, while no command runs.
    #[doc(hidden)]
    pub fn clear_at_rest(&self, name: &str) {
        let table = &self.tables[name];
        table.replace(table.empty());
    }

    /// Replaces the whole state by one whose pages were checked.
    #[doc(hidden)]
    pub fn take(&self, mut stored: Stored) -> Result<(), RestoreError> {
        self.check_related(&stored)?;
        for table in self.tables.values() {
            table.replace(stored.tables.remove(&table.name).unwrap_or_else(|| table.empty()));
        }
        *self.carried() = stored;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
