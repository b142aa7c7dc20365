//! The clients and users that services had when this machine last saw them. A restore needs them also for a
//! service that was erased, so `HOME/erased/ID.json` outlasts it. That file has no secret and no name of a
//! user.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::{Clients, ServiceName, Web};
use smr_wire::{ServiceId, Timestamp};

use super::record::{Record, Rotation};
use super::record_store::RecordStore;
use super::service::{Home, entries};
use super::users::Users;

/// Most erased services that are remembered. The earliest one is forgotten first.
const ERASED_MAX: usize = 1000;

const FILE_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Sighting {
    pub(crate) service: Option<ServiceId>,
    pub(crate) name: ServiceName,
    pub(crate) clients: Option<Clients>,
    pub(crate) web: Option<Web>,
    pub(crate) users: Users,
    pub(crate) rotation: Option<Rotation>,
    /// That of the record. `None` for a service without agents.
    pub(crate) revision: Option<u64>,
    pub(crate) at: Timestamp,
    pub(crate) presence: Presence,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Presence {
    /// This machine has its record.
    Recorded,
    /// This machine has erased all of its replicas.
    Erased,
    /// It may exist on other machines.
    Unknown,
}

impl Sighting {
    pub(crate) fn of(record: &Record, at: Timestamp, presence: Presence) -> Sighting {
        let &Record { service, ref blueprint, ref users, rotation, .. } = record;
        let (name, clients, web) = (blueprint.name.clone(), blueprint.clients.clone(), blueprint.web.clone());
        let revision = record.revision.as_ref().map(|it| it.number);
        Sighting { service, name, clients, web, users: users.clone(), rotation, revision, at, presence }
    }

    /// Of the services in `home`, and of those that were erased there. A file that cannot be read is left
    /// out, and so is an unfinished restore under the name `restored`.
    pub(crate) fn all(home: &Home, restored: &ServiceName) -> Vec<Sighting> {
        let recorded = home.services().unwrap_or_default().into_iter().filter_map(|name| {
            let service = home.service(&name);
            let record = service.record().ok()?.filter(|it| name != *restored || !it.is_being_restored())?;
            Some(Sighting::of(&record, modified(&service.path().join("service.json")), Presence::Recorded))
        });
        let erased = entries(&dir(home.path())).unwrap_or_default();
        let erased = erased.iter().filter_map(|path| files::read_json(path, FILE_BYTES_MAX).ok()?);
        erased.chain(recorded).collect()
    }

    /// The last time at which `clients` and `web` were known to be current.
    pub(crate) fn access_as_of(&self) -> Timestamp {
        self.users.access_as_of.unwrap_or(self.at)
    }

    /// Stores the sighting of a service that is removed from `home`.
    pub(crate) fn keep(mut self, home: &Path) -> Result<(), FileError> {
        let Some(service) = self.service else { return Ok(()) };
        self.users.revoked.values_mut().for_each(|revocation| revocation.subject = None);
        files::private_dir(&dir(home))?;
        let json = serde_json::to_vec(&self).expect("plain data");
        files::write_atomically(&file(home, service), &json, Secrecy::Secret)?;
        let mut all = entries(&dir(home))?;
        all.sort_by_cached_key(|path| modified(path));
        let mut forgotten = all.iter().rev().skip(ERASED_MAX);
        forgotten.try_for_each(|path| fs::remove_file(path).map_err(|error| FileError::io(path, error)))
    }

    /// Notes that an erased service exists again.
    pub(crate) fn revive(home: &Path, service: ServiceId) -> Result<(), FileError> {
        let erased: Option<Sighting> = files::read_json(&file(home, service), FILE_BYTES_MAX)?;
        erased.map_or(Ok(()), |erased| Sighting { presence: Presence::Unknown, ..erased }.keep(home))
    }
}

fn dir(home: &Path) -> PathBuf {
    home.join("erased")
}

fn file(home: &Path, service: ServiceId) -> PathBuf {
    dir(home).join(format!("{}.json", hex::encode(service.0.0)))
}

fn modified(path: &Path) -> Timestamp {
    let since = fs::metadata(path)
        .and_then(|it| it.modified())
        .ok()
        .and_then(|it| it.duration_since(UNIX_EPOCH).ok());
    Timestamp(since.and_then(|it| it.as_millis().try_into().ok()).unwrap_or(0))
}
