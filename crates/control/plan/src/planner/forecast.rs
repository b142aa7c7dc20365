//! What one candidate will deliver: a protocol, a number of faults, and a site for each replica.

use std::collections::BTreeSet;

use smr_consensus::profile::Profile;
use smr_predict::Estimate;
use smr_predict::capacity::{Costs, Work};
use smr_predict::distance::IN_ZONE_MS;
use smr_predict::latency::{Answering, Group, Pace};
use smr_predict::layout::{Level, Odds, YEAR_MS};
use smr_text::numbers::whole;
use smr_text::units::MIB;

use super::sites::{Sites, failures_per_year, repair_ms};
use super::{Facts, confirmation};
use crate::cost::{Source, readers};
use crate::description::{Description, FaultModel};
use crate::place::{Cores, PlaceName};
use crate::wishes::{BILLION, Hazard, REJUVENATION_MS, Wish, Wishes};

/// Assumed: a zone is down for 53 minutes a year, and a region for 26.
pub(super) const USUAL_ODDS: Odds = Odds { machine_least: 0.0, zone: 1e-4, region: 5e-5 };

/// What providers only just owe. Sources: Amazon Compute SLA, 2022, for machines and regions; Google Cloud
/// infrastructure reliability guide for zones.
pub(super) const CONTRACT_ODDS: Odds = Odds { machine_least: 5e-3, zone: 1e-3, region: 1e-4 };

/// The most that is predicted in one region, and in several. Mistakes of people and programs are not counted.
pub(super) const ONE_REGION_PPB_MAX: u32 = 999_900_000;
const PPB_MAX: u32 = 999_990_000;

/// Assumed: a release each month, which pauses the service for 2 s.
const RELEASES_MS: f64 = 12.0 * 2000.0;

/// The pause of a replacement, as measured in docs/performance.md.
const REPLACEMENT_MS: f64 = 700.0;

/// The share of the predicted throughput that a plan uses. One service varies by a factor of two.
pub(super) const UTILISATION_MAX: f64 = 0.5;

/// The sizes that are proposed for a replica.
pub(super) const CORES: [f64; 8] = [0.5, 1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0];

/// A machine of unknown size has at least so many for each replica.
pub(super) const CORES_ASSUMED: f64 = 2.0;

/// The rule of docs/operating/capacity.md: three times the state, and at least so much more than the state.
const MEMORY_BASE_BYTES: u64 = 400 * MIB;

/// The formulas, with all that they know about one description.
pub(super) struct Model<'a> {
    pub(super) description: &'a Description,
    pub(super) facts: &'a Facts,
    pub(super) sites: Sites,
    /// Whether commands run side by side.
    pub(super) is_parallel: bool,
    /// One way, between sites.
    pub(super) delays_ms: Vec<Vec<f64>>,
    /// One way, from each of `clients_in` to each site.
    pub(super) clients_ms: Vec<Vec<f64>>,
}

/// A protocol with its number of faults, and its costs at each site.
pub(super) struct Shape {
    pub(super) protocol: Profile,
    pub(super) faults: u16,
    pub(super) against: FaultModel,
    pub(super) costs: Vec<Costs>,
}

#[derive(Clone, Debug)]
pub(super) struct Forecast {
    pub(super) protocol: Profile,
    pub(super) faults: u16,
    pub(super) against: FaultModel,
    /// Replica 0 is the first primary.
    pub(super) spread: Vec<usize>,
    pub(super) survives: BTreeSet<Hazard>,
    /// The share of time without answers.
    pub(super) outage: f64,
    pub(super) availability_ppb: u32,
    /// For the clients that are farthest away.
    pub(super) latency_ms: Estimate,
    /// The part of it that distances do not cause.
    pub(super) local_ms: f64,
    pub(super) failover_ms: Estimate,
    /// If machines of unknown size are as large as needed.
    load_max_per_s: f64,
    data_max_bytes: u64,
    pub(super) price_cents: u64,
}

impl Forecast {
    /// The strictest wish of this kind that the candidate meets, in round numbers. `None` if it meets none.
    pub(super) fn offer(&self, wish: Wish) -> Option<Wish> {
        Some(match wish {
            Wish::Survives(hazard) => return self.survives.contains(&hazard).then_some(wish),
            Wish::Availability(_) => Wish::Availability(round_ppb(self.availability_ppb)),
            Wish::AnswersWithin(_) => Wish::AnswersWithin(two_digits(self.latency_us(), true)),
            Wish::Load(_) => Wish::Load(Some(two_digits(self.load_per_s(), false)).filter(|load| *load > 0)?),
            Wish::Data(_) => Wish::Data(two_digits(self.data_max_bytes, false)),
            Wish::BackWithin(_) => Wish::BackWithin(two_digits(self.back_ms(), true)),
        })
    }

