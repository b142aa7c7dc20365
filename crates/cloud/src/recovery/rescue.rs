//! Continues a service that has lost more replicas than it survives, or that its program has stalled.
//!
//! ```text
//!   stores of the replicas (fetching) --> certificates checked (reading) --> what is proven? (judgement)
//!     --> the program executes the log above the last checkpoint (smr_node::replay)
//!     --> a report, for a person who decides
//!   f+1 shares of the key are left: other members, same key (same_key)
//!   else: a new service with the state, and a signed statement of succession (statement)
//! ```
//!
//! Nothing changes before the decision. Afterwards the files of the old service are kept aside.

pub mod adoption;
mod execution;
mod fetching;
pub mod judgement;
mod reading;
mod results;
mod same_key;
pub mod statement;
mod upgrade;
pub mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::Serialize;
use smr_crypto::Digest;
use smr_node::backup::RestoreError;
use smr_node::clock;
use smr_node::files::{self, FileError, Secrecy};
use smr_node::identity::IdentityError;
use smr_node::replay::Endless;
use smr_plan::{Application, Blueprint, Durability, ServiceName};
use smr_replica::initial_state::InitialState;
use smr_replica::{Genesis, Snapshot};
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, ServiceId, Slot};

use self::fetching::Directories;
use self::judgement::{Judgement, Remains, Size, judge};
use self::reading::Stores;
use self::statement::{End, Statement};
use crate::commands::deploy::{Deployed, deploy};
use crate::inventory::collection::{check_current, places, running};
use crate::planner::news::Progress;
use crate::provider::machine::Location;
use crate::provider::{Handle, Left, Provider, ProviderError};
use crate::recovery::placement::{Contradiction, at_places_of, drained, inherited, spots};
use crate::state::builds::{Builds, Runs};
use crate::state::error::DeployError;
use crate::state::options::DeployOptions;
use crate::state::programs::Programs;
use crate::state::record::Record;
use crate::state::record_store::Lock;
use crate::state::record_store::RecordStore;
use crate::state::service::{Home, RESCUE_BEFORE, RESCUE_UNFINISHED, ServiceDir, ServiceError, remove_tree};
use crate::words::names;

/// What the administrator decides beforehand.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Choices {
    /// Replicas that count as lost, because their stores contradict others or are out of reach.
    pub without: BTreeSet<ReplicaId>,
    pub log: Log,
    pub key: Key,
    /// A description with the places at which the service continues. `None`: at its own.
    pub to: Option<Blueprint>,
}

/// The slots above the last certified state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Log {
    #[default]
    Executed,
    /// They are executed, and may get other results than the replicas have stored.
    Accepted,
    /// The same under this release of SMRCloud, which the service then keeps. A Rust program has its own.
    Stalled,
    /// The program cannot execute them.
    GivenUp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Key {
    /// If enough shares are left.
    #[default]
    Kept,
    New,
}

/// The facts on which a person can decide.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Report {
    pub name: ServiceName,
    pub service: ServiceId,
    /// Replicas that may fail at the same time.
    pub faults: u16,
    /// Whether votes are signed. Otherwise replicas only crash, and their logs are believed.
    pub has_signed_votes: bool,
    pub replicas: BTreeMap<ReplicaId, Store>,
    #[serde(flatten)]
    pub judgement: Judgement,
    /// The state with which the service can continue.
    pub result: Option<Outcome>,
    /// The command from which that state leaves out the commands of the log.
    pub endless: Option<Endless>,
    /// Why it cannot continue, or not yet.
    pub obstacle: Option<String>,
    pub key: Key,
    /// Why it needs a new key.
    pub new_key_because: Option<String>,
}

/// The store of a replica.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Store {
    /// Why the replica cannot return by itself. Empty if it can.
    pub damages: Vec<String>,
    pub has_keys: bool,
    /// The last slot of its newest certified state.
    pub certified: Option<Slot>,
    /// The last slot with a proven batch.
    pub decided: Option<Slot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct Outcome {
    /// The last slot with commands that the state includes.
    pub slot: Slot,
    pub digest: Digest,
}

