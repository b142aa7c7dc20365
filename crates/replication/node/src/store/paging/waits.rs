//! The time in which at least one thread has waited for a page. A pure value.

use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct Waits {
    threads: usize,
    /// `None` without a waiting thread.
    since: Option<Instant>,
    before: Duration,
}

impl Waits {
    pub(super) fn begin(&mut self, now: Instant) {
        self.threads += 1;
        self.since.get_or_insert(now);
    }

    pub(super) fn end(&mut self, now: Instant) {
        self.threads -= 1;
        if self.threads == 0 {
            (self.before, self.since) = (self.total(now), None);
        }
    }

    /// With a wait that has not ended, so that a disk that hangs blames no command.
    pub(super) fn total(&self, now: Instant) -> Duration {
        self.before + self.since.map_or(Duration::ZERO, |since| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_waits_count_once_and_an_open_one_counts_already() {
        let (mut waits, start) = (Waits::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        [0, 1].into_iter().for_each(|second| waits.begin(at(second)));
        [2, 3].into_iter().for_each(|second| waits.end(at(second)));
        assert_eq!(waits.total(at(9)).as_secs(), 3);
        waits.begin(at(10));
        assert_eq!(waits.total(at(14)).as_secs(), 7);
    }
}
