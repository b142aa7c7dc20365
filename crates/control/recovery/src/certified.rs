//! One certified state, of a running service or in a backup, of which a reader fetches only what it needs.
//! `inspect`, `export` and `timers` are such readers.

mod converted;
mod live;

use smr_consensus::checkpoint::Checkpoint;
use smr_plan::{Application, ServiceName};
use smr_replica::snapshot;
use smr_replica::system::SystemState;
use smr_rows::Encoding;
use smr_rows::state::{Chunks, Progress, Sections, State, StateError};
use smr_rows::write::WriteError;

use crate::sections::Origin;

pub(super) use self::live::read_service;
use super::backup::BackupError;
pub use super::backup::file::indexed::IndexedBackup;
use crate::sections::Converted;
use smr_records::service::ServiceError;

pub(super) struct Certified<'a> {
    pub(super) name: ServiceName,
    pub(super) encoding: Encoding,
    pub(super) checkpoint: Checkpoint,
    /// Without sessions, idempotency keys and logins.
    pub(super) system: SystemState,
    pub(super) state: State<'a>,
}

impl<'a> Certified<'a> {
    pub(super) fn of_backup(
        backup: &'a mut IndexedBackup,
        on_progress: &'a dyn Fn(Progress),
    ) -> Result<Certified<'a>, ReadError> {
        Certified::open(&backup.origin, &mut *backup.pieces, &mut backup.converted, on_progress)
    }

    fn open(
        origin: &Origin,
        sections: &'a mut dyn Sections,
        converted: &'a mut Option<Converted>,
        on_progress: &'a dyn Fn(Progress),
    ) -> Result<Certified<'a>, ReadError> {
        if converted.is_none() {
            *converted = Converted::of(sections, &origin.genesis)?;
        }
        let sections = converted.as_mut().map_or(sections, |converted| converted as &mut dyn Sections);
        let mut chunks = Chunks::new(sections, on_progress);
        let system = SystemState::read(&chunks.value()?).map_err(|why| ReadError::System(why.to_string()))?;
        (0..snapshot::LISTS).try_for_each(|_| chunks.skip_list())?;
        Ok(Certified {
            name: origin.blueprint.name.clone(),
            encoding: encoding(&origin.blueprint.application),
            checkpoint: origin.checkpoint,
            system,
            state: State::open(chunks)?,
        })
    }
}

pub fn encoding(application: &Application) -> Encoding {
    match application {
        Application::Builtin(name) if name == "kv" => Encoding::Plain,
        Application::Builtin(name) if name == "bank" => Encoding::Numbers,
        Application::Builtin(_) | Application::Program(_) => Encoding::Rust,
        Application::Command(_) | Application::Image(_) => Encoding::Hosted,
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error(
        "only {answer} of {of} replicas answer, and a verified state needs {needed}: `smrcloud status` says why, and \
         `smrcloud up` starts a stopped service"
    )]
    TooFew { answer: usize, of: usize, needed: usize },
    #[error("this program cannot read the certified state: {0}")]
    System(String),
    /// The values do not fit the index, in words.
    #[error("{0}")]
    Selection(String),
    #[error(transparent)]
    State(#[from] StateError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Source(BackupError),
    #[error(transparent)]
    Service(#[from] ServiceError),
}

impl From<BackupError> for ReadError {
    fn from(error: BackupError) -> ReadError {
        match error {
            BackupError::TooFew { answer, of, needed } => ReadError::TooFew { answer, of, needed },
            other => ReadError::Source(other),
        }
    }
}
