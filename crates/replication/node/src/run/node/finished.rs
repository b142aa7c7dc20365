//! A replica writes this file when it ends and its last state on disk covers every command that it accepted.
//! The file contains the slot of that state. Another program may continue from there, because it has to
//! execute no command again.
//!
//! The file holds only for the store as the replica left it. The replica may write to the store again, and a
//! store may be restored from a backup. The stamp of the store reveals both.

use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_os::files::{FileError, Secrecy, read_json, write_atomically};
use smr_wire::Slot;

use crate::store::stamp;

/// In the directory of a replica.
const FILE: &str = "finished.json";

const BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Finished {
    slot: Slot,
    /// The [`stamp`] of the store.
    store: Digest,
}

/// Writes the file for a replica that has finished after `slot`. Its store must not be written to afterwards.
pub(super) fn leave(dir: &Path, slot: Slot) -> Result<(), FileError> {
    let json = serde_json::to_vec(&Finished { slot, store: stamp(dir)? }).expect("plain data");
    write_atomically(&dir.join(FILE), &json, Secrecy::Public)
}

/// The slot after which the replica in `dir` has finished; `None` if it has not, or its store has changed
/// since.
#[must_use]
pub fn finished(dir: &Path) -> Option<Slot> {
    let finished: Finished = read_json(&dir.join(FILE), BYTES_MAX).ok()??;
    (stamp(dir).ok()? == finished.store).then_some(finished.slot)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::io::{Seek, Write};

    use super::*;

    #[test]
    fn a_replica_has_finished_until_its_store_is_written_to_or_put_back_from_a_copy() {
        let dir = tempfile::tempdir().unwrap();
        let (store, copy) = (dir.path().join("store"), dir.path().join("copy"));
        let log = store.join("log-1");
        assert_eq!(finished(dir.path()), None);
        fs::create_dir(&store).unwrap();
        fs::write(&log, "votes").unwrap();
        let is_left = || {
            leave(dir.path(), Slot(512)).unwrap();
            assert_eq!(finished(dir.path()), Some(Slot(512)));
        };
        is_left();
        // A later write leaves the file and the length of the log as they are.
        let written = fs::metadata(&log).unwrap().modified().unwrap();
        let mut file = File::options().write(true).open(&log).unwrap();
        while fs::metadata(&log).unwrap().modified().unwrap() == written {
            file.rewind().unwrap();
            file.write_all(b"other").unwrap();
        }
        assert_eq!(finished(dir.path()), None);
        is_left();
        // `cp --archive` does this.
        fs::create_dir(&copy).unwrap();
        fs::copy(&log, copy.join("log-1")).unwrap();
        let written = fs::metadata(&log).unwrap().modified().unwrap();
        File::options().write(true).open(copy.join("log-1")).unwrap().set_modified(written).unwrap();
        fs::remove_dir_all(&store).unwrap();
        assert_eq!(finished(dir.path()), None);
        fs::rename(&copy, &store).unwrap();
        assert_eq!(finished(dir.path()), None);
    }
}
