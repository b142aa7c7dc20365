//! The order with which the current members began, in the directory of a replica. With it, a replica finds
//! the others although the genesis names earlier members, and a new member joins.

use std::path::Path;

use smr_crypto::PublicKey;
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::{Genesis, Member, Reconfiguration};

use crate::dir::administrator;

const MEMBERS_FILE: &str = "members.bin";

const BYTES_MAX: usize = 128 << 10;

/// Writes the order for the replica in `dir`.
///
/// # Errors
/// An IO error.
pub fn write(dir: &Path, order: &Reconfiguration) -> Result<(), FileError> {
    files::write_atomically(&dir.join(MEMBERS_FILE), &smr_wire::encode(order), Secrecy::Public)
}

/// Reads the order. `None` if the genesis names the members.
///
/// # Errors
/// The file cannot be read, or contains something else.
pub fn read(dir: &Path, genesis: &Genesis) -> Result<Option<Box<Reconfiguration>>, FileError> {
    let path = dir.join(MEMBERS_FILE);
    let Some(bytes) = files::read(&path, BYTES_MAX)? else { return Ok(None) };
    let order: Reconfiguration =
        smr_wire::decode(&bytes, BYTES_MAX).map_err(|error| FileError::malformed(&path, &error))?;
    // An earlier key of the administrator may have signed it.
    let later = administrator::read(dir)?;
    let is_signed = |by: &PublicKey| order.verify(genesis.service(), by);
    if later.is_some() || is_signed(&genesis.administrator) {
        Ok(Some(Box::new(order)))
    } else {
        Err(FileError::malformed(&path, &"the administrator of this service did not sign it"))
    }
}

/// The members by this order, or by the genesis.
pub(crate) fn all<'a>(genesis: &'a Genesis, order: Option<&'a Reconfiguration>) -> &'a [Member] {
    order.map_or(&genesis.members, |order| &order.next.members)
}
