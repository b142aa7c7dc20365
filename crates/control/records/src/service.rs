//! The files of each service on this machine.
//!
//! ```text
//!   HOME/services/NAME/service.json     the record: blueprint, replicas, descriptor
//!                      admin.key        seed of the administrator's key, mode 0600
//!                      admin.key.next   the next one, until all obey it
//!                      owner.key        the client key of the owner, mode 0600
//!                      genesis.bin      the first configuration
//!                      members.bin      the last order for other members
//!                      behind.json      a later revision of the record, which another machine has made
//!                      descriptor.json  all that a client needs; may be given to anyone
//!                      backups.json     the ledger of scheduled backups
//!                      cores-0.json ..  the processor limit and the core-seconds of each container
//!                      observations.json  outages and recent work, if the service has promises
//!                      replicas/0..     a directory for each replica, which only the replica changes
//!                        interim/       that of a replica which stands in during a replacement
//!                      replaced/0..     those of replaced replicas, until the change of members has ended
//!   HOME/rescued/NAME/1..               what rescues have kept: the files before, the report
//!   HOME/prometheus/NAME.json           where Prometheus finds the metrics of the service
//!   HOME/locks/NAME                     locked while a command changes the service; removed with it
//! ```

use std::fs;
use std::io;
use std::iter;
use std::path::{Path, PathBuf};

use smr_crypto::{IdentityKey, PublicKey};
use smr_machines::{AdministratorKeys, ProviderError, Tenancy};
use smr_node::identity::{IdentityError, seed_file};
use smr_node::members;
use smr_node::serve::{GENESIS_BYTES_MAX, GENESIS_FILE};
use smr_os::files::{self, FileError, Secrecy};
use smr_pack::{PACKAGES_DIR, PROGRAMS_DIR};
use smr_plan::ServiceName;
use smr_replica::Genesis;
use smr_replica::Reconfiguration;
use smr_replica::genesis::MEMBERS_MAX;
use smr_transport::tls::ChannelKey;
use smr_wire::ServiceId;
use zeroize::Zeroizing;

use crate::engines::Engines;
use crate::record::Record;
use crate::revision::{Behind, Revision};
use crate::{mounts, privacy};

const LATER_FILE: &str = "behind.json";
const LATER_BYTES_MAX: usize = 1 << 16;

/// The directory with all services of a user.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Home(PathBuf);

impl Home {
    pub fn at(path: PathBuf) -> Home {
        Home(path)
    }

    /// `$SMRCLOUD_HOME`, else `$XDG_STATE_HOME/smrcloud`, else `~/.local/state/smrcloud`.
    ///
    /// # Errors
    /// [`ServiceError::NoHome`].
    pub fn from_env() -> Result<Home, ServiceError> {
        let named = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        // The XDG specification has relative paths ignored.
        let state = || named("XDG_STATE_HOME").filter(|path| path.is_absolute());
        let path = named("SMRCLOUD_HOME")
            .or_else(|| state().map(|state| state.join("smrcloud")))
            .or_else(|| named("HOME").map(|home| home.join(".local/state/smrcloud")))
            .ok_or(ServiceError::NoHome)?;
        std::path::absolute(&path).map(Home).map_err(|error| FileError::io(&path, error).into())
    }

    /// The directory may not exist yet.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Creates the directory, or checks the existing one.
    ///
    /// # Errors
    /// It belongs to another user, or other users may write to it.
    pub fn create(&self) -> Result<(), FileError> {
        if !self.0.exists() {
            return files::private_dir(&self.0);
        }
        privacy::check_home(&self.0).and_then(|()| files::check_root(&self.0))
    }

    /// The names of all services, sorted.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn services(&self) -> Result<Vec<ServiceName>, ServiceError> {
        let entries = entries(&self.0.join("services"))?;
        let named = |path: PathBuf| ServiceName::new(path.file_name()?.to_str()?).ok();
        let mut names: Vec<ServiceName> = entries.into_iter().filter_map(named).collect();
        names.sort_unstable();
        Ok(names)
    }

    /// The service may not exist yet.
    pub fn service(&self, name: &ServiceName) -> ServiceDir {
        ServiceDir { home: self.0.clone(), name: name.clone() }
    }
}