/// A report with the state that it describes.
pub struct Examined {
    pub report: Report,
    found: Option<Snapshot>,
    /// The program with which the service continues, unless it is the selected one.
    upgraded: Option<Builds>,
    genesis: Genesis,
    record: Record,
    directories: Directories,
    /// The service at the places where it continues.
    blueprint: Blueprint,
}

/// A service that continues.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Rescued {
    #[serde(flatten)]
    pub deployed: Deployed,
    pub key: Key,
    /// The directory with the files of the old service and the report.
    pub aside: PathBuf,
    /// The signed statement about the new key.
    pub statement: Option<PathBuf>,
    /// The files of old replicas that stay at their places.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<Left>,
}

/// Puts the previous files back if a rescue was killed before its new service had a record.
///
/// # Errors
/// Another command works on the service, or an IO error.
pub fn undo_unrecorded(service: &ServiceDir) -> Result<(), RescueError> {
    if service.interrupted_rescue().is_none() {
        return Ok(());
    }
    let _lock = service.lock()?;
    match (service.interrupted_rescue(), service.record()?) {
        (Some(aside), None) => put_back(service, &aside),
        _ => Ok(()),
    }
}

/// Reads what is left of a stopped service, and changes nothing.
///
/// # Errors
/// The service runs, a place is out of reach, or its files cannot be read.
pub async fn examine(
    service: &ServiceDir,
    provider: &dyn Provider,
    options: &DeployOptions,
    choices: &Choices,
) -> Result<Examined, RescueError> {
    let name = || service.name().clone();
    let _lock = service.lock()?;
    if let Some(aside) = service.interrupted_rescue() {
        let half = service.record()?;
        let runs = if let Some(half) = half { running(provider, &half).await } else { BTreeSet::new() };
        if !runs.is_empty() {
            return Err(RescueError::Runs { name: name(), replicas: runs });
        }
        put_back(service, &aside)?;
    }
    let record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    // A dump has no results with which a replay could be compared.
    if record.blueprint.durability == Durability::Memory
        && (!(record.is_dumped && record.stopped) || choices.log == Log::Executed)
    {
        return Err(match record.is_dumped {
            true => DeployError::Dumped { name: name() }.into(),
            false => RescueError::Memory { name: name() },
        });
    }
    let blueprint = match &choices.to {
        Some(described) => at_places_of(&record.blueprint, described)?,
        None => record.blueprint.clone(),
    };
    // The successors of its replicas would count as lost.
    check_current(service, &record, provider).await?;
    check_stopped(service, &record, provider, &choices.without).await?;
    let genesis = service.genesis().filter(|genesis| Some(genesis.service()) == record.service);
    let genesis = genesis.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    let directories = Directories::gather(service, &record, provider, &choices.without).await?;
    let stores = Stores::read(service, &record, directories, genesis, &choices.without);
    let mut judgement = judge(Size::of(stores.group()), &stores.remains);
    // If a program gives each replica another state, only a single replay leads to a common one.
    judgement.is_needed |= matches!(choices.log, Log::Accepted | Log::Stalled) || record.is_dumped;
    // A dump has no votes, so a single replica may have known a decision.
    judgement.may_lack_commands |= record.is_dumped && !judgement.lost.is_empty();
    let mut report = Report {
        name: name(),
        service: stores.genesis.service(),
        faults: stores.group().faults,
        has_signed_votes: stores.group().model != FaultModel::Crash && stores.group().size() > 1,
        replicas: stores.remains.iter().map(|(replica, left)| (*replica, Store::of(left))).collect(),
        result: None,
        endless: None,
        obstacle: None,
        key: choices.key,
        new_key_because: None,
        judgement,
    };
    let draft = Draft(service.rescued().join("draft"));
    let upgraded = match choices.log == Log::Stalled && blueprint.application.is_separate() {
        true => upgrade::repacked(&Programs::of(service), &options.binary, &draft.0)?,
        false => None,
    };
    let state = if report.judgement.is_needed {
        let program = |index, needs| execution::program(service, options, upgraded.as_ref(), index, needs);
        let found = execution::state(program, &stores, &report.judgement, choices.log, &draft.0);
        found.await.map_err(|why| report.obstacle = Some(why)).ok()
    } else {
        None
    };
    if let Some(state) = &state {
        report.result = Some(Outcome { slot: state.last, digest: state.snapshot.digest() });
        report.endless.clone_from(&state.endless);
        let keys = report.judgement.keys.iter().copied();
        let lost = same_key::obstacle(&stores.directories, &record, &stores.genesis, &state.snapshot, keys);
        if let Some(why) = lost.filter(|_| choices.key == Key::Kept) {
            (report.key, report.new_key_because) = (Key::New, Some(why));
        }
    }
    let found = state.map(|state| state.snapshot);
    let upgraded = upgraded.or_else(|| execution::newly_released(service, found.as_ref()?, &stores.genesis));
    Ok(Examined {
        report,
        found,
        upgraded,
        genesis: stores.genesis,
        record,
        directories: stores.directories,
        blueprint,
    })
}

