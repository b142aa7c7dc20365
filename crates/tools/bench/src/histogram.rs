//! The latencies of operations: quantiles within 1 % of the exact ones, in memory that does not grow with the
//! number of operations.

use std::time::Duration;

use smr_sim::times::Times;

use super::chance::float;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Histogram {
    /// In nanoseconds.
    times: Times<8>,
    sum: Duration,
    max: Duration,
}

impl Histogram {
    pub(crate) fn record(&mut self, took: Duration) {
        self.times.add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX));
        self.sum += took;
        self.max = self.max.max(took);
    }

    pub(crate) fn merge(&mut self, other: &Histogram) {
        self.times += other.times.clone();
        self.sum += other.sum;
        self.max = self.max.max(other.max);
    }

    /// Number of operations.
    pub(crate) fn count(&self) -> u64 {
        self.times.count()
    }

    /// NaN without operations.
    pub(crate) fn mean_ms(&self) -> f64 {
        ms(self.sum) / float(self.count())
    }

    pub(crate) fn max_ms(&self) -> f64 {
        ms(self.max)
    }

    /// The latency that `percent` of the operations did not exceed, within 1 %. Zero without operations.
    pub(crate) fn percentile_ms(&self, percent: u64) -> f64 {
        let middle = Duration::from_nanos(self.times.quantile(percent * 10).unwrap_or_default());
        ms(middle.min(self.max))
    }
}

fn ms(took: Duration) -> f64 {
    took.as_secs_f64() * 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: impl Iterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::default();
        values.for_each(|ns| histogram.record(Duration::from_nanos(ns)));
        histogram
    }

    #[test]
    fn quantiles_are_within_one_percent_and_mean_and_maximum_are_exact() {
        let histogram = of((1..=100_000).map(|i| i * 1000));
        assert_eq!(histogram.count(), 100_000);
        assert!((histogram.max_ms() - 100.0).abs() < 1e-9 && (histogram.mean_ms() - 50.0005).abs() < 1e-9);
        for exact_ms in [50, 95, 99] {
            let (found, exact) = (histogram.percentile_ms(exact_ms), float(exact_ms));
            assert!((found - exact).abs() <= exact / 100.0, "{found} for {exact} ms");
        }
    }

    #[test]
    fn percentiles_of_one_operation_are_its_latency_and_none_has_zero() {
        let none = Histogram::default();
        assert_eq!((none.count(), none.percentile_ms(50), none.max_ms()), (0, 0.0, 0.0));
        // The bucket of 1 234 567 ns begins at 1 228 800 ns, and its middle is at 1 232 896 ns.
        for ns in [1_234_567, 1_228_800, u64::MAX] {
            let (one, exact) = (of([ns].into_iter()), ms(Duration::from_nanos(ns)));
            for percent in [50, 95, 99] {
                let found = one.percentile_ms(percent);
                assert!(found <= exact && found >= exact * 0.996, "{found} for {exact} ms");
            }
        }
    }

    #[test]
    fn a_merged_histogram_counts_both_parts() {
        let mut low = of(1..500);
        low.merge(&of(500..1000));
        assert_eq!(low, of(1..1000));
    }
}
