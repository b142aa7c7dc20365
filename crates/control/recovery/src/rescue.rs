//! Continues a service that has lost more replicas than it survives, or that its program has stalled.
//!
//! ```text
//!   stores of the replicas (fetching) --> their last state (salvage) --> a report, for a person who decides
//!   f+1 shares of the key are left: other members, same key (same_key)
//!   else: a new service with the state, and a signed statement of succession (statement)
//! ```
//!
//! Nothing changes before the decision. Afterwards the files of the old service are kept aside (successor),
//! and the planner does the rest. A repeated rescue continues an interrupted one.

pub mod adoption;
mod fetching;
mod same_key;
mod successor;
mod upgrade;
pub mod words;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_machines::machine::Location;
use smr_machines::{Left, Provider, ProviderError};
use smr_node::backup::RestoreError;
use smr_node::clock;
use smr_node::identity::IdentityError;
use smr_node::replay::Endless;
use smr_orchestrator::deploy::{deploy_locked, is_published};
use smr_orchestrator::salvage::execution::{self, Log};
use smr_orchestrator::salvage::judgement::{Judgement, Remains, Size, judge};
use smr_orchestrator::salvage::reading::Stores;
use smr_orchestrator::{Administrator, Deployed, Progress, Sequel, check_current, places};
use smr_os::files::FileError;
use smr_plan::{Blueprint, Durability, ServiceName};
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::placement::{Contradiction, at_places_of};
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record::recovery::Key;
use smr_records::record_store::{Lock, RecordStore};
use smr_records::recovery::{SUCCESSION_FILE, before};
use smr_records::service::{Home, ServiceDir, ServiceError, remove_tree};
use smr_text::replicas::names;
use smr_wire::client::FaultModel;
use smr_wire::{ReplicaId, ServiceId, Slot};

use self::fetching::Directories;
use self::successor::{Start, Successor};
use crate::rotated_key::{NotReplaced, REPLACED};
use crate::succession::Original;

const UPDATED: &str =
    "the files are an old copy, so the service gets the clients and API keys of its last `down`";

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

impl Choices {
    fn request(&self) -> Digest {
        let arguments = (&self.without, self.log, self.key, self.to.as_ref().map(|to| &to.places));
        Digest::of_value(
            "SMRCLOUD-RESCUE-REQUEST-V1",
            &serde_json::to_string(&arguments).expect("plain data"),
        )
    }
}

/// The facts on which a person can decide.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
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
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Store {
    /// Why the replica cannot return by itself. Empty if it can.
    pub damages: Vec<String>,
    pub has_keys: bool,
    /// The last slot of its newest certified state.
    pub certified: Option<Slot>,
    /// The last slot with a proven batch.
    pub decided: Option<Slot>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The last slot with commands that the state includes.
    pub slot: Slot,
    pub digest: Digest,
}

/// A report with the state that it describes.
pub struct Examined {
    pub report: Report,
    left: Vec<Left>,
    record: Record,
    /// `None` if no state was found, or the record is that of the successor already.
    successor: Option<Successor>,
}

