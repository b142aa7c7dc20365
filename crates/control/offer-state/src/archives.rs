//! The provider's store, and the list of the archives in it.
//!
//! Each service key has an archive. It *ends* when its service is erased or gets another key, and is deleted
//! after the retention. An archive that is not listed is never deleted: the ledger may be an old one.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::service::{Service, Spec, State};
use crate::values::{Name, Sealed};

/// Of each customer. An older one is deleted early, so that no customer can fill the ledger or the store.
pub(crate) const ENDED_KEPT: usize = 20;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Archives {
    pub(crate) store: Option<ArchiveStore>,
    /// By their ids.
    pub(crate) listed: BTreeMap<u64, StoredArchive>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ArchiveStore {
    /// Its location, credentials and passphrase.
    pub settings: Sealed,
    pub keep_ms: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredArchive {
    /// Its name in the store.
    pub folder: String,
    /// `None` once it only waits for its deletion.
    pub(crate) customer: Option<Name>,
    pub name: Name,
    /// The service whose plan, clients and users a restore gets.
    pub service: u64,
    /// The description and the files of that service, once it is erased.
    pub remains: Option<(Spec, Sealed)>,
    pub(crate) spans: Vec<Span>,
    /// It has all commands before this time, or has begun then.
    pub(crate) complete_ms: u64,
    /// It may name the store, so only the provider sees it.
    pub(crate) trouble: Option<String>,
    pub ended_ms: Option<u64>,
}

/// The history of a service under one service key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Archive {
    pub id: u64,
    pub service: Name,
    /// The times that can be restored, the earliest first.
    pub spans: Vec<Span>,
    /// While its service runs: it lacks at most the commands of so much time.
    pub lag_ms: Option<u64>,
    /// When the offer deletes it, once its service is erased or has another key.
    pub expires_ms: Option<u64>,
}

/// Both times are part of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Span {
    pub from_ms: u64,
    pub to_ms: u64,
}

impl Archives {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Archives::default()
    }

    /// The archive that a running service writes to.
    pub(crate) fn written_by(&self, service: &Service) -> Option<&StoredArchive> {
        let current = self.listed.values().find(|it| it.service == service.id && it.ended_ms.is_none());
        current.filter(|_| self.store.is_some() && service.state() == State::Running)
    }

    /// Ends all archives of a service.
    pub(crate) fn end(&mut self, service: &Service, now_ms: u64) {
        for archive in self.of(&service.customer).filter(|it| it.service == service.id) {
            archive.ended_ms.get_or_insert(now_ms);
        }
        let mut ended = Vec::from_iter(self.of(&service.customer).filter(|it| it.ended_ms.is_some()));
        ended.sort_by_key(|it| it.ended_ms);
        ended.into_iter().rev().skip(ENDED_KEPT).for_each(StoredArchive::give_up);
    }

    pub(crate) fn outlast(&mut self, erased: &Service, now_ms: u64) {
        self.end(erased, now_ms);
        for archive in self.of(&erased.customer).filter(|it| it.service == erased.id) {
            archive.remains = erased.stored.as_ref().map(|it| (erased.spec.clone(), it.files.clone()));
        }
    }

    /// A service that is restored under the name of its erased original continues that. So its later
    /// revocations also hold in a further restore from the earlier archives.
    pub(crate) fn inherit(&mut self, archive: u64, restored: &Service) {
        let original = self.listed.get(&archive).filter(|it| it.name == restored.name).map(|it| it.service);
        for archive in self.of(&restored.customer).filter(|it| Some(it.service) == original) {
            (archive.service, archive.remains) = (restored.id, None);
        }
    }

    /// A later customer of this name must not find them.
    pub(crate) fn give_up(&mut self, customer: &Name) {
        self.of(customer).for_each(StoredArchive::give_up);
    }

    pub(crate) fn expires_ms(&self, archive: &StoredArchive) -> Option<u64> {
        let keep_ms = archive.customer.as_ref().and(self.store.as_ref()).map_or(0, |store| store.keep_ms);
        Some(archive.ended_ms?.saturating_add(keep_ms))
    }

    fn of(&mut self, customer: &Name) -> impl Iterator<Item = &mut StoredArchive> {
        self.listed.values_mut().filter(move |it| it.customer.as_ref() == Some(customer))
    }
}

impl StoredArchive {
    fn give_up(&mut self) {
        (self.customer, self.remains) = (None, None);
    }
}
