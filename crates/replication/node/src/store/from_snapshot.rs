//! Creates the store of a replica that begins with a known state, as a state transfer would leave it.

use std::path::Path;
use std::sync::Arc;

use smr_consensus::Written;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::PublicKey;
use smr_os::files::private_dir;
use smr_replica::{Dump, Genesis, Snapshot};
use smr_store::Store;
use smr_wire::ReplicaId;

use super::directory::{remove, replace};
use super::files::Files;
use super::keeper::State;
use super::recovery::{DiskError, Unnamed, begin};
use super::{STORE_DIR, adopt};

/// Creates the store of replica `me` in its directory `dir`, for this incarnation, with a `state` and later
/// `records`. Without a state, the log begins with the service.
pub(crate) fn create(
    dir: &Path,
    genesis: &Genesis,
    (me, incarnation): (ReplicaId, PublicKey),
    state: Option<(&CheckpointCertificate, Arc<Snapshot>)>,
    records: &[Written],
) -> Result<(), DiskError> {
    let mut begun = begin(dir, genesis, me, incarnation)?;
    if let Some((certificate, snapshot)) = state {
        keep(&begun.store, certificate, snapshot)?;
    }
    for written in records {
        begun.store.append(written.record.slot().unwrap_or_default().0, &smr_wire::encode(written))?;
    }
    begun.store.close()?;
    Ok(begun.unnamed.iter().try_for_each(Unnamed::name)?)
}

/// Gives a replica in memory a store. An earlier one stays until the new one is complete.
pub(crate) fn write_dump(
    dir: &Path,
    genesis: &Genesis,
    place: (ReplicaId, PublicKey),
    Dump { checkpoint, records }: &Dump,
) -> Result<(), DiskError> {
    let (draft, store) = (dir.join(super::DUMP_DIR), dir.join(STORE_DIR));
    let write = || {
        private_dir(&draft)?;
        let state = checkpoint.as_ref().map(|(certificate, snapshot)| (certificate, snapshot.clone()));
        create(&draft, genesis, place, state, records)?;
        replace(&draft.join(STORE_DIR), &store)?;
        // On another file system it is a copy, but lacks no record.
        Ok(adopt(dir)?)
    };
    remove(&draft)?;
    let written = write();
    remove(&draft)?;
    written
}

/// Writes a state into a store that nothing else writes to.
pub(crate) fn keep(
    store: &Store<Files>,
    certificate: &CheckpointCertificate,
    snapshot: Arc<Snapshot>,
) -> Result<(), DiskError> {
    let mut states = store.checkpoint_writer(Files::clone(store.disk()));
    let state = State::new(certificate, snapshot, Arc::default());
    states.keep(certificate.checkpoint.slot.0, &state.image.header(certificate), &state)?;
    Ok(())
}