/// The part of an examination that the record keeps while the rescue is open.
#[derive(Serialize, Deserialize)]
struct Findings {
    report: Report,
    left: Vec<Left>,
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

/// Reads what is left of a stopped service, and changes nothing in it. If a rescue with these choices was
/// interrupted, the result continues that one. An attempt that has no command of a client is undone first.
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
    let request = choices.request();
    let sequel = Administrator::new(service, options, provider).settle_rescue(request).await?;
    let record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    let choices = &match sequel {
        Sequel::Begin => choices.clone(),
        Sequel::Continue => return Examined::of_open_rescue(record),
        // These numbers have named the previous replicas.
        Sequel::RescueInstalled => Choices { without: BTreeSet::new(), ..choices.clone() },
    };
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
    // The processes of an original are not those of its copy.
    let local = record.replica_ids().filter(|it| !record.replicas[it.index()].handle.is_agent()).collect();
    Administrator::new(service, options, provider).refuse_a_copy(&record, &local).await?;
    let genesis = service.genesis().filter(|genesis| Some(genesis.service()) == record.service);
    let genesis = genesis.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    let directories = Directories::gather(service, &record, provider, &choices.without).await?;
    let stores = Stores::read(service, &record, directories.all.clone(), genesis, &choices.without);
    let mut judgement = judge(Size::of(stores.group()), &stores.remains);
    // If a program gives each replica another state, only a single replay leads to a common one.
    judgement.is_needed |= choices.log == Log::Accepted || record.is_dumped;
    // The members of an open rescue may lack the shares of a replica that has not reached its place.
    judgement.is_needed |=
        record.open_rescue().is_some() && record.replicas.iter().any(|kept| kept.handle.is_unstarted());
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
    let programs = Programs::of(service);
    let upgraded = match report.judgement.is_needed {
        true => upgrade::upgraded(service, &blueprint, &options.machine.binary, &draft.0).await?,
        false => None,
    };
    let state = if report.judgement.is_needed {
        let program = |index, needs| upgrade::executable(&programs, upgraded.as_ref(), index, needs);
        let found = execution::state(program, &stores, &report.judgement, choices.log, &draft.0);
        found.await.map_err(|why| report.obstacle = Some(why)).ok()
    } else {
        None
    };
    if let Some(state) = &state {
        report.result = Some(Outcome { slot: state.last, digest: state.snapshot.digest() });
        report.endless.clone_from(&state.endless);
        let keys = report.judgement.keys.iter().copied();
        let lost = same_key::obstacle(&directories, &record, &stores.genesis, &state.snapshot, keys);
        if let Some(why) = lost.filter(|_| choices.key == Key::Kept) {
            if sequel == Sequel::RescueInstalled {
                return Err(RescueError::SharesElsewhere { name: name() });
            }
            (report.key, report.new_key_because) = (Key::New, Some(why));
        }
    }
    let found = state.map(|state| state.snapshot);
    let upgraded = upgraded.or_else(|| upgrade::newly_released(&programs, found.as_ref()?));
    let genesis = stores.genesis;
    let successor =
        found.map(|state| Successor { request, state, upgraded, genesis, directories, blueprint });
    let left = successor.iter().flat_map(|successor| successor.left(&record, report.key)).collect();
    Ok(Examined { report, left, record, successor })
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
    fn of_open_rescue(record: Record) -> Result<Examined, RescueError> {
        let findings =
            Findings::deserialize(&record.open_rescue().expect("the planner continues it").findings);
        let Findings { report, left } =
            findings.map_err(|error| RescueError::Unreadable { why: error.to_string() })?;
        Ok(Examined { report, left, record, successor: None })
    }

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
        mut on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
    ) -> Result<Rescued, RescueError> {
        self.check()?;
        let Examined { report, left, mut record, successor } = self;
        let (service, name, key) = (home.service(&report.name), report.name.clone(), report.key);
        if let Some(successor) = &successor {
            successor.check_places(key, provider).await?;
        }
        let _lock = lock_unchanged(&service, &record)?;
        let findings = Findings { report, left };
        let Start { blueprint, options, recovery } = match successor {
            Some(mut successor) => {
                if let Some(original) = Original::of_copy(home, &service, &record) {
                    original.update(&mut record, &mut successor.blueprint, clock());
                    on_progress(Progress::Warning { text: UPDATED.to_owned() });
                }
                let (rotation, stored) =
                    (record.rotation, successor.store(&service, record, &findings, options));
                let start = stored.map_err(|error| undone(&service, error))?;
                if service.record()?.is_some_and(|new| new.rotation != rotation) {
                    on_progress(Progress::Warning { text: REPLACED.to_owned() });
                }
                start
            }
            None => Start::of(record, options),
        };
        let aside = service.rescue_dir(recovery.rescue.as_ref().expect("it is a rescue").number);
        let deploying = deploy_locked(
            service.clone(),
            &blueprint,
            &options,
            Some(recovery),
            provider,
            on_progress,
            interrupted,
        );
        let deployed = Box::pin(deploying).await.map_err(|error| match error {
            DeployError::RecoveryOpen(_) => error.into(),
            _ if is_published(&service) => {
                RescueError::Begun { name, why: Box::new(error), aside: before(&aside) }
            }
            _ => undone(&service, error.into()),
        })?;
        let statement = Some(deployed.dir.join(SUCCESSION_FILE)).filter(|path| path.exists());
        Ok(Rescued { deployed, key, aside, statement, left: findings.left })
    }
}

/// Puts the previous files back after an `error`, unless clients may have got answers that these lack.
fn undone(service: &ServiceDir, error: RescueError) -> RescueError {
    if is_published(service) { error } else { service.put_back().map_or_else(Into::into, |()| error) }
}

/// Locks the service if no other command has started or changed it since it was examined.
fn lock_unchanged(service: &ServiceDir, examined: &Record) -> Result<Lock, RescueError> {
    let lock = service.lock()?;
    match service.record()? {
        Some(record) if record == *examined => Ok(lock),
        _ => Err(RescueError::Changed { name: service.name().clone() }),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum RescueError {
    #[error(
        "another machine has begun to rescue {name}, and only that one can keep the service key. Repeat the \
         rescue when it is back, or accept a new key with `--new-key`"
    )]
    SharesElsewhere { name: ServiceName },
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
    #[error(
        "another command has changed {name} since its stores were read, so nothing was changed here: type this again"
    )]
    Changed { name: ServiceName },
    #[error("the service cannot continue: {why}")]
    Impossible { why: String },
    #[error(
        "an earlier release of SMRCloud runs the service, and its program cannot continue under this one: {why}. \
         Rescue it with that release, and upgrade it afterwards"
    )]
    Outdated { why: String },
    #[error("the state cannot be used: {why}")]
    Unreadable { why: String },
    #[error("cannot create replica {replica}: {why}")]
    Replica { replica: ReplicaId, why: RestoreError },
    #[error(transparent)]
    Rotated(#[from] NotReplaced),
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
