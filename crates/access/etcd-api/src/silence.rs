//! Decides when the service counts as having no leader. Replicas do not report that, so it follows from their
//! silence towards the whole gateway. Time counts in ticks, so a stall of the gateway itself counts as one.

use std::time::Duration;

pub(crate) const TICK: Duration = Duration::from_millis(500);

/// Silent ticks after which the gateway sends a probe.
const PROBE_TICKS: u32 = 6;

/// Silent ticks that mean an outage.
const OUTAGE_TICKS: u32 = 12;

#[derive(Default)]
pub(crate) struct Silence {
    last: Activity,
    ticks: u32,
}

impl Silence {
    pub(crate) fn tick(&mut self, activity: Activity) {
        self.ticks = if activity == self.last { self.ticks.saturating_add(1) } else { 0 };
        self.last = activity;
    }

    pub(crate) fn needs_probe(&self) -> bool {
        self.ticks >= PROBE_TICKS
    }

    pub(crate) fn is_outage(&self) -> bool {
        self.ticks >= OUTAGE_TICKS
    }
}

/// The number of replies and pushes that a gateway has received.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Activity(pub(crate) u64);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_counts_from_the_last_answer_to_any_caller() {
        let mut silence = Silence::default();
        let first_outage = (1..1000).find(|tick| {
            silence.tick(Activity(100.min(*tick)));
            silence.is_outage()
        });
        assert_eq!(first_outage, Some(112));
    }
}
