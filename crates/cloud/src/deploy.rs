//! From a blueprint to a running service and its service key.
//!
//! ```text
//!   lock -> administrator's key -> start replicas -> each makes its keys and publishes its public ones
//!        -> genesis to each -> they generate the service key -> all answer as ready
//!        -> f+1 equal statements of the key, each signed by its replica -> descriptor
//! ```
//!
//! Each replica makes its own secret keys, and they never leave it. Only the administrator's are made here.

mod again;
mod candidate;
mod change;
mod deployment;
mod first;
mod replay;

use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;
use smr_node::files::{self, Secrecy};
use smr_node::log::LOG_FILE;
use smr_plan::{Blueprint, ServiceName};
use smr_replica::Version;
use smr_wire::{Descriptor, ReplicaId};
use tokio::time::Instant;

use crate::blueprint::{differences, is_on_disk, needed};
use crate::described::is_another;
use crate::error::{DeployError, NotTold};
use crate::leave::stop_local;
use crate::links::LinkWatch;
use crate::local::is_news;
use crate::look::{ASK_PATIENCE, health, look, places, running, watch_of};
use crate::machine::Position;
use crate::options::DeployOptions;
use crate::problem::Watch;
use crate::programs::Programs;
use crate::progress::Progress;
use crate::provider::{Handle, Lifetime, Provider, Remains, stop_all};
use crate::record::Record;
use crate::replica_health::ReplicaHealth;
use crate::service::{Home, ServiceDir};
use crate::settings::{self, Standing};
use crate::start::spot;
use crate::targets;
use crate::{rekey, rescue, rights};
use deployment::Deployment;

/// Lines that remain of the log of a failed replica.
const LOG_LINES_MAX: usize = 10_000;

const UNDO_PATIENCE: Duration = Duration::from_secs(3);

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Deployed {
    pub name: ServiceName,
    pub dir: PathBuf,
    pub descriptor_file: PathBuf,
    pub descriptor: Descriptor,
    /// Replicas that a rescue left out. Commands that only they knew are lost.
    pub left_out: BTreeSet<ReplicaId>,
    /// Why the service still runs its previous program, if the description names another one.
    pub unchanged: Option<String>,
    /// Replicas that may still let in clients that the description does not list.
    pub not_told: Vec<NotTold>,
    /// Members that may keep earlier shares of the service key after a change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unerased: Vec<ReplicaId>,
    /// Other parts of the description that are not in force.
    pub pending: Vec<Pending>,
    /// The number of replicas that were started. If it is 0, the service ran before, and does not end with
    /// this command.
    pub started: usize,
    pub took_ms: u64,
}

/// A part of a description that a command has not brought into force.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Pending {
    #[error(
        "the settings that change on all replicas at once are not in force: too few replicas answer, or they run \
         an earlier release. The supervisor repeats the change"
    )]
    Settings,
    #[error(
        "the list of clients is not in the log, so clients that may only read can write: too few replicas answer, \
         or they run an earlier release. The supervisor repeats the change"
    )]
    Rights,
    #[error("the command was interrupted before it changed the members. Repeat it")]
    Members,
    #[error(
        "the scheduler `auto` is not in force: the replicas run a program that is older than {}. Build it with \
         this release, and type `smrcloud up` with the description",
        Version::V0_3_0
    )]
    Auto,
    #[error("the scheduler stays as it was, because `auto` was described together with the new program")]
    Scheduler,
}

impl Deployed {
    /// A sentence for each part of the description that is not in force.
    pub fn shortfalls(&self) -> Vec<String> {
        let program =
            self.unchanged.iter().map(|why| format!("{} still runs the old program: {why}", self.name));
        let not_told = self.not_told.iter().map(ToString::to_string);
        program.chain(not_told).chain(self.pending.iter().map(ToString::to_string)).collect()
    }
}

