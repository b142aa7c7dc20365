//! The time from the arrival of a request at its contact to the reply. The admission of requests takes a
//! sample whenever it adapts its room, so this costs nothing for each command.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// Most samples that count. A busy contact takes so many in a minute.
const SAMPLES_MAX: usize = 240;

/// Fewer samples have no median: a single slow request would decide it.
const SAMPLES_MIN: usize = 5;

/// Older samples do not count.
const AGE_MAX: Duration = Duration::from_secs(300);

/// The time of each reply, and how long its request took. The oldest comes first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct AnswerTimes(VecDeque<(Instant, Duration)>);

impl AnswerTimes {
    pub(crate) fn sample(&mut self, now: Instant, took: Duration) {
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((now, took));
    }

    pub(crate) fn median_us(&self, now: Instant) -> Option<u64> {
        let recent = self.0.iter().filter(|(at, _)| now.saturating_duration_since(*at) <= AGE_MAX);
        let mut times: Vec<Duration> = recent.map(|(_, took)| *took).collect();
        times.sort_unstable();
        let median = times.get(times.len() / 2).filter(|_| times.len() >= SAMPLES_MIN)?;
        u64::try_from(median.as_micros()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_that_of_enough_recent_samples() {
        let (mut times, now) = (AnswerTimes::default(), Instant::now());
        let mut after = |samples_us: &[u64]| {
            samples_us.iter().for_each(|us| times.sample(now, Duration::from_micros(*us)));
            times.median_us(now)
        };
        assert_eq!(after(&[9000, 1, 2, 4]), None);
        assert_eq!(after(&[3]), Some(3));
        assert_eq!(after(&[7; 4 * SAMPLES_MAX]), Some(7));
        assert_eq!(after(&[50; SAMPLES_MAX / 2]), Some(50));
        assert_eq!(times.median_us(now + 2 * AGE_MAX), None);
    }
}
