//! Changes a service while it runs. The record gets the wish first, so the supervisor, or the next command,
//! completes a change that was interrupted.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{FusedFuture, join_all};
use smr_node::clock;
use smr_plan::{Blueprint, Place, PlaceKind};
use smr_wire::ReplicaId;
use tokio::time::Instant;

use super::deploy::{Deployed, Pending, deploy};
use super::{agents, locked, own_address, running_record};
use crate::inventory::Detail;
use crate::inventory::collection::{ASK_TIMEOUT, check_current, look, places};
use crate::planner::drain::settled;
use crate::planner::memory::{check_memory, lowers_memory};
use crate::planner::news::Progress;
pub use crate::planner::wish::drain_plan;
pub use crate::planner::wish::{ChangePlan, Move, change_plan};
use smr_machines::Provider;
use smr_records::blueprint::{differences, is_on_disk};
use smr_records::change::Rejuvenation;
use smr_records::endpoints::OldEndpoints;
use smr_records::error::DeployError;
use smr_records::local;
use smr_records::lock::Chore;
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::{Home, ServiceDir};

use crate::planner::stages::replaceable;
use crate::planner::wish::Wish;
use crate::planner::{Goal, Planner, crossing};
use crate::reconciler::administrator::Administrator;
use crate::reconciler::source::is_another;
use crate::reconciler::{Executor, Reconciler};

const KEEPS_PROGRAM: &str =
    "The described program was not released: a service in memory keeps its program until it is taken down.";

/// Deploys `asked` as [`deploy`] does. A service that runs, or can resume, also gets the members that the
/// blueprint describes, and serves meanwhile. `allows_less`: even if it survives less afterwards.
///
/// # Errors
/// Why the service does not run, or does not have these members yet, with advice.
pub async fn apply(
    home: &Home,
    asked: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    allows_less: bool,
    mut on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let (service, began) = (home.service(&asked.name), Instant::now());
    let record = if service.exists() { service.record()? } else { None };
    let asked = record.as_ref().map_or_else(|| Ok(asked.clone()), |record| settled(asked, record))?;
    if let Some(record) = record.as_ref().filter(|record| !allows_less && lowers_memory(record, &asked)) {
        check_memory(&asked, &look(&service, record, provider, ASK_TIMEOUT).await?, record.blueprint.faults)?;
    }
    let fixed = record.as_ref().map(|record| fixed_differences(record, &asked)).unwrap_or_default();
    let Some((plan, record)) = due(record.as_ref(), &asked)?.zip(record) else {
        return match deploy(home, &asked, options, provider, on_progress, interrupted).await {
            Err(DeployError::Running { name, .. }) if options.may_run && !fixed.is_empty() => {
                Err(DeployError::Fixed { name, differences: fixed })
            }
            Err(DeployError::Running { .. }) if options.may_run => {
                let mut deployed = Deployed::of(&service, began)?;
                if !is_on_disk(&asked) && is_another(&service, &asked, options).await {
                    deployed.program_warnings.push(KEEPS_PROGRAM.to_owned());
                }
                Ok(deployed)
            }
            deployed => deployed,
        };
    };
    let is_allowed = allows_less || record.change.is_some_and(|change| change.blueprint == asked);
    if let Some(why) = plan.weaker.filter(|_| !is_allowed) {
        return Err(DeployError::Weaker { name: plan.name, why });
    }
    let rest = agents::with_agents_of(asked.with_group_of(&record.blueprint), &asked);
    let mut interrupted = pin!(interrupted.fuse());
    let mut deployed = match deploy(home, &rest, options, provider, &mut on_progress, &mut interrupted).await
    {
        Err(DeployError::Running { .. }) => Deployed::of(&service, began)?,
        deployed => deployed?,
    };
    if !interrupted.is_terminated() {
        let is_new = |_, place: &Place| !record.blueprint.spread.contains(&place.name);
        // The change checks each place again, and reports its failure.
        tokio::select! {
            _ = agents::prepare(&asked, is_new, provider, &mut on_progress) => {}
            () = &mut interrupted => {}
        }
    }
    if interrupted.is_terminated() {
        deployed.pending.push(Pending::Members);
        return Ok(deployed);
    }
    let Deployed { descriptor, unerased, old_endpoints, disks_given_up, .. } =
        fulfil(&service, Wish::Group(Box::new(asked)), options, provider, on_progress, interrupted).await?;
    Ok(Deployed {
        descriptor,
        unerased,
        old_endpoints,
        disks_given_up,
        took_ms: Deployed::of(&service, began)?.took_ms,
        ..deployed
    })
}

/// The right to create a service, so that the second of two scripts finds it complete. `None` while another
/// process has it.
///
/// # Errors
/// The home cannot be written.
pub fn try_creation_lock(service: &ServiceDir) -> Result<Option<Lock>, DeployError> {
    Ok(service.try_lock_for(Chore::Creation)?)
}

/// A place of a new service that has files of a service with its name. A place that does not answer fails the
/// deployment later.
pub async fn occupied_place<'a>(asked: &'a Blueprint, provider: &dyn Provider) -> Option<&'a Place> {
    let away = asked.places.iter().filter(|place| place.kind != PlaceKind::Here);
    let answers = join_all(away.clone().map(|place| provider.has_service(place, &asked.name))).await;
    away.zip(answers).find_map(|(place, has)| matches!(has, Ok(true)).then_some(place))
}

