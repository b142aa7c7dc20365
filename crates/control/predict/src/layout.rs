//! The sites that can take replicas, and what a spread of replicas over them survives.
//!
//! A *spread* has the index of a site for each replica.

use crate::availability::Domain;

pub const YEAR_MS: f64 = 365.0 * 86_400_000.0;

/// Sites with the same number for a machine, zone, region or platform share it.
#[derive(Clone, Debug, Default)]
pub struct Site {
    pub machine: usize,
    pub zone: usize,
    pub region: usize,
    pub platform: usize,
    /// Most replicas.
    pub room: usize,
    /// For each replica.
    pub price: u64,
    /// The share of time in which its machine is down.
    pub down: f64,
    /// Whether it lacks the cores or the memory for a replica.
    pub is_small: bool,
}

/// A kind of thing that replicas can share.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Level {
    Site,
    Machine,
    Zone,
    Region,
    Platform,
}

/// Shares of time in which something is down.
#[derive(Clone, Copy, Debug)]
pub struct Odds {
    /// For machines whose own odds are better.
    pub machine_least: f64,
    pub zone: f64,
    pub region: f64,
}

#[derive(Clone, Debug, Default)]
pub struct Layout {
    pub sites: Vec<Site>,
    /// Whether sites on one machine stand for separate ones. Then a zone does not take its machine with it.
    pub is_trial: bool,
}

impl Layout {
    /// The number that sites have in common if they share a thing of this level.
    #[must_use]
    pub fn id(&self, level: Level, site: usize) -> usize {
        let Site { machine, zone, region, platform, .. } = self.sites[site];
        match level {
            Level::Site => site,
            Level::Machine => machine,
            Level::Zone => zone,
            Level::Region => region,
            Level::Platform => platform,
        }
    }

    /// The replicas of `spread` that share a thing of this level with `site`.
    #[must_use]
    pub fn sharing(&self, level: Level, site: usize, spread: &[usize]) -> usize {
        spread.iter().filter(|other| self.id(level, **other) == self.id(level, site)).count()
    }

    /// The level at which replicas are kept apart as if on separate machines.
    #[must_use]
    pub fn separation(&self) -> Level {
        if self.is_trial { Level::Site } else { Level::Machine }
    }

    /// The most replicas that one failure of this level hits. A zone or region takes the machines of its
    /// sites with it, also for their sites in other zones.
    #[must_use]
    pub fn most_hit(&self, level: Level, spread: &[usize]) -> usize {
        let is_wide = matches!(level, Level::Zone | Level::Region) && !self.is_trial;
        let hit = |failed: &usize| {
            if !is_wide {
                return self.sharing(level, *failed, spread);
            }
            let is_in = |site: &usize| self.id(level, *site) == self.id(level, *failed);
            let shares =
                |site: &usize, other: &usize| self.sites[*site].machine == self.sites[*other].machine;
            spread
                .iter()
                .filter(|site| spread.iter().any(|other| shares(site, other) && is_in(other)))
                .count()
        };
        spread.iter().map(hit).max().unwrap_or(0)
    }

    /// The share of time in which more than `faults` replicas are down. A machine with sites in several zones
    /// counts for the first of them.
    #[must_use]
    pub fn outage(&self, spread: &[usize], faults: u16, odds: &Odds) -> f64 {
        let machine = |site: &usize| self.sites[*site].machine;
        let first = |site: &usize| self.sites.iter().position(|other| other.machine == machine(site));
        let mut replicas: Vec<(&Site, f64)> = spread
            .iter()
            .map(|site| (&self.sites[first(site).unwrap_or(*site)], self.sites[*site].down))
            .collect();
        replicas.sort_by_key(|(site, _)| (site.region, site.zone, site.machine));
        let of_machine = |replicas: &[(&Site, f64)]| Domain {
            down: replicas.iter().map(|(_, down)| *down).fold(odds.machine_least, f64::max),
            replicas: replicas.len(),
            parts: Vec::new(),
        };
        let of_zone = |replicas: &[(&Site, f64)]| {
            Domain::of(odds.zone, replicas.chunk_by(|a, b| a.0.machine == b.0.machine).map(of_machine))
        };
        let of_region = |replicas: &[(&Site, f64)]| {
            Domain::of(odds.region, replicas.chunk_by(|a, b| a.0.zone == b.0.zone).map(of_zone))
        };
        Domain::of(0.0, replicas.chunk_by(|a, b| a.0.region == b.0.region).map(of_region)).outage(faults)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use proptest::test_runner::{RngAlgorithm, TestRng};

    use super::*;

    /// Machine m is in zone m / 2, and zone z in region z / 2.
    fn layout(down: &[f64]) -> Layout {
        let site = |(machine, down): (usize, &f64)| Site {
            machine,
            zone: machine / 2,
            region: machine / 4,
            down: *down,
            ..Site::default()
        };
        Layout { sites: down.iter().enumerate().map(site).collect(), is_trial: false }
    }

    /// Draws the fate of each machine, zone and region, and counts the replicas that are left.
    fn monte_carlo(layout: &Layout, spread: &[usize], faults: u16, odds: &Odds, draws: u32) -> f64 {
        let mut rng = TestRng::deterministic_rng(RngAlgorithm::XorShift);
        let is_out = |_: &u32| {
            let mut fates = BTreeMap::new();
            let mut is_down = |thing, down: f64| *fates.entry(thing).or_insert_with(|| rng.random_bool(down));
            let lost = spread.iter().map(|site| &layout.sites[*site]).filter(|site| {
                is_down(('m', site.machine), site.down)
                    | is_down(('z', site.zone), odds.zone)
                    | is_down(('r', site.region), odds.region)
            });
            lost.count() > faults.into()
        };
        (0..draws).filter(is_out).count() as f64 / f64::from(draws)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_outage_agrees_with_a_monte_carlo_run(
            down in prop::collection::vec(0.0..0.3, 12),
            spread in prop::collection::vec(0..12_usize, 1..8),
            (zone, region) in (0.0..0.2, 0.0..0.1),
        ) {
            const DRAWS: u32 = 20_000;
            let (layout, odds) = (layout(&down), Odds { machine_least: 0.0, zone, region });
            let faults = u16::try_from((spread.len() - 1) / 2).expect("few");
            let calculated = layout.outage(&spread, faults, &odds);
            let drawn = monte_carlo(&layout, &spread, faults, &odds, DRAWS);
            let deviation = (calculated * (1.0 - calculated) / f64::from(DRAWS)).sqrt();
            prop_assert!((calculated - drawn).abs() <= 6.0 * deviation + 2e-4, "{calculated} and {drawn}");
        }
    }

    #[test]
    fn a_zone_takes_a_shared_machine_with_it_except_in_a_trial() {
        let mut layout = layout(&[0.0; 6]);
        layout.sites[2].machine = 0;
        assert_eq!(layout.most_hit(Level::Zone, &[0, 2, 4]), 2);
        layout.is_trial = true;
        assert_eq!([Level::Zone, Level::Machine].map(|level| layout.most_hit(level, &[0, 2, 4])), [1, 2]);
    }
}
