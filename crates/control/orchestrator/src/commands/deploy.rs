//! `up`: creates a service or resumes it, and undoes what it has started if that fails.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::pending;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use serde::Serialize;
use smr_exec::host::release::Report;
use smr_node::log::LOG_FILE;
use smr_node::trusted::tpm::Device;
use smr_os::files::{self, Secrecy};
use smr_plan::{Blueprint, Clients, ServiceName};
use smr_text::untrusted::one_line;
use smr_wire::{Descriptor, ReplicaId};
use tokio::fs::OpenOptions;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

use super::leave::stop_local;
use super::{agents, releases, running_record};
use crate::inventory::collection::{ASK_TIMEOUT, check_current, look, places, running, watch_of};
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::targets;
use crate::planner::news::Progress;
use crate::planner::recovery::Sequel;
use crate::planner::stages::protocol_of;
pub use crate::planner::startup::Pending;
use smr_machines::machine::Position;
use smr_machines::{Handle, Lifetime, Provider, Remains, stop_all};
use smr_records::blueprint::{counts_on_tpms, differences, is_on_disk, needed};
use smr_records::builds::Runs;
use smr_records::disks::Disk;
use smr_records::endpoints::OldEndpoints;
use smr_records::error::{DeployError, NotConfigured};
use smr_records::local::is_news;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record::recovery::OpenRecovery;
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::{Home, ServiceDir, ServiceError};

use crate::planner::startup::{Shortfalls, Startup};
use crate::planner::{Goal, Planner, are_orders_due};
use crate::reconciler::administrator::Administrator;
use crate::reconciler::delivery::unrecorded;
use crate::reconciler::described::{Answer, Described};
use crate::reconciler::source::is_another;
use crate::reconciler::{Executor, Reconciler, release_list};

/// Lines that remain of the log of a failed replica.
const LOG_LINES_MAX: usize = 10_000;

const UNDO_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Deployed {
    pub name: ServiceName,
    pub dir: PathBuf,
    pub descriptor_file: PathBuf,
    pub descriptor: Descriptor,
    /// The number of the release that runs.
    pub release: Option<u32>,
    /// A sentence for each part of the code that stays installed, and for each objection of the fuzzer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub program_warnings: Vec<String>,
    /// The containers with entries that the newly released program does not declare.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub undeclared: BTreeSet<String>,
    /// What the newly released program has found in its rehearsal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Report>,
    /// Replicas that a partial restart left out. Commands that only they knew are lost.
    pub left_out: BTreeSet<ReplicaId>,
    /// Why the service still runs its previous program, if the description names another one.
    pub unchanged: Option<String>,
    /// Replicas that may still let in clients that the description does not list.
    #[serde(rename = "not_told")]
    pub not_configured: Vec<NotConfigured>,
    /// Members that may keep earlier shares of the service key after a change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unerased: Vec<ReplicaId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_endpoints: Option<OldEndpoints>,
    /// Disks that were missing or broken when their replicas were replaced.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub disks_given_up: Vec<Disk>,
    /// Other parts of the description that are not in force.
    pub pending: Vec<Pending>,
    /// The number of replicas that were started.
    pub started: usize,
    /// Whether running replicas have changed their program.
    #[serde(skip)]
    pub is_swapped: bool,
    pub took_ms: u64,
}