    /// How far the candidate is from `wish`, in the unit of the wish. 0 if it meets it.
    pub(super) fn shortfall(&self, wish: Wish) -> u64 {
        match wish {
            Wish::Survives(hazard) => (!self.survives.contains(&hazard)).into(),
            Wish::Availability(ppb) => ppb.saturating_sub(self.availability_ppb).into(),
            Wish::AnswersWithin(us) => self.latency_us().saturating_sub(us),
            Wish::Load(per_s) => per_s.saturating_sub(self.load_per_s()),
            Wish::Data(bytes) => bytes.saturating_sub(self.data_max_bytes),
            Wish::BackWithin(ms) => self.back_ms().saturating_sub(ms),
        }
    }

    pub(super) fn meets(&self, wishes: &[Wish]) -> bool {
        wishes.iter().all(|wish| self.shortfall(*wish) == 0)
    }

    pub(super) fn missed(&self, wishes: &[Wish]) -> Vec<Wish> {
        wishes.iter().copied().filter(|wish| self.shortfall(*wish) > 0).collect()
    }

    fn latency_us(&self) -> u64 {
        whole(1000.0 * self.latency_ms.expected)
    }

    fn load_per_s(&self) -> u64 {
        whole(self.load_max_per_s.floor())
    }

    fn back_ms(&self) -> u64 {
        whole(self.failover_ms.high)
    }
}

impl<'a> Model<'a> {
    pub(super) fn new(
        description: &'a Description,
        facts: &'a Facts,
        sites: Sites,
        is_parallel: bool,
    ) -> Self {
        let (all, measured) = (0..sites.places.len(), &facts.calibration);
        let from_site =
            |one| all.clone().map(|other| sites.round_trip_ms(one, other, measured).0 / 2.0).collect();
        let from_clients =
            |name| all.clone().map(|site| sites.client_ms(name, site, measured).0 / 2.0).collect();
        let delays_ms = all.clone().map(from_site).collect();
        let clients_ms = description.wishes.clients_in.iter().map(from_clients).collect();
        Model { description, facts, sites, is_parallel, delays_ms, clients_ms }
    }

    pub(super) fn shape(&self, protocol: Profile, faults: u16) -> Shape {
        let against = match protocol.model {
            _ if faults == 0 || self.description.spans.against.is_some() => self.description.against,
            FaultModel::Crash => FaultModel::Crash,
            FaultModel::Hybrid | FaultModel::Byzantine => FaultModel::Byzantine,
        };
        let assumed = Costs::assumed(&protocol, faults, self.description.durability.into());
        let costs = |site| self.measured_costs(site, &protocol, faults).unwrap_or(assumed);
        Shape { protocol, faults, against, costs: (0..self.sites.places.len()).map(costs).collect() }
    }

    pub(super) fn forecast(&self, shape: &Shape, spread: Vec<usize>) -> Forecast {
        let Shape { protocol, faults, against, .. } = *shape;
        let is_survived = |hazard: &Hazard| self.sites.survives(*hazard, against, faults.into(), &spread);
        let (group, pace) = self.timing(shape, &spread);
        let layout = &self.sites.layout;
        let is_crowded = !layout.is_trial && layout.most_hit(Level::Machine, &spread) > faults.into();
        let failover_ms = match faults == 0 || is_crowded {
            true => Estimate::within(
                spread.iter().map(|site| repair_ms(&self.sites.places[*site])).fold(0.0, f64::max),
                1.0,
            ),
            false => group.failover_ms(self.timeout_ms()),
        };
        let pauses = self.pauses_ms(faults, &spread, failover_ms).iter().sum::<f64>() / YEAR_MS;
        let outage = self.sites.layout.outage(&spread, faults, &USUAL_ODDS) + pauses;
        let largest = CORES[CORES.len() - 1];
        let memory = spread.iter().filter_map(|site| self.memory_bytes(*site, &spread)).min();
        Forecast {
            protocol,
            faults,
            against,
            survives: Hazard::ALL.into_iter().filter(is_survived).collect(),
            outage,
            availability_ppb: self.availability_ppb(outage, &spread),
            latency_ms: self.slowest_ms(&group, &pace, &spread),
            local_ms: pace.local_ms,
            failover_ms,
            load_max_per_s: UTILISATION_MAX * self.throughput_per_s(shape, &spread, largest).expected,
            data_max_bytes: memory.map_or(u64::MAX, data_max_bytes),
            price_cents: spread.iter().map(|site| self.sites.layout.sites[*site].price).sum(),
            spread,
        }
    }

