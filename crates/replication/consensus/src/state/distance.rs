//! How many slots a proposer keeps open. If the replicas are near each other, a slot takes little but
//! processor time, and commands that gather until it is settled share that of the next one. If they are far
//! apart, such commands would only wait.

use smr_wire::{Slot, Timestamp};

/// Replicas are near each other if the quickest of the last slots took less than this, in ms.
const FAR_MS: u64 = 50;

/// Slots that are timed before earlier times are forgotten.
const SLOTS_TIMED: u32 = 64;

/// The quickest of the last slots that this replica proposed.
#[derive(Clone, Debug)]
pub(super) struct Distance {
    /// The slot that is being timed, and the time of its proposal.
    timed: Option<(Slot, Timestamp)>,
    seen: u32,
    quickest_ms: u64,
    /// The same of the slots before.
    before_ms: u64,
}

impl Default for Distance {
    fn default() -> Distance {
        Distance { timed: None, seen: 0, quickest_ms: u64::MAX, before_ms: u64::MAX }
    }
}

impl Distance {
    pub(super) fn proposed(&mut self, slot: Slot, clock: Timestamp) {
        self.timed.get_or_insert((slot, clock));
    }

    /// Notes the last decided slot. One that took no measurable time says nothing.
    pub(super) fn decided(&mut self, decided: Slot, clock: Timestamp) {
        let Some((_, proposed)) = self.timed.take_if(|(slot, _)| *slot <= decided) else { return };
        let took_ms = clock.since(proposed);
        if took_ms == 0 {
            return;
        }
        self.quickest_ms = self.quickest_ms.min(took_ms);
        self.seen += 1;
        if self.seen == SLOTS_TIMED {
            self.seen = 0;
            self.before_ms = std::mem::replace(&mut self.quickest_ms, u64::MAX);
        }
    }

    /// Whether one open slot at a time is best.
    pub(super) fn is_short(&self) -> bool {
        self.quickest_ms.min(self.before_ms) < FAR_MS
    }

    /// The time of a slot, if it is known and long.
    pub(super) fn long_ms(&self) -> Option<u64> {
        Some(self.quickest_ms.min(self.before_ms)).filter(|ms| (FAR_MS..u64::MAX).contains(ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quickest_of_the_last_slots_gives_the_distance() {
        let mut distance = Distance::default();
        let mut clock = 1000;
        let mut pass = |distance: &mut Distance, slots: u64, takes_ms: u64| {
            for _ in 0..slots {
                distance.proposed(Slot(clock), Timestamp(clock));
                distance.proposed(Slot(clock + 1), Timestamp(clock));
                distance.decided(Slot(clock - 1), Timestamp(clock + 1));
                distance.decided(Slot(clock), Timestamp(clock + takes_ms));
                clock += 1000;
            }
            distance.is_short()
        };
        assert!(!distance.is_short() && distance.long_ms().is_none());
        assert!(!pass(&mut distance, 9, 80));
        assert_eq!(distance.long_ms(), Some(80));
        assert!(pass(&mut distance, 1, 8), "others had to wait for a busy processor");
        assert_eq!(distance.long_ms(), None);
        assert!(pass(&mut distance, 64, 80));
        assert!(!pass(&mut distance, 64, 80), "the replicas have moved");
        assert!(!pass(&mut distance, 9, 0));
    }
}
