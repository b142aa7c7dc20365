//! The places of a description as numbers: what they share, how far apart they are, and how often they fail.

use std::collections::BTreeSet;

use smr_predict::distance::{self, IN_MACHINE_MS, IN_REGION_MS, IN_ZONE_MS, UNKNOWN_MS};
use smr_predict::layout::{Layout, Level, Site, YEAR_MS};
use smr_text::units::{DAY_MS, MINUTE_MS};

use crate::blueprint::Blueprint;
use crate::calibration::Calibration;
use crate::description::FaultModel;
use crate::place::{Place, PlaceName, ZoneName};
use crate::wishes::Hazard;

/// A machine fails every 4.3 months. Source: Ford et al., OSDI 2010.
const FAILURES_PER_YEAR: f64 = 12.0 / 4.3;

/// Assumed, as is the share of machines that are lost in a year and take a day to replace.
const REPAIR_MS: u64 = 15 * MINUTE_MS;
const LOSSES_PER_YEAR: f64 = 0.02;

/// The assumed round trip to a region that is still to be chosen.
pub(super) const NEIGHBOUR_MS: f64 = 15.0;

pub(super) struct Sites {
    pub(super) places: Vec<Place>,
    pub(super) layout: Layout,
    /// Each place from this index on is in a region of its own, near the one that it names.
    neighbours_from: usize,
}

/// The source of a round trip.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Distance {
    Measured,
    InMachine,
    InZone,
    InRegion,
    ByName,
    Unknown,
}

impl Sites {
    /// Without places, this machine is the one site. It is then in the first region of the `clients`.
    pub(super) fn new(places: &[Place], clients: &[ZoneName]) -> Sites {
        let mut places = places.to_vec();
        if places.is_empty() {
            places.push(Place::here(PlaceName::new("this-machine").expect("a name")));
            places[0].traits.region = clients.first().cloned();
        }
        Sites::with_neighbours(places, Vec::new())
    }

    pub(super) fn with_neighbours(mut places: Vec<Place>, neighbours: Vec<Place>) -> Sites {
        let neighbours_from = places.len();
        places.extend(neighbours);
        let mut sites: Vec<Site> = Vec::new();
        for (index, place) in places.iter().enumerate() {
            let first = |is_same: &dyn Fn(&Place) -> bool| places.iter().position(is_same).unwrap_or(index);
            let is_twin =
                |other: &Place| other.shares_machine_with(place) && !is_far(other) && !is_far(place);
            let twin = sites.get(first(&is_twin));
            let region = first(&|other| other.traits.region == place.traits.region);
            sites.push(Site {
                machine: twin.map_or(index, |twin| twin.machine),
                zone: first(&|other| other.zone == place.zone),
                region: if index < neighbours_from { region } else { index },
                platform: first(&|other| other.traits.platform == place.traits.platform),
                room: place.room().min(u16::MAX.into()),
                price: place.traits.price_cents.unwrap_or(0),
                down: down(place),
                is_small: false,
            });
        }
        let is_trial = places.iter().all(Place::is_on_this_machine);
        Sites { places, layout: Layout { sites, is_trial }, neighbours_from }
    }

    /// The index of each place of `names`. One that is no site gets an index beyond them.
    pub(super) fn indices(&self, names: &[PlaceName]) -> Vec<usize> {
        let index = |name: &PlaceName| self.places.iter().position(|place| place.name == *name);
        names.iter().map(|name| index(name).unwrap_or(usize::MAX)).collect()
    }

    /// The site of each replica of a service whose places these are.
    pub(super) fn spread_of(&self, blueprint: &Blueprint) -> Vec<usize> {
        let mut spread = self.indices(&blueprint.spread);
        spread.resize(blueprint.replicas.into(), 0);
        spread
    }

    pub(super) fn is_neighbour(&self, site: usize) -> bool {
        site >= self.neighbours_from
    }

