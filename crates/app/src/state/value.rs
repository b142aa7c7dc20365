//! Values of a table as bytes, and their limits.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use super::differing::readable;
use super::stripes::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use super::tree::Tree;
use crate::writes::note;

/// A type that containers can store. Equal values must have equal encodings.
pub trait Value: BorshSerialize + BorshDeserialize + Send + Sync + 'static {}

impl<T: BorshSerialize + BorshDeserialize + Send + Sync + 'static> Value for T {}

pub(super) fn decode<V: Value>(bytes: &[u8]) -> V {
    borsh::from_slice(readable(bytes)).expect("what a table holds was encoded from its types, or checked")
}

/// Panics if a key is too long. This check must precede the lock, because dropping a guard must not fail.
pub(super) fn writable(key: &[u8]) -> &[u8] {
    let bytes = key.len();
    assert!(bytes <= KEY_BYTES_MAX, "a key has {bytes} bytes, but at most {KEY_BYTES_MAX} are allowed");
    key
}

pub(super) fn fits(value: &[u8]) -> bool {
    value.len() <= VALUE_BYTES_MAX
}

pub(super) const TOO_LONG: &str = "a value has more than VALUE_BYTES_MAX = 1 MiB bytes";

/// Writes the value of a guard back. An unchanged value writes nothing. A value that is too long ends the
/// command with a fault, and the entry stays unchanged.
pub(super) fn write_back<V: Value>(table: &Arc<str>, tree: &mut Tree, key: &[u8], value: Option<&V>) {
    match value.map(borsh::to_vec) {
        // Dropping a guard during a panic must not panic again.
        Some(Ok(value)) if !fits(&value) => assert!(smr_uds::executor::is_panicking(), "{TOO_LONG}"),
        Some(Ok(value)) => {
            tree.set(key, &value);
            note(table, key, Some(value));
        }
        Some(Err(_)) => {}
        None => {
            if tree.get(key).is_some() {
                tree.remove(key);
            }
            note(table, key, None);
        }
    }
}
