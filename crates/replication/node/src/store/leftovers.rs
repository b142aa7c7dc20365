//! Erases the files beside the store that may have deleted data, once for each purge.

use std::path::Path;
use std::{fs, io};

use smr_os::files::{self, FileError, Secrecy};
use smr_replica::Event;
use smr_wire::Slot;
use tracing::{info, warn};

use super::{DAMAGED_DIR, DUMP_DIR, STORE_DIR, directory};
use crate::dir::initial_state::INITIAL_FILE;
use crate::dir::log_file::{self, LOG_FILE};
use crate::dir::{PREPARED_FILE, REVERSED_FILE};

/// Has the slot of the last purge, so that a restart leaves later tracebacks and damaged stores alone.
const PURGED_FILE: &str = "purged";

/// The folders of a replica on disk.
pub(super) const BESIDE_STORE: &[&str] = &[DAMAGED_DIR];

/// Those of a replica in memory, which only a dump has written.
pub(crate) const OF_DUMPS: &[&str] = &[DUMP_DIR, STORE_DIR];

/// Completes [`smr_replica::Effect::Erase`] in the directory of a replica, and returns its result.
pub(crate) fn erase(dir: &Path, folders: &[&str], slot: Slot) -> Event {
    let erased =
        erase_once(dir, folders, slot).inspect_err(|error| warn!(%error, "a purge cannot erase a file"));
    Event::Erased { files_left: erased.is_ok().then_some(0) }
}

fn erase_once(dir: &Path, folders: &[&str], slot: Slot) -> Result<(), FileError> {
    let (mark, purge) = (dir.join(PURGED_FILE), slot.0.to_le_bytes());
    if files::read(&mark, purge.len()).is_ok_and(|last| last.is_some_and(|last| last == purge)) {
        return Ok(());
    }
    folders.iter().try_for_each(|folder| directory::remove(&dir.join(folder)))?;
    for file in [INITIAL_FILE, PREPARED_FILE, REVERSED_FILE] {
        if_present(&dir.join(file), |path| fs::remove_file(path))?;
    }
    if_present(&dir.join(LOG_FILE), log_file::purge)?;
    if_present(dir, |dir| fs::File::open(dir)?.sync_all())?;
    files::write_atomically(&mark, &purge, Secrecy::Public)?;
    info!(slot = slot.0, "purged the files of this replica, and the application's lines in this log");
    Ok(())
}

fn if_present(path: &Path, work: impl FnOnce(&Path) -> io::Result<()>) -> Result<(), FileError> {
    match work(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(FileError::io(path, error)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_purge_erases_the_leftovers_once() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [INITIAL_FILE, PREPARED_FILE, REVERSED_FILE, LOG_FILE, "store-damaged/log-1"]
            .map(|it| dir.path().join(it));
        let left_after = |slot| {
            fs::create_dir_all(dir.path().join(DAMAGED_DIR)).unwrap();
            paths.iter().for_each(|path| fs::write(path, "ann\n").unwrap());
            erase_once(dir.path(), BESIDE_STORE, Slot(slot)).unwrap();
            paths.iter().filter(|path| fs::read(path).is_ok_and(|bytes| !bytes.is_empty())).count()
        };
        assert_eq!([4, 4, 9].map(left_after), [0, 5, 0]);
    }
}
