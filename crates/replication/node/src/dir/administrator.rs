//! The current key of the administrator, in the directory of a replica, unless it is that of the genesis. A
//! replica without a state obeys this key.

use std::path::Path;

use smr_crypto::PublicKey;
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::Genesis;

const FILE: &str = "administrator.json";

const BYTES_MAX: usize = 1 << 10;

/// Writes the key for the replica in `dir`.
///
/// # Errors
/// An IO error.
pub fn write(dir: &Path, key: &PublicKey) -> Result<(), FileError> {
    let json = serde_json::to_vec(key).expect("a key is text");
    files::write_atomically(&dir.join(FILE), &json, Secrecy::Public)
}

/// Writes the key, unless the genesis names it.
///
/// # Errors
/// An IO error.
pub fn write_later(dir: &Path, genesis: &Genesis, key: &PublicKey) -> Result<(), FileError> {
    if *key == genesis.administrator { Ok(()) } else { write(dir, key) }
}

/// Reads the key. `None` if the genesis names it.
///
/// # Errors
/// The file cannot be read, or contains something else.
pub fn read(dir: &Path) -> Result<Option<PublicKey>, FileError> {
    files::read_json(&dir.join(FILE), BYTES_MAX)
}
