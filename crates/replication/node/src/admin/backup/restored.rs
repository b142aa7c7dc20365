//! Creates the directories of replicas that continue a service from a backup.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_os::files::{self, FileError, Secrecy};
use smr_replica::restore::certified;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_state::Chunk;
use smr_wire::ReplicaId;

use crate::dir::administrator;
use crate::dir::identity::{Identity, IdentityError, write_seeds};
use crate::dir::members;
use crate::dir::{GENESIS_FILE, RAN_FILE};
use crate::store::from_snapshot::create;
use crate::store::recovery::DiskError;

/// A certified state with which replicas continue.
#[derive(Debug)]
pub struct Restored {
    pub genesis: Genesis,
    pub certificate: CheckpointCertificate,
    pub snapshot: Arc<Snapshot>,
    pub system: SystemState,
}

impl Restored {
    /// Certifies a state that the administrator has computed. `members` are at least n-f of its members.
    #[must_use]
    pub fn certify(
        genesis: &Genesis,
        system: SystemState,
        application: &[Chunk],
        members: &BTreeMap<ReplicaId, Identity>,
    ) -> Restored {
        let keys = members.iter().map(|(replica, identity)| (*replica, &**identity.identity()));
        let (certificate, snapshot) = certified(&system, application, genesis, keys);
        Restored { genesis: genesis.clone(), certificate, snapshot: Arc::new(snapshot), system }
    }

    /// Creates the directory of a replica with its keys, and with a store that begins with this state.
    ///
    /// # Errors
    /// The seeds are not those of the replica, or an IO error.
    pub fn create_replica(&self, dir: &Path, me: ReplicaId, seeds: &[u8]) -> Result<(), RestoreError> {
        self.continue_replica(dir, me, &write_seeds(dir, seeds)?)
    }

    /// Gives a directory that has the keys of a replica a store that begins with this state.
    ///
    /// # Errors
    /// The keys are not those of the replica, or an IO error.
    pub fn continue_replica(
        &self,
        dir: &Path,
        me: ReplicaId,
        identity: &Identity,
    ) -> Result<(), RestoreError> {
        let member = self.system.configurations.current().members.get(&me);
        let member = member.filter(|member| member.identity == identity.identity().public());
        let member = member.ok_or(RestoreError::OtherKeys { replica: me })?;
        let place = (me, member.incarnation);
        create(dir, &self.genesis, place, Some((&self.certificate, self.snapshot.clone())), &[])?;
        let present = self.system.configurations.current();
        self.system.resharing.begun(present).map_or(Ok(()), |order| members::write(dir, order))?;
        administrator::write_later(dir, &self.genesis, &present.administrator)?;
        files::write_atomically(&dir.join(RAN_FILE), b"", Secrecy::Public)?;
        files::write_atomically(&dir.join(GENESIS_FILE), self.genesis.bytes(), Secrecy::Public)?;
        Ok(())
    }
}

/// Why a replica cannot continue from a backup.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("the backup has other keys for replica {replica} than the service knows")]
    OtherKeys { replica: ReplicaId },
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Disk(#[from] DiskError),
}
