//! Chooses a place for each replica, so that the loss of a zone costs at most f replicas.

use std::collections::{BTreeMap, BTreeSet};

use smr_predict::placement::with_present;
use smr_text::words::{alternatives, counted, enumeration};

use super::forecast::memory_needed_bytes;
use super::{Facts, Refusal, choice, clusters};
use crate::blueprint::{Blueprint, Choice};
use crate::description::{Description, FaultModel, is_calculated};
use crate::place::{Host, Place, PlaceName, ZoneName};
use crate::wishes::Hazard;

/// The place of each replica, by its number. Empty if the description names no places.
pub(super) fn spread(description: &Description, replicas: u16) -> Result<Vec<PlaceName>, Refusal> {
    let Description { places, spans, .. } = description;
    let Some(span) = spans.places.as_ref().filter(|_| !places.is_empty()) else { return Ok(Vec::new()) };
    let spread = fill(&places.iter().collect::<Vec<_>>(), replicas);
    if spread.len() < replicas.into() {
        let message =
            format!("the places have room for {} replicas, and the service has {replicas}", spread.len());
        let mut instead = "add a place, or raise `replicas` or `ports` of one".to_owned();
        if description.is_replicated_by_default {
            instead += "; with faults = 0 in [wish], the service has one replica, and survives nothing";
        }
        return Err(Refusal::new(span, message, instead));
    }
    Ok(spread)
}

impl Blueprint {
    /// The spread that the planner chooses if these places take no replicas. It is too short if the others
    /// lack room. A plan from wishes keeps its other replicas where they are.
    #[must_use]
    pub fn spread_without(&self, closed: &BTreeSet<PlaceName>) -> Vec<PlaceName> {
        let open: Vec<&Place> = self.places.iter().filter(|place| !closed.contains(&place.name)).collect();
        if !is_calculated(&self.wishes, &self.places) {
            return fill(&open, self.replicas);
        }
        let mut spread: Vec<&Place> = (0..self.replicas.into()).filter_map(|i| self.place_of(i)).collect();
        while let Some(index) = spread.iter().position(|place| closed.contains(&place.name)) {
            let left = spread.remove(index);
            let sharing =
                |is_shared: &dyn Fn(&Place) -> bool| spread.iter().filter(|it| is_shared(it)).count();
            let with_room = open.iter().filter(|place| sharing(&|it| it.name == place.name) < place.room());
            spread.extend(with_room.min_by_key(|place| {
                let crowd =
                    (sharing(&|it| it.shares_machine_with(place)), sharing(&|it| it.zone == place.zone));
                let is_small =
                    place.memory_bytes.is_some_and(|bytes| bytes < memory_needed_bytes(&self.wishes));
                let in_region = sharing(&|it| it.traits.region == place.traits.region);
                let in_region = if self.wishes.survives.contains(&Hazard::Region) { in_region } else { 0 };
                (
                    is_small,
                    crowd,
                    in_region,
                    place.traits.region != left.traits.region,
                    place.traits.price_cents,
                )
            }));
        }
        spread.into_iter().map(|place| place.name.clone()).collect()
    }

    /// This plan with each replica at its place in `here`, as far as the plan has room there. So a place that
    /// is added or removed moves few replicas.
    #[must_use]
    pub fn with_places_of(&self, here: &Blueprint) -> Blueprint {
        Blueprint { spread: with_present(&self.spread, &here.spread), ..self.clone() }
    }
}

/// The places of as many replicas as there is room for.
///
/// Each replica goes to the zone with the fewest replicas, and there to the place with the fewest. So no
/// other spread has a smaller largest zone, and replicas that follow each other as primary are in different
/// zones.
fn fill(places: &[&Place], replicas: u16) -> Vec<PlaceName> {
    let mut in_place = vec![0; places.len()];
    let mut in_zone: BTreeMap<&ZoneName, usize> = places.iter().map(|place| (&place.zone, 0)).collect();
    let mut spread = Vec::new();
    for _ in 0..replicas {
        let with_room = (0..places.len()).filter(|i| in_place[*i] < places[*i].room());
        let Some(next) = with_room.min_by_key(|i| (in_zone[&places[*i].zone], in_place[*i])) else { break };
        in_place[next] += 1;
        *in_zone.get_mut(&places[next].zone).expect("every zone is listed") += 1;
        spread.push(places[next].name.clone());
    }
    spread
}

