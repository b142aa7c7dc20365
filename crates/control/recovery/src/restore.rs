//! Makes a service from a backup.
//!
//! ```text
//!   with keys:     the directories of the old replicas, which continue far above the certified slot
//!   without keys:  a new service, whose genesis names the state (see `DeployOptions::initial`)
//! ```
//!
//! In both cases [`smr_orchestrator::deploy()`] then brings the replicas to their places, and starts them. A
//! repeated restore continues an interrupted one.

mod inheritance;
mod original;

use std::collections::BTreeMap;

use smr_crypto::{Digest, IdentityKey};
use smr_machines::{Left, Provider, ProviderError};
use smr_node::backup::{RestoreError, Restored};
use smr_node::clock;
use smr_node::identity::write_seeds;
use smr_node::program::digest;
use smr_orchestrator::{Administrator, Described, Sequel, running};
use smr_os::files::{self, FileError, Secrecy};
use smr_pack::PackError;
use smr_plan::{Application, Blueprint, ServiceName};
use smr_records::blueprint::needed;
use smr_records::builds::Runs;
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::placement;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record::recovery::OpenRecovery;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir, ServiceError, remove_tree};
use smr_replica::Rights;
use smr_replica::restore::{admit_builds, after_unused_slots};
use smr_replica::system::SystemState;
use smr_wire::{ReplicaId, Timestamp};

use crate::backup::after;
use crate::backup::keys::{KeyError, Keys};
use crate::rotated_key::{self, NotReplaced};

pub use self::original::find as find_original;
pub use crate::backup::file::{Backup, BadBackup};
pub use crate::backup::program::Build;
pub use crate::rotated_key::{AdministratorKey, REPLACED};
pub use crate::succession::{BackupKeys, Original, Purpose, Undecided};

/// Checks that the name is free, or belongs to a restore that has not finished.
///
/// # Errors
/// [`Unrestored::Taken`].
pub fn check_name(home: &Home, name: &ServiceName) -> Result<(), Unrestored> {
    let service = home.service(name);
    let is_open = matches!(service.record(), Ok(Some(record)) if record.is_being_restored());
    if !service.exists() || service.is_blank() || is_open {
        Ok(())
    } else {
        Err(Unrestored::Taken { name: name.clone() })
    }
}

/// What `deploy` has to make of the backup, for a service with this name. It runs on this machine,
/// because the places of the old one may be lost; see [`placement::at_places_of`].
pub fn blueprint(backup: &Backup, name: &ServiceName) -> Blueprint {
    let mut blueprint = backup.record().blueprint.clone();
    blueprint.name.clone_from(name);
    (blueprint.places, blueprint.spread) = (Vec::new(), Vec::new());
    // A trial of a backup must not send its state to where the original stores its backups.
    blueprint.backups = None;
    // The provider of `dev` signs in any user.
    let of_dev = |it: &smr_plan::OpenId| it.issuer == smr_plan::description::DEV_ISSUER;
    blueprint.web.take_if(|web| web.provider.as_ref().is_some_and(of_dev));
    // The offer that ran the original has no part in this service.
    (blueprint.webhook_client, blueprint.private_hosts) = (None, None);
    // A program that still needs one is not taken from the backup.
    blueprint.clear_removed_modes();
    blueprint
}

/// For a backup whose record may be forged. Its restore contacts none of the old machines, so it neither
/// finds nor stops a replica there.
pub fn forget_machines(backup: &mut Backup) {
    backup.contents.record = placement::unplaced(backup.record());
}

/// The options with which a service runs the `builds` of its backup. These must outlive the deployment.
pub fn with_program(
    backup: &Backup,
    builds: &[Build],
    blueprint: &Blueprint,
    options: DeployOptions,
) -> DeployOptions {
    // A Rust program may need files beside it. So an unchanged original gets the chance to run in its place.
    let is_there = |(index, build): (usize, &Build)| match blueprint.program_of(index) {
        Application::Program(path) => digest(&options.base.join(path)).is_ok_and(|it| it == build.digest),
        _ => false,
    };
    if builds.iter().enumerate().all(is_there) {
        return options;
    }
    let (packs, application) = (builds.iter().map(Build::path).collect(), backup.genesis.application.clone());
    DeployOptions { program: ProgramSource::Recovered { packs, application }, ..options }
}

