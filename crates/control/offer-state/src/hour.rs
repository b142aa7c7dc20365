//! The throughput, latency and processor time of a service in the last hour.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const HOUR_MS: u64 = 3_600_000;

/// Shorter intervals would mostly show when the counters were read.
const INTERVAL_MS_MIN: u64 = 5000;

/// Older intervals are joined to minutes, so a service has at most 180 of them.
const FINE_MS: u64 = 600_000;
const MINUTE_MS: u64 = 60_000;

/// The earliest first.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Hour(Vec<Interval>);

/// The work between two readings of the counters.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Interval {
    pub from_ms: u64,
    pub to_ms: u64,
    pub commands: u64,
    /// The processor time of all replicas.
    pub core_us: u64,
    /// The recent median at the slowest contact, without the way to its clients.
    pub latency_us: Option<u64>,
}

impl Hour {
    pub(crate) fn add(&mut self, next: Interval) {
        let now_ms = next.to_ms;
        self.0.retain(|interval| interval.to_ms + HOUR_MS > now_ms);
        self.0.push(next);
        self.0.dedup_by(|later, earlier| {
            let is_old = later.to_ms + FINE_MS < now_ms;
            let joins = earlier.to_ms.saturating_sub(earlier.from_ms)
                < if is_old { MINUTE_MS } else { INTERVAL_MS_MIN };
            if joins {
                *earlier = earlier.then(*later);
            }
            joins
        });
    }

    #[must_use]
    pub fn intervals(&self) -> Vec<Interval> {
        self.0.clone()
    }
}

impl Interval {
    fn then(self, later: Interval) -> Interval {
        Interval {
            from_ms: self.from_ms,
            to_ms: later.to_ms,
            commands: self.commands.saturating_add(later.commands),
            core_us: self.core_us.saturating_add(later.core_us),
            latency_us: self.latency_us.max(later.latency_us),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_has_few_intervals_and_loses_no_command() {
        let mut hour = Hour::default();
        for from_ms in (0..2 * HOUR_MS).step_by(1000) {
            hour.add(Interval { from_ms, to_ms: from_ms + 1000, commands: 3, core_us: 0, latency_us: None });
        }
        let all = hour.intervals();
        assert!(all.len() <= 180 && all[0].from_ms <= HOUR_MS && all[1].from_ms > HOUR_MS, "{}", all.len());
        assert_eq!(all.iter().map(|it| it.commands).sum::<u64>(), 3 * (2 * HOUR_MS - all[0].from_ms) / 1000);
    }
}