/// Checks that no replica runs. One whose place is out of reach may, unless it counts as `lost`.
async fn check_stopped(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    lost: &BTreeSet<ReplicaId>,
) -> Result<(), RescueError> {
    let (mut runs, mut unreached) = (BTreeSet::new(), BTreeSet::new());
    for (replica, seen) in record.replica_ids().zip(places(service, record, provider).await?) {
        match seen.location {
            Location::Elsewhere if record.replicas[replica.index()].handle.is_agent() => {
                unreached.insert(replica)
            }
            location => location.runs() && runs.insert(replica),
        };
    }
    if !runs.is_empty() {
        return Err(RescueError::Runs { name: service.name().clone(), replicas: runs });
    }
    let replicas = &unreached - lost;
    if replicas.is_empty() { Ok(()) } else { Err(RescueError::OutOfReach { replicas }) }
}

/// A directory that is deleted afterwards.
struct Draft(PathBuf);

impl Drop for Draft {
    fn drop(&mut self) {
        // The next rescue deletes what stays.
        let _ = remove_tree(&self.0);
    }
}

impl Store {
    fn of(remains: &Remains) -> Store {
        Store {
            damages: remains.damages.clone(),
            has_keys: remains.has_keys,
            certified: remains.states.keys().next_back().copied(),
            decided: remains.decided.keys().next_back().copied(),
        }
    }
}

impl Examined {
    /// Checks that a rescue is possible, and that nothing less helps.
    ///
    /// # Errors
    /// Why the service is left as it is.
    pub fn check(&self) -> Result<(), RescueError> {
        let Report { name, judgement, obstacle, .. } = &self.report;
        if !judgement.is_needed {
            return Err(RescueError::Needless { name: name.clone() });
        }
        match obstacle {
            Some(why) => Err(RescueError::Impossible { why: why.clone() }),
            None => Ok(()),
        }
    }