/// Creates the files of the old service under the name in `blueprint`, as if it was stopped with the state
/// of the backup; see [`smr_replica::restore`]. The files of an interrupted call with these arguments stay.
/// Returns what has become of the administrator's key.
///
/// # Errors
/// The service still runs, a place is out of reach, the passphrase is wrong, or an IO error. Nothing is left
/// then, and neither if the future is dropped.
pub async fn restore(
    home: &Home,
    backup: &Backup,
    blueprint: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    passphrase: &str,
) -> Result<AdministratorKey, Unrestored> {
    let service = home.service(&blueprint.name);
    let _lock = service.lock()?;
    check_name(home, &blueprint.name)?;
    let request = request(backup, blueprint, options);
    let sequel =
        Administrator::new(&service, options, provider).settle_restore(request).await.map_err(Box::new)?;
    let earlier = service.record()?;
    if sequel == Sequel::Begin && earlier.is_some() {
        return Err(Box::new(DeployError::HalfRestored { name: blueprint.name.clone() }).into());
    }
    refuse_a_second(home, &blueprint.name, backup, provider).await?;
    // The replicas of the earlier attempt would answer, too.
    let runs =
        if let Some(earlier) = &earlier { !running(provider, earlier).await.is_empty() } else { false };
    if !runs && let Some(address) = original::find(backup.record(), &blueprint.places).await {
        return Err(Unrestored::RunsElsewhere { address });
    }
    let keys = backup.keys.as_ref().ok_or(Unrestored::NoKeys)?.open(passphrase)?;
    let mut occupied = Vec::new();
    for spot in placement::spots(blueprint) {
        occupied.extend(provider.earlier_files(&spot, backup.genesis.administrator).await?);
    }
    // The new agent would take their place, and they may have later commands than the backup.
    if let Some(left) = occupied.into_iter().nth(earlier.as_ref().map_or(0, deliveries_max)) {
        return Err(Unrestored::Occupied(left));
    }
    let fate = AdministratorKey::of(&keys.administrator, backup.original.rotation());
    if earlier.is_some() {
        return Ok(fate);
    }
    let described = Described::of(&service, blueprint, options).await?;
    let draft = service.draft()?;
    let (old, first) = (backup.record(), backup.genesis.administrator);
    let agents = old.replicas.iter().filter_map(|kept| kept.handle.agent()).chain(&old.abandoned);
    let agents = placement::inherited(agents, blueprint, first);
    let mut record = placement::record(old, blueprint, agents, first, &service.machine());
    let (mut system, mut keys) = (backup.system.clone(), keys);
    record.rotation = backup.original.rotation();
    if fate == AdministratorKey::Replaced {
        keys.administrator =
            rotated_key::replace(&keys.administrator, &mut system, &backup.genesis, &mut record)?;
    }
    create(&draft.files, backup, system, &record, &described, &keys).await?;
    let recovery = Some(Box::new(OpenRecovery { request, rescue: None }));
    draft.files.keep(&Record { recovery, users: options.users.clone(), ..record })?;
    // The caller may have been interrupted meanwhile.
    tokio::task::yield_now().await;
    service.commit(&draft)?;
    Ok(fate)
}

/// The places whose files can be those of an interrupted restore: the recorded ones, and the next. The only
/// place of a service may as well have the files of another restore.
fn deliveries_max(earlier: &Record) -> usize {
    let recorded = earlier.replicas.iter().filter(|kept| kept.handle.is_agent()).count();
    recorded + usize::from(earlier.replicas.len() > 1)
}

/// Names the backup, the places and the program.
fn request(backup: &Backup, blueprint: &Blueprint, options: &DeployOptions) -> Digest {
    let packs = Vec::from_iter(options.program.packs().iter().map(|pack| digest(pack).ok()));
    let arguments =
        (&backup.contents, backup.system.history, &blueprint.places, &blueprint.application, packs);
    Digest::of_value("SMRCLOUD-RESTORE-REQUEST-V1", &serde_json::to_string(&arguments).expect("plain data"))
}

/// Two services under one key would give different answers, and clients could not distinguish them.
async fn refuse_a_second(
    home: &Home,
    own: &ServiceName,
    backup: &Backup,
    provider: &dyn Provider,
) -> Result<(), Unrestored> {
    for name in home.services()?.into_iter().filter(|name| name != own) {
        // Another service that is damaged is no reason to restore nothing.
        let Ok(Some(record)) = home.service(&name).record() else { continue };
        if record.service == backup.record().service && !running(provider, &record).await.is_empty() {
            return Err(Unrestored::Runs { name });
        }
    }
    Ok(())
}

