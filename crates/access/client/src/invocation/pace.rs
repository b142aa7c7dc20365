//! The recent reply times of one contact.
//!
//! As in TCP, there is one sample for each round trip: the first reply to a request that was sent after the
//! previous sample. So one pause of the service is one sample, however many commands it delays, and a command
//! that waits is no sample while others overtake it.

use std::collections::VecDeque;

use smr_wire::Timestamp;

const SAMPLES_MAX: usize = 9;

/// A service that has once answered within this time is not spread over distant places.
const DISTANT_REPLY_MS: u64 = 20;

#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    samples_ms: VecDeque<u64>,
    sampled: Timestamp,
    /// The shortest sample ever.
    floor_ms: Option<u64>,
    /// The floor at which most samples once lay. Distances give such equal times, and queues hardly do.
    steady_ms: Option<u64>,
}

impl Pace {
    /// Notes a verified reply. Returns whether it is a sample.
    pub(super) fn answered(&mut self, sent: Timestamp, clock: Timestamp) -> bool {
        if sent < self.sampled {
            return false;
        }
        let time_ms = clock.since(sent);
        let floor_ms = self.floor_ms.map_or(time_ms, |floor_ms| floor_ms.min(time_ms));
        (self.sampled, self.floor_ms) = (clock, Some(floor_ms));
        self.add(time_ms);
        let is_at_floor = |ms: &u64| floor_ms >= DISTANT_REPLY_MS && *ms <= floor_ms + floor_ms / 20;
        self.steady_ms = self.steady_ms.filter(is_at_floor).or(self.median_ms().filter(is_at_floor));
        true
    }

    /// Adds a sample in any case. A timeout counts even if other commands overtook it, or a faulty contact
    /// could drop most commands and still look quick.
    pub(super) fn add(&mut self, time_ms: u64) {
        if self.is_complete() {
            self.samples_ms.pop_front();
        }
        self.samples_ms.push_back(time_ms);
    }

    /// `None` while there are too few samples.
    pub(super) fn median_ms(&self) -> Option<u64> {
        let mut sorted: [u64; SAMPLES_MAX] =
            self.is_complete().then(|| std::array::from_fn(|at| self.samples_ms[at]))?;
        sorted.sort_unstable();
        Some(sorted[SAMPLES_MAX / 2])
    }

    /// Whether the median is at most `goal_ms`, as soon as the missing samples cannot change that.
    pub(super) fn meets(&self, goal_ms: u64) -> Option<bool> {
        let within = self.samples_ms.iter().filter(|ms| **ms <= goal_ms).count();
        let beyond = self.samples_ms.len() - within;
        (within.max(beyond) > SAMPLES_MAX / 2).then_some(within > beyond)
    }

    /// Whether each recent reply took half as long again as `usual_ms`.
    pub(super) fn has_slowed_from(&self, usual_ms: u64) -> bool {
        self.is_complete() && self.samples_ms.iter().all(|ms| *ms > usual_ms + usual_ms / 2)
    }

    /// Whether the replies had the times of a distant service, and have slowed since.
    pub(super) fn has_slowed_over_distance(&self) -> bool {
        self.steady_ms.is_some_and(|steady_ms| self.has_slowed_from(steady_ms))
    }

    fn is_complete(&self) -> bool {
        self.samples_ms.len() == SAMPLES_MAX
    }
}
