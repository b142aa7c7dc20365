//! Signs the grant for an import.

use smr_records::record::Record;
use smr_records::service::{ServiceDir, ServiceError};
use smr_replica::import::{GRANT_MS, Grant};
use smr_wire::ClientId;

/// It asks no replica.
///
/// # Errors
/// The service has not begun, or the key of its administrator is missing.
pub fn grant(
    service: &ServiceDir,
    record: &Record,
    client: ClientId,
    table: Option<String>,
) -> Result<Grant, ServiceError> {
    let (key, id) = service.signer(record)?;
    Ok(Grant::sign(&key, id, client, table, smr_node::clock().plus_ms(GRANT_MS)))
}