    /// The distances of these replicas, and what else an answer takes.
    pub(super) fn timing(&self, shape: &Shape, spread: &[usize]) -> (Group, Pace) {
        let delays_ms = spread.iter().map(|one| pick(&self.delays_ms[*one], spread)).collect();
        let group = Group { protocol: shape.protocol, faults: shape.faults, delays_ms };
        let window_slots = match &self.facts.existing {
            Some(existing) => existing.blueprint.window_slots,
            None => self.description.is_calculated().then(|| group.window_slots()),
        };
        let load_per_s = self.description.wishes.load_per_s.unwrap_or(0) as f64;
        let busy = load_per_s / self.throughput_per_s(shape, spread, CORES_ASSUMED).expected;
        let alone_ms = spread.iter().map(|site| shape.costs[*site].alone_ms).fold(0.0, f64::max);
        let answering = confirmation::answering(self.description);
        // A busy processor has a queue.
        let local_ms =
            (answering.slots() * alone_ms + self.application_ms()) / (1.0 - busy.min(UTILISATION_MAX));
        (
            group,
            Pace {
                window_slots: window_slots.unwrap_or(super::default_window_slots()),
                load_per_s,
                local_ms,
                answering,
            },
        )
    }

    /// The median for each of `clients_in`, or else for clients in the zone of the primary.
    pub(super) fn latencies_ms(&self, group: &Group, pace: &Pace, spread: &[usize]) -> Vec<Estimate> {
        if self.clients_ms.is_empty() {
            let least = if self.sites.layout.is_trial { 0.0 } else { IN_ZONE_MS / 2.0 };
            let beside: Vec<f64> = group.delays_ms[0].iter().map(|delay| delay.max(least)).collect();
            return vec![group.median_ms(&beside, pace)];
        }
        self.clients_ms.iter().map(|delays| group.median_ms(&pick(delays, spread), pace)).collect()
    }

    pub(super) fn slowest_ms(&self, group: &Group, pace: &Pace, spread: &[usize]) -> Estimate {
        let medians = self.latencies_ms(group, pace, spread).into_iter();
        medians.max_by(|a, b| a.expected.total_cmp(&b.expected)).expect("there are clients")
    }

    /// With f replicas down, all others must keep up. So the slowest replica decides. A replica on a machine
    /// of unknown size has `assumed` cores.
    pub(super) fn throughput_per_s(&self, shape: &Shape, spread: &[usize], assumed: f64) -> Estimate {
        self.slowest_per_s(spread, assumed, |site| self.work(shape, site))
    }

    pub(super) fn slowest_per_s(
        &self,
        spread: &[usize],
        assumed: f64,
        work: impl Fn(usize) -> Work,
    ) -> Estimate {
        let rate = |site: &usize| work(*site).rate_per_s(self.cores(*site, spread).unwrap_or(assumed));
        spread.iter().map(rate).min_by(|a, b| a.expected.total_cmp(&b.expected)).expect("there is a replica")
    }

    /// The least cores for each replica that carry the load.
    pub(super) fn cores_needed(&self, shape: &Shape, spread: &[usize]) -> f64 {
        let load_per_s = self.description.wishes.load_per_s.unwrap_or(0) as f64;
        let carries = |site: &usize, cores| {
            UTILISATION_MAX * self.work(shape, *site).rate_per_s(cores).expected >= load_per_s
        };
        let enough = CORES.into_iter().find(|cores| spread.iter().all(|site| carries(site, *cores)));
        enough.unwrap_or(CORES[CORES.len() - 1])
    }

    pub(super) fn memory_needed_bytes(&self) -> u64 {
        memory_needed_bytes(&self.description.wishes)
    }

    /// Whether a lone replica at `site` would lack cores or memory.
    pub(super) fn is_small(&self, shape: &Shape, site: usize) -> bool {
        let load_per_s = self.description.wishes.load_per_s.unwrap_or(0) as f64;
        UTILISATION_MAX * self.throughput_per_s(shape, &[site], CORES[CORES.len() - 1]).expected < load_per_s
            || self.memory_bytes(site, &[site]).is_some_and(|bytes| bytes < self.memory_needed_bytes())
    }

    /// Time without answers in a year: for failovers, and for releases and rejuvenation.
    pub(super) fn pauses_ms(&self, faults: u16, spread: &[usize], failover_ms: Estimate) -> [f64; 2] {
        let fails_over = self.sites.layout.most_hit(Level::Machine, spread) <= faults.into();
        // In the long run, each replica is the primary for the same time.
        let failures: f64 = spread.iter().map(|site| failures_per_year(&self.sites.places[*site])).sum();
        let failovers = if fails_over { failures / spread.len() as f64 } else { 0.0 };
        let rejuvenates = self.description.wishes.survives.contains(&Hazard::Intruder);
        let replacements = if rejuvenates { YEAR_MS / REJUVENATION_MS as f64 } else { 0.0 };
        [failovers * failover_ms.expected, RELEASES_MS + replacements * REPLACEMENT_MS]
    }

