//! The provider's store. The ledger has its settings, sealed. No record has them, because records reach
//! agents and the backups of customers.
//!
//! ```text
//!   TO/offer              the key of the offer, and the way to its ledger (see `root`)
//!   TO/ledger-ID          ordinary archives, which the controllers write
//!   TO/service-NUMBER-ID
//! ```

pub(crate) mod root;

use std::path::PathBuf;
use std::sync::Arc;

use smr_archive::Location;
use smr_offer_state::commands::{FindArchive, GetArchiveStore, Load, SetArchiveStore};
use smr_offer_state::{ArchiveStore, Name, Reason, Refusal, Spec, StoredArchive};
use smr_os::files;
use smr_records::record::Record;

use crate::files::Files;
use crate::server::{Failure, Server};
use crate::store_settings::StoreSettings;
use crate::sweep::is_ledger_current;

/// Below the directory of a server: the passphrase and the credentials, as the archivers read them.
const SECRETS_DIR: &str = "archive-secrets";

/// The change that the start of a server makes.
#[derive(Clone)]
pub enum Archiving {
    To(Box<StoreSettings>),
    Off,
}

/// An archive of a customer, with the last known facts of its service.
pub(crate) struct Origin {
    pub(crate) archive: StoredArchive,
    pub(crate) spec: Spec,
    pub(crate) files: Files,
}

impl Archiving {
    pub(crate) fn settings(&self) -> Option<&StoreSettings> {
        match self {
            Archiving::To(settings) => Some(settings),
            Archiving::Off => None,
        }
    }

    pub(crate) async fn apply(&self, server: &Server) -> Result<(), Failure> {
        let store = self
            .settings()
            .map(|it| ArchiveStore { settings: server.key.seal(it), keep_ms: it.policy.keep_for_ms });
        server.ledger.act(Name::provider(), SetArchiveStore(store)).await?;
        refresh(server).await.map(drop)
    }
}

impl Origin {
    pub(crate) async fn find(server: &Server, customer: Name, id: u64) -> Result<Origin, Refusal> {
        let mut archive = server.ledger.call(FindArchive { customer, id }).await?;
        let facts = match server.ledger.call(Load { service: archive.service }).await? {
            Some(service) if service.is_ledger() => {
                return Err(Reason::Conflict.because("only `smrcloud serve --restore` restores the ledger"));
            }
            Some(service) => service.stored.map(|stored| (service.spec, stored.files)),
            None => archive.remains.take(),
        };
        let erased = || Reason::Conflict.because(format!("{} was erased just now; try again", archive.name));
        let (spec, files) = facts.ok_or_else(erased)?;
        Ok(Origin { archive, spec, files: server.key.open(&files)? })
    }
}

/// Brings the settings from the ledger to this server, and returns them.
pub(crate) async fn refresh(server: &Server) -> Result<Option<Arc<StoreSettings>>, Failure> {
    if !is_ledger_current(server).await? {
        return Ok(None);
    }
    let (dir, stored) = (server.home.path().join(SECRETS_DIR), server.ledger.call(GetArchiveStore).await?);
    let settings = stored.map(|it| server.key.open::<StoreSettings>(&it.settings)).transpose()?;
    let settings = settings.map(|it| Arc::new(it.with_files_in(&dir)));
    let mut known = server.store.lock().expect("no holder panics");
    match &settings {
        None => drop(std::fs::remove_dir_all(dir)),
        Some(_) if *known == settings => {}
        Some(news) => files::private_dir(&dir).and_then(|()| news.write_files()).map_err(Failure::of)?,
    }
    known.clone_from(&settings);
    Ok(settings)
}

/// The name of a service's archive in any store. `None` until the service has its key.
pub(crate) fn folder_of(record: &Record) -> Option<String> {
    let (name, id) = (record.blueprint.name.as_str(), record.descriptor.as_ref()?.service);
    Some(Location::from(PathBuf::new()).of_service(name, id).to_string())
}
