//! Changes a service while it runs: to what another description asks for, or by new replicas in the place of
//! old ones. The record gets the wish first, so the supervisor, or the next command, completes a change that
//! was interrupted.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::FusedFuture;
use serde::Serialize;
use smr_node::clock;
use smr_plan::{Blueprint, PlaceName, ServiceName};
use smr_replica::Version;
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;
use tokio::time::{Instant, sleep};

use crate::blueprint::differences;
use crate::change::{Advance, Change, Changing, Refresh, Rejuvenation};
use crate::deploy::{Deployed, Pending, deploy};
use crate::diagnosis::Diagnosis;
use crate::error::DeployError;
use crate::given_up;
use crate::group::{Shape, Stage, stages};
use crate::links::{self, LinkWatch};
use crate::local::news;
use crate::lock::ServiceLock;
use crate::look::{ASK_PATIENCE, look, watch_of};
use crate::options::DeployOptions;
use crate::other_faults::{self, Preparation, distrusts, models};
use crate::problem::Watch;
use crate::progress::Progress;
use crate::provider::Provider;
use crate::record::Record;
use crate::reports::Reports;
use crate::service::{Home, ServiceDir, ServiceError};
use crate::supervisor::Supervisor;

/// How long a change may take without any progress.
const STILL: Duration = Duration::from_secs(120);

const LOCK_PATIENCE: Duration = Duration::from_secs(30);

const POLL: Duration = Duration::from_millis(100);

/// What a description changes in the group of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ChangePlan {
    pub name: ServiceName,
    /// Replicas that may fail at the same time now.
    pub faults: u16,
    /// What happens before that.
    pub preparation: Preparation,
    /// In this order.
    pub stages: Vec<Stage>,
    /// Why the service survives less afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weaker: Option<String>,
    /// What else the description changes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<&'static str>,
}

/// Plans the way from the present group to the one that is `asked` for.
///
/// # Errors
/// The group cannot be changed so, or the description asks for more than that.
pub fn change_plan(record: &Record, asked: &Blueprint) -> Result<ChangePlan, DeployError> {
    let (here, asked) = (&record.blueprint, with_present_places(asked, &record.blueprint));
    let name = here.name.clone();
    let differences = differences(here, &asked.with_group_of(here));
    if !differences.is_empty() {
        return Err(DeployError::Fixed { name, differences });
    }
    if here.places.is_empty() != asked.places.is_empty() {
        let differences = vec!["whether the description names places for the replicas".to_owned()];
        return Err(DeployError::Fixed { name, differences });
    }
    let goes_on = record.change.as_ref();
    let mut anew: BTreeSet<ReplicaId> = moved(here, &asked);
    anew.extend(goes_on.iter().flat_map(|change| &change.anew));
    if distrusts(here, &asked) && !goes_on.is_some_and(|change| change.distrusts) {
        anew.extend((0..here.replicas).map(ReplicaId));
    }
    let preparation = Preparation::of(record, &asked, &anew);
    let stages = stages(Shape::of(here)?, Shape::of(&asked)?, &anew);
    let stages = stages.ok_or_else(|| DeployError::Unchangeable { name: name.clone() })?;
    let (weaker, others) = (weaker(here, &asked)?, news(here, &asked));
    Ok(ChangePlan { name, faults: here.faults, preparation, stages, weaker, others })
}

/// Why a service survives less as `asked` than it does `here`.
fn weaker(here: &Blueprint, asked: &Blueprint) -> Result<Option<String>, DeployError> {
    let ([before, after], now, then) = (models(here, asked)?, here.faults, asked.faults);
    let fewer = (then < now).then(|| format!("{then} of its replicas may fail, instead of {now}"));
    let kinds = (after < before).then_some(match after {
        FaultModel::Crash => "its replicas may stop, but none may lie",
        _ => "a replica may lie, but not its trusted core",
    });
    let reasons: Vec<String> = fewer.into_iter().chain(kinds.map(str::to_owned)).collect();
    Ok(Some(reasons.join(", and ")).filter(|reasons| !reasons.is_empty()))
}

/// The blueprint `asked` with each replica at its present place, as far as the description still has room
/// there. So a place that is added or removed moves few replicas.
fn with_present_places(asked: &Blueprint, here: &Blueprint) -> Blueprint {
    let mut room = BTreeMap::<&PlaceName, usize>::new();
    for place in &asked.spread {
        *room.entry(place).or_default() += 1;
    }
    let mut spread: Vec<Option<PlaceName>> = vec![None; asked.spread.len()];
    for (now, place) in spread.iter_mut().zip(&here.spread) {
        if let Some(left) = room.get_mut(place).filter(|left| **left > 0) {
            *left -= 1;
            *now = Some(place.clone());
        }
    }
    let mut others = asked.spread.iter().filter(|place| {
        let left = room.get_mut(*place).expect("just counted");
        let is_free = *left > 0;
        *left -= usize::from(is_free);
        is_free
    });
    let spread = spread.into_iter().map(|place| place.or_else(|| others.next().cloned()));
    let spread = spread.map(|place| place.expect("as many places as replicas")).collect();
    let mut asked = asked.clone();
    asked.spread = spread;
    asked
}

