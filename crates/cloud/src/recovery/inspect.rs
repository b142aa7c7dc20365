//! Reads containers, entries, timers and waiting commands from a certified state.
//!
//! The state of a running service arrives as for a [backup](super::backup), and is verified in the same way.
//! Its pages are dropped when they have been read.

mod inspection;
mod shown;

use smr_app::host::HostState;
use smr_app::state::Section;
use smr_replica::message::Offer;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};

use self::inspection::{Admitted, Reader};
pub use self::inspection::{
    Container, Direction, Entry, Inspection, Listing, PendingTimer, Query, Selection, Subject, WaitingCommand,
};
pub use self::shown::Shown;
use super::backup::BackupError;
use super::backup::file::Backup;
use super::backup::source::Sources;
use crate::inventory::collection::check_current;
use crate::provider::Provider;
use crate::state::record::Record;
use crate::state::service::{ServiceDir, ServiceError};

/// Answers `query` from a state that has every command which was acknowledged before this call. `on_section`
/// gets the number of sections so far, and of all.
///
/// # Errors
/// [`InspectError`].
pub async fn inspect(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    query: &Query,
    mut on_section: impl FnMut(u32, u32),
) -> Result<Inspection, InspectError> {
    let (mut sources, genesis, offer) = certified(service, record, provider).await?;
    let mut arriving = Arriving::new(&genesis, record, query);
    sources
        .copy(&offer, |section, number| {
            on_section(number, offer.count);
            arriving.take(section);
            Ok::<(), BackupError>(())
        })
        .await?;
    arriving.finish()
}

/// The beginning of such a state. The transfer ends soon after it, however large the tables are.
pub(super) async fn host_state(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<(SystemState, HostState), InspectError> {
    let (mut sources, genesis, offer) = certified(service, record, provider).await?;
    let read = |first: &[Section]| {
        let (system, chunks) = Snapshot::of_sections(first.to_vec()).read(&genesis).map_err(unreadable)?;
        Ok((system, HostState::read(&chunks).map_err(unreadable)?.0))
    };
    let mut first = Vec::new();
    let found = sources
        .find_map(&offer, |section, number| {
            first.push(section.clone());
            number.is_power_of_two().then(|| read(&first).ok())?
        })
        .await?;
    found.map_or_else(|| read(&first), Ok)
}

async fn certified(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
) -> Result<(Sources, Genesis, Offer), InspectError> {
    let id = record.service.ok_or_else(|| ServiceError::NotBegun { name: service.name().clone() })?;
    let voters = record.voters().filter(|_| record.change.is_none()).ok_or(BackupError::Changing)?;
    let signer = service.signer(record)?;
    check_current(service, record, provider).await?;
    let mut sources = Sources::open(service, record, record.blueprint.faults.into()).await?;
    let genesis = sources.genesis(id).await?;
    let offer = sources.agree(&signer, &genesis, &voters).await?;
    Ok((sources, genesis, offer))
}

/// Answers `query` from the state in a backup.
///
/// # Errors
/// [`InspectError`].
pub fn inspect_backup(backup: &Backup, query: &Query) -> Result<Inspection, InspectError> {
    let (host, application) = HostState::read(&backup.application).map_err(unreadable)?;
    Reader::new(&backup.record().blueprint, &Admitted::of(&backup.system), query, &host, application).finish()
}

/// The sections of a state, while they arrive. The first ones are kept until they have all that precedes the
/// application's pages. Only the readers of those parts know their lengths, so they try whenever the bytes
/// have doubled.
struct Arriving<'a> {
    genesis: &'a Genesis,
    record: &'a Record,
    query: &'a Query,
    first: Vec<Section>,
    bytes: u64,
    tried_bytes: u64,
    reader: Option<Reader<'a>>,
}

impl<'a> Arriving<'a> {
    fn new(genesis: &'a Genesis, record: &'a Record, query: &'a Query) -> Arriving<'a> {
        Arriving { genesis, record, query, first: Vec::new(), bytes: 0, tried_bytes: 0, reader: None }
    }

    fn take(&mut self, section: &Section) {
        if let Some(reader) = &mut self.reader {
            return reader.read(section.chunks());
        }
        self.first.push(section.clone());
        self.bytes += section.bytes();
        if self.bytes >= 2 * self.tried_bytes {
            self.tried_bytes = self.bytes;
            self.reader = self.begin().ok().filter(Reader::has_containers);
            if self.reader.is_some() {
                self.first = Vec::new();
            }
        }
    }

    fn begin(&self) -> Result<Reader<'a>, InspectError> {
        let snapshot = Snapshot::of_sections(self.first.clone());
        let (system, chunks) = snapshot.read(self.genesis).map_err(unreadable)?;
        let (host, application) = HostState::read(&chunks).map_err(unreadable)?;
        Ok(Reader::new(&self.record.blueprint, &Admitted::of(&system), self.query, &host, application))
    }

    fn finish(mut self) -> Result<Inspection, InspectError> {
        self.reader.take().map_or_else(|| self.begin(), Ok)?.finish()
    }
}

fn unreadable(why: impl std::fmt::Display) -> InspectError {
    InspectError::Unreadable(why.to_string())
}

#[derive(Debug, thiserror::Error)]
pub enum InspectError {
    #[error(
        "only {answer} of {of} replicas answer, and a verified state needs {needed}: `smrcloud status` says why, and \
         `smrcloud up` starts a stopped service"
    )]
    TooFew { answer: usize, of: usize, needed: usize },
    #[error("this program cannot read the certified state: {0}")]
    Unreadable(String),
    #[error("the state has no container {name:?}; it has {known:?}")]
    NoContainer { name: String, known: Vec<String> },
    #[error("the state has no containers, because the application writes its own snapshot")]
    OwnSnapshot,
    #[error(transparent)]
    Source(BackupError),
    #[error(transparent)]
    Service(#[from] ServiceError),
}

impl From<BackupError> for InspectError {
    fn from(error: BackupError) -> InspectError {
        match error {
            BackupError::TooFew { answer, of, needed } => InspectError::TooFew { answer, of, needed },
            other => InspectError::Source(other),
        }
    }
}
