//! Writes the archive of a running service. Replicas never see the store, and never wait for it.
//!
//! ```text
//!   tail of each replica --> confirmation --> planner --> jobs, each in a thread --> store
//!        (`replicas`)           (pure)        (pure)      log, programs, bases, retention, check
//! ```
//!
//! `session` is the loop around them. It may be killed at any time: replicas keep a slot until it is stored,
//! and the next archiver learns the rest from the archive.

mod backlog;
mod confirmation;
mod jobs;
mod planner;
mod replicas;
mod session;
pub(crate) mod stored;
mod target;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use smr_machines::Places;
use smr_machines::process::is_seen;
use smr_os::files::FileError;
use smr_plan::ArchivePolicy;
use smr_records::lock::Chore;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_wire::Slot;
use tokio::runtime::Runtime;

use super::backup::BackupError;

pub use target::{Target, check, check_service, remember_variables};

/// How long the process continues without a supervisor.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between two looks for a service to archive.
const POLL: Duration = Duration::from_millis(250);

/// Archives a service in threads of this process, until it is dropped. It idles while the service is stopped
/// or absent.
pub struct Archiver {
    _alive: Arc<()>,
}

impl Archiver {
    /// No other task may use `places`, because their connections belong to the runtime of the archiver.
    ///
    /// # Errors
    /// The system starts no thread.
    pub fn start(service: ServiceDir, policy: ArchivePolicy, places: Arc<Places>) -> io::Result<Archiver> {
        let (context, alive) = (Context::new(service, policy, places)?, Arc::new(()));
        let owner = Arc::downgrade(&alive);
        let run = move || context.run(&mut |_| owner.strong_count() > 0);
        std::thread::Builder::new().name("archiver".to_owned()).spawn(run)?;
        Ok(Archiver { _alive: alive })
    }
}

/// Archives as the description says. Returns when that changes, or when the service has stopped. It also
/// gives way to the archiver of a new supervisor, whose program and variables may differ.
///
/// # Errors
/// The system gives no runtime.
pub fn run_supervised(service: ServiceDir, first: &Record, places: Places) -> io::Result<()> {
    let Some(policy) = first.blueprint.archive() else { return Ok(()) };
    let mut supervised = Instant::now();
    Context::new(service, policy.clone(), Arc::new(places))?.run(&mut |record| {
        let Some(record) = record.filter(|it| it.blueprint.archive() == Some(policy)) else { return false };
        if record.watcher.as_ref().is_some_and(is_seen) {
            supervised = Instant::now();
            return record.watcher == first.watcher;
        }
        supervised.elapsed() < ORPHAN_TIMEOUT
    });
    Ok(())
}

/// Whether the archiver continues. It gets the record if the service runs.
type IsWanted<'a> = &'a mut dyn FnMut(Option<&Record>) -> bool;

/// What the loop and its jobs share.
struct Context {
    service: ServiceDir,
    policy: ArchivePolicy,
    places: Arc<Places>,
    runtime: Runtime,
}

impl Context {
    fn new(service: ServiceDir, policy: ArchivePolicy, places: Arc<Places>) -> io::Result<Arc<Context>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        Ok(Arc::new(Context { service, policy, places, runtime }))
    }

    fn run(self: &Arc<Context>, is_wanted: IsWanted<'_>) {
        self.runtime.block_on(async {
            while let record = self.running()
                && is_wanted(record.as_ref())
            {
                if let Some(record) = record
                    && let Ok(Some(_lock)) = self.service.try_lock_for(Chore::Archive)
                {
                    session::run(self, record, is_wanted).await;
                }
                tokio::time::sleep(POLL).await;
            }
        });
    }

    /// The record, if the service runs. Commands report one that cannot be read.
    fn running(&self) -> Option<Record> {
        self.service.record().ok()?.filter(|record| !record.stopped && record.descriptor.is_some())
    }
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ArchiverError {
    #[error("to: {0}")]
    Location(#[from] smr_archive::BadLocation),
    #[error("passphrase_file: {0}")]
    Passphrase(String),
    #[error("the certified state cannot be read: {0}")]
    Unreadable(String),
    #[error(
        "the service is in slot {service} and its archive in slot {archive}, so the service was set back, or \
         runs twice; name another `to` in [backups]"
    )]
    Behind { service: Slot, archive: Slot },
    #[error("the archiver was stopped")]
    Stopped,
    #[error(transparent)]
    Store(#[from] smr_archive::Error),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    File(#[from] FileError),
}
