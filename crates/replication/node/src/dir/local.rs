//! What replicas need not agree on: the clients whose requests a replica accepts, and its local settings. The
//! administrator sends both to each replica, which follows at once and keeps them in its directory. A faulty
//! replica may accept any client, but the log refuses its commands; see [`smr_replica::rights`].

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{PoisonError, RwLock};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_exec::Strategy;
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::Settings;
use smr_wire::ClientId;

/// In the directory of a replica.
const CLIENTS_FILE: &str = "clients.json";

/// In the directory of a replica.
const SETTINGS_FILE: &str = "settings.json";

/// In the directory of a replica.
const CHECKPOINTS_FILE: &str = "checkpoints.json";

/// In the directory of a replica.
const CLOSED_FILE: &str = "closed.json";

const BYTES_MAX: usize = 1 << 20;

/// The keys of the accepted clients; `None` accepts all.
pub type Clients = Option<BTreeSet<PublicKey>>;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Local {
    pub clients: Clients,
    /// Those that differ from the genesis.
    pub settings: Settings,
    /// `None`: as the genesis says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoints: Option<Checkpoints>,
    /// Whether it runs only to move or back up a stopped service. It then starts no timer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
}

/// A [`Strategy`] as operators name it. Both give the same snapshot, so replicas need not agree on one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Checkpoints {
    Quiescent,
    Rolling,
}

impl From<Checkpoints> for Strategy {
    fn from(checkpoints: Checkpoints) -> Strategy {
        match checkpoints {
            Checkpoints::Quiescent => Strategy::Quiescent,
            Checkpoints::Rolling => Strategy::Rolling,
        }
    }
}

impl From<Strategy> for Checkpoints {
    fn from(strategy: Strategy) -> Checkpoints {
        match strategy {
            Strategy::Quiescent => Checkpoints::Quiescent,
            Strategy::Rolling => Checkpoints::Rolling,
        }
    }
}

impl Local {
    /// Writes the values for the replica in `dir`, which reads them at its start. A running replica needs
    /// [`crate::admin::operator::Client::adapt`] as well.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, dir: &Path) -> Result<(), FileError> {
        write(&dir.join(CLIENTS_FILE), &self.clients)?;
        write(&dir.join(CLOSED_FILE), &self.is_closed)?;
        write(&dir.join(SETTINGS_FILE), &self.settings)?;
        write(&dir.join(CHECKPOINTS_FILE), &self.checkpoints)
    }

    /// Reads what the replica in `dir` follows.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn read(dir: &Path) -> Result<Local, FileError> {
        Ok(Local {
            clients: read(&dir.join(CLIENTS_FILE))?,
            settings: read(&dir.join(SETTINGS_FILE))?,
            checkpoints: read(&dir.join(CHECKPOINTS_FILE))?,
            is_closed: read(&dir.join(CLOSED_FILE))?,
        })
    }
}

fn read<T: DeserializeOwned + Default>(path: &Path) -> Result<T, FileError> {
    Ok(files::read_json(path, BYTES_MAX)?.unwrap_or_default())
}

fn write<T: Serialize + Default>(path: &Path, value: &T) -> Result<(), FileError> {
    let json = |value: &T| serde_json::to_vec(value).expect("plain data with text keys");
    let before = files::read(path, BYTES_MAX)?.unwrap_or_else(|| json(&T::default()));
    // An equal value is not written again, because the disk may be full.
    if before == json(value) {
        return Ok(());
    }
    files::write_atomically(path, &json(value), Secrecy::Secret)
}

/// The current values.
#[derive(Debug, Default)]
pub(crate) struct Current(RwLock<Local>);

impl Current {
    /// Changes the values, also for connected clients. Returns the new ones.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Local)) -> Local {
        let mut local = self.0.write().unwrap_or_else(PoisonError::into_inner);
        change(&mut local);
        local.clone()
    }

    pub(crate) fn settings(&self) -> Settings {
        self.0.read().unwrap_or_else(PoisonError::into_inner).settings.clone()
    }

    pub(crate) fn checkpoints(&self) -> Option<Checkpoints> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).checkpoints
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).is_closed
    }

    pub(crate) fn lets_in(&self, client: ClientId) -> bool {
        let local = self.0.read().unwrap_or_else(PoisonError::into_inner);
        local.clients.as_ref().is_none_or(|clients| clients.contains(&client.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_are_let_in_unless_there_is_a_list_and_a_damaged_one_is_no_list() {
        let (dir, keys) = (tempfile::tempdir().unwrap(), [1, 2].map(|seed| PublicKey([seed; 32])));
        let lets_in = || {
            let current = Current::default();
            current.change(|local| *local = Local::read(dir.path()).unwrap());
            keys.map(|key| current.lets_in(ClientId(key)))
        };
        let list = |clients| Local { clients, ..Local::default() }.write(dir.path()).unwrap();
        assert_eq!(lets_in(), [true, true]);
        list(Some([keys[0]].into()));
        assert_eq!(lets_in(), [true, false]);
        list(Some(BTreeSet::new()));
        assert_eq!(lets_in(), [false, false]);
        std::fs::write(dir.path().join(CLIENTS_FILE), "[\"no key\"]").unwrap();
        assert!(matches!(Local::read(dir.path()), Err(FileError::Malformed { .. })));
        list(None);
        assert_eq!(lets_in(), [true, true]);
    }
}
