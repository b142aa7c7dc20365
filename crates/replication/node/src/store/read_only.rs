//! Reads the newest state of a replica that may run meanwhile, and changes nothing.

use std::path::Path;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_replica::Snapshot;
use smr_replica::snapshot::NoState;
use smr_store::{StoreError, checkpoints};

use super::files::Files;
use super::recovery::DiskError;
use super::{STORE_DIR, loading};

/// The replica deletes a checkpoint after it has written the next ones. So a later attempt finds one of
/// those.
const ATTEMPTS: usize = 3;

/// The newest state on the disk of the replica in `dir`, in its stored format. `None` if it has none yet.
///
/// # Errors
/// The store cannot be read, or this program does not know the form of its header.
pub(crate) fn read_newest_state(dir: &Path) -> Result<Option<(CheckpointCertificate, Snapshot)>, DiskError> {
    let dir = dir.join(STORE_DIR);
    let files = Files::beside_its_user(&dir)?;
    let mut attempt = 1;
    loop {
        match read(&files, &dir) {
            Err(DiskError::Store(_) | DiskError::Open(_)) if attempt < ATTEMPTS => attempt += 1,
            read => return read,
        }
    }
}

fn read(files: &Files, dir: &Path) -> Result<Option<(CheckpointCertificate, Snapshot)>, DiskError> {
    let mut damaged = None;
    let intact = checkpoints(files.clone())?.into_iter().find_map(|found| {
        let chunks = loading::read_all(files, &found).map_err(|damage| damaged = Some(damage)).ok()?;
        Some((found.header, chunks))
    });
    let Some((header, chunks)) = intact else {
        return damaged.map_or(Ok(None), |damage| Err(StoreError::Damaged(damage).into()));
    };
    match Snapshot::of_kept(&header, &chunks) {
        Ok(state) => Ok(Some(state)),
        Err(NoState::Foreign(error)) => Err(DiskError::Foreign { dir: dir.to_owned(), error }),
        Err(NoState::Changed) => Err(DiskError::States(dir.to_owned())),
    }
}
