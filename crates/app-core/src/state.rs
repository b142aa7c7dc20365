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
//! ```
//! # use smr_app_core as smr_app;
//! use smr_app::{Application, Context};
//! use smr_app::state::{State, Table};
//!
//! struct Bank {
//!     state: State,
//!     accounts: Table<String, u64>,
//! }
//!
//! impl Bank {
//!     fn new() -> Bank {
//!         let mut state = State::new();
//!         let accounts = state.table("accounts");
//!         Bank { state, accounts }
//!     }
//! }
//!
//! impl Application for Bank {
//!     async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
//!         let text = String::from_utf8_lossy(command);
//!         match text.split(' ').collect::<Vec<_>>()[..] {
//!             ["deposit", name, amount] => {
//!                 let new = self.accounts.get(name).await.unwrap_or(0) + amount.parse().unwrap_or(0);
//!                 self.accounts.insert(name, &new).await;
//!                 new.to_string().into_bytes()
//!             }
//!             ["move", from, to, amount] if from != to => {
//!                 let amount: u64 = amount.parse().unwrap_or(0);
//!                 let mut both = self.accounts.lock_each([from, to]).await;
//!                 match *both {
//!                     [Some(has), Some(gets)] if has >= amount => {
//!                         *both = [Some(has - amount), Some(gets + amount)];
//!                         b"ok".to_vec()
//!                     }
//!                     _ => b"no".to_vec(),
//!                 }
//!             }
//!             ["total"] => {
//!                 let sum: u64 = self.accounts.view().await.iter().map(|(_, balance)| balance).sum();
//!                 sum.to_string().into_bytes()
//!             }
//!             _ => b"?".to_vec(),
//!         }
//!     }
//!
//!     fn state(&self) -> Option<&State> {
//!         Some(&self.state)
//!     }
//! }
//! # use smr_app::{AnyHost, CommandOutcome, Host, HostCommand, HostConfig, HostEvent, SlotWork};
//! # use std::sync::{Arc, Mutex};
//! # let seen = Arc::new(Mutex::new(Vec::new()));
//! # let sink = seen.clone();
//! # let sink = Arc::new(move |event| sink.lock().unwrap().push(event));
//! # let host = Host::new(Bank::new(), HostConfig::new(smr_uds::preset::sequential()), sink).unwrap();
//! # let caller = smr_wire::ClientId(smr_crypto::PublicKey([0; 32]));
//! # let texts = ["deposit ann 7", "deposit bob 1", "move ann bob 5", "move ann bob 5", "total"];
//! # let commands = texts.map(|text| HostCommand { caller, command: text.as_bytes().to_vec() }).to_vec();
//! # let (slot, time, seed) = (smr_wire::Slot(1), smr_wire::Timestamp(0), Default::default());
//! # let (timers, fill, rules) = (false, true, Default::default());
//! # host.execute(SlotWork { slot, time, seed, commands, timers, fill, rules }).unwrap();
//! # smr_uds::Seeded::new(1).run(host.scheduler());
//! # let HostEvent::Executed { outcomes, .. } = seen.lock().unwrap().remove(0) else { panic!() };
//! # let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
//! # assert_eq!(outcomes, ["7", "1", "ok", "no", "8"].map(answer));
//! ```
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
//! - Pages are split and merged under the lock of the stripe, and a checkpoint names them. So all replicas
//!   have the same pages, also after they have restored a checkpoint.

mod batch;
mod cell;
mod chunk;
mod contents;
mod cut;
mod differing;
mod entry;
mod events;
mod head;
mod held;
mod import;
mod index;
mod index_definition;
mod journal;
mod key;
mod key_range;
mod many;
mod migration;
mod migration_report;
mod migrator;
mod online;
pub mod outline;
mod page;
mod paging;
mod record;
mod run;
mod scan;
mod section;
mod sequence;
mod shown;
mod stored;
mod stream;
mod stripes;
mod table;
mod timer;
mod timer_pages;
mod transaction;
mod tree;
mod value;
mod versions;
mod view;
mod written;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use stripes::Stripes;