    /// Starts a new configuration of the service, or a new service, with the state that was found. If that
    /// fails before any member could have answered a client, the old files are back in their place.
    ///
    /// # Errors
    /// Why the service is left as it is.
    pub async fn continue_service(
        self,
        home: &Home,
        provider: &dyn Provider,
        options: &DeployOptions,
        on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
    ) -> Result<Rescued, RescueError> {
        self.check()?;
        // The new configuration begins only with all its members.
        for spot in spots(&self.blueprint) {
            provider.check(&spot).await.map_err(RescueError::NoPlace)?;
            // Under the old key, the new agent replaces the files of the old one.
            if self.report.key == Key::Kept
                && self.directories.uncopied.contains(&spot.replica)
                && let Some(left) = provider
                    .earlier_files(&spot, self.genesis.administrator)
                    .await
                    .map_err(RescueError::NoPlace)?
            {
                return Err(RescueError::Uncopied(left));
            }
        }
        let (service, left) = (home.service(&self.report.name), self.left());
        let aside = service.next_rescue()?;
        let json = serde_json::to_vec_pretty(&self.report).expect("plain data with text keys");
        files::write_atomically(&aside.join("report.json"), &json, Secrecy::Public)?;
        let key = self.report.key;
        let old = self.directories.unreached.iter().chain(&self.record.abandoned);
        let abandoned = inherited(old, &self.blueprint, self.genesis.administrator);
        let drained = drained(&self.record, &self.blueprint);
        let continued = match key {
            Key::Kept => self.under_old_key(home, provider, options, on_progress, interrupted, &aside).await,
            Key::New => self.under_new_key(home, provider, options, on_progress, interrupted, &aside).await,
        };
        let (deployed, statement) = match continued {
            Ok(continued) => continued,
            // The new members may have answered clients, and the old files would lead to other answers.
            Err(error @ (RescueError::Begun { .. } | RescueError::Unstated { .. })) => return Err(error),
            Err(error) => {
                put_back(&service, &aside)?;
                return Err(error);
            }
        };
        if key == Key::New {
            let noted = service.lock_between_repairs().await.and_then(|_lock| match service.record()? {
                Some(record) => service.keep(&Record { abandoned, drained, ..record }),
                None => Ok(()),
            });
            noted.map_err(|why| RescueError::Begun {
                name: service.name().clone(),
                why: Box::new(why.into()),
                aside: before(&aside),
            })?;
        }
        Ok(Rescued { deployed, key, aside, statement, left })
    }

    /// What stays of the old replicas. Under the old key, a replica replaces its own files.
    fn left(&self) -> Vec<Left> {
        let left = |handle: &Handle| {
            let Handle::Agent(away) = handle else { return None };
            let place = self.blueprint.place_of(away.replica.index());
            let is_same = !away.is_interim && place.is_some_and(|place| place.kind == away.place.kind);
            (self.report.key == Key::New || !is_same).then(|| away.left(self.genesis.administrator))
        };
        self.record.handles().iter().chain(self.record.partner()).filter_map(left).collect()
    }

    async fn under_old_key(
        self,
        home: &Home,
        provider: &dyn Provider,
        options: &DeployOptions,
        on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
        aside: &Path,
    ) -> Result<(Deployed, Option<PathBuf>), RescueError> {
        let Examined { found, upgraded, genesis, record, directories, blueprint, .. } = self;
        let (service, state) = (home.service(&record.blueprint.name), found.expect("it was checked"));
        let draft = Draft(aside.join("new"));
        let new = Home::at(draft.0.clone()).service(service.name());
        {
            let _lock = lock_unchanged(&service, &record)?;
            same_key::create(
                &new,
                (&service, &directories),
                (&record, &blueprint),
                &genesis,
                &state,
                upgraded.as_ref(),
            )?;
            upgraded.map_or(Ok(()), |builds| Programs::of(&new).run(&Runs::only(builds)))?;
            directories.keep_in(aside)?;
            exchange(&new.path(), &service.path(), &before(aside))?;
        }
        drop((state, draft));
        let options = DeployOptions { keeps_program: true, ..options.clone() };
        let deployed = deploy(home, &blueprint, &options, provider, on_progress, interrupted).await;
        let begun = |why| RescueError::Begun {
            name: service.name().clone(),
            why: Box::new(why),
            aside: before(aside),
        };
        Ok((deployed.map_err(begun)?, None))
    }

