//! TPM evidence for the trusted cores of all members. The deployment writes it beside the genesis, and each
//! replica checks all of it before it starts. The genesis contains the keys of the cores, so the source of
//! the file need not be trusted.

use std::path::{Path, PathBuf};

use smr_crypto::PublicKey;
use smr_crypto::boot::Evidence;
use smr_os::files::{self, FileError};
use smr_replica::Genesis;
use smr_wire::ReplicaId;

use super::tpm::statement;

/// The deployment writes this file: TPM evidence for each member's core, ordered by member.
pub const BOOTS_FILE: &str = "boots.json";

const BOOTS_BYTES_MAX: usize = 64 << 10;

/// Reads the evidence in `dir`, and checks that a TPM certified the core of each member.
///
/// # Errors
/// The evidence is missing, or does not fit a member.
pub fn check(dir: &Path, genesis: &Genesis) -> Result<Vec<Evidence>, BadBoots> {
    let path = dir.join(BOOTS_FILE);
    let boots: Option<Vec<Evidence>> = files::read_json(&path, BOOTS_BYTES_MAX)?;
    let boots = boots.ok_or_else(|| BadBoots::None { path: path.clone() })?;
    let (found, members) = (boots.len(), genesis.members.len());
    if found != members {
        return Err(BadBoots::Count { path, found, members });
    }
    for (place, (member, boot)) in genesis.members.iter().zip(&boots).enumerate() {
        if !certifies(boot, &member.identity, &member.incarnation) {
            return Err(BadBoots::Forged { replica: ReplicaId::at(place) });
        }
    }
    Ok(boots)
}

/// Whether the evidence is for this core of this replica.
#[must_use]
pub fn certifies(boot: &Evidence, replica: &PublicKey, core: &PublicKey) -> bool {
    boot.certifies(&statement(replica, core))
}

/// Why the evidence is rejected.
#[derive(Debug, thiserror::Error)]
pub enum BadBoots {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path} with the TPM evidence of all members is missing: run `smrcloud up` again")]
    None { path: PathBuf },
    /// The number of entries differs from the number of members.
    #[error(
        "{path} has TPM evidence for {found} members, but the service has {members}: run `smrcloud up` again"
    )]
    Count { path: PathBuf, found: usize, members: usize },
    /// The evidence is not for the core of this replica.
    #[error("no TPM has certified the trusted core that the genesis names for {replica}: check its machine")]
    Forged { replica: ReplicaId },
}

#[cfg(test)]
mod tests;
