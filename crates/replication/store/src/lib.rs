//! A durable log and checkpoints over any disk, as a value. After a crash it finds all
//! synced data, or detects the loss.
//!
//! ```text
//!   append, append, append -> sync: durable        keep: a checkpoint, beside it
//!   log-1 | header, seal | record record ... |     cp-40 | header, table -> ck-1 | chunk list |
//!   log-2 | header, seal | record record ..., rest of an earlier use of the file |  spare-new | zeros |
//! ```
//!
//! - [`disk`]: the operations that a disk must offer; [`config`]: every limit;
//! - [`store`]: append, sync, prune; `recovery`: opens a store and detects loss;
//! - `segment`, `record`, `sheet`: the format of the log's files, and the proof that they are complete;
//! - [`checkpoint`]: incremental checkpoints, written in the background and
//!   verified as they are read;
//! - `erasure`: removes all files with data from before a slot;
//! - [`error`]: torn tails, damage, and advice.
//!
//! # Torn tail or damage
//! A *torn tail* consists of records that no sync had covered when the machine stopped. It is cut
//! and reported. *Damage* is the loss of synced records. A replica would then have forgotten its
//! votes, so the store does not open.
//!
//! There is one exception: the head of the damaged record proves its slot, and an intact checkpoint is at
//! that slot or above. The log then counts as pruned up to the slot, so no older checkpoint is used again.
//!
//! The log itself proves which records were synced (after Alagappan et al., Protocol-Aware Recovery for
//! Consensus-Based Storage, FAST 2018). A *group* consists of the records between two syncs.
//! - Each record names the first record of its group. All earlier records were durable when it was written.
//! - A marker proves the same for the last group. It is written right after the sync of the
//!   group, without a sync of its own.
//! - The header of a segment proves it for all records before the segment. It is synced
//!   before the segment gets its name.
//!
//! Two cases remain undetected:
//! - The machine or the process stops after a sync, before the marker has reached the disk, *and* the records
//!   of that last group are damaged. The group then looks as if it had never been synced. This needs a log
//!   without later appends. [`Store::close`] syncs the marker too.
//! - A directory that was emptied looks like a new one. A caller that knows of an
//!   earlier log uses [`Store::reopen`].
//!
//! A log that was put back from a backup is complete, but old. [`Disk::mark`] is there to detect that.
//!
//! # Assumptions about disks
//! A torn write changes no byte outside of its range, even in the same sector. A synced file keeps its bytes
//! unless it is damaged. Names are durable once their directory is synced.

#![allow(missing_docs, reason = "internal to the project: a comment says what a name does not")]

pub mod checkpoint;
pub mod config;
pub mod disk;
mod erasure;
pub mod error;
mod names;
mod record;
mod recovery;
mod segment;
mod sheet;
pub mod store;

pub use checkpoint::{
    CheckpointWriter, FoundCheckpoint, GivenChunk, Kept, Name, Note, Scrubbed, Sections, Spot, StoredChunk,
    StoredSection, find_chunk,
};
pub use config::StoreConfig;
pub use disk::{Disk, FileEntry};
pub use error::{Damage, Fault, OpenError, StoreError, Torn};
pub use recovery::{Salvaged, checkpoints, is_damaged, last_record, salvage};
pub use segment::make_spare;
pub use store::{Found, Store};
