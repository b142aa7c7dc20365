//! The keys of a source, as the store takes them.

use smr_etcd_store::{Entry, KEY_BYTES_MAX, Point};
use smr_proto::etcd::KeyValue;

/// The bytes at which a page of the source aims. etcd counts all later keys for each, so pages are large.
pub(super) const PAGE_BYTES: usize = 16 << 20;

/// A command has at most so many bytes, or else a single item.
const COMMAND_BYTES: usize = 128 << 10;

/// With its key, it fits into an upload.
const VALUE_BYTES_MAX: usize = (8 << 20) - 2 * KEY_BYTES_MAX;

pub(super) fn entry(change: KeyValue) -> Result<Entry, String> {
    let KeyValue { key, create_revision: created, mod_revision, version, value, lease } = change;
    let shown = key[..key.len().min(60)].escape_ascii();
    if key.len() > KEY_BYTES_MAX {
        return Err(format!("the key {shown}... has more than {KEY_BYTES_MAX} bytes"));
    }
    if value.len() > VALUE_BYTES_MAX {
        return Err(format!("the value of the key {shown} has more than {VALUE_BYTES_MAX} bytes"));
    }
    Ok(Entry { key, created, modified: Point::before(mod_revision), version, lease, value, parts: 0 })
}

/// One for each command.
pub(super) fn batches<T: borsh::BorshSerialize>(items: Vec<T>) -> Vec<Vec<T>> {
    let (mut batches, mut bytes) = (Vec::<Vec<T>>::new(), 0);
    for item in items {
        let own = smr_wire::encoded_len(&item);
        bytes += own;
        match batches.last_mut() {
            Some(batch) if bytes <= COMMAND_BYTES => batch.push(item),
            _ => {
                batches.push(vec![item]);
                bytes = own;
            }
        }
    }
    batches
}
