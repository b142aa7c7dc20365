//! Writes the rows of one certified state as JSON Lines, CSV or SQL.

use std::io::Write;

use serde::Serialize;
use smr_plan::ServiceName;
use smr_rows::state::Progress;
use smr_rows::write::{Request, Written, write};
use smr_wire::Slot;

use super::certified::{Certified, read_service};
pub use super::certified::{IndexedBackup, ReadError, encoding};
use smr_machines::Provider;
use smr_records::record::Record;
use smr_records::service::ServiceDir;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Exported {
    pub name: ServiceName,
    /// The last slot that the state includes.
    pub slot: Slot,
    /// The agreed time of that slot.
    pub time_ms: u64,
    /// Of the checkpoint, in hex.
    pub digest: String,
    pub rows: u64,
    pub bytes: u64,
    #[serde(skip)]
    pub warnings: Vec<String>,
}

/// Exports a state with every command that was acknowledged before this call. `on_pages` gets the number of
/// pages so far, and of all.
///
/// # Errors
/// [`ReadError`]. `to` may have some of the rows.
pub async fn export(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    request: Request,
    mut to: impl Write + Send + 'static,
    on_pages: impl FnMut(u64, u64),
) -> Result<Exported, ReadError> {
    read_service(service, record, provider, on_pages, move |state| export_state(state, &request, &mut to))
        .await
}

/// As [`export`], for the state in a backup.
///
/// # Errors
/// The same.
pub fn export_backup(
    backup: &mut IndexedBackup,
    request: &Request,
    to: &mut dyn Write,
    on_pages: impl Fn(u64, u64),
) -> Result<Exported, ReadError> {
    export_state(Certified::of_backup(backup, &|Progress { done, of }| on_pages(done, of))?, request, to)
}

fn export_state(
    certified: Certified<'_>,
    request: &Request,
    to: &mut dyn Write,
) -> Result<Exported, ReadError> {
    let Certified { name, encoding, checkpoint, system, mut state } = certified;
    let Written { rows, bytes, warnings } = write(&mut state, encoding, request, to)?;
    let digest = hex::encode(checkpoint.digest.0);
    Ok(Exported { name, slot: system.slot, time_ms: system.time.0, digest, rows, bytes, warnings })
}
