//! A histogram of latencies. Its size does not grow with their number.

use std::collections::BTreeMap;

/// The number of latencies in each bucket, in any unit, by the smallest value of the bucket. A bucket keeps
/// the first `BITS` bits of its values. With four bits, its middle differs from them by at most a sixteenth.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Times<const BITS: u32 = 4>(BTreeMap<u64, u64>);

impl<const BITS: u32> Times<BITS> {
    pub fn add(&mut self, latency: u64) {
        *self.0.entry(latency & !(Self::width(latency) - 1)).or_default() += 1;
    }

    /// The number of values in the bucket of `latency`, a power of two.
    fn width(latency: u64) -> u64 {
        1 << (u64::BITS - latency.leading_zeros()).saturating_sub(BITS)
    }

    pub fn count(&self) -> u64 {
        self.0.values().sum()
    }

    /// The middle of the bucket with the latency that `per_mille` / 1000 of all do not exceed. `None` if the
    /// histogram is empty.
    pub fn quantile(&self, per_mille: u64) -> Option<u64> {
        let wanted = (self.count() * per_mille).div_ceil(1000).max(1);
        let mut seen = 0;
        self.0.iter().find_map(|(latency, count)| {
            seen += count;
            (seen >= wanted).then_some(latency + Self::width(*latency) / 2)
        })
    }
}

impl<const BITS: u32> std::ops::AddAssign for Times<BITS> {
    fn add_assign(&mut self, other: Times<BITS>) {
        for (latency, count) in other.0 {
            *self.0.entry(latency).or_default() += count;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_within_a_sixteenth_of_the_truth() {
        let mut times = Times::<4>::default();
        assert_eq!(times.quantile(500), None);
        (1..=1000).for_each(|ms| times.add(ms * 1000));
        let mut more = Times::default();
        more.add(90_000_000);
        times += more;
        assert_eq!(times.count(), 1001);
        for (per_mille, truth) in [(500_u64, 501_000_u64), (990, 991_000), (1000, 90_000_000)] {
            let found = times.quantile(per_mille).expect("some");
            assert!(found.abs_diff(truth) <= truth / 16, "{per_mille}: {found} for {truth}");
        }
    }

    #[test]
    fn every_value_is_near_the_middle_of_its_bucket() {
        let powers = (0..64).map(|shift| 1_u64 << shift);
        let values = powers.flat_map(|power| [power - 1, power, power + 1, power + power / 3]);
        for value in values.chain([u64::MAX - 1, u64::MAX]) {
            let mut times = Times::<8>::default();
            times.add(value);
            let middle = times.quantile(500).expect("one value");
            assert!(middle.abs_diff(value) <= value / 256, "{value} counts as {middle}");
        }
    }
}