/// The plan for a service that exists. `None` if [`deploy`] can do all.
fn due(record: Option<&Record>, asked: &Blueprint) -> Result<Option<ChangePlan>, DeployError> {
    let Some(record) = record.filter(|record| record.descriptor.is_some()) else { return Ok(None) };
    // Then it is another service, which is refused there.
    if !differences(&record.blueprint, &asked.with_group_of(&record.blueprint)).is_empty() {
        return Ok(None);
    }
    let plan = change_plan(record, asked)?;
    let has_steps = !plan.stages.is_empty() || !plan.preparation.restart.is_empty();
    Ok(Some(plan).filter(|_| has_steps || record.change.is_some()))
}

/// Deploys `asked` as [`deploy`] does. A service that runs, or can continue, also gets the members that the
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
    let here = record.as_ref().map(|record| &record.blueprint);
    let asked = here.map_or_else(|| asked.clone(), |here| with_present_places(asked, here));
    let Some((plan, here)) = due(record.as_ref(), &asked)?.zip(here) else {
        let deployed = deploy(home, &asked, options, provider, on_progress, interrupted).await;
        return match deployed {
            Err(DeployError::Running { .. }) if options.may_run => changed(&service, began),
            deployed => deployed,
        };
    };
    let goes_on = record.as_ref().and_then(|record| Some(record.change.as_ref()?.blueprint == asked));
    if let Some(why) = plan.weaker.filter(|_| !allows_less && goes_on != Some(true)) {
        return Err(DeployError::Weaker { name: plan.name, why });
    }
    let mut interrupted = pin!(interrupted.fuse());
    let rest = asked.with_group_of(here);
    let deployed = match deploy(home, &rest, options, provider, &mut on_progress, &mut interrupted).await {
        // There is nothing else to do.
        Err(DeployError::Running { .. }) => None,
        deployed => Some(deployed?),
    };
    let mut unerased = Vec::new();
    let is_interrupted = interrupted.is_terminated();
    if !is_interrupted {
        want(&service, Wish::Group(&asked)).await?;
        unerased = bring(&service, options, provider, &mut on_progress, interrupted).await?;
    }
    let changed = changed(&service, began)?;
    let mut applied = match deployed {
        Some(deployed) => {
            Deployed { descriptor: changed.descriptor, took_ms: changed.took_ms, unerased, ..deployed }
        }
        None => Deployed { unerased, ..changed },
    };
    applied.pending.extend(is_interrupted.then_some(Pending::Members));
    Ok(applied)
}

/// What a service gets anew, within its description.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Renewal {
    /// New replicas take the places of these, one after the other.
    Replicas(BTreeSet<ReplicaId>),
    /// The members deal new shares of the service key, and erase the earlier ones.
    Shares,
}

