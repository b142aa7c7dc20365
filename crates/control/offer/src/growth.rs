//! Grows the ledger into the tolerance that the zones allow: a zone for each replica, and with four zones a
//! protocol that survives an intruder. Only a drain [shrinks](crate::tolerance::drained) it.

use std::time::{Duration, Instant};

use smr_offer_state::commands::{ListPlaces, PlaceUse, Submit};
use smr_offer_state::{Name, Refusal, Risk, Service, Work};
use smr_orchestrator::Verdict;
use smr_plan::Blueprint;

use crate::documents::LEDGER_RISK;
use crate::server::{Failure, Server};
use crate::tolerance::{self, BYZANTINE_ZONES, regrouped, used_zones, zones};

const TRY_EVERY: Duration = Duration::from_secs(300);

/// Opens a move of the ledger if that is due. `tried` is the time of the last attempt.
pub(crate) async fn tick(
    server: &Server,
    ledger: &Service,
    tried: &mut Option<Instant>,
) -> Result<(), Failure> {
    // A duty such as an overdue archive degrades the verdict, but is no reason to stay in fewer zones.
    let answers = |verdict| [Verdict::Healthy, Verdict::Degraded].map(|it| it.to_string()).contains(verdict);
    let is_whole =
        ledger.status.as_ref().is_some_and(|it| answers(&it.verdict) && it.tolerates >= it.faults.into());
    if !is_whole || ledger.open.is_some() || tried.is_some_and(|tried| tried.elapsed() < TRY_EVERY) {
        return Ok(());
    }
    let Some((here, mut places)) = outgrown(server, ledger).await? else { return Ok(()) };
    // A change of members would wait for a machine that is not there, so a new place needs its first probe.
    places.retain(|it| it.place.takes_replicas() && it.place.health_since_ms.is_some());
    if zones(&places) <= used_zones(&here) {
        return Ok(());
    }
    *tried = Some(Instant::now());
    let Some(next) = server.in_turn(move || plan(&here, &places)).await? else { return Ok(()) };
    let plan = Some(server.sealed_plan(tolerance::spec(&server.key, next.replicas), &next));
    let submit =
        Submit { service: ledger.name.clone(), version: Some(ledger.version), work: Work::Move, plan };
    server.ledger.act(Name::provider(), submit).await?;
    server.news.notify_one();
    Ok(())
}

/// For the status of the ledger, while it survives less than the zones allow.
pub(crate) async fn risk(server: &Server, ledger: &Service) -> Result<Option<Risk>, Refusal> {
    Ok(outgrown(server, ledger).await?.map(|(here, places)| Risk {
        kind: LEDGER_RISK.to_owned(),
        cause: format!(
            "The offer has {} zones, but the ledger {}.",
            zones(&places),
            if used_zones(&here) < here.replicas.into() {
                "depends on one of them"
            } else {
                "survives no intruder yet"
            }
        ),
        cure: "It grows by itself once it is upgraded and healthy, if a machine in a further zone answers and has room."
            .to_owned(),
    }))
}

/// The blueprint of the ledger and the open places, if these have a zone that it should use.
async fn outgrown(server: &Server, ledger: &Service) -> Result<Option<(Blueprint, Vec<PlaceUse>)>, Refusal> {
    let mut places = server.ledger.call(ListPlaces { except: Some(ledger.id) }).await?;
    places.retain(|place| !place.place.is_drained);
    let here = server.files_of(ledger)?.map(|files| files.record.blueprint);
    Ok(here.filter(|here| used_zones(here) < zones(&places).min(BYZANTINE_ZONES)).map(|here| (here, places)))
}

/// The best group that the room allows, if it has more zones. A fourth replica needs a zone of its own, or
/// else the loss of one zone would stop the ledger.
fn plan(here: &Blueprint, places: &[PlaceUse]) -> Option<Blueprint> {
    let whole = regrouped(here, BYZANTINE_ZONES, places).ok().filter(|it| used_zones(it) == BYZANTINE_ZONES);
    let next = whole.or_else(|| regrouped(here, here.replicas.into(), places).ok());
    next.filter(|next| used_zones(next) > used_zones(here))
}

#[cfg(test)]
mod tests {
    use smr_plan::description::parse_places;

    use super::*;
    use crate::founding;
    use crate::key::Key;

    #[test]
    fn the_ledger_takes_each_zone_that_has_room_and_gives_none_up() {
        // With a region, the planner searches.
        for keys in ["", "region = 'europe'"] {
            // A zone for each letter. A capital one has no room.
            let places = |zones: &str| {
                let section = |zone: char| {
                    let cores = if zone.is_lowercase() { 4.0 } else { 0.1 };
                    format!("[[place]]\nname = '{zone}'\nssh = '{zone}'\ncores = {cores}\n{keys}\n")
                };
                let text: String = zones.chars().map(section).collect();
                Vec::from_iter(parse_places(&text, "").unwrap().iter().map(founding::empty))
            };
            for (before, after, wanted) in [
                ("a", "abc", Some(("paxos", 3))),
                ("ab", "abcD", Some(("paxos", 3))),
                ("a", "abcde", Some(("pbft", 4))),
                ("abc", "abcd", Some(("pbft", 4))),
                ("abc", "abcD", None),
                ("abcd", "abc", None),
                ("abcd", "abcde", None),
            ] {
                let next =
                    plan(&founding::first_plan(&Key::fresh(), &places(before)).unwrap(), &places(after));
                let group = next.as_ref().map(|next| (next.protocol.as_str(), used_zones(next)));
                assert_eq!(group, wanted, "{before} to {after} {keys}");
            }
        }
    }
}
