//! Decides the processor limit of one replica from its own processor time.
//!
//! - The limit doubles after a sample in which the replica was throttled and used most of it.
//! - After a minute without such a sample, it falls to the 90th percentile of that minute, plus a margin.
//! - A container that has restarted gets the upper bound, because its replica has to catch up.

use std::collections::VecDeque;
use std::time::Duration;

use smr_os::cgroup::ProcessorTime;
use smr_plan::{Cores, Millicores};

const QUIET: Duration = Duration::from_secs(60);

/// The share of its limit that a throttled replica must have used. A short burst, such as the health check of
/// its container, is throttled under any low limit.
const BUSY_SHARE: f64 = 0.75;

/// A lowered limit is so many times the use. This keeps a steady load below [`BUSY_SHARE`].
const MARGIN: f64 = 1.5;

/// A limit falls to at most this share of itself, or to the lower bound. Each change is work for the engine.
const FALL_SHARE: f64 = 0.9;

/// Samples that follow each other sooner were delayed on their way, and count together.
const INTERVAL_MIN: Duration = Duration::from_millis(500);

/// A longer interval is a gap, in which the load is unknown.
const INTERVAL_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// Since any fixed moment.
    pub at: Duration,
    pub time: ProcessorTime,
    /// The limit since the previous sample.
    pub limit: Millicores,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Decision {
    pub limit: Millicores,
    /// Core-seconds since the previous decision. A gap counts for neither.
    pub used_s: f64,
    pub reserved_s: f64,
}

pub struct Governor {
    cores: Cores,
    last: Option<Sample>,
    /// The cores in use in the latest intervals, none of them busy, each with its beginning.
    quiet: VecDeque<(Duration, f64)>,
}

impl Governor {
    pub fn new(cores: Cores) -> Governor {
        Governor { cores, last: None, quiet: VecDeque::new() }
    }

    pub fn step(&mut self, sample: Sample) -> Decision {
        let (least, most) = self.cores.bounds();
        let kept = Decision { limit: sample.limit.clamp(least, most), used_s: 0.0, reserved_s: 0.0 };
        let last = *self.last.get_or_insert(sample);
        let interval = sample.at.saturating_sub(last.at);
        if interval < INTERVAL_MIN {
            return kept;
        }
        self.last = Some(sample);
        let Some(used) = sample.time.used.checked_sub(last.time.used) else {
            self.quiet.clear();
            return Decision { limit: most, ..kept };
        };
        if interval > INTERVAL_MAX {
            self.quiet.clear();
            return kept;
        }
        let (used_s, reserved_s) = (used.as_secs_f64(), sample.limit.cores() * interval.as_secs_f64());
        let limit = if sample.time.throttled > last.time.throttled && used_s >= BUSY_SHARE * reserved_s {
            self.quiet.clear();
            Millicores(sample.limit.0.saturating_mul(2))
        } else {
            self.quiet.push_back((last.at, used.div_duration_f64(interval)));
            let is_worth =
                |need: &Millicores| *need <= least || need.cores() <= FALL_SHARE * kept.limit.cores();
            self.need(sample.at).filter(is_worth).unwrap_or(sample.limit)
        };
        Decision { limit: limit.clamp(least, most), used_s, reserved_s }
    }