/// Deploys `blueprint`, or continues a service of this name whose state is on disk. On an error, and if
/// `interrupted` comes first, all replicas that were started here are stopped. The directory of a new service
/// is then moved aside; an existing service keeps its data. A change of program cannot be interrupted once
/// replicas have ended for it. An interruption spares replicas under agents, unless the service was stopped.
///
/// # Errors
/// Why the service does not run, with advice.
pub async fn deploy(
    home: &Home,
    blueprint: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    mut on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let service = home.service(&blueprint.name);
    let _lock = service.lock_between_repairs().await?;
    if options.initial.is_none()
        && let Some(aside) = rescue::interrupted(&service)
    {
        return Err(DeployError::HalfRescued { name: blueprint.name.clone(), aside });
    }
    let stopped = stopped(&service, blueprint, options, provider).await?;
    let (began, goes_on) = (Instant::now(), stopped.is_some());
    let should_run = stopped.as_ref().is_some_and(|record| !record.stopped);
    let is_changing = Cell::new(false);
    let mut deployment = Deployment {
        service: &service,
        options,
        provider,
        programs: Programs::of(&service),
        record: stopped.unwrap_or_else(|| Record::new(blueprint.clone())),
        without: BTreeSet::new(),
        unchanged: None,
        not_told: Vec::new(),
        pending: Vec::new(),
        readmitted: BTreeSet::new(),
        asked_since: began,
        is_checked: false,
        is_changing: &is_changing,
        started: Vec::new(),
        links: LinkWatch::default(),
        began,
        patience: options.patience,
        reading: Duration::ZERO,
        on_progress: &mut on_progress,
    };
    let deploying =
        async { if goes_on { deployment.go_on_for(blueprint).await } else { deployment.begin().await } };
    let interrupted = async {
        interrupted.await;
        if is_changing.get() {
            std::future::pending::<()>().await;
        }
    };
    let deployed = tokio::select! {
        deployed = deploying => deployed,
        () = interrupted => Err(DeployError::Interrupted),
    };
    let Deployment { record, started, without, unchanged, not_told, pending, .. } = deployment;
    if deployed.is_ok() && options.lifetime == Lifetime::Detached {
        let is_watched = watch_of(&record) == Watch::Kept;
        let supervisor = if is_watched { targets::supervisor(&service) } else { None };
        // A full disk does not prevent a service from coming up.
        if let Ok(replicas) = look(&service, &record, provider, ASK_PATIENCE).await {
            let _ = targets::follow(&service, &replicas, supervisor);
        }
    }
    if deployed.is_ok() {
        // Without it the service is up as well, and `rekey` tries again.
        let _ = rekey::complete(&service, &record, provider).await;
    }
    match deployed {
        Ok(descriptor) => Ok(Deployed {
            name: blueprint.name.clone(),
            dir: service.path(),
            descriptor_file: service.descriptor(),
            descriptor,
            left_out: without,
            unchanged,
            not_told,
            pending,
            unerased: Vec::new(),
            started: started.len(),
            took_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
        }),
        // This machine may be shutting down, and the service may depend on these replicas by now.
        Err(DeployError::Interrupted) if should_run && started.iter().any(Handle::is_agent) => {
            stop_local(provider, started, UNDO_PATIENCE).await?;
            Err(DeployError::Interrupted)
        }
        Err(error) => {
            let has_given_up = matches!(error, DeployError::Halted { .. } | DeployError::ReplicaEnded { .. });
            let goes_on = goes_on && !(options.is_restored && has_given_up);
            let cleaned = clean(&service, &record, provider, &started, goes_on, &error).await;
            let (error, name) = (Box::new(error), blueprint.name.clone());
            Err(match cleaned {
                Ok(None) => *error,
                Ok(Some(dir)) if goes_on => DeployError::NotResumed { error, dir },
                Ok(Some(kept)) => DeployError::Failed { error, kept },
                Err(cleaning) => DeployError::NotUndone { error, cleaning: Box::new(cleaning), name },
            })
        }
    }
}

