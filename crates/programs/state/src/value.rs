//! Values of a table as bytes, and their limits.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::differing::readable;
use crate::stripes::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::tree::Tree;
use crate::writes::note;

/// A type that containers can store. Equal values must have equal encodings. A write of a value
/// without an encoding, such as NaN, ends the command with a fault.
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

/// Ends the command with a fault if the value cannot be stored. `None` if the write is dropped instead:
/// during a panic, since dropping a guard must not panic again.
pub(super) fn encode<V: Value>(table: &str, value: &V) -> Option<Vec<u8>> {
    match borsh::to_vec(value) {
        Ok(bytes) if fits(&bytes) => Some(bytes),
        _ if smr_scheduler::executor::is_panicking() => None,
        Ok(_) => panic!("{TOO_LONG}"),
        Err(error) => panic!("a value for `{table}` cannot be encoded: {error}"),
    }
}

/// Writes the value of a guard back. An unchanged value writes nothing. After a value that [`encode`]
/// refuses, the entry stays unchanged.
pub(super) fn write_back<V: Value>(table: &Arc<str>, tree: &mut Tree, key: &[u8], value: Option<&V>) {
    match value.map(|value| encode(table, value)) {
        Some(Some(value)) => {
            tree.set(key, &value);
            note(table, key, Some(value));
        }
        Some(None) => {}
        None => {
            if tree.get(key).is_some() {
                tree.remove(key);
            }
            note(table, key, None);
        }
    }
}