impl Deployed {
    /// A service that runs as its record says.
    pub(super) fn of(service: &ServiceDir, began: Instant) -> Result<Deployed, DeployError> {
        let Record { descriptor, blueprint, .. } = running_record(service)?;
        Ok(Deployed {
            name: service.name().clone(),
            dir: service.path(),
            descriptor_file: service.descriptor(),
            descriptor: descriptor.ok_or_else(|| ServiceError::NotBegun { name: service.name().clone() })?,
            release: Programs::of(service).releases(&blueprint)?.kept.last().map(|last| last.number),
            program_warnings: Vec::new(),
            undeclared: BTreeSet::new(),
            rehearsal: None,
            left_out: BTreeSet::new(),
            unchanged: None,
            not_configured: Vec::new(),
            pending: Vec::new(),
            unerased: Vec::new(),
            old_endpoints: None,
            disks_given_up: Vec::new(),
            started: 0,
            is_swapped: false,
            took_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// A sentence for each consequence of the deployment that the user has to act on.
    pub fn warnings(&self) -> Vec<String> {
        let disks = self.disks_given_up.iter().map(Disk::given_up);
        let endpoints = self.old_endpoints.iter().map(ToString::to_string);
        let undeclared = self.undeclared.iter().map(|container| {
            format!(
                "the program does not declare the container `{}`, whose entries stay in the state unused. If it \
                 has another name now, add a migration that renames it; to delete it, add one that drops it",
                one_line(container)
            )
        });
        let rehearsed = self.rehearsal.iter().flat_map(releases::warnings);
        self.program_warnings
            .iter()
            .cloned()
            .chain(rehearsed)
            .chain(undeclared)
            .chain(disks)
            .chain(endpoints)
            .collect()
    }

    /// A sentence for each part of the description that is not in force.
    pub fn shortfalls(&self) -> Vec<String> {
        let program =
            self.unchanged.iter().map(|why| format!("{} still runs the old program: {why}", self.name));
        let not_configured = self.not_configured.iter().map(ToString::to_string);
        program.chain(not_configured).chain(self.pending.iter().map(ToString::to_string)).collect()
    }
}

/// Deploys `blueprint`, or resumes a service of this name whose state is on disk. On an error, and if
/// `interrupted` comes first, all replicas that were started here are stopped. The directory of a new service
/// is then moved aside; an existing service keeps its data. A release cannot be interrupted once its
/// rehearsal is over. An interruption spares replicas under agents, unless the service was stopped. So does
/// any error once agents are being replaced.
///
/// # Errors
/// Why the service does not run, with advice.
pub async fn deploy(
    home: &Home,
    blueprint: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let (service, name) = (home.service(&blueprint.name), blueprint.name.clone());
    let mut interrupted = pin!(interrupted);
    let _lock = tokio::select! {
        biased;
        lock = lock_in_turn(&service, options) => lock?,
        () = &mut interrupted => return Err(DeployError::Interrupted),
    };
    let restore =
        options.initial.as_ref().map(|state| OpenRecovery { request: state.digest(), rescue: None });
    if let Some(restore) = &restore {
        let sequel = Administrator::new(&service, options, provider).settle_restore(restore.request).await?;
        if sequel == Sequel::Begin && service.record()?.is_some_and(|record| record.is_being_restored()) {
            return Err(DeployError::HalfRestored { name });
        }
    } else if let Some(aside) = service.revocable_rescue()
        && !is_published(&service)
    {
        return Err(DeployError::HalfRescued { name, aside });
    }
    Box::pin(deploy_locked(service, blueprint, options, restore, provider, on_progress, interrupted)).await
}

/// Whether clients may have a descriptor of the service.
pub fn is_published(service: &ServiceDir) -> bool {
    service.record().map_or(true, |record| record.is_some_and(|record| record.descriptor.is_some()))
}

/// As [`deploy`], for a caller that holds the lock. The record of a new service gets the `recovery`.
///
/// # Errors
/// As for [`deploy`].
pub async fn deploy_locked(
    service: ServiceDir,
    blueprint: &Blueprint,
    options: &DeployOptions,
    recovery: Option<OpenRecovery>,
    provider: &dyn Provider,
    on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let (name, is_recovery) = (blueprint.name.clone(), recovery.is_some());
    let known = resumable(&service, blueprint, options, provider).await?;
    // Its replicas are about to answer clients. A service in memory may still lose all, and begin again.
    if known.as_ref().is_some_and(|known| is_on_disk(&known.blueprint) || known.recovery.is_none()) {
        service.make_rescue_final()?;
    }
    if let Some(noted) = known.clone().map(|known| options.noted_in(known))
        && Some(&noted) != known.as_ref()
    {
        service.keep(&noted)?;
    }
    let before = release_list::note(&service, options.program.rollback_to());
    let (is_renewing, on_progress) = (Cell::new(false), RefCell::new(on_progress));
    // Whether a release has begun while the replicas serve.
    let is_in_service = Cell::new(false);
    let mut on_progress = &|progress: Progress| {
        is_in_service
            .set(is_in_service.get() || matches!(progress, Progress::Staging | Progress::Rolling { .. }));
        is_renewing.set(is_renewing.get() || matches!(progress, Progress::RenewingAgent { .. }));
        on_progress.borrow_mut()(progress);
    };
    let mut executor = Administrator::new(&service, options, provider);
    executor.on_progress = on_progress;
    let is_releasing = executor.is_releasing.clone();
    let deploying = async {
        let startup = match &known {
            Some(record) => {
                let outdated =
                    agents::prepare_renewal(&service, record, blueprint, provider, &mut on_progress).await?;
                resume(&service, record, blueprint, options, &mut on_progress).await.renewing(outdated)
            }
            None => {
                create(
                    &service,
                    blueprint,
                    options,
                    recovery,
                    provider,
                    &mut executor.program_warnings,
                    &mut on_progress,
                )
                .await?
            }
        };
        let mut planner = Planner::new(Goal::Up(Box::new(startup)));
        Reconciler::new(&mut planner, &service, &mut executor, &mut on_progress).run().await?;
        Ok(planner.into_shortfalls())
    };
    let interrupted = async {
        interrupted.await;
        if is_releasing.get() || is_in_service.get() {
            pending::<()>().await;
        }
    };
    let deployed = tokio::select! {
        deployed = deploying => deployed,
        () = interrupted => Err(DeployError::Interrupted),
    };
    if let (Ok(Shortfalls { unchanged: None, .. }), Ok(Some(record))) = (&deployed, service.record()) {
        executor.park_stranded(&record).await;
    }
    let Administrator { began, started, program_warnings, mut undeclared, report, .. } = executor;
    let error = match deployed {
        Ok(Shortfalls { left_out, unchanged, not_configured, pending }) => {
            // A full disk does not prevent a service from coming up.
            let _ = service.keep_owner();
            if options.lifetime == Lifetime::Detached {
                let _ = list_targets(&service, provider).await;
            }
            if let Some((before, after)) = before.zip(release_list::note(&service, None)) {
                releases::news(&before, &after).into_iter().for_each(on_progress);
            }
            // A refused program does not run, and an earlier one cannot know the containers of later ones.
            if unchanged.is_some() || options.program.rollback_to().is_some() {
                undeclared.clear();
            }
            let (started, rehearsal) = (started.len(), report.filter(|_| unchanged.is_none()));
            return Ok(Deployed {
                is_swapped: is_in_service.get() && unchanged.is_none(),
                program_warnings,
                undeclared,
                rehearsal,
                left_out,
                unchanged,
                not_configured,
                pending,
                started,
                ..Deployed::of(&service, began)?
            });
        }
        // The service runs on the replicas that were started here.
        Err(error) if is_in_service.get() || matches!(error, DeployError::RecoveryOpen(_)) => {
            return Err(error);
        }
        // This machine may be shutting down, and the service may depend on these replicas by now.
        Err(error)
            if (is_renewing.get() || matches!(error, DeployError::Interrupted))
                && known.as_ref().is_some_and(|known| !known.stopped)
                && started.iter().any(Handle::is_agent) =>
        {
            stop_local(provider, started, UNDO_TIMEOUT).await?;
            return Err(error);
        }
        Err(error) => Box::new(error),
    };
    let has_given_up = matches!(*error, DeployError::Halted(_) | DeployError::ReplicaEnded { .. });
    // Clients of a restored service call meanwhile, and their commands must not be erased.
    let is_first_start = known.as_ref().is_some_and(|known| known.stopped && known.is_unstarted());
    let is_undone =
        options.is_restored && is_first_start && (has_given_up || !serves(&service, provider).await);
    let resumes =
        (known.is_some() && !is_undone) || (is_recovery && is_on_disk(blueprint) && is_published(&service));
    Err(match clean(&service, provider, &started, resumes, &error).await {
        Ok(None) => *error,
        Ok(Some(dir)) if resumes => DeployError::NotResumed { error, dir },
        Ok(Some(kept)) => DeployError::Failed { error, kept },
        Err(cleaning) => DeployError::NotUndone { error, cleaning: Box::new(cleaning), name },
    })
}

/// Whether a replica may have answered clients.
async fn serves(service: &ServiceDir, provider: &dyn Provider) -> bool {
    let Ok(Some(record)) = service.record() else { return true };
    let replicas = look(service, &record, provider, ASK_TIMEOUT).await;
    replicas.ok().is_none_or(|replicas| replicas.iter().any(ReplicaHealth::serves))
}

/// Locks the service. A command that may be repeated waits for other commands, too.
async fn lock_in_turn(service: &ServiceDir, options: &DeployOptions) -> Result<Lock, ServiceError> {
    let began = Instant::now();
    loop {
        match service.lock_between_repairs().await {
            Err(ServiceError::Busy { .. }) if options.may_run && began.elapsed() < options.timeout => {
                tokio::task::yield_now().await;
            }
            locked => return locked,
        }
    }
}

/// Stores the record, the administrator's key and the program of a new service. Fills `program_warnings`.
async fn create(
    service: &ServiceDir,
    asked: &Blueprint,
    options: &DeployOptions,
    recovery: Option<OpenRecovery>,
    provider: &dyn Provider,
    program_warnings: &mut Vec<String>,
    on_progress: &mut dyn FnMut(Progress),
) -> Result<Startup, DeployError> {
    protocol_of(&asked.protocol)?;
    let described = Described::of(service, asked, options).await?;
    agents::prepare(asked, |_, _| true, provider, on_progress).await?;
    // A service that is restored or rescued keeps its scheduler.
    let (application, mut blueprint) = match &options.program {
        ProgramSource::Recovered { application, .. } => (application.clone(), asked.clone()),
        _ => {
            let Answer { name, atomicity, warnings } = described.ask().await?;
            *program_warnings = [warnings, described.fuzz(service.home(), asked, options).await?].concat();
            (name, if options.initial.is_none() { asked.for_new_service(atomicity) } else { asked.clone() })
        }
    };
    // A service that is restored or rescued keeps its clients.
    if options.initial.is_none() {
        blueprint.clients.get_or_insert(Clients::Owner);
    }
    if blueprint.scheduler != asked.scheduler {
        on_progress(Progress::Chosen(blueprint.scheduler_choice()));
    }
    if counts_on_tpms(&blueprint) {
        reach(&options.machine.tpm).await?;
    }
    service.create()?;
    service.administrator()?;
    let record = Record {
        has_initial_state: options.initial.is_some(),
        recovery: recovery.map(Box::new),
        users: options.users.clone(),
        fuzzed_cost: described.fuzzed_cost(service.home()),
        ..Record::new(blueprint.clone())
    };
    service.keep(&options.noted_in(record))?;
    on_progress(Progress::Prepared { dir: service.path() });
    let programs = Programs::of(service);
    let builds = described.keep(&programs, &application).await?;
    Progress::in_place(&builds).for_each(on_progress);
    programs.run(&Runs::only(builds))?;
    Ok(Startup::creating(&blueprint, options, application))
}

async fn resume(
    service: &ServiceDir,
    record: &Record,
    asked: &Blueprint,
    options: &DeployOptions,
    on_progress: &mut dyn FnMut(Progress),
) -> Startup {
    let mut startup = Startup::resuming(asked, options);
    if is_on_disk(&record.blueprint) {
        on_progress(Progress::Found { dir: service.path() });
    } else if is_another(service, asked, options).await {
        let why = "its state is in memory only, and would be lost with the replicas that run";
        startup.shortfalls.unchanged = Some(why.to_owned());
    }
    startup
}

/// The record of an existing service that `up` has to resume or change. `None` if the name is free.
async fn resumable(
    service: &ServiceDir,
    asked: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<Option<Record>, DeployError> {
    if !service.exists() {
        return Ok(None);
    }
    let name = service.name().clone();
    let Some(record) = service.record()? else { return Err(DeployError::NeverReady { name }) };
    check_current(service, &record, provider).await?;
    let alive = places(service, &record, provider).await?.iter().filter(|seen| seen.location.runs()).count();
    let (of, differences) = (record.replicas.len(), differences(&record.blueprint, asked));
    let (is_same, is_on_disk) =
        (record.descriptor.is_some() && differences.is_empty(), is_on_disk(&record.blueprint));
    // A service in memory takes new clients, settings and supervisors, but no other change.
    let lacks_supervisor =
        options.is_supervised && alive >= needed(&record.blueprint) && watch_of(&record) == Watch::Left;
    let has_news =
        alive > 0 && (is_news(&record, asked) || options.has_other_variables(&record) || lacks_supervisor);
    let has_orders = async || -> Result<bool, DeployError> {
        let replicas = look(service, &record, provider, ASK_TIMEOUT).await?;
        let diagnosis = Diagnosis::of(&record, watch_of(&record), replicas);
        Ok(are_orders_due(
            &Administrator::new(service, options, provider).wanted(record.clone())?,
            &diagnosis,
        ))
    };
    if is_same
        && (has_news
            || alive > 0 && record.recovery.is_some()
            || alive > 0 && !agents::outdated(&record, asked, provider).await.is_empty()
            || is_on_disk
                && (alive < of || is_another(service, asked, options).await || has_orders().await?))
    {
        return Ok(Some(record));
    }
    let has_other_sessions =
        record.blueprint.limits.sessions_per_client() != asked.limits.sessions_per_client();
    Err(match record.descriptor {
        _ if alive == 0 && record.is_dumped => DeployError::Dumped { name },
        _ if alive > 0 && has_other_sessions => DeployError::Fixed { name, differences },
        _ if alive > 0 => DeployError::Running { name, alive, of },
        None => DeployError::NeverReady { name },
        Some(_) if is_on_disk => DeployError::Another { name, differences },
        Some(_) => DeployError::Stale { name },
    })
}

/// Writes the file in which Prometheus finds the metrics.
async fn list_targets(service: &ServiceDir, provider: &dyn Provider) -> Result<(), DeployError> {
    let record = running_record(service)?;
    let supervisor = targets::supervisor(service).filter(|_| watch_of(&record) == Watch::Kept);
    Ok(targets::follow(service, &look(service, &record, provider, ASK_TIMEOUT).await?, supervisor)?)
}

/// Stops the replicas that were `started`. An existing service keeps its data, and a new one is moved aside.
/// Returns where its logs are; `None` if there are none of this deployment, or its directory has vanished.
async fn clean(
    service: &ServiceDir,
    provider: &dyn Provider,
    started: &[Handle],
    resumes: bool,
    error: &DeployError,
) -> Result<Option<PathBuf>, DeployError> {
    stop_all(provider, started, UNDO_TIMEOUT).await?;
    if !service.exists() {
        return Ok(None);
    }
    let record = service.record();
    if !resumes {
        let record = record.ok().flatten();
        for handle in record.iter().flat_map(unrecorded) {
            // The deployment may have failed because this place is out of reach.
            let _ = provider.clear(&handle, Remains::Nothing).await;
        }
        // A restored replica has its agent before it starts.
        let handles = record.map_or_else(|| started.to_vec(), |record| record.handles());
        for (replica, handle) in handles.iter().enumerate() {
            keep_log(service, replica, provider, handle).await;
            provider.clear(handle, Remains::Nothing).await?;
        }
        return Ok(match error {
            DeployError::Interrupted => service.erase().map(|()| None)?,
            _ => Some(service.put_aside()?),
        });
    }
    if let Some(mut record) = record?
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

/// Checks that a TPM is reachable, before replicas are started that would end without one. Whether it works
/// shows only when replicas use it.
async fn reach(device: &Device) -> Result<(), DeployError> {
    let reached = match device {
        Device::File(path) => OpenOptions::new().read(true).write(true).open(path).await.map(drop),
        Device::Address(address) => {
            let connected = timeout(ASK_TIMEOUT, TcpStream::connect(address)).await;
            connected.unwrap_or_else(|late| Err(late.into())).map(drop)
        }
    };
    reached.map_err(|error| DeployError::NoTpm { device: device.clone(), error })
}
