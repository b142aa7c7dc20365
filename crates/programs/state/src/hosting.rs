//! What only the host of `smr-exec` uses: transactions, the state by reference, the pages of timers, and the
//! work in batches. These items are hidden in the documentation, like the methods of other types that only
//! the host may call.

pub use crate::changed_rows::WrittenBatch;
pub use crate::events::{Room, event_bytes, event_key};
pub use crate::imports::Imports;
pub use crate::index::IndexBuilds;
pub use crate::journal::Journal;
pub use crate::migration::NOT_ONLINE;
pub use crate::migration_report::counted;
pub use crate::migrator::Migrator;
pub use crate::online::OnlineConversion;
pub use crate::own_snapshot::OwnSnapshot;
pub use crate::prepared::{Needs, Prepared};
pub use crate::read_ranges::ReadRanges;
pub use crate::shown::shown;
pub use crate::stored::Stored;
pub use crate::timer_pages::{KeyedTimer, QueueHead, TimerBlocks, TimerChanges, TimerCursor, TimerPages};
pub use crate::transaction::{Effects, Events, Further, Interrupt, Transaction, lock_key, lock_timer_names};
pub use crate::writes::{Recording, Writes, hashed, note_raised, note_timer};
