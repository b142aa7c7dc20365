//! Machines that the customer does not have yet. The planner searches again, as if they were places.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use smr_predict::layout::Level;
use smr_text::words::{counted, enumeration};

use super::amounts::memory;
use super::forecast::{CORES_ASSUMED, Forecast, Model};
use super::search::Search;
use super::sites::{NEIGHBOUR_MS, Sites};
use crate::place::{Host, Place, PlaceKind, PlaceName, ZoneName};

/// New zones in each region of the clients, and new regions. Seven carry `pbft` with f = 2.
const NEW_ZONES: usize = 7;
const NEW_REGIONS: usize = 4;

/// New machines in a zone of the clients.
const NEW_IN_ZONE: usize = 4;

/// Most regions that get new zones.
const HOMES_MAX: usize = 3;

/// Above any real price, so that a plan rents as few machines as it can.
const RENT_CENTS: u64 = 1 << 48;

/// The machines with which a description can be served.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Rent {
    pub machines: usize,
    /// Their zones and regions, in words.
    pub layout: String,
    /// For each machine.
    pub cores: f64,
    pub memory_bytes: u64,
    /// The service on them.
    pub protocol: String,
    pub faults: u16,
}

impl Rent {
    /// `3 machines in 3 zones of paris, each with 2 cores and 1 GiB`.
    pub(super) fn in_words(&self) -> String {
        let each = if self.machines == 1 { "" } else { " each" };
        let size = format!("{} cores and {}", self.cores, memory(self.memory_bytes));
        format!("{} {},{each} with {size}", counted(self.machines, "machine"), self.layout)
    }
}

/// The fewest further machines that meet the wishes. Places of a trial do not count. `None` if none would do.
pub(super) fn machines(model: &Model<'_>) -> Option<Rent> {
    let own = if model.sites.layout.is_trial { Vec::new() } else { model.sites.places.clone() };
    let homes = homes(model);
    let zones = homes.iter().flat_map(|home| std::iter::repeat_n(home, NEW_ZONES));
    let mut places = own.clone();
    places.extend(zones.enumerate().map(|(number, home)| new_place(number, home.as_ref())));
    for beside in
        own.iter().filter(|place| model.description.wishes.clients_in.contains(&place.zone)).take(HOMES_MAX)
    {
        for _ in 0..NEW_IN_ZONE {
            places.push(Place {
                zone: beside.zone.clone(),
                ..new_place(places.len(), beside.traits.region.as_ref())
            });
        }
    }
    let neighbours =
        (0..NEW_REGIONS).map(|number| new_place(places.len() + number, homes[0].as_ref())).collect();
    let (mut description, mut facts) = (model.description.clone(), model.facts.clone());
    facts.existing = None;
    if own.is_empty() {
        let regions =
            description.wishes.clients_in.iter().map(|name| region_of(model, name).unwrap_or(name.clone()));
        description.wishes.clients_in =
            regions.filter(|region| homes.contains(&Some(region.clone()))).collect();
        description
            .wishes
            .clients_in
            .extend(model.description.wishes.clients_in.iter().skip(HOMES_MAX).cloned());
    }
    let sites = Sites::with_neighbours(places, neighbours);
    let search = Search::run(Model::new(&description, &facts, sites, model.is_parallel));
    let best = search.best()?;
    let rented: BTreeSet<usize> = best.spread.iter().copied().filter(|site| *site >= own.len()).collect();
    let cores = search.model.cores_needed(&search.model.shape(best.protocol, best.faults), &best.spread);
    (!rented.is_empty()).then(|| Rent {
        machines: rented.len(),
        layout: layout(&search.model.sites, &rented, !own.is_empty()),
        cores: cores.max(CORES_ASSUMED),
        memory_bytes: model.memory_needed_bytes(),
        protocol: best.protocol.name.to_owned(),
        faults: best.faults,
    })
}

