//! The size of the batches in which a migration converts entries.

use crate::stripes::DIFFERS;

/// Most entries of a batch. All replicas must have the same value.
pub const BATCH_ENTRIES_MAX: usize = 256;

/// A batch ends with the entry that reaches this many bytes. All replicas must have the same value.
pub const BATCH_BYTES_MAX: usize = 1 << 20;

/// The first readable ones of `entries` that fit into a batch. It consumes no further one.
pub(super) fn up_to_a_batch<'a>(
    entries: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    for (key, value) in entries.filter(|(_, value)| *value != DIFFERS).take(BATCH_ENTRIES_MAX) {
        batch.push((key.to_vec(), value.to_vec()));
        bytes += key.len() + value.len();
        if bytes >= BATCH_BYTES_MAX {
            break;
        }
    }
    batch
}