/// Stops the replicas that were `started`. An existing service keeps its data, and a new one is moved aside.
/// Returns where its logs are; `None` if there are none of this deployment, or its directory has vanished.
async fn clean(
    service: &ServiceDir,
    record: &Record,
    provider: &dyn Provider,
    started: &[Handle],
    goes_on: bool,
    error: &DeployError,
) -> Result<Option<PathBuf>, DeployError> {
    stop_all(provider, started, UNDO_PATIENCE).await?;
    if !service.exists() {
        return Ok(None);
    }
    if !goes_on {
        if let Some(spot) = spot(record, started.len(), None) {
            // The deployment may have failed because this place is out of reach.
            let _ = provider.clear(&spot.unfinished(), Remains::Nothing).await;
        }
        for (replica, handle) in started.iter().enumerate() {
            keep_log(service, replica, provider, handle).await;
            provider.clear(handle, Remains::Nothing).await?;
        }
        return Ok(match error {
            DeployError::Interrupted => service.erase().map(|()| None)?,
            _ => Some(service.put_aside()?),
        });
    }
    let record = service.record()?;
    if let Some(mut record) = record
        && running(provider, &record).await.is_empty()
    {
        record.stopped = true;
        record.refused = match error {
            DeployError::Refused { refusal, .. } => Some(refusal.clone()),
            _ => None,
        };
        service.keep(&record)?;
    }
    Ok((!started.is_empty()).then(|| service.path()))
}

/// Keeps the log of a replica whose data are about to be deleted on another machine.
async fn keep_log(service: &ServiceDir, replica: usize, provider: &dyn Provider, handle: &Handle) {
    let dir = service.replica(replica);
    if dir.exists() {
        return;
    }
    if let Ok((entries, _)) = provider.log(handle, Position::default(), LOG_LINES_MAX).await {
        let lines: String = entries.iter().flat_map(|entry| [entry.text.as_str(), "\n"]).collect();
        // Without the log, the error still says what failed.
        let _ = files::private_dir(&dir);
        let _ = files::write_atomically(&dir.join(LOG_FILE), lines.as_bytes(), Secrecy::Secret);
    }
}

/// The record of an existing service that `up` has to continue or change. `None` if the name is free.
async fn stopped(
    service: &ServiceDir,
    blueprint: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<Option<Record>, DeployError> {
    if !service.exists() {
        return Ok(None);
    }
    let name = service.name().clone();
    let Some(record) = service.record()? else { return Err(DeployError::NeverReady { name }) };
    let alive = places(service, &record, provider).await?;
    let alive = alive.iter().filter(|seen| seen.location.runs()).count();
    let goes_on = is_on_disk(&record.blueprint) && record.descriptor.is_some();
    let differences = differences(&record.blueprint, blueprint);
    let is_same = goes_on && differences.is_empty();
    let is_due = alive < record.replicas.len() || is_another(service, blueprint, options).await;
    // A service in memory takes new clients, settings and supervisors, but no other change.
    let lacks_supervisor =
        options.is_supervised && alive >= needed(&record.blueprint) && watch_of(&record) == Watch::Left;
    let has_news = is_news(&record, blueprint) || lacks_supervisor;
    if alive > 0 && record.descriptor.is_some() && has_news && differences.is_empty() {
        return Ok(Some(record));
    }
    let waits = async || -> Result<bool, DeployError> {
        let health = health(service, &record, provider, ASK_PATIENCE).await?;
        let waits = || health.replicas.iter().any(|of| of.waits() || of.is_unreleased());
        let standing = || settings::standing(service, &record, &health.replicas);
        let admits = || matches!(rights::standing(&record, &health.replicas), rights::Standing::Due(_));
        let is_due = || waits() || matches!(standing(), Standing::Due(_)) || admits();
        // No supervisor restarts a replica whose replay differs.
        Ok(health.replicas.iter().any(ReplicaHealth::replay_differs)
            || standing() == Standing::LacksAuto
            || (health.watch == Watch::Left && is_due()))
    };
    if is_same && (is_due || waits().await?) {
        Ok(Some(record))
    } else if alive > 0 {
        Err(DeployError::Running { name, alive, of: record.replicas.len() })
    } else if record.descriptor.is_none() {
        Err(DeployError::NeverReady { name })
    } else if !goes_on {
        Err(DeployError::Stale { name })
    } else {
        Err(DeployError::Another { name, differences })
    }
}