/// The most available service on the machines of `chosen` and one more, and where that machine is.
pub(super) fn one_more(model: &Model<'_>, chosen: &Forecast) -> Option<(Forecast, &'static str)> {
    let mut places = model.sites.places.clone();
    let is_unused = |(site, _): &(usize, &mut Place)| !chosen.spread.contains(site);
    places.iter_mut().enumerate().filter(is_unused).for_each(|(_, place)| place.replicas_max = Some(0));
    let (new, index) = (new_place(0, places[chosen.spread[0]].traits.region.as_ref()), places.len());
    let in_zone = Sites::with_neighbours([places.clone(), vec![new.clone()]].concat(), Vec::new());
    let options =
        [(in_zone, "in a new zone"), (Sites::with_neighbours(places, vec![new]), "in a new region")];
    let best = options.into_iter().filter_map(|(sites, words)| {
        let search = Search::run(Model::new(model.description, model.facts, sites, model.is_parallel));
        let useful =
            search.candidates.into_iter().filter(|it| it.meets(&search.wishes) && it.spread.contains(&index));
        Some((useful.min_by(|a, b| a.outage.total_cmp(&b.outage))?, words))
    });
    best.reduce(|zone, region| if region.0.outage < 0.9 * zone.0.outage { region } else { zone })
}

/// The regions in which new zones are tried: those of the clients, or else those of the places.
fn homes(model: &Model<'_>) -> Vec<Option<ZoneName>> {
    let clients = &model.description.wishes.clients_in;
    let is_open = model.description.places.is_empty();
    let mut homes: Vec<Option<ZoneName>> = match clients.is_empty() {
        true => model.sites.places.iter().map(|place| place.traits.region.clone()).collect(),
        false => clients
            .iter()
            .map(|name| if is_open { Some(name.clone()) } else { region_of(model, name) })
            .collect(),
    };
    let mut seen = BTreeSet::new();
    homes.retain(|home| seen.insert(home.clone()));
    homes.truncate(HOMES_MAX);
    homes
}

fn region_of(model: &Model<'_>, name: &ZoneName) -> Option<ZoneName> {
    let mut places = model.sites.places.iter();
    places
        .find(|place| place.zone == *name || place.traits.region.as_ref() == Some(name))?
        .traits
        .region
        .clone()
}

/// A machine of its own in a zone of its own.
fn new_place(number: usize, region: Option<&ZoneName>) -> Place {
    let name = format!("new-machine-{number}");
    let mut place = Place::here(PlaceName::new(&name).expect("a name"));
    place.address = format!("{name}.invalid").parse::<Host>().expect("a host");
    place.kind = PlaceKind::Ssh(format!("{name}.invalid").parse().expect("a target"));
    (place.replicas_max, place.traits.region) = (Some(1), region.cloned());
    // Among equally good machines, the earlier ones are taken: new zones before new regions.
    place.traits.price_cents = Some(RENT_CENTS + number as u64);
    place
}

/// Where the `rented` sites are, as the rest of a sentence after "machines".
fn layout(sites: &Sites, rented: &BTreeSet<usize>, is_further: bool) -> String {
    let new = if is_further { "new " } else { "" };
    let mut in_region: BTreeMap<usize, usize> = BTreeMap::new();
    let is_in_new_zone =
        |site: &&usize| sites.places[**site].zone.as_str() == sites.places[**site].name.as_str();
    for site in rented.iter().filter(is_in_new_zone).filter(|site| !sites.is_neighbour(**site)) {
        *in_region.entry(sites.layout.id(Level::Region, *site)).or_default() += 1;
    }
    let zones = |(first, count): (&usize, &usize)| {
        let unnamed = if is_further { "your region" } else { "one region" };
        let region = sites.places[*first].traits.region.as_ref().map_or(unnamed, ZoneName::as_str);
        format!("{} of {region}", counted(*count, &format!("{new}zone")))
    };
    let mut parts: Vec<String> = in_region.iter().map(zones).collect();
    let known = rented.iter().filter(|site| !is_in_new_zone(site));
    parts.extend(known.map(|site| format!("the zone {}", sites.places[*site].zone)).collect::<BTreeSet<_>>());
    let neighbours = rented.iter().filter(|site| sites.is_neighbour(**site)).count();
    if neighbours > 0 {
        parts.push(format!("{} within {NEIGHBOUR_MS} ms", counted(neighbours, "further region")));
    }
    format!("in {}", enumeration(&parts))
}
