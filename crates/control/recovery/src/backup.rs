//! Writes a backup of a running service into one file.
//!
//! ```text
//!   all replicas: take a checkpoint --> f+1 say from which slot on it covers every acknowledged command
//!   certified snapshot after that slot --> verified part by part --> FILE (see `file`)
//!   with keys: each machine encrypts the seeds of its replica (see `keys`)
//!   with a passphrase: the whole file is encrypted
//!   the copies of the program on this machine (see `program`)
//! ```
//!
//! No single replica is trusted. One that sends something wrong is dropped, and another one is asked.

pub(crate) mod file;
pub(crate) mod keys;
pub(crate) mod program;
pub(crate) mod source;

use std::fmt;
use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use smr_node::clock;
use smr_node::operator::OperatorError;
use smr_os::files::FileError;
use smr_plan::{Durability, ServiceName};
use smr_replica::Genesis;
use smr_replica::message::Offer;
use smr_wire::{ReplicaId, ServiceId, Slot};
use tokio::time::Instant;

pub use self::file::encrypted::{Sink, Unopened};
use smr_machines::Provider;
use smr_orchestrator::check_current;
use smr_records::blueprint::counts_on_tpms;
use smr_records::error::GivenUp;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};

use self::file::{BadBackup, Contents, MAGIC, Writer};
use self::keys::{Encrypted, KeyError};
use self::program::Build;
use self::source::Sources;

/// The steps of a backup.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// The service takes a checkpoint.
    Checkpoint,
    /// So many of all sections of the state are in the file.
    Written { sections: u32, of: u32 },
}

