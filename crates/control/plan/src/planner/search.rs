//! Enumerates protocols, numbers of faults, spreads and first primaries, and ranks the candidates.

use std::collections::BTreeSet;

use smr_consensus::profile::Profile;
use smr_predict::layout::{Level, YEAR_MS};
use smr_predict::placement::{Crowding, Placement, numbered, with_present};
use smr_text::numbers::whole;

use super::forecast::{Forecast, Model, Shape};
use crate::blueprint::Blueprint;
use crate::description::{FAULTS_MAX, FaultModel};
use crate::wishes::{Hazard, Wish};

/// Most places of a description with wishes. The time of the search grows with their number.
pub const PLACES_MAX: usize = 64;

/// Spreads of one size are enumerated while they have at most so many replicas together.
const ENUMERATED_REPLICAS_MAX: usize = 2400;

/// Most improvements of the best candidate, each of which moves one replica.
const IMPROVEMENTS_MAX: usize = 8;

/// Candidates whose distances add equally many of these to an answer count as equally near.
const NEAR_MS: f64 = 20.0;

/// The candidates for one description.
pub(super) struct Search<'a> {
    pub(super) model: Model<'a>,
    pub(super) wishes: Vec<Wish>,
    pub(super) candidates: Vec<Forecast>,
    /// The site of each replica of the existing service.
    present: Vec<usize>,
}

/// Among candidates that meet the wishes, the least one wins. Earlier fields count first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Rank {
    /// It survives fewer or milder faults than the existing service.
    pub(super) is_weaker: bool,
    /// Replicas that an existing service has to start or stop.
    pub(super) changes: usize,
    /// Replicas beyond f on one machine, unless f is 0.
    pub(super) crowd: usize,
    /// With `faults` in the description: replicas beyond f in one zone, as for a description without wishes.
    pub(super) zone_crowd: usize,
    pub(super) price_cents: u64,
    pub(super) replicas: usize,
    /// Its position in the registry.
    protocol: usize,
    /// Against an intruder: the most replicas on one platform.
    on_one_platform: usize,
    distance: u64,
    outage_s: u64,
    latency_us: u64,
}