/// Carries out a renewal while the service runs.
///
/// # Errors
/// There is no such replica, the service survives no failure, or the change did not end in time.
pub async fn renew(
    service: &ServiceDir,
    renewal: Renewal,
    options: &DeployOptions,
    provider: &dyn Provider,
    mut on_progress: impl FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Deployed, DeployError> {
    let began = Instant::now();
    if renewal == Renewal::Shares {
        let record = running_record(service)?;
        let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
        if Reports::of(&replicas, record.blueprint.faults).confirm(|status| status.version < Version::V0_2_0)
        {
            return Err(DeployError::NoErasure { name: service.name().clone() });
        }
    }
    want(service, Wish::Anew(renewal)).await?;
    let unerased = bring(service, options, provider, &mut on_progress, interrupted).await?;
    Ok(Deployed { unerased, ..changed(service, began)? })
}

/// Has the supervisor replace a replica each time that `every` has passed, in turn. `None` ends that.
///
/// # Errors
/// The service cannot be changed.
pub async fn rejuvenate_every(service: &ServiceDir, every: Option<Duration>) -> Result<(), DeployError> {
    let _lock = locked(service).await?;
    let mut record = running_record(service)?;
    replaceable(&record, &BTreeSet::new())?;
    record.rejuvenation = every.map(|every| {
        let every_ms = u64::try_from(every.as_millis()).unwrap_or(u64::MAX);
        Rejuvenation { every_ms, next: ReplicaId(0), at: clock().plus_ms(every_ms) }
    });
    Ok(service.keep(&record)?)
}

/// A service that was changed while it ran.
fn changed(service: &ServiceDir, began: Instant) -> Result<Deployed, DeployError> {
    let record = running_record(service)?;
    let descriptor =
        record.descriptor.ok_or_else(|| ServiceError::NotBegun { name: service.name().clone() })?;
    Ok(Deployed {
        name: service.name().clone(),
        dir: service.path(),
        descriptor_file: service.descriptor(),
        descriptor,
        left_out: BTreeSet::new(),
        unchanged: None,
        not_told: Vec::new(),
        pending: Vec::new(),
        unerased: Vec::new(),
        started: 0,
        took_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
    })
}

pub(crate) fn running_record(service: &ServiceDir) -> Result<Record, DeployError> {
    let name = || service.name().clone();
    let record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    if record.stopped { Err(DeployError::Stopped { name: name() }) } else { Ok(record) }
}

/// Checks that these replicas exist and can be replaced while the service runs.
fn replaceable(record: &Record, replicas: &BTreeSet<ReplicaId>) -> Result<(), DeployError> {
    let (name, count) = (record.blueprint.name.clone(), usize::from(record.blueprint.replicas));
    if let Some(replica) = replicas.iter().copied().find(|replica| replica.index() >= count) {
        return Err(DeployError::NoReplica { name, replica, last: count - 1 });
    }
    if record.blueprint.faults == 0 { Err(DeployError::Unchangeable { name }) } else { Ok(()) }
}

/// Another group for a service.
pub(crate) enum Wish<'a> {
    Group(&'a Blueprint),
    Anew(Renewal),
}

impl Wish<'_> {
    /// Notes the wish in the record.
    pub(crate) fn note(self, record: &mut Record) -> Result<(), DeployError> {
        let change = record.change.take();
        let Change { blueprint, mut anew, distrusts, mut refresh, .. } =
            change.unwrap_or_else(|| Change::to(record.blueprint.clone()));
        let blueprint = match self {
            Wish::Group(asked) => {
                anew.extend(moved(&record.blueprint, asked));
                asked.clone()
            }
            Wish::Anew(Renewal::Shares) => {
                if record.blueprint.faults == 0 {
                    return Err(DeployError::NoShares { name: record.blueprint.name.clone() });
                }
                refresh = Some(Refresh::Wanted);
                blueprint
            }
            Wish::Anew(Renewal::Replicas(replicas)) => {
                replaceable(record, &replicas)?;
                anew.extend(replicas);
                blueprint
            }
        };
        anew.retain(|replica| replica.index() < blueprint.replicas.into());
        // Otherwise clients may believe the new replicas again before the next wish.
        let distrusts = distrusts && other_faults::distrusts(&record.blueprint, &blueprint);
        record.change = Some(Change { anew, distrusts, refresh, ..Change::to(blueprint) });
        Ok(())
    }
}

/// Replicas whose place differs.
fn moved(here: &Blueprint, asked: &Blueprint) -> BTreeSet<ReplicaId> {
    let pairs = here.spread.iter().zip(&asked.spread).enumerate();
    pairs.filter(|(_, (here, asked))| here != asked).map(|(replica, _)| ReplicaId::at(replica)).collect()
}

async fn want(service: &ServiceDir, wish: Wish<'_>) -> Result<(), DeployError> {
    let _lock = locked(service).await?;
    let mut record = running_record(service)?;
    // Otherwise the supervisor would carry it out once the key is back, although this command has failed.
    service.signer(&record)?;
    wish.note(&mut record)?;
    Ok(service.keep(&record)?)
}

/// Locks the service. The supervisor holds the lock for one repair at a time.
pub(crate) async fn locked(service: &ServiceDir) -> Result<ServiceLock, DeployError> {
    let began = Instant::now();
    while began.elapsed() < LOCK_PATIENCE {
        if let Some(lock) = service.try_lock()? {
            return Ok(lock);
        }
        sleep(POLL).await;
    }
    Ok(service.lock()?)
}