/// What protects a backup, and whether it has the keys of its service.
#[derive(Clone, Copy)]
pub enum Protection<'a> {
    Clear,
    /// With this passphrase.
    Encrypted(&'a str),
    EncryptedWithKeys(&'a str),
}

impl<'a> Protection<'a> {
    pub fn passphrase(self) -> Option<&'a str> {
        match self {
            Protection::Clear => None,
            Protection::Encrypted(passphrase) | Protection::EncryptedWithKeys(passphrase) => Some(passphrase),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct BackedUp {
    pub name: ServiceName,
    pub service: ServiceId,
    pub file: PathBuf,
    /// The last slot that the state includes.
    pub slot: Slot,
    pub bytes: u64,
    /// Whether the file opens only with its passphrase.
    pub encrypted: bool,
    /// Whether the file has the keys of the service.
    pub with_keys: bool,
    /// Replicas that did not hand out their keys, at most f.
    pub without_keys: Vec<ReplicaId>,
    /// Why the file lacks the program, though the application is not built-in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub without_program: Option<String>,
    pub took_ms: u64,
}

/// Writes a backup of a running service to `file`, which the user knows as `path`.
///
/// # Errors
/// Why there is no backup. `file` may have a part of it, which [`mod@crate::restore`] refuses.
pub async fn backup(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    (path, file): (&Path, &mut dyn Write),
    protection: Protection<'_>,
    mut on_step: impl FnMut(Step),
) -> Result<BackedUp, BackupError> {
    // A client may be revoked during the backup. Its record must not count as the newer one then.
    let (began, contents) = (Instant::now(), Contents::new(clock(), record));
    let for_keys = protection.passphrase().filter(|_| matches!(protection, Protection::EncryptedWithKeys(_)));
    let Pinned { mut sources, genesis, keys, without_keys, offer, builds } =
        Pinned::take(service, record, provider, for_keys, || on_step(Step::Checkpoint)).await?;
    let slot = offer.certificate.checkpoint.slot;
    // The state is worth a backup also without its program.
    let without_program = builds.as_ref().err().cloned();
    let unwritten = |error| FileError::io(path, error);
    let mut sink = Sink::begin((path, file), genesis.service(), protection.passphrase())?;
    let mut writer = Writer::begin(&mut sink, &contents, &genesis, &keys, &offer, builds.unwrap_or_default())
        .map_err(unwritten)?;
    sources
        .copy(&offer, |section, number| {
            on_step(Step::Written { sections: number, of: offer.count });
            writer.section(section).map_err(unwritten)
        })
        .await?;
    writer.finish().map_err(unwritten)?;
    let bytes = sink.finish().map_err(unwritten)?;
    Ok(BackedUp {
        name: service.name().clone(),
        service: genesis.service(),
        file: path.to_owned(),
        slot,
        bytes,
        encrypted: protection.passphrase().is_some(),
        with_keys: keys.is_some(),
        without_keys,
        without_program,
        took_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
    })
}

/// A certified state that replicas keep for `sources`, with the keys and the program that belong to it.
pub(super) struct Pinned {
    pub(super) sources: Sources,
    pub(super) genesis: Genesis,
    pub(super) keys: Option<Encrypted>,
    without_keys: Vec<ReplicaId>,
    pub(super) offer: Offer,
    /// Or why they are not on this machine.
    pub(super) builds: Result<Vec<Build>, String>,
}

impl Pinned {
    /// The state has every command that was acknowledged before this call.
    pub(super) async fn take(
        service: &ServiceDir,
        record: &Record,
        provider: &dyn Provider,
        passphrase: Option<&str>,
        on_checkpoint: impl FnOnce(),
    ) -> Result<Pinned, BackupError> {
        let name = service.name().clone();
        let id = record.service.ok_or_else(|| ServiceError::NotBegun { name: name.clone() })?;
        if passphrase.is_some() {
            check_keys_help(record)?;
        }
        // The file has to name the members that certify the state.
        let voters = record.voters().filter(|_| record.change.is_none()).ok_or(BackupError::Changing)?;
        let faults = usize::from(record.blueprint.faults);
        let signer = service.signer(record)?;
        check_current(service, record, provider).await?;
        let runs = || Programs::of(service).runs().ok().flatten();
        let before = runs();
        on_checkpoint();
        let mut sources = Sources::open(service, record, faults).await?;
        let genesis = sources.genesis(id).await?;
        let keys = match passphrase {
            None => None,
            Some(passphrase) => Some(Encrypted::collect(service, record, provider, passphrase).await?),
        };
        let has_keys =
            |replica: &ReplicaId| keys.as_ref().is_none_or(|keys| keys.replicas.contains_key(replica));
        let without_keys: Vec<ReplicaId> =
            record.replica_ids().filter(|replica| !has_keys(replica)).collect();
        if without_keys.len() > faults {
            return Err(BackupError::KeysMissing { replicas: without_keys });
        }
        let offer = sources.agree(&signer, &genesis, &voters).await?;
        // After a change, the keys and the state might belong to different shares of the service key.
        let is_same = |now: Record| now.change.is_none() && now.blueprint.number == record.blueprint.number;
        if !service.record()?.is_some_and(is_same) {
            return Err(BackupError::Changing);
        }
        // The state might be that of another program than the selected one.
        if runs() != before || before.is_some_and(|runs| runs.staged.is_some()) {
            return Err(BackupError::Releasing { name });
        }
        Ok(Pinned {
            sources,
            genesis,
            keys,
            without_keys,
            offer,
            builds: Build::all(service, &record.blueprint),
        })
    }
}

/// Some services cannot continue with the keys of a backup, so keys in it would only be a danger.
pub(super) fn check_keys_help(record: &Record) -> Result<(), BackupError> {
    if record.blueprint.durability == Durability::Memory {
        return Err(BackupError::KeysUseless { why: "it has durability = \"memory\"" });
    }
    if counts_on_tpms(&record.blueprint) {
        return Err(BackupError::KeysUseless { why: "the TPMs of its machines certify its trusted cores" });
    }
    Ok(())
}

/// Whether the regular file at `path` begins like a backup of any release.
pub fn is_backup(path: &Path) -> bool {
    let mut begins = [0; MAGIC.len()];
    File::open(path).and_then(|mut file| file.read_exact(&mut begins)).is_ok() && begins == *MAGIC
}

/// The service of the backup that a new one would replace at `path`.
///
/// # Errors
/// The file is no backup, or names no service.
pub fn service_of(path: &Path) -> Result<ServiceId, BackupError> {
    if !is_backup(path) {
        return Err(BackupError::Taken { path: path.to_owned() });
    }
    let file = File::open(path).map_err(|error| FileError::io(path, error))?;
    Ok(Unopened::new(path, file).map_err(BackupError::Unidentified)?.service())
}

/// Checks that the regular file at `path` is an earlier backup of `service`.
///
/// # Errors
/// It is any other file.
pub fn check_replaceable(path: &Path, service: Option<ServiceId>) -> Result<(), BackupError> {
    if Some(service_of(path)?) == service {
        Ok(())
    } else {
        Err(BackupError::Foreign { path: path.to_owned() })
    }
}

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("{path} exists and is no backup, so it is left as it is: name another file")]
    Taken { path: PathBuf },
    #[error(
        "{path} is the backup of another service, which may have had the same name. It is left as it is: name \
         another file, or delete this one"
    )]
    Foreign { path: PathBuf },
    #[error("{0}. So it may be the backup of another service, and is left as it is: name another file")]
    Unidentified(BadBackup),
    #[error(
        "only {answer} of {of} replicas answer, and a backup needs {needed}: `smrcloud status` says why, and `smrcloud up` \
         starts a stopped service"
    )]
    TooFew { answer: usize, of: usize, needed: usize },
    #[error("the members of the service are being changed; try again when that has ended")]
    Changing,
    #[error(
        "a release is under way; try again when it has ended. If its command was killed, run \
         `smrcloud up {name} --detach` first"
    )]
    Releasing { name: ServiceName },
    #[error(
        "the replicas run a release that makes no backups: `smrcloud up` with the description changes the program"
    )]
    OldRelease,
    #[error(
        "the service took no checkpoint within {0:?}, so it may not answer its clients either: `smrcloud status` says why"
    )]
    NoCheckpoint(std::time::Duration),
    #[error("the service takes no checkpoint, because {0}")]
    Halted(#[from] GivenUp),
    /// Each of the others failed or sent something wrong.
    #[error("too few replicas are left with a correct copy of the state{}: try again", after(last.as_ref()))]
    NoSource { last: Option<OperatorError> },
    #[error(
        "this service could not continue with its keys, because {why}. A backup without --with-keys restores its state under a new key"
    )]
    KeysUseless { why: &'static str },
    #[error(
        "too many replicas do not hand out their keys: {}. Start them with `smrcloud up`, or leave out --with-keys",
        replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    KeysMissing { replicas: Vec<ReplicaId> },
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    File(#[from] FileError),
}

/// The last of several reasons, if it is known.
pub(crate) fn after(last: Option<&impl fmt::Display>) -> String {
    last.map(|why| format!(" ({why})")).unwrap_or_default()
}