    async fn under_new_key(
        self,
        home: &Home,
        provider: &dyn Provider,
        options: &DeployOptions,
        on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
        aside: &Path,
    ) -> Result<(Deployed, Option<PathBuf>), RescueError> {
        let Examined { report, found, upgraded, genesis, record, mut blueprint, .. } = self;
        let service = home.service(&report.name);
        let state = found.expect("it was checked");
        let unreadable = |error: &dyn ToString| RescueError::Unreadable { why: error.to_string() };
        let (system, application) = state.read(&genesis).map_err(|error| unreadable(&error))?;
        service.settle_administrator(&system.configurations.current().administrator)?;
        let application =
            super::after_loss(&blueprint.application, &application).map_err(|error| unreadable(&error))?;
        let initial = InitialState::of_checkpoint(&application).map_err(|error| unreadable(&error))?;
        drop((state, application));
        let (administrator, _) = service.signer(&record)?;
        {
            let _lock = lock_unchanged(&service, &record)?;
            let before = before(aside);
            files::write_atomically(&unfinished(aside), b"", Secrecy::Public)?;
            fs::rename(service.path(), &before).map_err(|error| FileError::io(&before, error))?;
        }
        let mut options = DeployOptions { initial: Some(initial), ..options.clone() };
        // The description may be gone, and its paths were relative to it.
        if !matches!(blueprint.application, Application::Builtin(_)) {
            let old = Programs::at(before(aside).join(crate::state::programs::DIR));
            let runs = old.runs()?.ok_or_else(|| DeployError::NoProgram { name: report.name.clone() })?;
            let builds = upgraded
                .unwrap_or(runs.program)
                .all()
                .map(|build| old.file(build))
                .collect::<Result<Vec<_>, _>>()?;
            if blueprint.application.is_separate() {
                (options.packs, options.application) = (builds, Some(genesis.application.clone()));
            } else {
                let builds: Vec<String> = builds.iter().map(|path| path.display().to_string()).collect();
                blueprint.application = Application::Program(builds[0].clone());
                blueprint.programs = if builds.len() > 1 { builds } else { Vec::new() };
            }
        }
        let deployed = deploy(home, &blueprint, &options, provider, on_progress, interrupted).await?;
        service.finish_rescue()?;
        if administrator.public() != genesis.administrator {
            // Clients know only the first key of the administrator.
            return Ok((deployed, None));
        }
        let known = record.descriptor.as_ref().expect("a service that began has one");
        let reason = report.new_key_because.unwrap_or_else(|| "the administrator chose a new key".to_owned());
        let slot = report.result.map(|result| result.slot).unwrap_or_default();
        let end = End { slot, reason, made: clock() };
        let statement = Statement::sign(&administrator, &genesis, known, &deployed.descriptor, end);
        let json = serde_json::to_vec_pretty(&statement).expect("plain data");
        // Beside the descriptor, because clients need both.
        let path = deployed.dir.join("succession.json");
        for path in [&path, &aside.join("succession.json")] {
            let written = files::write_atomically(path, &json, Secrecy::Public);
            written.map_err(|why| RescueError::Unstated { name: service.name().clone(), why })?;
        }
        Ok((deployed, Some(path)))
    }
}

/// Locks the service if no other command has started or changed it since it was examined.
fn lock_unchanged(service: &ServiceDir, examined: &Record) -> Result<Lock, RescueError> {
    let lock = service.lock()?;
    match service.record()? {
        Some(record) if record == *examined => Ok(lock),
        _ => Err(RescueError::Changed { name: service.name().clone() }),
    }
}

/// The files of the old service.
fn before(aside: &Path) -> PathBuf {
    aside.join(RESCUE_BEFORE)
}

/// A file that exists while a new service is made in the place of the old one.
fn unfinished(aside: &Path) -> PathBuf {
    aside.join(RESCUE_UNFINISHED)
}

