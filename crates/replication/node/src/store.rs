//! Persistence: writes the promises of a replica to disk before they leave it.
//!
//! ```text
//!   event loop --Persist--> log thread: a group of records with each sync --> durable: the gate opens
//!              --Keep-----> chores thread: snapshots, beside the log --> Event::Kept
//! ```
//!
//! `recovery` finds the last state and votes, or begins an empty store. `read_only` only reads that state.
//! [`files`] implements the disk of `smr-store` for a directory, [`writer`] contains the threads, and
//! `keeper` connects them to the event loop. `directory` moves and removes whole stores. `loading` makes
//! the chunks of a checkpoint, and [`paging`] reads the pages that are not in memory.

mod directory;
pub mod files;
pub(crate) mod from_snapshot;
pub(crate) mod keeper;
pub(crate) mod leftovers;
pub(crate) mod loading;
pub(crate) mod pace;
pub mod paging;
pub(crate) mod read_only;
pub(crate) mod recovery;
pub mod tail;
pub mod writer;

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use smr_crypto::Digest;
use smr_os::files::{FileError, Secrecy, write_atomically};
use smr_replica::Genesis;
use smr_wire::Slot;

use self::files::Files;
use crate::alarm::{Alarm, Ended};

/// In the directory of a replica.
pub(crate) const STORE_DIR: &str = "store";

/// Keeps the last damaged store for analysis. No replica resumes from it.
pub(crate) const DAMAGED_DIR: &str = "store-damaged";

/// The draft of the store that a replica in memory writes for a rescue.
const DUMP_DIR: &str = "dump";

/// Has the store that an upgrade has written beside that of an earlier release.
const CONVERTED_DIR: &str = "converted";

/// Names the incarnation of the store; empty until the replica is readmitted.
pub(crate) const LIFE_FILE: &str = "life";

/// In a store. The next start reads and verifies the whole checkpoint, however large it is.
pub(crate) const SUSPECT_FILE: &str = "suspect";

/// Whether the replica with this process id waits for its disk at this moment. A replica cannot report that
/// itself once its other threads wait too. The state `D` follows the name of a thread; see proc(5).
#[must_use]
pub fn waits_for_disk(pid: u32) -> bool {
    let waits = format!("({}) D ", writer::LOG_THREAD);
    let mut threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads
        .any(|thread| fs::read_to_string(thread.path().join("stat")).is_ok_and(|stat| stat.contains(&waits)))
}

/// Size of a replica's store in bytes. A start reads at most that much. 0 if the size is unknown.
#[must_use]
pub fn stored_bytes(dir: &Path) -> u64 {
    let files = fs::read_dir(dir.join(STORE_DIR)).into_iter().flatten();
    files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
}

/// The bytes that the store of the replica in `dir` has, and could get. `None` if they are unknown.
fn disk_bytes(dir: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(dir.join(STORE_DIR)).ok().filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize).saturating_add(stored_bytes(dir)))
}

/// The slot of the newest state on the disk of the replica in `dir`, which may run meanwhile.
#[must_use]
pub fn newest_slot(dir: &Path) -> Option<Slot> {
    let files = Files::beside_its_user(&dir.join(STORE_DIR)).ok()?;
    let found = smr_store::checkpoints(files.clone()).ok()?;
    Some(Slot(found.iter().find(|found| found.verify(&files).is_ok())?.slot))
}

/// Whether the store was copied, or put back from a backup, since the replica last used it. Later promises
/// may then be missing. `None` if there is no store to resume from.
#[must_use]
pub fn is_copy(dir: &Path) -> Option<bool> {
    let store = dir.join(STORE_DIR);
    let has_life = fs::metadata(store.join(LIFE_FILE)).is_ok_and(|incarnation| incarnation.len() > 0);
    files::is_copy(&store).filter(|_| has_life)
}

/// A digest that changes with every write to the store, and differs for every copy.
pub(crate) fn stamp(dir: &Path) -> Result<Digest, FileError> {
    let store = dir.join(STORE_DIR);
    files::stamp(&store).map_err(|error| FileError::io(&store, error))
}

/// Whether a process uses the store of a replica; `None` if there is no store.
pub(crate) fn is_in_use(dir: &Path) -> Option<bool> {
    files::is_in_use(&dir.join(STORE_DIR))
}

/// Accepts a copied store as the original from now on.
///
/// # Errors
/// The store is in use, or an IO error occurred.
pub fn adopt(dir: &Path) -> Result<(), FileError> {
    let store = dir.join(STORE_DIR);
    Files::open(&store)?.adopt().map_err(|error| FileError::io(&store, error))
}

/// Whether a replica may return without its promises. That needs other replicas, which readmit it.
pub(crate) fn may_forget(genesis: &Genesis) -> bool {
    genesis.faults > 0
}

/// How often a replica checks that its store still exists.
const LOOK: Duration = Duration::from_secs(1);

/// Raises the alarm when the store is deleted while the replica runs; `lock` is a file in it. All later
/// writes would be lost, too. The earlier the replica restarts with an empty store, the more replicas are
/// left to readmit it.
pub(crate) async fn watch_over(lock: PathBuf, alarm: Alarm) {
    let found = || fs::metadata(&lock).ok().map(|file| (file.dev(), file.ino()));
    let first = found();
    while !alarm.is_over() {
        if found() != first {
            return alarm.raise(Ended::StoreDeleted(lock.parent().unwrap_or(&lock).to_owned()));
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Creates the directory in which the converted store of the replica in `dir` is written.
///
/// # Errors
/// An IO error.
pub fn converted_dir(dir: &Path) -> Result<PathBuf, FileError> {
    let converted = dir.join(CONVERTED_DIR);
    smr_os::files::private_dir(&converted).map(|()| converted)
}

/// Deletes what an interrupted conversion has left.
///
/// # Errors
/// An IO error.
pub fn discard_converted(dir: &Path) -> Result<(), FileError> {
    directory::remove(&dir.join(CONVERTED_DIR))
}

/// Puts the converted store in place, if there is one. A repeat completes an interrupted call.
pub(crate) fn use_converted(dir: &Path) -> Result<(), FileError> {
    let converted = dir.join(CONVERTED_DIR);
    if !converted.exists() {
        return Ok(());
    }
    let store = converted.join(STORE_DIR);
    if fs::metadata(store.join(LIFE_FILE)).is_ok_and(|life| life.len() > 0) {
        directory::replace(&store, &dir.join(STORE_DIR))?;
    }
    // On another file system it is a copy, but lacks no record.
    adopt(dir)?;
    discard_converted(dir)
}

/// Puts the store of a replica aside. On its next start, the replica fetches the state from the others.
///
/// # Errors
/// An IO error.
pub fn discard(dir: &Path) -> Result<(), FileError> {
    put_aside(dir)?;
    let store = dir.join(STORE_DIR);
    Files::open(&store)?;
    // An empty file `life` marks an intended new incarnation, so the store is not reported as damaged.
    write_atomically(&store.join(LIFE_FILE), b"", Secrecy::Secret)
}

/// Moves a store that must not be used to `store-damaged`, and deletes the one that was there.
pub(crate) fn put_aside(dir: &Path) -> Result<(), FileError> {
    directory::replace(&dir.join(STORE_DIR), &dir.join(DAMAGED_DIR))
}
