//! What a planned service will deliver, on which assumptions, and what else was possible.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use smr_predict::Estimate;
use smr_predict::layout::{Odds, YEAR_MS};
use smr_predict::placement::numbered;
use smr_text::units::MINUTE_MS;

use super::assumptions::Assumption;
use super::forecast::{CONTRACT_ODDS, Forecast, Model, Shape, USUAL_ODDS};
use super::program::{Basis, Capacity};
use super::rent::{self, Rent};
use super::search::{PLACES_MAX, Search};
use super::sites::Sites;
use super::{Facts, assumptions};
use crate::blueprint::Blueprint;
use crate::cost::ProgramCost;
use crate::description::Description;
use crate::place::ZoneName;
use crate::wishes::{BILLION, Hazard, Wish};

const RUNNERS_UP_MAX: usize = 3;

/// One more machine is worth mentioning if it leaves at most this share of the outage.
const WORTHWHILE: f64 = 0.9;

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Prediction {
    /// One at a time.
    pub survives: BTreeSet<Hazard>,
    /// Whether all replicas run on this machine.
    pub is_trial: bool,
    /// A share of the time. `low` has the odds that providers only just owe, and `high` no loss of a region.
    pub availability: Estimate,
    /// Minutes a year by their cause, the largest first.
    pub outage: Vec<Outage>,
    /// The median, for the clients that are farthest away.
    pub latency_ms: Estimate,
    /// The median for each of `clients_in`.
    pub latency_by_clients_ms: BTreeMap<ZoneName, Estimate>,
    /// The highest median once another replica is the primary.
    pub latency_after_failover_ms: f64,
    /// Under full load. The plan uses at most half of it.
    pub throughput_per_s: Estimate,
    /// The same if all commands have one verb of `cost`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub throughput_by_verb_per_s: BTreeMap<String, Estimate>,
    /// The measurement of the program from which throughput and cores follow.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cost: Option<ProgramCost>,
    /// None if the service survives no failure.
    pub failover_ms: Option<Estimate>,
    /// What each replica needs.
    pub cores: f64,
    pub memory_bytes: u64,
    /// Of all replicas for a month. None if no place has one.
    pub price: Option<f64>,
    /// Measurements that took the place of assumptions.
    pub measured: Vec<String>,
    pub assumptions: Vec<Assumption>,
    pub runners_up: Vec<RunnerUp>,
    /// None if it would buy little, or the replicas run on this machine.
    pub one_more_machine: Option<OneMore>,
    /// For a trial: the machines on which the service can run for real.
    pub machines_to_rent: Option<Rent>,
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize)]
pub struct Outage {
    pub cause: Cause,
    pub minutes_per_year: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Machines,
    Zones,
    Regions,
    Failovers,
    /// Releases and rejuvenation.
    Changes,
}

/// The best candidate with another protocol or number of faults.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct RunnerUp {
    pub protocol: String,
    pub faults: u16,
    pub replicas: usize,
    pub outage_minutes_per_year: f64,
    pub latency_ms: f64,
    /// Why it lost.
    pub because: String,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct OneMore {
    pub location: &'static str,
    pub outage_minutes_per_year: f64,
    pub also_survives: BTreeSet<Hazard>,
}

/// The prediction for `blueprint`, which [`super::plan`] made from the same description and facts. `None` for
/// more places than the planner searches.
#[must_use]
pub fn predict(description: &Description, facts: &Facts, blueprint: &Blueprint) -> Option<Prediction> {
    let protocol = facts.protocols.iter().find(|protocol| protocol.name == blueprint.protocol)?;
    if description.places.len() > PLACES_MAX {
        return None;
    }
    let description = &description.for_service(Some(blueprint));
    let sites = Sites::new(&description.places, &description.wishes.clients_in);
    let search = Search::run(Model::new(description, facts, sites, blueprint.scheduler.has_rounds()));
    let (model, is_trial) = (&search.model, search.model.sites.layout.is_trial);
    let shape = model.shape(*protocol, blueprint.faults);
    let chosen = model.forecast(&shape, model.sites.spread_of(blueprint));
    let (group, pace) = model.timing(&shape, &chosen.spread);
    let by_clients =
        description.wishes.clients_in.iter().cloned().zip(model.latencies_ms(&group, &pace, &chosen.spread));
    let capacity = Capacity::of(model, blueprint)?;
    let cores = capacity.cores();
    let has_prices = description.places.iter().any(|place| place.traits.price_cents.is_some());
    let (measured, assumptions) = assumptions::of(model, &chosen, cores);
    Some(Prediction {
        survives: chosen.survives.iter().copied().filter(|it| !blueprint.do_cores_fail(*it)).collect(),
        is_trial,
        availability: availability(model, &chosen),
        outage: outage(model, &chosen),
        latency_ms: chosen.latency_ms,
        latency_by_clients_ms: by_clients.collect(),
        latency_after_failover_ms: after_failover_ms(model, &shape, &chosen),
        throughput_per_s: capacity.throughput_per_s(),
        throughput_by_verb_per_s: capacity.by_verb_per_s(),
        cost: Basis::of(description, facts).cost().cloned(),
        failover_ms: (chosen.faults > 0).then_some(chosen.failover_ms),
        cores,
        memory_bytes: model.memory_needed_bytes(),
        price: has_prices.then(|| chosen.price_cents as f64 / 100.0),
        measured,
        assumptions,
        runners_up: runners_up(&search, &chosen),
        one_more_machine: (!is_trial).then(|| one_more(model, &chosen)).flatten(),
        machines_to_rent: is_trial.then(|| rent::machines(model)).flatten(),
    })
}

