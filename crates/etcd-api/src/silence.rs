//! Decides when the service counts as having no leader. Replicas do not report that, so it follows from their
//! silence towards the whole gateway. Time counts in ticks, so a stall of the gateway itself counts as one.

use std::time::Duration;

pub(crate) const TICK: Duration = Duration::from_millis(500);

/// Silent ticks after which the gateway sends a probe.
const PROBE_TICKS: u32 = 6;

/// Silent ticks that mean an outage.
const OUTAGE_TICKS: u32 = 12;

/// The same after the start of a deletion. The service answers nothing while it executes one.
const DELETION_TICKS: u32 = 120;

#[derive(Default)]
pub(crate) struct Silence {
    answers: u64,
    ticks: u32,
    /// It outlasts the call, since a deletion continues after its caller has left.
    follows_deletion: bool,
}

impl Silence {
    pub(crate) fn tick(&mut self, Activity { answers, is_deleting }: Activity) {
        if answers == self.answers {
            self.ticks = self.ticks.saturating_add(1);
        } else {
            *self = Silence { answers, ..Silence::default() };
        }
        // A deletion that was sent after the probe does not explain its delay.
        self.follows_deletion |= is_deleting && self.ticks <= PROBE_TICKS + 1;
    }

    pub(crate) fn needs_probe(&self) -> bool {
        self.ticks >= PROBE_TICKS
    }

    pub(crate) fn is_outage(&self) -> bool {
        self.ticks >= if self.follows_deletion { DELETION_TICKS } else { OUTAGE_TICKS }
    }
}

/// The traffic between a gateway and its service.
#[derive(Clone, Copy)]
pub(crate) struct Activity {
    /// The number of replies and pushes so far.
    pub(crate) answers: u64,
    /// Whether a command is in progress that may delete any number of keys.
    pub(crate) is_deleting: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_outage(last_answer: u64, deletion: std::ops::Range<u64>) -> Option<u64> {
        let mut silence = Silence::default();
        (1..1000).find(|tick| {
            silence.tick(Activity { answers: last_answer.min(*tick), is_deleting: deletion.contains(tick) });
            silence.is_outage()
        })
    }

    #[test]
    fn an_outage_counts_from_the_last_answer_to_any_caller() {
        assert_eq!(first_outage(100, 0..0), Some(112));
    }

    #[test]
    fn only_a_deletion_at_the_start_of_a_silence_explains_it_and_not_for_ever() {
        assert_eq!(first_outage(100, 101..103), Some(220));
        assert_eq!(first_outage(100, 50..1000), Some(220));
        assert_eq!(first_outage(100, 50..60), Some(112));
        assert_eq!(first_outage(100, 109..1000), Some(112));
    }
}
