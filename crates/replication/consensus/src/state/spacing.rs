//! Spreads the open slots of a distant proposer over the time of a slot. Without that, the first commands of
//! a burst take all slots at once, and the rest wait until these end. They end together too, and their
//! clients send the next burst. So most commands would wait for a whole slot, however many may be open.
//!
//! ```text
//!   bunched   |||.........|||.........|||
//!   spaced    |...|...|...|...|...|...|
//! ```
//!
//! Nothing waits until a command has found all slots taken, so a few concurrent commands lose no time.

use smr_wire::Timestamp;

#[derive(Clone, Debug, Default)]
pub(super) struct Spacing {
    last_proposal: Timestamp,
    /// Whether a command has found all slots taken since the proposer was last idle.
    is_crowded: bool,
}

impl Spacing {
    pub(super) fn proposed(&mut self, clock: Timestamp) {
        self.last_proposal = clock;
    }

    /// Notes how many slots are open, of how many, and whether commands wait for one.
    pub(super) fn see(&mut self, open_slots: u64, slots_max: u64, has_waiting: bool) {
        if has_waiting {
            self.is_crowded |= open_slots >= slots_max;
        } else {
            self.is_crowded &= open_slots > 0;
        }
    }

    /// How long the next proposal still waits, if proposals are to be `gap_ms` apart.
    pub(super) fn wait_ms(&self, clock: Timestamp, gap_ms: u64) -> Option<u64> {
        let left_ms = self.last_proposal.plus_ms(gap_ms).since(clock);
        // The clock may have jumped back.
        (self.is_crowded && (1..=gap_ms).contains(&left_ms)).then_some(left_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proposals_are_spaced_from_a_full_pipeline_until_the_proposer_is_idle() {
        let mut spacing = Spacing::default();
        spacing.proposed(Timestamp(100));
        let mut after = |open_slots, has_waiting| {
            spacing.see(open_slots, 3, has_waiting);
            spacing.wait_ms(Timestamp(110), 30)
        };
        assert_eq!([after(2, true), after(3, false)], [None; 2]);
        assert_eq!([after(3, true), after(0, true), after(1, false)], [Some(20); 3]);
        assert_eq!([after(0, false), after(1, true)], [None; 2]);
    }

    #[test]
    fn a_wait_is_never_longer_than_the_gap() {
        let spacing = Spacing { last_proposal: Timestamp(100), is_crowded: true };
        let waits = [99, 100, 129, 130].map(|clock| spacing.wait_ms(Timestamp(clock), 30));
        assert_eq!(waits, [None, Some(30), Some(1), None]);
    }
}