fn availability(model: &Model<'_>, chosen: &Forecast) -> Estimate {
    let outage = |odds| model.sites.layout.outage(&chosen.spread, chosen.faults, &odds);
    let pauses = chosen.outage - outage(USUAL_ODDS);
    let share =
        |odds| f64::from(model.availability_ppb(outage(odds) + pauses, &chosen.spread)) / f64::from(BILLION);
    Estimate {
        low: share(CONTRACT_ODDS),
        expected: share(USUAL_ODDS),
        high: share(Odds { region: 0.0, ..USUAL_ODDS }),
    }
}

/// An outage counts for the widest failure that takes part in it.
fn outage(model: &Model<'_>, chosen: &Forecast) -> Vec<Outage> {
    let up_to =
        [Odds { zone: 0.0, region: 0.0, ..USUAL_ODDS }, Odds { region: 0.0, ..USUAL_ODDS }, USUAL_ODDS];
    let [machines, zones, all] =
        up_to.map(|odds| model.sites.layout.outage(&chosen.spread, chosen.faults, &odds));
    let [failovers, changes] = model.pauses_ms(chosen.faults, &chosen.spread, chosen.failover_ms);
    let shares = [
        (Cause::Machines, machines),
        (Cause::Zones, zones - machines),
        (Cause::Regions, all - zones),
        (Cause::Failovers, failovers / YEAR_MS),
        (Cause::Changes, changes / YEAR_MS),
    ];
    let mut outage = shares.map(|(cause, share)| Outage { cause, minutes_per_year: minutes(share) }).to_vec();
    outage.sort_by(|a, b| b.minutes_per_year.total_cmp(&a.minutes_per_year));
    outage
}

fn after_failover_ms(model: &Model<'_>, shape: &Shape, chosen: &Forecast) -> f64 {
    let with_primary = |first: &usize| {
        let spread = numbered(&model.sites.layout, &chosen.spread, *first);
        let (group, pace) = model.timing(shape, &spread);
        if model.clients_ms.is_empty() {
            // The clients stay beside the first primary.
            let delays: Vec<f64> =
                spread.iter().map(|site| model.delays_ms[chosen.spread[0]][*site]).collect();
            return group.median_ms(&delays, &pace).expected;
        }
        model.slowest_ms(&group, &pace, &spread).expected
    };
    chosen.spread.iter().map(with_primary).fold(chosen.latency_ms.expected, f64::max)
}

/// The nearest candidate that misses a wish with fewer replicas, and the next ones that meet all.
fn runners_up(search: &Search<'_>, chosen: &Forecast) -> Vec<RunnerUp> {
    let is_other = |it: &&Forecast| (it.protocol.name, it.faults) != (chosen.protocol.name, chosen.faults);
    let mut others: Vec<&Forecast> = search.candidates.iter().filter(is_other).collect();
    others.sort_by_cached_key(|it| (it.missed(&search.wishes).len(), search.rank(it)));
    let mut seen = BTreeSet::new();
    others.retain(|it| seen.insert((it.protocol.name, it.faults)));
    let (meeting, missing): (Vec<&Forecast>, Vec<_>) =
        others.into_iter().partition(|it| it.meets(&search.wishes));
    let smaller = missing.into_iter().find(|it| it.spread.len() < chosen.spread.len());
    let runner_up = |other: &Forecast| RunnerUp {
        protocol: other.protocol.name.to_owned(),
        faults: other.faults,
        replicas: other.spread.len(),
        outage_minutes_per_year: minutes(other.outage),
        latency_ms: other.latency_ms.expected,
        because: why_lost(search, other, chosen),
    };
    smaller.into_iter().chain(meeting).take(RUNNERS_UP_MAX).map(runner_up).collect()
}

fn why_lost(search: &Search<'_>, other: &Forecast, chosen: &Forecast) -> String {
    let (lost, won) = (search.rank(other), search.rank(chosen));
    match other.missed(&search.wishes).first() {
        Some(Wish::Survives(hazard)) => format!("does not survive {}", Hazard::in_words(&[*hazard].into())),
        Some(wish) => format!("misses `{}`", wish.key()),
        None if lost.is_weaker && !won.is_weaker => "survives less than the service does".to_owned(),
        None if lost.changes > won.changes => "changes more".to_owned(),
        None if (lost.crowd, lost.zone_crowd) > (won.crowd, won.zone_crowd) => {
            "crowds a machine or zone".to_owned()
        }
        None if (lost.price_cents, lost.replicas) > (won.price_cents, won.replicas) => {
            "costs more".to_owned()
        }
        None => "is no cheaper".to_owned(),
    }
}

fn one_more(model: &Model<'_>, chosen: &Forecast) -> Option<OneMore> {
    let (better, location) = rent::one_more(model, chosen)?;
    let also_survives = &better.survives - &chosen.survives;
    (better.outage <= WORTHWHILE * chosen.outage).then(|| OneMore {
        location,
        outage_minutes_per_year: minutes(better.outage),
        also_survives,
    })
}

fn minutes(share: f64) -> f64 {
    share * YEAR_MS / MINUTE_MS as f64
}
