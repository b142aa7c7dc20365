//! The description of the ledger, which follows from the number of zones.

use std::collections::BTreeSet;

use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Refusal, Spec};
use smr_plan::Blueprint;

use crate::key::Key;
use crate::planning::{self, Wanted};

/// With so many zones, the ledger survives an intruder on one machine.
pub const BYZANTINE_ZONES: usize = 4;

/// The ledger `here` with the group for so many zones, at these places.
pub(crate) fn regrouped(here: &Blueprint, zones: usize, places: &[PlaceUse]) -> Result<Blueprint, Refusal> {
    let with = |wish: &str| {
        let text = description(zones) + wish;
        let planned = planning::plan(&Wanted::of(&text, &[smr_offer_state::NAME]), Some(here), places);
        planned.map(|it| here.with_group_of(&it.blueprint)).map_err(|unplanned| unplanned.refusal)
    };
    // Among places with regions or prices, the planner moves a replica only for a wish.
    let (plain, spread) = (with("")?, with("survives = ['zone']"));
    Ok(spread.ok().filter(|spread| used_zones(spread) > used_zones(&plain)).unwrap_or(plain))
}

/// The ledger `here` with three replicas, if the provider has drained its fourth zone. That zone could never
/// be emptied otherwise. A dead place alone changes nothing, or an intruder could weaken the ledger by a cut.
pub(crate) fn drained(here: &Blueprint, mut places: Vec<PlaceUse>) -> Option<Blueprint> {
    places.retain(|it| !it.place.is_drained);
    let left = zones(&places);
    if usize::from(here.replicas) < BYZANTINE_ZONES || left != BYZANTINE_ZONES - 1 {
        return None;
    }
    places.retain(|it| !it.place.is_vacated());
    regrouped(here, left, &places).ok().filter(|next| used_zones(next) == left)
}

pub(crate) fn used_zones(blueprint: &Blueprint) -> usize {
    BTreeSet::from_iter((0..blueprint.replicas.into()).filter_map(|it| Some(&blueprint.place_of(it)?.zone)))
        .len()
}

pub(crate) fn zones(places: &[PlaceUse]) -> usize {
    BTreeSet::from_iter(places.iter().filter_map(planning::definition).map(|place| place.zone)).len()
}

/// The ledger as a service of the provider.
pub(crate) fn spec(key: &Key, replicas: u16) -> Spec {
    let description = key.seal(&description(replicas.into()));
    Spec { description, upload: None, millicores: None, memory_bytes: None }
}

pub(crate) fn description(zones: usize) -> String {
    let (name, against) =
        (smr_offer_state::NAME, if zones >= BYZANTINE_ZONES { "byzantine" } else { "crash" });
    format!(
        "name = {name:?}\n\n[application]\nbuiltin = {name:?}\n\n[wish]\nfaults = 1\nagainst = {against:?}\n"
    )
}

#[cfg(test)]
mod tests {
    use smr_offer_state::Health;
    use smr_plan::description::parse_places;

    use super::*;
    use crate::founding::{empty, first_plan};

    #[test]
    fn only_the_drain_of_its_fourth_zone_shrinks_the_ledger() {
        // A place for each letter: open, drained or lost.
        let places = |states: &str| {
            let text = String::from_iter(
                (0..states.len()).map(|it| format!("[[place]]\nname = 'p{it}'\nssh = 'p{it}'\n")),
            );
            let mut places = Vec::from_iter(parse_places(&text, "").unwrap().iter().map(empty));
            for (it, state) in places.iter_mut().zip(states.chars()) {
                it.place.is_drained = state == 'd';
                it.place.condition.health = if state == 'l' { Health::Dead } else { Health::Healthy };
            }
            places
        };
        let here = first_plan(&Key::fresh(), &places("oooo")).unwrap();
        let next = drained(&here, places("dooo")).unwrap();
        assert_eq!((next.protocol.as_str(), next.spread.len()), ("paxos", 3));
        assert!(next.spread.iter().all(|place| place.as_str() != "p0"));
        for states in ["oooo", "looo", "doooo", "ddoo", "dloo"] {
            assert_eq!(drained(&here, places(states)), None, "{states}");
        }
    }
}
