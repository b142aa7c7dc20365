//! The description of the ledger, which follows from the number of zones.

use std::collections::BTreeSet;

use smr_offer_state::commands::PlaceUse;
use smr_offer_state::{Refusal, Spec};
use smr_plan::Blueprint;

use crate::key::Key;
use crate::planning::{self, Wanted};

/// With so many zones, the ledger survives an intruder on one machine.
pub(crate) const BYZANTINE_ZONES: usize = 4;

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
