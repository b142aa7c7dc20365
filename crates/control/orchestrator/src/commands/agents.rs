//! Prepares places for agents side by side, and finds the agents that have to be replaced.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use smr_machines::{AfterReboot, Handle, Provider, ProviderError, Spot, ssh};
use smr_pack::confinement::Limits;
use smr_plan::{Blueprint, Place, PlaceKind};
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_wire::ReplicaId;

use crate::planner::news::Progress;
use crate::reconciler::asking::{check_image, check_pod_image};

/// Brings the agent's program to the places of the replicas that `which` selects.
///
/// # Errors
/// That of the first place that fails. The others are prepared nevertheless.
pub(super) async fn prepare(
    blueprint: &Blueprint,
    which: impl Fn(ReplicaId, &Place) -> bool,
    provider: &dyn Provider,
    on_progress: &mut dyn FnMut(Progress),
) -> Result<(), ProviderError> {
    let mut spots: Vec<Spot> = Vec::new();
    for (replica, place) in placed(blueprint).filter(|(replica, place)| which(*replica, place)) {
        // Places with the same machine, image and cores need one check.
        let is_like = |other: &Place| {
            (&other.kind, &other.image, other.cores) == (&place.kind, &place.image, place.cores)
        };
        if !spots.iter().any(|spot| is_like(&spot.place)) {
            spots.push(Spot {
                place: place.clone(),
                service: blueprint.name.clone(),
                replica,
                is_interim: false,
                before: None,
                port: None,
            });
        }
    }
    if !spots.is_empty() {
        on_progress(Progress::Preparing {
            places: spots.iter().map(|spot| spot.place.name.clone()).collect(),
        });
    }
    let check = |spot| async move { (spot, check_spot(blueprint, spot, provider).await) };
    let (mut checks, mut prepared) = (spots.iter().map(check).collect::<FuturesUnordered<_>>(), Ok(()));
    while let Some((spot, checked)) = checks.next().await {
        let place = spot.place.name.clone();
        match checked {
            Ok(AfterReboot::Starts) => on_progress(Progress::PlacePrepared { place }),
            Ok(AfterReboot::NeedsSupervisor) => on_progress(Progress::NoStartAtBoot { place }),
            Err(error) => prepared = prepared.and(Err(error)),
        }
    }
    prepared
}

async fn check_spot(
    blueprint: &Blueprint,
    spot: &Spot,
    provider: &dyn Provider,
) -> Result<AfterReboot, ProviderError> {
    if blueprint.is_confined {
        ssh::check_lingering(&spot.place).await?;
    }
    provider.check(spot).await
}

/// The replicas whose agent is another build of this program, or has another image or other limits than those
/// `asked` for.
pub(super) async fn outdated(
    record: &Record,
    asked: &Blueprint,
    provider: &dyn Provider,
) -> BTreeSet<ReplicaId> {
    let is_outdated = async |replica: ReplicaId| {
        let handle = &record.replicas[replica.index()].handle;
        let (Handle::Agent(away), Some(place)) = (handle, asked.place_of(replica.index())) else {
            return None;
        };
        let is_outdated = !away.fits(place)
            || record.blueprint.is_confined && Limits::of(&away.place) != Limits::of(place)
            || provider.is_outdated(handle).await.unwrap_or(false);
        is_outdated.then_some(replica)
    };
    join_all(record.replica_ids().map(is_outdated)).await.into_iter().flatten().collect()
}

/// Prepares the places of the [`outdated`] agents, and returns their replicas.
///
/// # Errors
/// The current program does not run in a new image, or a machine lacks the new cores. The record must not
/// name them, because the next restart of a replica would use them.
pub(super) async fn prepare_renewal(
    service: &ServiceDir,
    record: &Record,
    asked: &Blueprint,
    provider: &dyn Provider,
    on_progress: &mut dyn FnMut(Progress),
) -> Result<BTreeSet<ReplicaId>, DeployError> {
    let outdated = outdated(record, asked, provider).await;
    let prepared = prepare(asked, |replica, _| outdated.contains(&replica), provider, on_progress).await;
    let has_new_image = |(replica, place): &(ReplicaId, &Place)| {
        record.blueprint.place_of(replica.index()).is_some_and(|before| before.image != place.image)
    };
    let has_new_cores = |(replica, place): (ReplicaId, &Place)| {
        let before = record.blueprint.place_of(replica.index()).and_then(Place::container_cores);
        place.container_cores().is_some_and(|cores| Some(cores) != before)
    };
    let has_new_pod = |(replica, place): (ReplicaId, &Place)| {
        place.cluster().is_some()
            && record.blueprint.place_of(replica.index()).is_some_and(|it| !it.has_limits_of(place))
    };
    let changed: Vec<_> = placed(asked).filter(has_new_image).collect();
    // Otherwise a place that fails is checked again before its replica stops.
    if !changed.is_empty() || placed(asked).any(has_new_cores) || placed(asked).any(has_new_pod) {
        prepared?;
    }
    if !changed.is_empty() {
        let programs = Programs::of(service);
        let runs = programs.runs()?.ok_or_else(|| DeployError::NoProgram { name: asked.name.clone() })?;
        let check = async |(replica, place): (ReplicaId, &Place)| {
            if place.cluster().is_some() && !record.blueprint.application.is_separate() {
                check_pod_image(place).await?;
            }
            check_image(&record.blueprint, place, &programs.file_for(replica.index(), &runs, None)?).await
        };
        join_all(changed.into_iter().map(check)).await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(outdated)
}

/// The blueprint, with the images and limits that are `asked` for at the places that stay.
pub(super) fn with_agents_of(mut blueprint: Blueprint, asked: &Blueprint) -> Blueprint {
    for place in &mut blueprint.places {
        if let Some(same) =
            asked.places.iter().find(|it| it.name == place.name && it.kind.shares_agents_with(&place.kind))
        {
            *place = Place { image: same.image.clone(), ..place.with_limits_of(same) };
        }
    }
    blueprint
}

/// The replicas that need an agent, with their places.
fn placed(blueprint: &Blueprint) -> impl Iterator<Item = (ReplicaId, &Place)> {
    let placed = (0..blueprint.replicas).map(ReplicaId);
    placed
        .filter_map(|replica| Some((replica, blueprint.place_of(replica.index())?)))
        .filter(|(_, place)| place.kind != PlaceKind::Here)
}