/// Takes steps until the service has the wanted group. Returns the members that may keep earlier shares.
async fn bring(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
    on_progress: &mut dyn FnMut(Progress),
    interrupted: impl Future<Output = ()>,
) -> Result<Vec<ReplicaId>, DeployError> {
    let (began, mut supervisor) = (Instant::now(), Supervisor::default());
    let (mut last, mut since) = (None, Instant::now());
    let mut links = LinkWatch::default();
    let before = running_record(service)?;
    let steps = async {
        loop {
            let lock = locked(service).await?;
            let record = running_record(service)?;
            let replicas = given_up::glance(service, &record, provider).await?;
            given_up::check_change(&before, &record, &replicas).map_err(DeployError::ChangeBlocked)?;
            let mut changing = Changing { service, options, provider, record };
            let advance = changing.advance().await?;
            let record = changing.record;
            drop(lock);
            let (progress, waiting) = match advance {
                Advance::Done { keeping } => {
                    on_progress(Progress::Regrouped { replicas: record.blueprint.replicas });
                    if !keeping.is_empty() {
                        on_progress(Progress::Unerased {
                            name: service.name().clone(),
                            replicas: keeping.clone(),
                        });
                    }
                    return Ok(keeping);
                }
                Advance::Ordered(stage) => {
                    (Progress::Regrouping(stage), "the replicas have followed the order".to_owned())
                }
                Advance::Restarted(replica) => {
                    (Progress::GotCore { replica }, format!("replica {replica} has caught up"))
                }
                Advance::Waits(until) => (Progress::Waiting { until: until.clone() }, until),
            };
            if last.as_ref() != Some(&progress) {
                on_progress(progress.clone());
                (last, since) = (Some(progress), Instant::now());
            }
            if since.elapsed() > links::DOWN_MAX {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let blueprint = record.change.as_ref().map_or(&record.blueprint, |change| &change.blueprint);
                links.step(blueprint, &replicas, began.elapsed()).into_iter().for_each(&mut *on_progress);
            }
            if since.elapsed() > STILL {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let refused = Reports::of(&replicas, record.blueprint.faults)
                    .listed(|status| &status.not_reconfigured)
                    .next();
                let why = refused.map(|why| format!(" ({why})")).unwrap_or_default();
                let waiting = format!("{waiting}{why}");
                return Err(DeployError::Unchanged { after: began.elapsed(), waiting });
            }
            if watch_of(&record) == Watch::Left {
                let replicas = look(service, &record, provider, ASK_PATIENCE).await?;
                let diagnosis = Diagnosis::of(&record, Watch::Kept, replicas);
                for repair in supervisor.decide(&diagnosis, began.elapsed()) {
                    // What fails now is repeated in a later round.
                    let _ = repair.perform(service, options, provider).await;
                }
            }
            sleep(POLL).await;
        }
    };
    tokio::select! {
        brought = steps => brought,
        () = interrupted => Err(DeployError::ChangeInterrupted { name: service.name().clone() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::tests::blueprint;

    fn with_places(spread: &[&str]) -> Blueprint {
        let mut with = blueprint("kv", 1);
        with.spread = spread.iter().map(|name| PlaceName::new(name).expect("a name")).collect();
        with
    }

    #[test]
    fn replicas_stay_where_the_description_still_has_room() {
        let here = with_places(&["a", "b", "c", "d"]);
        let settled = |asked: &[&str]| {
            let settled = with_present_places(&with_places(asked), &here);
            settled.spread.iter().map(ToString::to_string).collect::<Vec<_>>().concat()
        };
        assert_eq!(settled(&["b", "c", "d", "a"]), "abcd");
        assert_eq!(settled(&["a", "c", "d", "e"]), "aecd", "b is gone, and e is new");
        assert_eq!(settled(&["a", "c", "a", "c"]), "aacc");
        assert_eq!(settled(&["a", "b", "c", "d", "a", "b", "e"]), "abcdabe");
    }

    #[test]
    fn a_wish_is_added_to_a_change_that_goes_on() {
        let mut record = Record::new(blueprint("kv", 1));
        Wish::Anew(Renewal::Replicas([ReplicaId(3)].into())).note(&mut record).unwrap();
        let larger = blueprint("kv", 2);
        Wish::Group(&larger).note(&mut record).unwrap();
        Wish::Anew(Renewal::Replicas([ReplicaId(1)].into())).note(&mut record).unwrap();
        Wish::Anew(Renewal::Shares).note(&mut record).unwrap();
        let anew = [ReplicaId(1), ReplicaId(3)].into();
        let wanted = Change { anew, refresh: Some(Refresh::Wanted), ..Change::to(larger) };
        assert_eq!(record.change, Some(wanted));
        let refused =
            Wish::Anew(Renewal::Replicas([ReplicaId(4)].into())).note(&mut record).unwrap_err().to_string();
        assert!(refused.contains("0 to 3"), "{refused}");
    }

    #[test]
    fn a_service_that_would_survive_less_says_so() {
        let plan = |here: u16, asked| {
            let record = Record::new(blueprint("kv", here));
            change_plan(&record, &blueprint("kv", asked)).unwrap()
        };
        assert_eq!(plan(1, 2).weaker, None);
        assert_eq!(plan(2, 1).weaker.as_deref(), Some("1 of its replicas may fail, instead of 2"));
        let record = Record::new(blueprint("kv", 1));
        let mut larger = blueprint("kv", 1);
        larger.limits.sessions_max = 17;
        assert!(matches!(change_plan(&record, &larger), Err(DeployError::Fixed { .. })));
    }
}