pub use batch::{BATCH_BYTES_MAX, BATCH_ENTRIES_MAX};
pub use cell::{Cell, CellGuard, Counter};
pub use chunk::{Chunk, PIECE_BYTES, RestoreError};
pub use contents::{Contents, PageReader, contents, is_differing};
pub use cut::{Chunking, Cut, Damaged, SOUND_WITHIN_CUTS, Taken, state_bytes};
pub use entry::{Entries, Entry};
pub(crate) use events::{Room, event_bytes, event_key};
pub use events::{StreamOptions, is_event_key, stream_entry};
pub(crate) use import::Imports;
pub use import::is_of_import;
pub(crate) use index::IndexBuilds;
pub use index::{INDEXES_NEED_ATOMIC, Index, IndexReport, Query};
pub use index_definition::{
    INDEX_KEY_BYTES_MAX, IndexDefinition, IndexError, JsonField, JsonRange, TextOrder, is_index,
};
pub(crate) use journal::Journal;
pub use key::{Key, KeyBytes, Prefix};
pub use many::Many;
pub use migration::{Batch, Converted, Converter, Migration, Unconverted};
pub(crate) use migration_report::counted;
pub use migration_report::{MigrationKind, MigrationReport};
pub(crate) use migrator::Migrator;
pub(crate) use online::OnlineConversion;
pub use paging::{Page, Paging, PagingError};
pub use section::{SECTION_CHUNKS_MAX, Section};
pub use sequence::Sequence;
pub use shown::entry_name;
pub(crate) use shown::shown;
pub(crate) use stored::Stored;
pub use stream::{STREAMS_NEED_ATOMIC, Stream};
pub use stripes::{KEY_BYTES_MAX, STRIPES_MAX, VALUE_BYTES_MAX};
pub use table::Table;
pub use timer::{Timer, TimerState};
pub use timer_pages::TIMER_COMMAND_BYTES_MAX;
pub(crate) use timer_pages::{KeyedTimer, QueueHead, TimerBlocks, TimerChanges, TimerCursor, TimerPages};
pub(crate) use transaction::{Effects, Events, Further, Interrupt, Transaction, lock_key, lock_timer_names};
pub use tree::Load;
pub use value::Value;
pub use versions::MIGRATION_NAME_BYTES_MAX;
pub use view::{RangeView, View, Whole};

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
        Counter::new(self.cell(name, || 0))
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
    pub(crate) fn make_atomic(&self) {
        for table in self.tables.values() {
            table.make_atomic(self.indexes_of(&table.name).cloned().collect());
        }
    }

    /// Replaces the journals of all stripes, while no command runs.
    pub(crate) fn set_journals(&self, journal: Journal) {
        self.tables.values().for_each(|table| table.set_journals(journal));
    }

    /// The tables for whose locks commands wait, each with their number. `keys` are those for which atomic
    /// commands wait.
    pub(crate) fn contention(&self, keys: &[Vec<u8>]) -> Vec<(Arc<str>, usize)> {
        let queued = |table: &Arc<Stripes>| {
            let prefix = lock_key(&table.name, &[]);
            let count = table.queued() + keys.iter().filter(|key| key.starts_with(&prefix)).count();
            (count > 0).then(|| (index_definition::shown_container(&table.name), count))
        };
        self.tables.values().filter_map(queued).collect()
    }

    /// Bytes of all pages. It takes no lock, so it depends on timing while commands run.
    pub(crate) fn page_bytes(&self) -> u64 {
        self.tables.values().map(|table| table.page_bytes()).sum()
    }

    /// Takes a snapshot by reference, while no command runs. The cost depends on the number of stripes, not
    /// on their contents.
    ///
    /// # Panics
    /// If a command holds a lock, or if the caller is inside [`smr_uds::Mutex::at_rest`].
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
    /// If a command holds a lock, or if the caller is inside [`smr_uds::Mutex::at_rest`].
    pub fn restore(&self, chunks: &[Chunk]) -> Result<(), RestoreError> {
        self.check_record(chunks)?;
        self.take(Stored::read_as(chunks, &self.tables)?)
    }

    /// Empties a table of a built-in application, while no command runs.
    #[doc(hidden)]
    pub fn clear_at_rest(&self, name: &str) {
        let table = &self.tables[name];
        table.replace(table.empty());
    }

    /// Replaces the whole state by one whose pages were checked.
    pub(crate) fn take(&self, mut stored: Stored) -> Result<(), RestoreError> {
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