/// Puts the files at `new` in the place of those `here`, which move to `aside`.
fn exchange(new: &Path, here: &Path, aside: &Path) -> Result<(), FileError> {
    let rename = |from: &Path, to: &Path| fs::rename(from, to).map_err(|error| FileError::io(to, error));
    // Not all file systems can do this, but then no moment is without a service.
    let swap = || renameat_with(CWD, new, CWD, here, RenameFlags::EXCHANGE);
    if swap().is_ok() {
        // On an error, the old files must not stay where drafts are deleted.
        return rename(new, aside).inspect_err(|_| {
            let _ = swap();
        });
    }
    rename(here, aside)?;
    rename(new, here)
}

/// Gives the old service its place again, and keeps the files of the failed one.
fn put_back(service: &ServiceDir, aside: &Path) -> Result<(), RescueError> {
    let (here, before) = (service.path(), before(aside));
    if !before.exists() {
        return Ok(());
    }
    let io = |error: io::Error| FileError::io(&here, error);
    if here.exists() {
        fs::rename(&here, aside.join("failed")).map_err(io)?;
    }
    fs::rename(&before, &here).map_err(io)?;
    // The rescue with a new key wrote it.
    let _ = fs::remove_file(unfinished(aside));
    Ok(())
}

#[derive(Debug, thiserror::Error)]
pub enum RescueError {
    #[error(
        "{name} has durability = \"memory\", so it has no stores. `smrcloud rescue {name} --stalled` reads the \
         replicas that still run. Without them, only a backup can bring it back"
    )]
    Memory { name: ServiceName },
    #[error(
        "the machine of {} is out of reach, so its store cannot be read. If it is lost for good and runs nothing, \
         add `--without {}`",
        names(replicas).unwrap_or_default().to_lowercase(),
        replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    )]
    OutOfReach { replicas: BTreeSet<ReplicaId> },
    #[error("cannot fetch replica {replica}: {why}. `--without {replica}` counts it as lost")]
    Unfetched { replica: ReplicaId, why: String },
    #[error(
        "the store of replica {} was not copied, and its successor would erase it: the place `{}` still has {}. \
         Move that away, or continue at other places with `--to`, or with `--new-key`",
        .0.replica, .0.place, .0.what
    )]
    Uncopied(Left),
    #[error("the service cannot continue at {0}. `--to DESCRIPTION` names other places")]
    NoPlace(ProviderError),
    #[error(transparent)]
    Contradiction(#[from] Contradiction),
    #[error(
        "{name} still runs ({}). Stop it with `smrcloud down {name}`, so that its stores do not change meanwhile",
        names(replicas).unwrap_or_default().to_lowercase()
    )]
    Runs { name: ServiceName, replicas: BTreeSet<ReplicaId> },
    #[error(
        "{name} survives its losses, so it needs no rescue: `smrcloud up {name} --detach` continues it, if need be with `--rescue`"
    )]
    Needless { name: ServiceName },
    /// The members have changed, but too few of them serve yet.
    #[error(
        "{name} has its new members, and is not up yet: {why}. `smrcloud up {name} --detach` continues it. The previous files are \
         in {aside}; never start them again"
    )]
    Begun { name: ServiceName, why: Box<DeployError>, aside: PathBuf },
    #[error("{name} is up under a new key, but the signed statement about it could not be written: {why}")]
    Unstated { name: ServiceName, why: FileError },
    #[error(
        "another command has changed {name} since its stores were read, so nothing was changed here: type this again"
    )]
    Changed { name: ServiceName },
    #[error("the service cannot continue: {why}")]
    Impossible { why: String },
    #[error("the state cannot be used: {why}")]
    Unreadable { why: String },
    #[error("cannot create replica {replica}: {why}")]
    Replica { replica: ReplicaId, why: RestoreError },
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Deploy(#[from] DeployError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    File(#[from] FileError),
}

impl RescueError {
    /// Advice, if there is any.
    pub fn help(&self) -> Option<String> {
        match self {
            RescueError::Deploy(error) => error.help(),
            RescueError::Begun { why, .. } => why.help(),
            _ => None,
        }
    }
}