    pub(super) fn round_trip_ms(&self, one: usize, other: usize, measured: &Calibration) -> (f64, Distance) {
        let shares = |level| self.layout.id(level, one) == self.layout.id(level, other);
        let [here, there] = [one, other].map(|site| &self.places[site]);
        if let Some(ms) = measured
            .round_trip_ms(&here.name, &there.name)
            .filter(|_| one != other && !is_far(here) && !is_far(there))
        {
            return (ms, Distance::Measured);
        }
        // Descriptions without regions often name their zones after cities.
        let [from, to] = [here, there].map(|place| place.traits.region.as_ref().unwrap_or(&place.zone));
        let by_name = || distance::between_regions_ms(from.as_str(), to.as_str()).filter(|_| from != to);
        let (ms, source): (f64, _) = match by_name() {
            _ if shares(Level::Machine) => return (IN_MACHINE_MS, Distance::InMachine),
            _ if shares(Level::Zone) => (IN_ZONE_MS, Distance::InZone),
            Some(ms) => (ms, Distance::ByName),
            None if here.traits.region == there.traits.region => (IN_REGION_MS, Distance::InRegion),
            None => (UNKNOWN_MS, Distance::Unknown),
        };
        (if self.is_neighbour(one.max(other)) { ms + NEIGHBOUR_MS } else { ms }, source)
    }

    /// The round trip from clients in a zone or region to a site.
    pub(super) fn client_ms(
        &self,
        clients: &ZoneName,
        site: usize,
        measured: &Calibration,
    ) -> (f64, Distance) {
        let named = |is_named: &dyn Fn(&Place) -> bool| {
            let sites = (0..self.neighbours_from).filter(|index| is_named(&self.places[*index]));
            sites.map(|beside| self.round_trip_ms(beside, site, measured)).min_by(|a, b| a.0.total_cmp(&b.0))
        };
        let at_least =
            |least: (f64, Distance), found: (f64, Distance)| if found.0 < least.0 { least } else { found };
        let in_region = named(&|place| place.traits.region.as_ref() == Some(clients));
        let in_zone = || named(&|place| place.zone == *clients);
        let by_name = || {
            let region = self.places[site].traits.region.as_ref()?;
            Some((distance::between_regions_ms(clients.as_str(), region.as_str())?, Distance::ByName))
        };
        (in_region.map(|found| at_least((IN_REGION_MS, Distance::InRegion), found)))
            .or_else(|| in_zone().map(|found| at_least((IN_ZONE_MS, Distance::InZone), found)))
            .or_else(by_name)
            .unwrap_or((UNKNOWN_MS, Distance::Unknown))
    }

    /// Whether replicas at these sites survive `hazard`, if `spare` more of them may fail.
    pub(super) fn survives(&self, hazard: Hazard, model: FaultModel, spare: usize, spread: &[usize]) -> bool {
        let hit = match hazard {
            _ if hazard.is_byzantine() && model == FaultModel::Crash => return false,
            Hazard::BitFlips => 1,
            // In a trial, the process of a replica stands for its machine.
            Hazard::Intruder if self.layout.is_trial => 1,
            Hazard::Intruder | Hazard::Machine => self.layout.most_hit(Level::Machine, spread),
            Hazard::Zone => self.layout.most_hit(Level::Zone, spread),
            Hazard::Region => self.layout.most_hit(Level::Region, spread),
        };
        hit <= spare
    }
}

impl Blueprint {
    /// Whether the service survives `hazard` while the replicas with these numbers are `down`.
    #[must_use]
    pub fn survives(&self, hazard: Hazard, down: &BTreeSet<usize>) -> bool {
        let sites = Sites::new(&self.places, &[]);
        let spread = sites.spread_of(self).into_iter().enumerate();
        let up: Vec<usize> =
            spread.filter(|(replica, _)| !down.contains(replica)).map(|(_, site)| site).collect();
        let spare = usize::from(self.faults).saturating_sub(usize::from(self.replicas) - up.len());
        !up.is_empty() && !self.do_cores_fail(hazard) && sites.survives(hazard, self.against, spare, &up)
    }
}

/// Whether a place only stands for clients in its region. Without a machine, it cannot be measured.
fn is_far(place: &Place) -> bool {
    place.room() == 0 && place.is_on_this_machine() && place.traits.region.is_some()
}

pub(super) fn failures_per_year(place: &Place) -> f64 {
    place.traits.failures_per_1000_years.map_or(FAILURES_PER_YEAR, |failures| failures as f64 / 1000.0)
}

pub(super) fn repair_ms(place: &Place) -> f64 {
    place.traits.repair_ms.unwrap_or(REPAIR_MS) as f64
}

/// The share of time in which the machine of a place is down. A stated time of repair covers losses, too.
fn down(place: &Place) -> f64 {
    let lost_ms = if place.traits.repair_ms.is_some() { 0.0 } else { LOSSES_PER_YEAR * DAY_MS as f64 };
    let down_ms = failures_per_year(place) * repair_ms(place) + lost_ms;
    down_ms / (YEAR_MS + down_ms)
}