async fn create(
    service: &ServiceDir,
    backup: &Backup,
    system: SystemState,
    record: &Record,
    described: &Described,
    keys: &Keys,
) -> Result<(), Unrestored> {
    service.create()?;
    files::write_atomically(&service.path().join("admin.key"), &*keys.administrator, Secrecy::Secret)?;
    service.keep_genesis(&backup.genesis)?;
    let programs = Programs::of(service);
    let builds = described.keep(&programs, &backup.genesis.application).await.map_err(Box::new)?;
    let mut system = after_unused_slots(system, &backup.genesis, clock());
    let signer = IdentityKey::from_seed(&keys.administrator);
    admit_builds(&mut system, Vec::from_iter(builds.digests()), &backup.genesis, &signer);
    programs.run(&Runs::only(builds))?;
    give_rights(&mut system, record, clock());
    create_replicas(service, backup, system, keys, needed(&record.blueprint))
}

/// Puts the clients of the record into the first state, so a revoked one is not served until an order
/// arrives. The number makes the orders of all lost histories obsolete.
pub(super) fn give_rights(system: &mut SystemState, record: &Record, now: Timestamp) {
    let clients = record.rights();
    if clients.is_some() && clients != system.rights.clients {
        let order = u32::try_from(now.0 / 1000).unwrap_or(0).max(system.rights.order.saturating_add(1));
        system.rights = Rights { order, clients };
    }
}

/// Creates the directories of the replicas whose keys the backup has. These keys certify the first state.
fn create_replicas(
    service: &ServiceDir,
    backup: &Backup,
    system: SystemState,
    keys: &Keys,
    needed: usize,
) -> Result<(), Unrestored> {
    let (mut members, mut last) = (BTreeMap::new(), None);
    for (&replica, seeds) in &keys.replicas {
        let dir = service.replica(replica.index());
        let identity =
            write_seeds(&dir, seeds).map_err(|why| Unrestored::Replica { replica, why: why.into() })?;
        if system.configurations.current().names(replica, &identity.identity().public()) {
            members.insert(replica, identity);
        } else {
            // A faulty replica may have handed out anything. The others do without it.
            last = Some(RestoreError::OtherKeys { replica });
            remove_tree(&dir)?;
        }
    }
    if members.len() < needed {
        return Err(Unrestored::TooFewKeys { created: members.len(), needed, last });
    }
    let application = super::after_loss(&backup.record().blueprint.application, &backup.application);
    let application = application.expect("it has succeeded when the backup was read");
    let restored = Restored::certify(&backup.genesis, system, &application, &members);
    members.iter().try_for_each(|(&replica, identity)| {
        let created = restored.continue_replica(&service.replica(replica.index()), replica, identity);
        created.map_err(|why| Unrestored::Replica { replica, why })
    })
}

#[derive(Debug, thiserror::Error)]
pub enum Unrestored {
    #[error(
        "there is a service `{name}` here already: restore under another name with `--name`. To replace it, check such a \
         copy first, and then erase the service"
    )]
    Taken { name: ServiceName },
    #[error(
        "the service of this backup runs here as `{name}`. Two services under one key would give clients different answers: \
         stop it with `smrcloud down {name}` and never start it again, or restore under a new key with `--new-key`"
    )]
    Runs { name: ServiceName },
    #[error(
        "the service of this backup still runs: one of its replicas answers at {address}. Two services under one key would \
         give clients different answers: take it down for good, or restore under a new key with `--new-key`"
    )]
    RunsElsewhere { address: String },
    #[error(
        "the place `{}` still has {} of the old replica {}, which may know later commands than the backup. Remove \
         that, or keep it and restore under another name with `--name`",
        .0.place, .0.what, .0.replica
    )]
    Occupied(Left),
    #[error("the backup has no keys")]
    NoKeys,
    #[error(transparent)]
    Rotated(#[from] NotReplaced),
    #[error("the backup has usable keys of {created} replicas, but {needed} are needed{}", after(last.as_ref()))]
    TooFewKeys { created: usize, needed: usize, last: Option<RestoreError> },
    #[error("cannot restore replica {replica}: {why}")]
    Replica { replica: ReplicaId, why: RestoreError },
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    Program(#[from] Box<DeployError>),
    #[error(transparent)]
    Provider(#[from] ProviderError),
    #[error(transparent)]
    Pack(#[from] PackError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    File(#[from] FileError),
}
