//! The size of the batches in which a migration converts entries.

use crate::row::Row;
use crate::stripes::DIFFERS;

/// Most entries of a batch. All replicas must have the same value.
pub const BATCH_ENTRIES_MAX: usize = 256;

/// A batch ends with the entry that reaches this many bytes. All replicas must have the same value.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// The first readable ones of `rows` that fit into a batch. It consumes no further one.
pub(super) fn up_to_a_batch(rows: impl Iterator<Item = Row>) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    for row in rows.filter(|row| row.value() != DIFFERS).take(BATCH_ENTRIES_MAX) {
        let (key, value) = row.pair();
        batch.push((key.to_vec(), value.to_vec()));
        bytes += key.len() + value.len();
        if bytes >= BATCH_BYTES_MAX {
            break;
        }
    }
    batch
}