pub(super) fn placement(blueprint: &Blueprint) -> Choice {
    if blueprint.places.is_empty() {
        let value = match blueprint.replicas {
            1 => "1 process, here".to_owned(),
            replicas => format!("{replicas} processes, here"),
        };
        let because = "you name no other machines; provider \"process\" needs nothing installed";
        return choice("placement", value, because);
    }
    let places: BTreeSet<&PlaceName> = blueprint.spread.iter().collect();
    let zones = in_zones(blueprint);
    let largest = zones.values().max().copied().unwrap_or(0);
    let replicas = blueprint.spread.iter().enumerate().map(|(i, place)| format!("{i} in {place}"));
    let because = format!(
        "replica {}; the loss of a zone costs at most {largest} of {}",
        replicas.collect::<Vec<_>>().join(", "),
        blueprint.replicas
    );
    let value = format!("{} in {}", counted(places.len(), "place"), counted(zones.len(), "zone"));
    choice("placement", value, because)
}

/// Warnings about failures that stop more replicas than the service survives. It survives at least one.
pub(super) fn warnings(blueprint: &Blueprint, description: &Description, facts: &Facts) -> Vec<String> {
    let mut warnings = Vec::new();
    warnings.extend(one_machine(blueprint));
    warnings.extend(without_price(blueprint));
    warnings.extend(large_zone(blueprint, description, facts));
    warnings.extend(clusters::warnings(blueprint));
    // The headline of a trial says so already.
    if blueprint.wishes.survives.is_empty() || !blueprint.is_trial() {
        warnings.extend(shared_machines(blueprint));
    }
    warnings
}

/// The number of replicas on this machine.
pub(super) fn replicas_here(blueprint: &Blueprint) -> usize {
    machines(blueprint).filter(Option::is_none).count()
}

/// The machine of each replica that is no pod. None: this machine.
fn machines(blueprint: &Blueprint) -> impl Iterator<Item = Option<&Host>> {
    let places = (0..blueprint.replicas.into()).map(|i| blueprint.place_of(i));
    places.filter(|place| place.and_then(Place::cluster).is_none()).map(|place| place?.kind.host())
}

/// The number of replicas in each zone that has some.
fn in_zones(blueprint: &Blueprint) -> BTreeMap<&ZoneName, usize> {
    let mut zones = BTreeMap::new();
    for place in (0..blueprint.replicas.into()).filter_map(|i| blueprint.place_of(i)) {
        *zones.entry(&place.zone).or_default() += 1;
    }
    zones
}

fn one_machine(blueprint: &Blueprint) -> Option<String> {
    if machines(blueprint).count() < blueprint.replicas.into() {
        return None;
    }
    let machines: BTreeSet<Option<&Host>> = machines(blueprint).collect();
    let machine = match (machines.len(), machines.first()?) {
        (1, None) => "this machine".to_owned(),
        (1, Some(host)) => host.to_string(),
        _ => return None,
    };
    Some(format!(
        "All {} replicas run on {machine}: fine for trying, but one power cut stops all of them, one broken \
         disk takes all, and whoever takes over the machine has them all.",
        blueprint.replicas
    ))
}

/// A warning if a place may have been chosen because its price was forgotten.
fn without_price(blueprint: &Blueprint) -> Option<String> {
    let (priced, free): (Vec<&Place>, Vec<_>) =
        blueprint.places.iter().partition(|it| it.traits.price_cents.is_some());
    let free: Vec<&str> =
        free.iter().filter(|it| blueprint.spread.contains(&it.name)).map(|it| it.name.as_str()).collect();
    (!priced.is_empty() && !free.is_empty())
        .then(|| format!("Without a price, {} counted as free: state one, or price = 0.", enumeration(&free)))
}

