//! The faults of the network: delay, loss, duplication, and partitions. Different delays reorder messages.

use std::collections::BTreeSet;

use crate::regions::{Host, Regions};
use crate::rng::Rng;

/// The behaviour of links. Probabilities are in 1/1000, times in microseconds of simulated time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Weather {
    pub delay_us_min: u64,
    pub delay_us_max: u64,
    /// Probability that a message takes up to twenty times as long.
    pub straggle_per_mille: u64,
    pub loss_per_mille: u64,
    pub repeat_per_mille: u64,
}

impl Weather {
    /// A local network without faults.
    pub fn calm() -> Weather {
        Weather {
            delay_us_min: 100,
            delay_us_max: 600,
            straggle_per_mille: 0,
            loss_per_mille: 0,
            repeat_per_mille: 0,
        }
    }

    /// Random behaviour between calm and hostile.
    pub fn drawn(rng: &mut Rng) -> Weather {
        let delay_us_min = rng.within(50, 5_000);
        Weather {
            delay_us_min,
            delay_us_max: delay_us_min + *rng.pick(&[500, 5_000, 50_000]),
            straggle_per_mille: *rng.pick(&[0, 10, 100]),
            loss_per_mille: *rng.pick(&[0, 5, 50, 200]),
            repeat_per_mille: *rng.pick(&[0, 20, 200]),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Network {
    pub weather: Weather,
    /// The regions of the hosts. Without them, all hosts are in one place.
    regions: Option<Regions>,
    cuts: Vec<BTreeSet<Host>>,
    rng: Rng,
    /// Number of messages lost by links and partitions.
    pub lost: u64,
}

impl Network {
    /// Links that behave like `weather`, with the latencies between `regions` in addition.
    pub fn new(weather: Weather, regions: Option<Regions>, rng: Rng) -> Network {
        Network { weather, regions, cuts: Vec::new(), rng, lost: 0 }
    }

    /// Separates `island` from all other hosts until [`Network::heal`].
    pub fn cut(&mut self, island: BTreeSet<Host>) {
        self.cuts.push(island);
    }

    /// Removes the oldest partition.
    pub fn reconnect_one(&mut self) {
        if !self.cuts.is_empty() {
            self.cuts.remove(0);
        }
    }

    /// Removes all partitions and link faults.
    pub fn heal(&mut self) {
        self.cuts.clear();
        self.weather = Weather::calm();
    }

    /// The delays after which copies of a message arrive. Empty if it is lost.
    pub fn send(&mut self, from: Host, to: Host) -> Vec<u64> {
        let severed = self.cuts.iter().any(|island| island.contains(&from) != island.contains(&to));
        if severed || self.rng.chance(self.weather.loss_per_mille) {
            self.lost += 1;
            return Vec::new();
        }
        let copies = if self.rng.chance(self.weather.repeat_per_mille) { 2 } else { 1 };
        let distance_us = self.regions.as_ref().map_or(0, |regions| regions.one_way_us(from, to));
        (0..copies).map(|_| distance_us + self.delay_us()).collect()
    }

    fn delay_us(&mut self) -> u64 {
        let delay = self.rng.within(self.weather.delay_us_min, self.weather.delay_us_max);
        if self.rng.chance(self.weather.straggle_per_mille) { delay * self.rng.within(2, 20) } else { delay }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_separates_inside_from_outside_only() {
        let mut network = Network::new(Weather::calm(), None, Rng::new(1));
        network.cut(BTreeSet::from([0, 1]));
        assert!(network.send(0, 2).is_empty() && network.send(3, 1).is_empty());
        assert_eq!((network.send(0, 1).len(), network.send(2, 3).len()), (1, 1));
        network.heal();
        assert_eq!(network.send(0, 2).len(), 1);
        assert_eq!(network.lost, 2);
    }
}