/// Makes a home the directory of an offer's server, also for a command that the provider types there.
pub const OFFER_KEY_FILE: &str = "offer.key";

impl AdministratorKeys for Home {
    fn current(&self, service: &ServiceName) -> Result<ChannelKey, ProviderError> {
        self.service(service)
            .administrator()
            .map_err(|error| ProviderError::NoKey { error: error.to_string() })
    }

    fn first(&self, service: &ServiceName) -> Option<PublicKey> {
        self.service(service).genesis().map(|genesis| genesis.administrator)
    }

    fn tenancy(&self) -> Tenancy {
        if self.path().join(OFFER_KEY_FILE).exists() { Tenancy::Shared } else { Tenancy::Single }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServiceDir {
    home: PathBuf,
    name: ServiceName,
}

impl ServiceDir {
    pub fn tenancy(&self) -> Tenancy {
        Home(self.home.clone()).tenancy()
    }

    pub fn name(&self) -> &ServiceName {
        &self.name
    }

    pub fn path(&self) -> PathBuf {
        self.home.join("services").join(self.name.as_str())
    }

    /// The directory of a replica, given by its index.
    pub fn replica(&self, index: usize) -> PathBuf {
        self.path().join("replicas").join(index.to_string())
    }

    pub fn descriptor(&self) -> PathBuf {
        self.path().join("descriptor.json")
    }

    /// The list of endpoints for Prometheus.
    pub fn targets(&self) -> PathBuf {
        self.home.join("prometheus").join(format!("{}.json", self.name))
    }

    pub(crate) fn locks(&self) -> PathBuf {
        self.home.join("locks")
    }

    /// Names this copy of the service's files.
    pub fn machine(&self) -> String {
        let host = fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        format!("{}:{}", host.trim(), self.home.display())
    }

    /// The directory of all services.
    pub fn home(&self) -> &Path {
        &self.home
    }

    /// Where the application is packed and tried, before the service keeps a copy.
    pub fn packing(&self) -> PathBuf {
        self.home.join("packing").join(self.name.as_str())
    }

    pub fn exists(&self) -> bool {
        self.path().exists()
    }

    /// Checks that no other user may write to the directories of this service. Its record names processes to
    /// end, programs to start and the key that verifies answers.
    pub(crate) fn check_writers(&self) -> Result<(), FileError> {
        privacy::check_home(&self.home)?;
        files::check_writers_or_sticky(&self.home.join("services"))?;
        files::check_writers(&self.path())?;
        files::check_writers(&self.path().join("replicas"))
    }

    /// Checks that root does not change a service of another user.
    ///
    /// # Errors
    /// It would.
    pub fn check_root(&self) -> Result<(), FileError> {
        let replicas = self.path().join("replicas");
        let dirs = fs::read_dir(&replicas).into_iter().flatten().flatten().map(|entry| entry.path());
        let places = [self.home.clone(), self.home.join("services"), self.path(), replicas];
        places.into_iter().chain(dirs).try_for_each(|path| files::check_root(&path))
    }

    /// Creates the directory, which only the user may enter.
    ///
    /// # Errors
    /// An IO error.
    pub fn create(&self) -> Result<(), ServiceError> {
        Ok(files::private_dir(&self.path().join("replicas"))?)
    }

    /// The administrator's key, which is created if the service is new.
    ///
    /// # Errors
    /// The administrator's key cannot be read or created.
    pub fn administrator(&self) -> Result<ChannelKey, ServiceError> {
        Ok(ChannelKey::from_seed(&*seed_file(&self.administrator_file()?)?))
    }

    /// The key that is part of the names of agents.
    ///
    /// # Errors
    /// The administrator's key cannot be read or created.
    pub fn first_administrator(&self) -> Result<PublicKey, ServiceError> {
        self.genesis().map_or_else(|| Ok(self.administrator()?.public()), |genesis| Ok(genesis.administrator))
    }

    /// # Errors
    /// The administrator's key cannot be read or created.
    pub fn administrator_seed(&self) -> Result<Zeroizing<[u8; 32]>, ServiceError> {
        Ok(seed_file(&self.administrator_file()?)?)
    }

    /// The public half of the administrator's key. Unlike the other calls, this never creates a key.
    pub(crate) fn stored_administrator(&self) -> Option<PublicKey> {
        let seed = Zeroizing::new(files::read_secret(&self.path().join("admin.key"), 32).ok()??);
        Some(IdentityKey::from_seed(seed[..].try_into().ok()?).public())
    }

    /// The key that the administrator is about to have. It is created at the first call.
    ///
    /// # Errors
    /// It cannot be read or created.
    pub fn next_administrator(&self) -> Result<Zeroizing<[u8; 32]>, ServiceError> {
        Ok(seed_file(&self.next_administrator_file())?)
    }

    /// The next key, if a change of the administrator's key has begun and not ended.
    ///
    /// # Errors
    /// An IO error.
    pub fn begun_administrator(&self) -> Result<Option<Zeroizing<[u8; 32]>>, ServiceError> {
        let path = self.next_administrator_file();
        let seed = files::read_secret(&path, 32)?.map(Zeroizing::new);
        let whole = |seed: Zeroizing<Vec<u8>>| <[u8; 32]>::try_from(&seed[..]).ok().map(Zeroizing::new);
        Ok(seed.and_then(whole))
    }

    /// The next key of the administrator becomes the present one.
    ///
    /// # Errors
    /// An IO error.
    pub fn succeed_administrator(&self, seed: &[u8; 32]) -> Result<(), ServiceError> {
        let next = self.next_administrator_file();
        // On disk before the other file goes: the replicas obey no other key.
        files::write_atomically(&self.path().join("admin.key"), seed, Secrecy::Secret)?;
        Ok(fs::remove_file(&next).map_err(|error| FileError::io(&next, error))?)
    }

    /// As [`ServiceDir::succeed_administrator`], if a stopped service obeys the next key.
    ///
    /// # Errors
    /// An IO error.
    pub fn settle_administrator(&self, obeyed: &PublicKey) -> Result<(), ServiceError> {
        let next = self.begun_administrator()?;
        let next = next.filter(|seed| IdentityKey::from_seed(seed).public() == *obeyed);
        next.map_or(Ok(()), |seed| self.succeed_administrator(&seed))
    }

    fn next_administrator_file(&self) -> PathBuf {
        self.path().join("admin.key.next")
    }

    fn administrator_file(&self) -> Result<PathBuf, ServiceError> {
        let path = self.path().join("admin.key");
        // Replicas obey only the key that their genesis names.
        if self.descriptor().exists() && !path.exists() {
            return Err(ServiceError::KeyLost { path });
        }
        Ok(path)
    }

    /// The key with which the administrator signs certificates for this service.
    ///
    /// The same key proves the administrator's channels, because the genesis names only one. Neither
    /// signature can stand for the other: a certificate signs 32 bytes, and TLS signs text that begins with
    /// 64 spaces (RFC 8446, 4.4.3).
    ///
    /// # Errors
    /// The service has not begun, or the key cannot be read.
    pub fn signer(&self, record: &Record) -> Result<(IdentityKey, ServiceId), ServiceError> {
        let service = record.service.ok_or_else(|| ServiceError::NotBegun { name: self.name.clone() })?;
        Ok((IdentityKey::from_seed(&*seed_file(&self.administrator_file()?)?), service))
    }

    /// The genesis. Earlier releases kept it only in the directories of the replicas.
    pub fn genesis(&self) -> Option<Genesis> {
        // The disk of one replica may be gone.
        let read = |path: PathBuf| Genesis::read(files::read(&path, GENESIS_BYTES_MAX).ok()??).ok();
        let replicas = (0..MEMBERS_MAX).map(|replica| self.replica(replica));
        iter::once(self.path()).chain(replicas).find_map(|dir| read(dir.join(GENESIS_FILE)))
    }

    /// The last order for other members that was signed.
    pub fn last_order(&self) -> Option<Box<Reconfiguration>> {
        members::read(&self.path(), &self.genesis()?).ok()?
    }

    /// The latest revision of another machine that was seen from here. Agents show none while their service
    /// is stopped.
    pub fn later_revision(&self) -> Option<Revision> {
        files::read_json(&self.path().join(LATER_FILE), LATER_BYTES_MAX).ok()??
    }

    /// # Errors
    /// An IO error.
    pub fn keep_later_revision(&self, later: Option<&Revision>) -> Result<(), FileError> {
        let json = serde_json::to_vec(&later).expect("plain data");
        files::write_atomically(&self.path().join(LATER_FILE), &json, Secrecy::Public)
    }

    /// # Errors
    /// An IO error.
    pub fn keep_genesis(&self, genesis: &Genesis) -> Result<(), FileError> {
        files::write_atomically(&self.path().join(GENESIS_FILE), genesis.bytes(), Secrecy::Public)
    }

    /// Removes all files of the service, including its keys.
    ///
    /// # Errors
    /// An IO error.
    pub fn erase(&self) -> Result<(), ServiceError> {
        remove_tree(&self.path())?;
        Engines::in_home(&self.home).remove_unused();
        match fs::remove_file(self.targets()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(FileError::io(&self.targets(), error).into())
            }
            _ => Ok(()),
        }
    }

    /// Whether a rescue or a failed creation has kept keys and states under this name.
    pub fn has_earlier(&self) -> bool {
        self.rescued().exists() || self.failed().exists()
    }

    /// # Errors
    /// An IO error.
    pub fn erase_earlier(&self) -> Result<(), ServiceError> {
        remove_tree(&self.rescued())?;
        remove_tree(&self.failed())
    }

    fn failed(&self) -> PathBuf {
        self.home.join("failed").join(self.name.as_str())
    }

    /// Deletes the directories of all replaced replicas.
    ///
    /// # Errors
    /// An IO error.
    pub fn erase_aside(&self) -> Result<(), ServiceError> {
        remove_tree(&self.aside())
    }

    pub(super) fn aside(&self) -> PathBuf {
        self.path().join("replaced")
    }

    /// Moves the files of a failed service to a directory for inspection, and returns that. Replaces the
    /// files of an earlier failure.
    ///
    /// # Errors
    /// An IO error.
    pub fn put_aside(&self) -> Result<PathBuf, ServiceError> {
        let path = self.failed();
        path.parent().map_or(Ok(()), files::private_dir)?;
        remove_tree(&path)?;
        fs::rename(self.path(), &path).map_err(|error| FileError::io(&path, error))?;
        // They only take up space there.
        remove_tree(&path.join(PROGRAMS_DIR))?;
        remove_tree(&path.join(PACKAGES_DIR))?;
        Ok(path)
    }
}

/// The paths in a directory. A missing directory is empty.
///
/// # Errors
/// An IO error.
pub fn entries(path: &Path) -> Result<Vec<PathBuf>, FileError> {
    let read = fs::read_dir(path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    match read {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|error| FileError::io(path, error)),
    }
}

/// How often a directory is emptied again.
const ERASURES_MAX: usize = 16;

/// Deletes a directory with everything in it, if there is one. A supervisor that is about to end may still
/// write a file there meanwhile. Mount points stay, empty.
///
/// # Errors
/// An IO error.
pub fn remove_tree(path: &Path) -> Result<(), ServiceError> {
    let is_refilled = |removed: &io::Result<()>| matches!(removed, Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty);
    let mut removed = mounts::remove_around(path);
    for _ in 1..ERASURES_MAX {
        if !is_refilled(&removed) {
            break;
        }
        removed = mounts::remove_around(path);
    }
    match removed {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(FileError::io(path, error).into()),
        _ => Ok(()),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ServiceError {
    #[error(
        "neither SMRCLOUD_HOME nor HOME is set, so there is no place to keep services in; set SMRCLOUD_HOME"
    )]
    NoHome,
    #[error(
        "another command is changing the service `{name}` right now{}; try again in a moment",
        holder.map(|pid| format!(" (process {pid})")).unwrap_or_default()
    )]
    Busy { name: ServiceName, holder: Option<u32> },
    /// The replicas never got a genesis.
    #[error("the service `{name}` never began")]
    NotBegun { name: ServiceName },
    #[error(
        "{path} is missing. It records the keys and places of the replicas beside it. Put it back. Without it their data cannot be used: stop their processes, and remove the directory"
    )]
    Unrecorded { path: PathBuf },
    /// The directory of the service is missing, but its replicas run.
    #[error(
        "{path} is missing, though the replicas that keep everything there run. Put it back, with all that was in it"
    )]
    Missing { path: PathBuf },
    #[error(
        "{path} is missing: the only key that the replicas of this service obey. Put it back. If it was divided, `smrcloud administrator join` does that"
    )]
    KeyLost { path: PathBuf },
    #[error(transparent)]
    Behind(#[from] Behind),
    #[error("a later release of smrcloud administers this service; use that one ({error})")]
    LaterDeposit { error: String },
    #[error("{path} is damaged or of another version: {error}")]
    Damaged { path: PathBuf, error: String },
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Key(#[from] IdentityError),
    #[error(transparent)]
    Provider(#[from] ProviderError),
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use smr_fixtures::blueprint;
    use smr_machines::process::this;

    use super::*;
    use crate::record::ReplicaRecord;
    use crate::record_store::RecordStore;

    #[test]
    fn a_record_reads_back_and_a_damaged_or_newer_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(dir.path().join("home"));
        assert!(home.services().unwrap().is_empty());
        let name = ServiceName::new("kv").unwrap();
        let service = home.service(&name);
        assert!(service.record().unwrap().is_none());
        service.create().unwrap();
        let record = Record::new(blueprint("kv", 1));
        service.keep(&record).unwrap();
        assert_eq!(service.record().unwrap(), Some(record.clone()));
        assert_eq!(home.services().unwrap(), [name]);
        service.keep(&Record { version: 2, ..record }).unwrap();
        assert!(service.record().unwrap_err().to_string().contains("version 2"));
        fs::write(service.path().join("service.json"), "{").unwrap();
        assert!(matches!(service.record(), Err(ServiceError::Damaged { .. })));
    }

    #[test]
    fn a_service_is_refused_if_other_users_may_write_to_one_of_its_directories() {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().join("home");
        let service = Home::at(home.clone()).service(&ServiceName::new("kv").unwrap());
        service.create().unwrap();
        let mut record = Record::new(blueprint("kv", 1));
        record.replicas.push(ReplicaRecord::new(this()));
        service.keep(&record).unwrap();
        files::private_dir(&service.replica(0)).unwrap();
        let places = [home.clone(), home.join("services"), service.path(), service.replica(0)];
        for place in places {
            let mut is_used = |mode| {
                fs::set_permissions(&place, fs::Permissions::from_mode(mode)).unwrap();
                service.record().map(drop).map_err(|error| error.to_string())
            };
            assert_eq!([0o750, 0o755].map(&mut is_used), [Ok(()), Ok(())], "{}", place.display());
            let is_own_group = place == home && privacy::only_owner_writes(&home);
            assert_eq!(is_used(0o770).is_ok(), is_own_group);
            for written in [if is_own_group { 0o772 } else { 0o770 }, 0o702] {
                let help = format!("`chmod go-w {}`", place.display());
                assert!(is_used(written).is_err_and(|error| error.contains(&help)), "{help}");
            }
            assert_eq!(service.lock().is_err(), place != service.replica(0));
            is_used(0o700).unwrap();
        }
        let file = service.path().join("service.json");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o666)).unwrap();
        assert!(matches!(service.record(), Err(ServiceError::File(FileError::Exposed { .. }))));
    }

    #[test]
    fn a_failed_service_is_put_aside_and_an_erased_one_is_gone() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&ServiceName::new("kv").unwrap());
        service.erase().unwrap();
        for _ in 0..2 {
            service.create().unwrap();
            assert!(service.put_aside().unwrap().join("replicas").exists());
        }
        service.create().unwrap();
        let key = service.administrator().unwrap().public();
        assert_eq!(service.administrator().unwrap().public(), key);
        service.erase().unwrap();
        assert!(!service.exists());
    }

    #[test]
    fn a_missing_record_or_key_of_an_existing_service_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let service = Home::at(dir.path().join("home")).service(&blueprint("kv", 1).name);
        service.create().unwrap();
        assert!(service.record().unwrap().is_none());
        service.administrator().unwrap();
        files::private_dir(&service.replica(2)).unwrap();
        assert!(matches!(service.record(), Err(ServiceError::Unrecorded { .. })));
        fs::write(service.descriptor(), "{}").unwrap();
        service.administrator().unwrap();
        fs::remove_file(service.path().join("admin.key")).unwrap();
        assert!(matches!(service.administrator(), Err(ServiceError::KeyLost { .. })));
    }
}
