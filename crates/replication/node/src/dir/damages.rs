//! Reports disk damage that a replica has found, since a disk that was damaged once may fail again.

use std::fmt::Display;
use std::path::Path;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, Secrecy};
use smr_wire::Timestamp;
use tracing::warn;

use crate::clock::clock;

/// A replica writes this file to its directory.
pub const DAMAGES_FILE: &str = "disk-damages.json";

const BYTES_MAX: usize = 4096;

/// Maximum length of a description in characters. Even if all are escaped, the file stays below its maximum
/// size.
const WHAT_MAX: usize = 600;

/// The disk damage that a replica has found so far.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Damages {
    /// Number of different damages.
    pub times: u64,
    pub since: Timestamp,
    pub last: Timestamp,
    /// Describes the last damage.
    pub what: String,
}

impl Damages {
    /// Reads the report of the replica in `dir`; `None` if there is none.
    #[must_use]
    pub fn read(dir: &Path) -> Option<Damages> {
        files::read_json(&dir.join(DAMAGES_FILE), BYTES_MAX).ok()?
    }

    /// Adds a damage to the report. A damage equal to the last one is the same one, found again.
    pub(crate) fn note(dir: &Path, what: &dyn Display) {
        let what =
            what.to_string().chars().map(|c| if c.is_control() { ' ' } else { c }).take(WHAT_MAX).collect();
        let (before, now) = (Damages::read(dir), clock());
        if before.as_ref().is_some_and(|before| before.what == what) {
            return;
        }
        let (times, since) = before.map_or((0, now), |before| (before.times, before.since));
        let damages = Damages { times: times.saturating_add(1), since, last: now, what };
        let json = serde_json::to_vec_pretty(&damages).expect("plain data with text keys");
        // The disk is damaged, so the report may fail as well.
        if let Err(error) = files::write_atomically(&dir.join(DAMAGES_FILE), &json, Secrecy::Public) {
            warn!(%error, "cannot record that the disk is damaged");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_damage_is_counted_once_however_often_it_is_found() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(Damages::read(dir.path()), None);
        for what in ["log-1 is damaged", "log-1 is damaged", "cp-8 is damaged"] {
            Damages::note(dir.path(), &what);
        }
        // The longest possible description.
        Damages::note(dir.path(), &"\u{1f600}\"\n".repeat(WHAT_MAX));
        let found = Damages::read(dir.path()).unwrap();
        assert_eq!(found.times, 3);
        assert!(found.since <= found.last && found.what.starts_with('\u{1f600}'), "{found:?}");
    }
}
