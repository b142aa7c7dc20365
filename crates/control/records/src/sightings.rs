//! The clients and users that services had when this machine last saw them. A restore needs them also for a
//! service that was erased, and a rescue for one whose directory was replaced by a copy. So each `down`
//! leaves a note in `HOME/seen/ID.json`. That file has no secret and no name of a user.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::{Clients, ServiceName, Web};
use smr_wire::{ServiceId, Timestamp};

use super::record::{Record, Rotation};
use super::record_store::RecordStore;
use super::service::{Home, ServiceDir, entries};
use super::users::Users;

/// Most services that have a note. The earliest one is forgotten first.
const NOTES_MAX: usize = 1000;

const FILE_BYTES_MAX: usize = 4 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sighting {
    pub service: Option<ServiceId>,
    pub name: ServiceName,
    pub clients: Option<Clients>,
    pub web: Option<Web>,
    pub users: Users,
    pub rotation: Option<Rotation>,
    /// That of the record. `None` for a service without agents.
    pub revision: Option<u64>,
    pub at: Timestamp,
    pub presence: Presence,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Presence {
    /// This machine has its record.
    Recorded,
    /// This machine has erased all of its replicas.
    Erased,
    /// It may exist on other machines.
    Unknown,
}

impl Sighting {
    pub fn of(record: &Record, at: Timestamp, presence: Presence) -> Sighting {
        let &Record { service, ref blueprint, ref users, rotation, .. } = record;
        let (name, clients, web) = (blueprint.name.clone(), blueprint.clients.clone(), blueprint.web.clone());
        let revision = record.revision.as_ref().map(|it| it.number);
        Sighting { service, name, clients, web, users: users.clone(), rotation, revision, at, presence }
    }

    /// Of a service on this machine. A record of an earlier release notes no rotation, but the key shows it.
    pub fn in_dir(service: &ServiceDir, record: &Record, at: Timestamp, presence: Presence) -> Sighting {
        let unnoted = || {
            let (first, key) = (service.genesis()?.administrator, service.stored_administrator()?);
            (key != first).then_some(Rotation { at: Timestamp(0), key })
        };
        Sighting { rotation: record.rotation.or_else(unnoted), ..Sighting::of(record, at, presence) }
    }

    /// Of the services in `home`, and of those that have a note there. A file that cannot be read is left
    /// out, and so is an unfinished restore under the name `restored`.
    pub fn all(home: &Home, restored: &ServiceName) -> Vec<Sighting> {
        let recorded = home.services().unwrap_or_default().into_iter().filter_map(|name| {
            let service = home.service(&name);
            let record = service.record().ok()?.filter(|it| name != *restored || !it.is_being_restored())?;
            let at = modified(&service.path().join("service.json"));
            Some(Sighting::in_dir(&service, &record, at, Presence::Recorded))
        });
        let notes = entries(&dir(home.path())).unwrap_or_default();
        notes.iter().filter_map(|path| read(path)).chain(recorded).collect()
    }

    pub fn noted(home: &Home, service: ServiceId) -> Option<Sighting> {
        read(&file(home.path(), service))
    }

    /// Whether the `other` sighting of this service has a later change, whenever each was seen.
    pub fn lacks_changes_of(&self, other: &Sighting) -> bool {
        let times =
            |it: &Sighting| [Some(it.users.changed), it.users.access_changed, it.rotation.map(|it| it.at)];
        times(self).into_iter().zip(times(other)).any(|(own, other)| own < other)
    }

    /// The last time at which `clients` and `web` were known to be current.
    pub fn access_as_of(&self) -> Timestamp {
        self.users.access_as_of.unwrap_or(self.at)
    }

    /// Stores the sighting of a service that is stopped or erased.
    ///
    /// # Errors
    /// An IO error.
    pub fn keep(self, home: &Path) -> Result<(), FileError> {
        let Some(service) = self.service else { return Ok(()) };
        let mut note = read(&file(home, service)).into_iter().fold(self, Sighting::over);
        note.users.revoked.values_mut().for_each(|revocation| revocation.subject = None);
        files::private_dir(&dir(home))?;
        let json = serde_json::to_vec(&note).expect("plain data");
        files::write_atomically(&file(home, service), &json, Secrecy::Secret)?;
        let mut all = entries(&dir(home))?;
        all.sort_by_cached_key(|path| modified(path));
        let mut forgotten = all.iter().rev().skip(NOTES_MAX);
        forgotten.try_for_each(|path| fs::remove_file(path).map_err(|error| FileError::io(path, error)))
    }

    /// A service shares its note with its copies, and with its successors under the same key. So each list is
    /// that of the last change, whichever of them stops last.
    fn over(mut self, noted: Sighting) -> Sighting {
        let Sighting { clients, web, users, rotation, presence, .. } = noted;
        self.rotation = rotation.into_iter().chain(self.rotation).max_by_key(|it| it.at);
        if presence == Presence::Unknown && self.users.took_over < users.took_over {
            self.presence = presence;
        }
        let own = &mut self.users;
        own.took_over = own.took_over.max(users.took_over);
        if own.access_changed < users.access_changed {
            (self.clients, self.web, own.access_changed) = (clients, web, users.access_changed);
        }
        if own.changed < users.changed {
            (own.api_keys, own.revoked, own.changed) = (users.api_keys, users.revoked, users.changed);
            own.of_tokens = users.of_tokens;
        }
        self
    }

    /// Notes that an erased service exists again.
    ///
    /// # Errors
    /// An IO error.
    pub fn revive(home: &Path, service: ServiceId) -> Result<(), FileError> {
        let erased: Option<Sighting> = files::read_json(&file(home, service), FILE_BYTES_MAX)?;
        erased.map_or(Ok(()), |erased| Sighting { presence: Presence::Unknown, ..erased }.keep(home))
    }
}

fn read(path: &Path) -> Option<Sighting> {
    files::read_json(path, FILE_BYTES_MAX).ok()?
}

fn dir(home: &Path) -> PathBuf {
    home.join("seen")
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

#[cfg(test)]
mod tests {
    use smr_crypto::{Digest, PublicKey};
    use smr_fixtures::blueprint;

    use super::*;

    #[test]
    fn the_note_of_a_successor_outlasts_the_erasure_of_its_original() {
        let record = Record { service: Some(ServiceId(Digest([1; 32]))), ..Record::new(blueprint("kv", 1)) };
        let original = Sighting::of(&record, Timestamp(9), Presence::Erased);
        let mut successor = Sighting { clients: Some(Clients::Listed([].into())), ..original.clone() };
        (successor.users.took_over, successor.users.access_changed) =
            (Some(Timestamp(2)), Some(Timestamp(4)));
        successor.rotation = Some(Rotation { at: Timestamp(3), key: PublicKey([3; 32]) });
        for erased in [[&original, &successor], [&successor, &original]] {
            let dir = tempfile::tempdir().unwrap();
            let home = Home::at(dir.path().join("home"));
            erased.into_iter().for_each(|it| it.clone().keep(home.path()).unwrap());
            assert_eq!(Sighting::all(&home, &original.name), std::slice::from_ref(&successor));
        }
        // The successor was given up, and the original has changed its clients since.
        let mut continued = Sighting { presence: Presence::Unknown, ..original };
        continued.users.access_changed = Some(Timestamp(5));
        let note = continued.clone().over(successor);
        assert_eq!((&note.clients, note.presence), (&continued.clients, Presence::Unknown));
        assert!(note.rotation.is_some() && note.users.took_over.is_some());
    }
}
