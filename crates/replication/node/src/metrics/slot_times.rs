//! Whether slots with several commands spend most of their time executing. Then parallel commands would pay,
//! and `status` says so. A slot with a single command is not measured.

use std::collections::VecDeque;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smr_wire::Slot;
use tokio::time::Instant;

/// Number of recent slots that count.
const SLOTS_MAX: u32 = u32::BITS;

/// A shorter time for each command may be only the wait for a processor core.
const COMMAND_TIME_MIN: Duration = Duration::from_micros(500);

/// The last slots with several commands, under the current scheduler.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RecentSlots {
    pub measured: u32,
    /// Those that took longer to execute than to order.
    pub execution_bound: u32,
}

impl RecentSlots {
    #[must_use]
    pub fn new(measured: u32, execution_bound: u32) -> RecentSlots {
        RecentSlots { measured, execution_bound }
    }
}

#[derive(Debug, Default)]
pub(crate) struct SlotTimes {
    /// In the order of slots.
    executing: VecDeque<Executing>,
    measured: u32,
    /// A bit for each measured slot that was bound by execution. The lowest is that of the last one.
    bound: u32,
}

#[derive(Debug)]
pub(crate) struct Executing {
    pub(crate) slot: Slot,
    pub(crate) commands: usize,
    /// From the proposal until the host got the slot.
    pub(crate) ordering: Duration,
    pub(crate) since: Instant,
}

impl SlotTimes {
    pub(crate) fn begin(&mut self, slot: Executing) {
        self.executing.push_back(slot);
    }

    /// The host has executed `slot`. `now` is called only if the slot is measured.
    pub(crate) fn end(&mut self, slot: Slot, now: impl FnOnce() -> Instant) {
        let Some(ended) = self.executing.pop_front_if(|first| first.slot <= slot) else { return };
        let now = now();
        // The next slot has waited for this one until now.
        if let Some(next) = self.executing.front_mut() {
            next.since = now;
        }
        let least = COMMAND_TIME_MIN.saturating_mul(u32::try_from(ended.commands).unwrap_or(u32::MAX));
        let is_bound = now.saturating_duration_since(ended.since) > ended.ordering.max(least);
        self.bound = self.bound << 1 | u32::from(is_bound);
        self.measured = SLOTS_MAX.min(self.measured + 1);
    }

    pub(crate) fn recent(&self) -> RecentSlots {
        RecentSlots::new(self.measured, self.bound.count_ones())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn a_slot_is_bound_by_execution_if_that_takes_longer_than_ordering_and_its_commands_are_not_short() {
        let (mut times, since) = (SlotTimes::default(), Instant::now());
        let mut after = |commands, ordering, execution| {
            times.begin(Executing { slot: Slot(2), commands, ordering: ms(ordering), since });
            times.end(Slot(1), || unreachable!("it has one command"));
            times.end(Slot(2), || since + ms(execution));
            times.recent()
        };
        assert_eq!(after(8, 5, 320), RecentSlots::new(1, 1));
        assert_eq!(after(8, 400, 320), RecentSlots::new(2, 1));
        assert_eq!(after(200, 5, 20), RecentSlots::new(3, 1));
        let later = (0..SLOTS_MAX).map(|_| after(8, 5, 1)).last();
        assert_eq!(later, Some(RecentSlots::new(SLOTS_MAX, 0)));
    }

    #[test]
    fn the_wait_for_an_earlier_slot_is_no_execution() {
        let (mut times, since) = (SlotTimes::default(), Instant::now());
        for slot in [Slot(1), Slot(2)] {
            times.begin(Executing { slot, commands: 2, ordering: ms(5), since });
        }
        times.end(Slot(1), || since + ms(100));
        times.end(Slot(2), || since + ms(101));
        assert_eq!(times.recent(), RecentSlots::new(2, 1));
    }
}