    /// The limit for the last minute. `None` if that was not quiet.
    fn need(&mut self, now: Duration) -> Option<Millicores> {
        let is_old = |(began, _): &(Duration, f64)| *began + QUIET <= now;
        while self.quiet.get(1).is_some_and(is_old) {
            self.quiet.pop_front();
        }
        self.quiet.front().filter(|first| is_old(first))?;
        let mut uses: Vec<f64> = self.quiet.iter().map(|(_, cores)| *cores).collect();
        // A load that has just begun is not in the percentile yet.
        let latest = *uses.last()?;
        uses.sort_by(f64::total_cmp);
        Some(Millicores::from_cores(MARGIN * uses[uses.len() * 9 / 10].max(latest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A container whose limit follows the decisions.
    struct Container {
        governor: Governor,
        sample: Sample,
    }

    const UNUSED: ProcessorTime = ProcessorTime { used: Duration::ZERO, throttled: Duration::ZERO };

    impl Container {
        fn new(cores: &str, millicores: u32) -> Container {
            let sample = Sample { at: Duration::ZERO, time: UNUSED, limit: Millicores(millicores) };
            let mut container = Container { governor: Governor::new(cores.parse().unwrap()), sample };
            container.decide();
            container
        }

        fn decide(&mut self) -> Decision {
            let decision = self.governor.step(self.sample);
            self.sample.limit = decision.limit;
            decision
        }

        fn second(&mut self, wanted_cores: f64) -> Decision {
            let used = wanted_cores.min(self.sample.limit.cores());
            self.sample.at += Duration::from_secs(1);
            self.sample.time.used += Duration::from_secs_f64(used);
            self.sample.time.throttled += Duration::from_secs_f64(wanted_cores - used);
            self.decide()
        }

        /// The limit after each second.
        fn run(&mut self, seconds: usize, wanted_cores: f64) -> Vec<u32> {
            (0..seconds).map(|_| self.second(wanted_cores).limit.0).collect()
        }
    }

    #[test]
    fn the_limit_doubles_at_once_and_falls_after_a_quiet_minute() {
        let mut container = Container::new("2-8", 2000);
        assert_eq!(container.run(3, 20.0), [4000, 8000, 8000]);
        assert_eq!(container.run(59, 0.1), [8000; 59]);
        assert_eq!(container.run(2, 0.1), [2000; 2]);
    }

    #[test]
    fn a_steady_load_gets_a_steady_limit_with_a_margin() {
        let mut container = Container::new("2-8", 8000);
        container.run(60, 3.0);
        assert!((0..100).all(|_| container.run(3, 2.8) == [4500; 3] && container.run(1, 3.1) == [4500]));
    }

    #[test]
    fn a_short_burst_does_not_raise_the_limit_and_a_new_load_keeps_it_up() {
        let mut container = Container::new("2-8", 2000);
        container.sample.time.throttled += Duration::from_millis(200);
        assert_eq!(container.run(1, 1.0), [2000]);
        let mut container = Container::new("2-8", 8000);
        container.run(59, 0.1);
        assert_eq!(container.run(20, 6.0), [8000; 20]);
    }

    #[test]
    fn a_restarted_container_gets_the_upper_bound_and_a_gap_starts_the_minute_again() {
        let mut container = Container::new("2-8", 2000);
        container.run(100, 1.0);
        container.sample.time = UNUSED;
        assert_eq!(container.run(50, 0.1), [8000; 50]);
        container.sample.at += QUIET;
        assert_eq!(container.second(0.1), Decision { limit: Millicores(8000), used_s: 0.0, reserved_s: 0.0 });
        assert_eq!(container.run(60, 0.1)[58..], [8000, 2000]);
    }

    #[test]
    fn a_new_governor_continues_from_the_present_limit_within_the_bounds() {
        for (cores, present, limit) in [("2-8", 3000, 3000), ("2-8", 9000, 8000), ("0.5", 100, 500)] {
            assert_eq!(Container::new(cores, present).run(1, 0.1), [limit]);
        }
    }

    #[test]
    fn core_seconds_count_once_also_if_a_sample_is_delayed() {
        let mut container = Container::new("2", 2000);
        assert_eq!(container.second(0.5), Decision { limit: Millicores(2000), used_s: 0.5, reserved_s: 2.0 });
        container.sample.time.used += Duration::from_secs(1);
        assert_eq!(container.decide(), Decision { limit: Millicores(2000), used_s: 0.0, reserved_s: 0.0 });
        assert_eq!(container.second(0.5), Decision { limit: Millicores(2000), used_s: 1.5, reserved_s: 2.0 });
    }
}