/// A warning if a zone has more than f replicas.
fn large_zone(blueprint: &Blueprint, description: &Description, facts: &Facts) -> Option<String> {
    let faults = blueprint.faults;
    let zones = in_zones(blueprint);
    let large = zones.iter().filter(|(_, in_zone)| **in_zone > faults.into());
    let large: Vec<String> = large.map(|(zone, in_zone)| format!("{zone} has {in_zone}")).collect();
    (!large.is_empty()).then(|| {
        format!(
            "Losing a zone can stop the service, as {} of its {} replicas: faults = {faults} allows for the \
             loss of {faults}. What helps: {}.",
            enumeration(&large),
            blueprint.replicas,
            alternatives(&cures(blueprint, description, facts))
        )
    })
}

/// Changes of the description, each of which leaves no zone with more than f replicas.
fn cures(blueprint: &Blueprint, description: &Description, facts: &Facts) -> Vec<String> {
    let (faults, replicas) = (usize::from(blueprint.faults), usize::from(blueprint.replicas));
    let rooms = rooms(&blueprint.places);
    // Replicas that the zones can take without exceeding f.
    let fitting: usize = rooms.values().map(|room| *room.min(&faults)).sum();
    let mut cures = Vec::new();
    if rooms.len() * faults >= replicas {
        let narrow = rooms.iter().filter(|(_, room)| **room < faults);
        let narrow: Vec<&str> = narrow.map(|(zone, _)| zone.as_str()).collect();
        cures.push(format!("more room (`replicas`, `ports`) in zone {}", enumeration(&narrow)));
    }
    cures.push(match replicas.saturating_sub(fitting).div_ceil(faults) {
        1 => "one more zone".to_owned(),
        further => format!("{further} more zones"),
    });
    let mut protocols = facts.protocols.iter();
    let could_use_cores = description.against == FaultModel::Byzantine
        && description.trusted_hardware.is_none()
        && description.protocol.is_none()
        && protocols.any(|p| p.model == FaultModel::Hybrid && p.faults_max >= blueprint.faults);
    if could_use_cores && fitting > 2 * faults {
        cures.push(format!("trusted_hardware, with which {} replicas are enough", 2 * faults + 1));
    }
    cures
}

/// The number of replicas that each zone can take.
fn rooms(places: &[Place]) -> BTreeMap<&ZoneName, usize> {
    let mut rooms: BTreeMap<&ZoneName, usize> = BTreeMap::new();
    for place in places {
        let room = rooms.entry(&place.zone).or_default();
        *room = room.saturating_add(place.room());
    }
    rooms
}

/// Warnings for machines that have replicas of different zones.
fn shared_machines(blueprint: &Blueprint) -> Vec<String> {
    let mut machines: BTreeMap<Option<&Host>, Vec<&Place>> = BTreeMap::new();
    let used = blueprint.places.iter().filter(|place| blueprint.spread.contains(&place.name));
    for place in used.filter(|place| place.cluster().is_none()) {
        let address = Some(&place.address).filter(|address| !address.is_loopback());
        for machine in BTreeSet::from([place.kind.host(), address.or(place.kind.host())]) {
            machines.entry(machine).or_default().push(place);
        }
    }
    let warning = |(machine, places): (Option<&Host>, Vec<&Place>)| {
        let zones: BTreeSet<&ZoneName> = places.iter().map(|place| &place.zone).collect();
        let names: Vec<&str> = places.iter().map(|place| place.name.as_str()).collect();
        let machine = machine.map_or("this machine".to_owned(), Host::to_string);
        (zones.len() > 1).then(|| {
            format!(
                "Different zones share {machine}: if it fails, so do the places {}. Give them the same \
                 `zone`.",
                enumeration(&names)
            )
        })
    };
    machines.into_iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests;