/// The plan for a service that exists. `None` if [`deploy`] can do all.
fn due(record: Option<&Record>, asked: &Blueprint) -> Result<Option<ChangePlan>, DeployError> {
    let Some(record) = record.filter(|record| record.descriptor.is_some()) else { return Ok(None) };
    // Then it is another service, which is refused there.
    if !fixed_differences(record, asked).is_empty() {
        return Ok(None);
    }
    let plan = change_plan(record, asked)?;
    let has_steps = !plan.stages.is_empty()
        || !plan.preparation.restart.is_empty()
        || record.blueprint.places.is_empty() != asked.places.is_empty();
    Ok((has_steps || record.change.is_some()).then_some(plan))
}

/// The differences that no change of a service removes.
fn fixed_differences(record: &Record, asked: &Blueprint) -> Vec<String> {
    differences(&record.blueprint, &asked.with_group_of(&record.blueprint))
}

/// What [`apply`] would do to a service that runs, with the first steps of the planner. Changes nothing.
///
/// # Errors
/// The service cannot be changed so.
pub async fn dry_run(
    service: &ServiceDir,
    asked: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<ChangePlan, DeployError> {
    let before = running_record(service)?;
    let (mut plan, mut record) = (change_plan(&before, asked)?, before.clone());
    let asked = settled(asked, &before)?;
    plan.others.extend(is_another(service, &asked, options).await.then_some("the program"));
    plan.others.extend(options.has_other_variables(&before).then_some("the variables"));
    local::change(&mut record, &asked.with_group_of(&before.blueprint), smr_node::clock());
    if due(Some(&before), &asked)?.is_some() {
        let address = own_address::find(&before, &asked).await?;
        Wish::Group(Box::new(asked)).note(&mut record)?;
        address.iter().for_each(|address| crossing::open(&mut record, address));
    }
    with_first_steps(plan, before, record, &Administrator::new(service, options, provider)).await
}

/// The `plan` of a wish, with the first steps that [`fulfil`] would take. Changes nothing.
///
/// # Errors
/// The service cannot be changed so.
pub async fn dry_run_of(
    service: &ServiceDir,
    wish: Wish,
    plan: ChangePlan,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<ChangePlan, DeployError> {
    let before = running_record(service)?;
    let mut record = before.clone();
    wish.note(&mut record)?;
    with_first_steps(plan, before, record, &Administrator::new(service, options, provider)).await
}

/// Plans one round for a `record` that is not stored.
async fn with_first_steps(
    mut plan: ChangePlan,
    before: Record,
    record: Record,
    executor: &Administrator<'_>,
) -> Result<ChangePlan, DeployError> {
    let inventory = executor.observe(&record, Detail::All).await?;
    let first = Planner::new(Goal::Change(Box::new(before))).plan(
        &executor.wanted(record)?,
        &inventory,
        executor.now(),
    );
    plan.steps = first.steps.iter().map(ToString::to_string).collect();
    Ok(match first.outlook {
        Ok(waits) => ChangePlan { waits, ..plan },
        Err(error) => ChangePlan { fails: Some(error.to_string()), ..plan },
    })
}

/// Stores a wish, and runs the loop until the service has the wanted members.
///
/// # Errors
/// There is no such replica, the service survives no failure, or the change did not complete in time.
pub async fn fulfil(
    service: &ServiceDir,
    wish: Wish,
    options: &DeployOptions,
    provider: &dyn Provider,
    mut on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let (name, mut executor) = (service.name().clone(), Administrator::new(service, options, provider));
    let address = match &wish {
        Wish::Group(asked) => own_address::tested(&running_record(service)?, asked, provider).await?,
        _ => None,
    };
    let lock = locked(service).await?;
    let mut record = running_record(service)?;
    // Otherwise the supervisor would fulfil the wish once the key is back, although this command has failed.
    service.signer(&record)?;
    check_current(service, &record, provider).await?;
    let machines =
        if record.change.is_some() { places(service, &record, provider).await? } else { Vec::new() };
    let erased =
        record.replica_ids().zip(machines).filter(|(_, seen)| !seen.has_genesis).map(|(replica, _)| replica);
    wish.clone().note_after(&mut record, &erased.collect())?;
    address.iter().for_each(|address| crossing::open(&mut record, address));
    let disks = service.disks(&record);
    service.keep(&record)?;
    drop(lock);
    let (mut planner, mut unerased) = (Planner::new(Goal::Change(Box::new(record.clone()))), Vec::new());
    let mut observer = |progress: Progress| {
        if let Progress::Unerased { replicas, .. } = &progress {
            unerased.clone_from(replicas);
        }
        on_progress(progress);
    };
    tokio::select! {
        changed = Reconciler::new(&mut planner, service, &mut executor, &mut observer).run() => changed?,
        () = interrupted => return Err(DeployError::ChangeInterrupted { name }),
    }
    let after = running_record(service)?;
    if !wish.is_fulfilled(&record, &after) {
        return Err(DeployError::Withdrawn { name });
    }
    let old_endpoints = OldEndpoints::after(&record, &after);
    let disks_given_up = disks.into_iter().filter(|disk| service.disk(disk.replica).is_none()).collect();
    Ok(Deployed { unerased, old_endpoints, disks_given_up, ..Deployed::of(service, executor.began)? })
}

/// Has the supervisor replace a replica each time that `every` has passed, in turn. `None` ends that.
///
/// # Errors
/// The service cannot be changed.
pub async fn rejuvenate_every(
    service: &ServiceDir,
    every: Option<Duration>,
    provider: &dyn Provider,
) -> Result<(), DeployError> {
    let _lock = locked(service).await?;
    let mut record = running_record(service)?;
    replaceable(&record, &BTreeSet::new())?;
    check_current(service, &record, provider).await?;
    record.rejuvenation = every.map(|every| {
        let every_ms = u64::try_from(every.as_millis()).unwrap_or(u64::MAX);
        Rejuvenation { every_ms, next: ReplicaId(0), at: clock().plus_ms(every_ms) }
    });
    Ok(service.keep(&record)?)
}
