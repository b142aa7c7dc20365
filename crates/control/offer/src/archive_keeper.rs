//! The work on the store that belongs to no running service: it tests a new store, keeps the root, and
//! applies the retention to the archives of stopped and erased services. It has a thread of its own, so a
//! store that hangs holds up nothing else.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use smr_archive::Error;
use smr_offer_state::Span;
use smr_offer_state::commands::{IdleArchive, ListIdleArchives, ListPlaces, NoteBackup, PruneArchive};
use smr_orchestrator::ArchiveStatus;
use smr_records::record_store::RecordStore;
use tokio::runtime;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::archives::root::{self, Root};
use crate::archives::{Archiving, folder_of};
use crate::founding::ledger_dir;
use crate::server::{Failure, Server};
use crate::store_settings::StoreSettings;
use crate::sweep::is_ledger_current;
use crate::upkeep::itself;

const LOOK_EVERY: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// For the root, and for each idle archive.
const VISIT_EVERY: Duration = Duration::from_secs(3600);

pub(crate) struct Keeper {
    server: Arc<Server>,
    /// The change of this start, until the ledger has it.
    stated: Option<Archiving>,
    /// With a folder of backups, the alert about the ledger's last backup is about that folder.
    has_folder: bool,
    /// The last root that the store is known to have.
    root: Option<(Arc<StoreSettings>, Vec<u8>, Instant)>,
    /// The next visit of each idle archive, by its id and whether it has expired.
    visits: BTreeMap<(u64, bool), Instant>,
}

impl Keeper {
    pub(crate) fn spawn(
        server: Arc<Server>,
        stated: Option<Archiving>,
        folder: Option<&crate::Backups>,
    ) -> io::Result<()> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let keeper =
            Keeper { server, stated, has_folder: folder.is_some(), root: None, visits: BTreeMap::new() };
        let run = move || runtime.block_on(Box::pin(keeper.run()));
        thread::Builder::new().name("archives".to_owned()).spawn(run).map(drop)
    }

    async fn run(mut self) {
        loop {
            let mut done =
                self.apply_stated().await.inspect_err(|error| warn!(%error, "--archive is not in force"));
            if let Some(settings) = self.server.store().filter(|_| self.server.contact().leads) {
                let kept = self.keep_root(&settings).await.and(self.visit_one(&settings).await);
                done = done.and(kept.inspect_err(|error| warn!(%error, "the upkeep of the archives fails")));
            }
            sleep(if done.is_ok() { LOOK_EVERY } else { RETRY_AFTER }).await;
        }
    }

    async fn apply_stated(&mut self) -> Result<(), Failure> {
        if let Some(stated) = &self.stated
            && is_ledger_current(&self.server).await?
        {
            stated.settings().map_or(Ok(()), |settings| root::check(settings, Some(&self.server.key)))?;
            stated.apply(&self.server).await?;
            info!(to = stated.settings().map_or("nowhere", |it| it.policy.to.as_str()), "the offer archives");
            self.stated = None;
        }
        Ok(())
    }

    /// The root leads to the previous ledger until the archive of a new one can be restored.
    async fn keep_root(&mut self, settings: &Arc<StoreSettings>) -> Result<(), Failure> {
        let (server, dir) = (&self.server, ledger_dir(&self.server.home));
        let record = dir.record().map_err(Failure::of)?.filter(|it| it.service == Some(server.ledger.id()));
        let archived = record
            .and_then(|it| folder_of(&it).zip(ArchiveStatus::under(&dir, &it, &settings.policy).lag_ms));
        let Some((ledger, age_ms)) = archived else { return Ok(()) };
        let places = server.ledger.call(ListPlaces { except: Some(itself(server).await?.id) }).await?;
        let root = Root { key: server.key.clone(), ledger, places };
        let is_stored = self.root.as_ref().is_some_and(|(store, encoded, since)| {
            store == settings && *encoded == root.encoded() && since.elapsed() < VISIT_EVERY
        });
        if !is_stored {
            root.write(settings)?;
            self.root = Some((settings.clone(), root.encoded(), Instant::now()));
        } else if !self.has_folder {
            server.ledger.call(NoteBackup { age_ms }).await?;
        }
        Ok(())
    }

    /// Takes the archive that has been due longest, so one that fails blocks no other.
    async fn visit_one(&mut self, settings: &StoreSettings) -> Result<(), Failure> {
        let (idle, now) = (self.server.ledger.call(ListIdleArchives).await?, Instant::now());
        let key = |archive: &IdleArchive| (archive.id, archive.has_expired);
        self.visits =
            idle.iter().map(|it| (key(it), self.visits.get(&key(it)).copied().unwrap_or(now))).collect();
        let due = |archive: &&IdleArchive| self.visits[&key(archive)];
        let Some(archive) = idle.iter().filter(|it| due(it) <= now).min_by_key(due) else { return Ok(()) };
        self.visits.insert(key(archive), now + RETRY_AFTER);
        let left = prune(settings, archive).map_err(Failure::of)?;
        self.server.ledger.call(PruneArchive(archive.id, left)).await?;
        self.visits.insert(key(archive), now + VISIT_EVERY);
        Ok(())
    }
}

/// Returns the spans that are left, unless all is deleted.
fn prune(settings: &StoreSettings, idle: &IdleArchive) -> Result<Option<Vec<Span>>, Error> {
    if idle.has_expired {
        settings.store(&idle.folder)?.erase()?;
        info!(folder = idle.folder, "an ended archive is deleted");
        return Ok(None);
    }
    let archive = match settings.open(&idle.folder) {
        Err(Error::NoArchive(_)) => return Ok(Some(Vec::new())),
        archive => archive?,
    };
    archive.expire(settings.policy.keep_for_ms, smr_node::clock())?;
    let spans = archive.timeline()?.spans();
    Ok(Some(spans.iter().map(|it| Span { from_ms: it.from.time.0, to_ms: it.to.time.0 }).collect()))
}