    pub(super) fn availability_ppb(&self, outage: f64, spread: &[usize]) -> u32 {
        let is_one_region = self.sites.layout.sharing(Level::Region, spread[0], spread) == spread.len();
        let most = if is_one_region { ONE_REGION_PPB_MAX } else { PPB_MAX };
        u32::try_from(whole((1.0 - outage) * f64::from(BILLION))).map_or(most, |ppb| ppb.min(most))
    }

    /// Of a lone command. A measurement counts before the customer's guess.
    pub(super) fn application_ms(&self) -> f64 {
        let stated = self.description.wishes.command_takes_us.unwrap_or(0) as f64 / 1000.0;
        self.facts.calibration.command_ms().unwrap_or(stated)
    }

    pub(super) fn measured_costs(&self, site: usize, protocol: &Profile, faults: u16) -> Option<Costs> {
        self.facts.calibration.costs(self.name(site), protocol, faults, self.description.durability)
    }

    /// The cores of a replica at `site`: its limit, or its share of the machine. `None` if neither is known.
    pub(super) fn cores(&self, site: usize, spread: &[usize]) -> Option<f64> {
        let (place, size) = (&self.sites.places[site], self.facts.calibration.size(self.name(site)));
        let own = place.is_on_this_machine().then(|| f64::from(self.facts.cores));
        let sharing = self.sites.layout.sharing(Level::Machine, site, spread) as f64;
        let share = own.or(size.map(|size| size.cores)).map(|cores| cores / sharing);
        share.into_iter().chain(place.cores.map(Cores::most)).reduce(f64::min)
    }

    /// As [`Model::cores`].
    pub(super) fn memory_bytes(&self, site: usize, spread: &[usize]) -> Option<u64> {
        let (place, size) = (&self.sites.places[site], self.facts.calibration.size(self.name(site)));
        let own = self.facts.memory_bytes.filter(|_| place.is_on_this_machine());
        let sharing = self.sites.layout.sharing(Level::Machine, site, spread) as u64;
        let share = own.or(size.map(|size| size.memory_bytes)).map(|bytes| bytes / sharing);
        share.into_iter().chain(place.memory_bytes).min()
    }

    fn work(&self, shape: &Shape, site: usize) -> Work {
        // Under load, commands share the messages to their process.
        let loaded = self.facts.calibration.cost().filter(|cost| cost.source == Source::Commands);
        let readers = || {
            let is_confirmed = confirmation::answering(self.description) == Answering::Confirmed;
            let running = shape.protocol.replicas(shape.faults) - shape.faults;
            readers(shape.against, shape.faults, running, self.setting("ordered_reads"))
                .filter(|_| is_confirmed)
        };
        let demand = loaded.map(|cost| cost.demand(readers()));
        let loaded_ms = demand.map_or(f64::INFINITY, |it| it.processor_ms() + it.idle_ms);
        Work {
            costs: shape.costs[site],
            application_ms: self.application_ms().min(loaded_ms),
            application_cores: if self.is_parallel { f64::INFINITY } else { 1.0 },
        }
    }

    /// The name under which a site is calibrated.
    fn name(&self, site: usize) -> Option<&PlaceName> {
        let place = &self.sites.places[site];
        (!self.description.places.is_empty() || !place.is_on_this_machine()).then_some(&place.name)
    }

    fn timeout_ms(&self) -> f64 {
        self.setting("patience_ms").unwrap_or(smr_consensus::Config::default().patience_ms) as f64
    }

    pub(super) fn setting(&self, name: &str) -> Option<u64> {
        let kept = || self.facts.existing.as_ref()?.blueprint.settings.as_ref();
        self.description.settings.as_ref().or_else(kept)?.get(name).copied()
    }
}

pub(super) fn memory_needed_bytes(wishes: &Wishes) -> u64 {
    let data_bytes = wishes.data_bytes.unwrap_or(0);
    (3 * data_bytes).max(data_bytes + MEMORY_BASE_BYTES)
}

fn data_max_bytes(memory_bytes: u64) -> u64 {
    (memory_bytes / 3).min(memory_bytes.saturating_sub(MEMORY_BASE_BYTES))
}

fn pick(values: &[f64], indices: &[usize]) -> Vec<f64> {
    indices.iter().map(|index| values[*index]).collect()
}

/// An availability, rounded down to two digits of its outage.
pub(super) fn round_ppb(availability_ppb: u32) -> u32 {
    let outage_ppb = two_digits(BILLION.saturating_sub(availability_ppb).into(), true);
    BILLION.saturating_sub(u32::try_from(outage_ppb).unwrap_or(BILLION))
}

/// `value` with two significant digits, rounded up or down.
fn two_digits(value: u64, is_up: bool) -> u64 {
    let unit = 10_u64.pow(value.checked_ilog10().unwrap_or(0).saturating_sub(1));
    if is_up { value.next_multiple_of(unit) } else { value / unit * unit }
}