impl<'a> Search<'a> {
    pub(super) fn run(mut model: Model<'a>) -> Search<'a> {
        let existing = model.facts.existing.as_ref();
        let present = existing.map(|it| present(&model, &it.blueprint)).unwrap_or_default();
        let drained: Vec<_> = existing.iter().flat_map(|it| it.drained.iter().cloned()).collect();
        for site in model.sites.indices(&drained) {
            model.sites.layout.sites.get_mut(site).into_iter().for_each(|site| site.room = 0);
        }
        let wishes = model.description.wishes.each();
        let mut search = Search { model, wishes, candidates: Vec::new(), present };
        search.add_each_shape(Crowding::AtMostF);
        // Most spreads crowd a site, and seldom win.
        if search.best().is_none_or(|best| search.rank(best).crowd > 0) {
            search.add_each_shape(Crowding::Beyond);
        }
        for _ in 0..IMPROVEMENTS_MAX {
            let Some(better) = search.improvement() else { break };
            search.candidates.push(better);
        }
        search
    }

    /// The plan, if a candidate meets the wishes.
    pub(super) fn best(&self) -> Option<&Forecast> {
        self.candidates.iter().filter(|it| it.meets(&self.wishes)).min_by_key(|it| self.rank(it))
    }

    pub(super) fn rank(&self, forecast: &Forecast) -> Rank {
        let (layout, spread) = (&self.model.sites.layout, &forecast.spread);
        let has_intruder = self.wishes.contains(&Wish::Survives(Hazard::Intruder));
        let mut protocols = self.model.facts.protocols.iter();
        let beyond_f = |level| match forecast.faults {
            0 => 0,
            faults => layout.most_hit(level, spread).saturating_sub(faults.into()),
        };
        let is_weaker = |now: &Blueprint| {
            let may_lie = |against| against != FaultModel::Crash;
            forecast.faults < now.faults
                || now.faults > 0 && may_lie(now.against) && !may_lie(forecast.against)
        };
        Rank {
            is_weaker: self.model.facts.existing.as_ref().is_some_and(|it| is_weaker(&it.blueprint)),
            changes: self.changes(forecast),
            crowd: beyond_f(layout.separation()),
            zone_crowd: if self.model.description.spans.faults.is_some() { beyond_f(Level::Zone) } else { 0 },
            price_cents: forecast.price_cents,
            replicas: spread.len(),
            protocol: protocols.position(|it| it.name == forecast.protocol.name).unwrap_or(0),
            on_one_platform: if has_intruder { layout.most_hit(Level::Platform, spread) } else { 0 },
            distance: whole(((forecast.latency_ms.expected - forecast.local_ms) / NEAR_MS).floor()),
            outage_s: whole(forecast.outage * YEAR_MS / 1000.0),
            latency_us: whole(1000.0 * forecast.latency_ms.expected),
        }
    }

    /// Another protocol counts as one change.
    fn changes(&self, forecast: &Forecast) -> usize {
        let Some(existing) = &self.model.facts.existing else { return 0 };
        let kept = forecast.spread.iter().zip(&self.present).filter(|(then, now)| then == now).count();
        let is_other = existing.blueprint.protocol != forecast.protocol.name;
        forecast.spread.len() + self.present.len() - 2 * kept + usize::from(is_other)
    }

    /// Whether no candidate with so many faults can win, or be the next runner-up.
    fn is_settled_below(&self, faults: u16) -> bool {
        let with_room = self.model.sites.layout.sites.iter().filter(|site| site.room > 0);
        let least_cents = (2 * u64::from(faults) + 1) * with_room.map(|site| site.price).min().unwrap_or(0);
        let now = self.model.facts.existing.as_ref().map_or(0, |it| it.blueprint.faults);
        self.best().is_some_and(|best| faults > now.max(best.faults) + 1 && least_cents >= best.price_cents)
    }

    /// The protocols that the expert's keys of the description allow.
    fn protocols(&self, faults: u16) -> Vec<Profile> {
        let description = self.model.description;
        let is_allowed = |protocol: &&Profile| match (&description.protocol, protocol.model) {
            _ if protocol.faults_max < faults => false,
            (Some((name, _)), _) => protocol.name == name,
            (None, model) if faults == 0 => protocol.faults_max == 0 || model == FaultModel::Crash,
            (None, model) if description.trusted_hardware.is_some() => model == FaultModel::Hybrid,
            (None, model) if description.spans.against.is_some() => model == description.against,
            (None, model) => model != FaultModel::Hybrid,
        };
        self.model.facts.protocols.iter().filter(is_allowed).copied().collect()
    }

    fn add_each_shape(&mut self, crowding: Crowding) {
        let least = self.model.description.faults;
        let most = if self.model.description.spans.faults.is_some() { least } else { FAULTS_MAX };
        for faults in least..=most {
            if self.is_settled_below(faults) {
                return;
            }
            for protocol in self.protocols(faults) {
                self.add_all(protocol, faults, crowding);
            }
        }
    }

    fn add_all(&mut self, protocol: Profile, faults: u16, crowding: Crowding) {
        let shape = self.model.shape(protocol, faults);
        for site in 0..self.model.sites.places.len() {
            self.model.sites.layout.sites[site].is_small = self.model.is_small(&shape, site);
        }
        let replicas = usize::from(protocol.replicas(faults));
        let placement = Placement {
            layout: &self.model.sites.layout,
            replicas,
            faults: faults.into(),
            measures: &self.measures(),
            spreads_max: ENUMERATED_REPLICAS_MAX / replicas / self.model.clients_ms.len().div_ceil(2).max(1),
        };
        let mut spreads = placement.spreads(crowding);
        spreads.extend(Some(self.present.clone()).filter(|now| now.len() == replicas && self.has_room(now)));
        let forecasts: Vec<Forecast> = spreads.iter().map(|spread| self.forecast(&shape, spread)).collect();
        self.candidates.extend(forecasts);
    }

    /// What a greedy spread may want to keep low, for each site.
    fn measures(&self) -> Vec<Vec<f64>> {
        let Model { sites, delays_ms, clients_ms, .. } = &self.model;
        let each =
            |measure: &dyn Fn(usize) -> f64| (0..sites.places.len()).map(measure).collect::<Vec<f64>>();
        let price = |site: usize| sites.layout.sites[site].price as f64;
        let mut distances = vec![each(&|site| clients_ms.iter().map(|ms| ms[site]).fold(0.0, f64::max))];
        if clients_ms.is_empty() {
            let regions: BTreeSet<usize> = sites.layout.sites.iter().map(|site| site.region).collect();
            distances = regions.into_iter().take(8).map(|first| delays_ms[first].clone()).collect();
        }
        // Prices are whole numbers, so a small part of a distance only breaks their ties.
        let cheap = distances.iter().map(|ms| each(&|site| price(site) + ms[site] / 1e4));
        let mut measures: Vec<Vec<f64>> = cheap.collect();
        measures.push(each(&|site| sites.layout.sites[site].down));
        measures.push(each(&|site| f64::from(u8::from(!self.present.contains(&site)))));
        [measures, distances].concat()
    }

    /// With the first primary that gives the quickest answers. Existing replicas keep their numbers.
    fn forecast(&self, shape: &Shape, spread: &[usize]) -> Forecast {
        let layout = &self.model.sites.layout;
        let mut firsts = spread.to_vec();
        // Sites of one zone are equally far from all others.
        let mut zones = BTreeSet::new();
        firsts.retain(|site| zones.insert(layout.id(Level::Zone, *site)));
        let orders =
            firsts.iter().map(|first| with_present(&numbered(layout, spread, *first), &self.present));
        let latency_us = |order: &Vec<usize>| {
            let (group, pace) = self.model.timing(shape, order);
            whole(1000.0 * self.model.slowest_ms(&group, &pace, order).expected)
        };
        self.model.forecast(shape, orders.min_by_key(latency_us).expect("there is a replica"))
    }

    /// A better candidate than the best, with one replica at another site. Greedy spreads can miss it.
    fn improvement(&self) -> Option<Forecast> {
        let best = self.best()?;
        let (shape, rank) = (self.model.shape(best.protocol, best.faults), self.rank(best));
        let price = |site: usize| self.model.sites.layout.sites[site].price;
        let mut moved = BTreeSet::new();
        for (replica, from) in best.spread.iter().enumerate() {
            let is_affordable = |to: &usize| {
                rank.changes > 0 || rank.crowd + rank.zone_crowd > 0 || price(*to) <= price(*from)
            };
            for to in (0..self.model.sites.places.len()).filter(is_affordable) {
                let mut spread = best.spread.clone();
                spread[replica] = to;
                spread.sort_unstable();
                moved.extend(Some(spread).filter(|spread| self.has_room(spread)));
            }
        }
        let forecasts = moved.iter().map(|spread| self.forecast(&shape, spread));
        let better = forecasts.filter(|it| it.meets(&self.wishes)).min_by_key(|it| self.rank(it));
        better.filter(|it| self.rank(it) < rank)
    }

    fn has_room(&self, spread: &[usize]) -> bool {
        let room = |site: usize| self.model.sites.layout.sites.get(site).map_or(0, |site| site.room);
        spread.iter().all(|site| spread.iter().filter(|other| *other == site).count() <= room(*site))
    }
}

/// The sites of the replicas of a service. One at a place that the description has no more is at none.
fn present(model: &Model<'_>, blueprint: &Blueprint) -> Vec<usize> {
    let stays_here = blueprint.places.is_empty() && model.description.places.is_empty();
    let mut present = model.sites.indices(&blueprint.spread);
    present.resize(blueprint.replicas.into(), if stays_here { 0 } else { usize::MAX });
    present
}
