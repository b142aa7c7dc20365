//! Names the provider's store, and keeps the list of the archives in it.

use serde::{Deserialize, Serialize};

use super::{Action, Command, Write};
use crate::archives::{Archive, ArchiveStore, Span, StoredArchive};
use crate::customer::Caller;
use crate::operation::Work;
use crate::refusal::{Reason, Refusal};
use crate::service::State;
use crate::state::Ledger;
use crate::values::{Name, shortened};

/// The latest ones of an archive. With them, the archives of a thousand services fit into one reply.
const SPANS_MAX: usize = 5;

const TROUBLE_BYTES_MAX: usize = 200;

const PAGE: usize = 2000;

/// `None`: the offer archives nothing.
#[derive(Serialize, Deserialize)]
pub struct SetArchiveStore(pub Option<ArchiveStore>);

#[derive(Serialize, Deserialize)]
pub struct GetArchiveStore;

/// Lists the current archive of a service, or updates it. Any previous one ends.
#[derive(Serialize, Deserialize)]
pub struct NoteArchive {
    pub service: u64,
    pub folder: String,
    /// `None` until this leader has read them, like the next.
    pub spans: Option<Vec<Span>>,
    pub lag_ms: Option<u64>,
    pub trouble: Option<String>,
}

/// Those of this customer.
#[derive(Serialize, Deserialize)]
pub struct ListArchives(pub Name);

#[derive(Serialize, Deserialize)]
pub struct FindArchive {
    pub customer: Name,
    pub id: u64,
}

/// The archives that no archiver looks after, and no restore reads.
#[derive(Serialize, Deserialize)]
pub struct ListIdleArchives;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct IdleArchive {
    pub id: u64,
    pub folder: String,
    /// Whether all of it is to be deleted. Otherwise only its old points are.
    pub has_expired: bool,
}

/// The spans that an idle archive has left. `None`: it is deleted.
#[derive(Serialize, Deserialize)]
pub struct PruneArchive(pub u64, pub Option<Vec<Span>>);

impl Action for SetArchiveStore {
    type Reply = ();

    fn words(&self) -> String {
        if self.0.is_some() { "name the store of the archives" } else { "stop archiving" }.to_owned()
    }

    fn act(self, _: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        ledger.archives.store = self.0;
        Ok(())
    }
}

impl Command for GetArchiveStore {
    type Reply = Option<ArchiveStore>;

    fn apply(self, ledger: &mut Ledger) -> Result<Self::Reply, Refusal> {
        Ok(ledger.archives.store.clone())
    }
}

impl Write for NoteArchive {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let gone = || Reason::NotFound.because("the service is gone");
        let known = ledger.archives.listed.iter().find(|(_, it)| it.folder == self.folder).map(|(id, _)| *id);
        let (service, now_ms) = (ledger.services.get(&self.service).ok_or_else(gone)?.clone(), ledger.now_ms);
        let id = known.unwrap_or_else(|| ledger.next_id());
        let before = ledger.archives.listed.remove(&id);
        ledger.archives.end(&service, now_ms);
        let complete_ms = self.lag_ms.map(|lag_ms| now_ms.saturating_sub(lag_ms));
        let archive = StoredArchive {
            folder: self.folder,
            customer: Some(service.customer.clone()),
            name: service.name.clone(),
            service: service.id,
            remains: None,
            complete_ms: complete_ms.max(before.as_ref().map(|it| it.complete_ms)).unwrap_or(now_ms),
            spans: latest(self.spans.or(before.map(|it| it.spans)).unwrap_or_default()),
            trouble: self.trouble.map(|why| shortened(why, TROUBLE_BYTES_MAX)),
            ended_ms: None,
        };
        ledger.archives.listed.insert(id, archive);
        Ok(())
    }
}

impl Command for ListArchives {
    type Reply = Vec<Archive>;

    fn apply(self, ledger: &mut Ledger) -> Result<Vec<Archive>, Refusal> {
        let shown = ledger.archives.listed.iter().filter(|(_, it)| is_shown(it, &self.0, ledger));
        Ok(Vec::from_iter(shown.map(|(&id, archive)| Archive {
            id,
            service: archive.name.clone(),
            spans: archive.spans.clone(),
            lag_ms: is_written(archive, ledger).then(|| ledger.now_ms.saturating_sub(archive.complete_ms)),
            expires_ms: ledger.archives.expires_ms(archive),
        })))
    }
}

impl Command for FindArchive {
    type Reply = StoredArchive;

    fn apply(self, ledger: &mut Ledger) -> Result<StoredArchive, Refusal> {
        let found = ledger.archives.listed.get(&self.id).filter(|it| is_shown(it, &self.customer, ledger));
        found.cloned().ok_or_else(|| Reason::NotFound.because(format!("there is no archive {}", self.id)))
    }
}

impl Command for ListIdleArchives {
    type Reply = Vec<IdleArchive>;

    fn apply(self, ledger: &mut Ledger) -> Result<Vec<IdleArchive>, Refusal> {
        let read = Vec::from_iter(ledger.services.values().filter_map(|it| match it.open.as_ref()?.work {
            Work::RestoreArchive { archive, .. } | Work::Recover { archive, .. } => Some(archive),
            _ => None,
        }));
        let all = ledger.archives.listed.iter().filter(|_| ledger.archives.store.is_some());
        let mut idle = Vec::from_iter(
            all.filter(|(id, it)| !is_written(it, ledger) && !read.contains(id)).map(|(&id, it)| {
                IdleArchive { id, folder: it.folder.clone(), has_expired: has_expired(it, ledger) }
            }),
        );
        idle.sort_by_key(|it| !it.has_expired);
        idle.truncate(PAGE);
        Ok(idle)
    }
}

impl Command for PruneArchive {
    type Reply = ();

    fn apply(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (PruneArchive(id, left), listed) = (self, &mut ledger.archives.listed);
        match listed.get_mut(&id).zip(left) {
            Some((archive, spans)) => archive.spans = latest(spans),
            None => drop(listed.remove(&id)),
        }
        Ok(())
    }
}

fn is_shown(archive: &StoredArchive, customer: &Name, ledger: &Ledger) -> bool {
    archive.customer.as_ref() == Some(customer)
        && ledger.archives.store.is_some()
        && !has_expired(archive, ledger)
}

fn has_expired(archive: &StoredArchive, ledger: &Ledger) -> bool {
    ledger.archives.expires_ms(archive).is_some_and(|expires_ms| expires_ms <= ledger.now_ms)
}

fn is_written(archive: &StoredArchive, ledger: &Ledger) -> bool {
    archive.ended_ms.is_none()
        && ledger.services.get(&archive.service).is_some_and(|it| it.state() == State::Running)
}

fn latest(mut spans: Vec<Span>) -> Vec<Span> {
    spans.split_off(spans.len().saturating_sub(SPANS_MAX))
}
