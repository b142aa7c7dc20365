//! Reads containers, entries, timers and waiting commands from a certified state.

mod by_index;
mod inspection;
mod reader;
mod shown;

pub use self::inspection::{
    Container, Direction, Entry, Inspection, Listing, PendingTimer, Query, Selection, Subject, WaitingCommand,
};
use self::reader::{Admitted, Reader};
pub use self::shown::Shown;
use smr_machines::Provider;
use smr_records::record::Record;
use smr_records::service::ServiceDir;

use super::certified::{Certified, IndexedBackup, ReadError, read_service};

/// Answers `query` from a state that has every command which was acknowledged before this call. `on_pages`
/// gets the number of pages so far, and the most that it may read.
///
/// # Errors
/// [`ReadError`].
pub async fn inspect(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    query: &Query,
    on_pages: impl FnMut(u64, u64),
) -> Result<Inspection, ReadError> {
    let query = query.clone();
    read_service(service, record, provider, on_pages, move |state| answer(state, &query)).await
}

/// Answers `query` from the state in a backup.
///
/// # Errors
/// [`ReadError`].
pub fn inspect_backup(backup: &mut IndexedBackup, query: &Query) -> Result<Inspection, ReadError> {
    answer(Certified::of_backup(backup, &drop)?, query)
}

fn answer(
    Certified { name, encoding, system, state, .. }: Certified<'_>,
    query: &Query,
) -> Result<Inspection, ReadError> {
    Reader { state, encoding, query }.answer(name, &Admitted::of(&system))
}
