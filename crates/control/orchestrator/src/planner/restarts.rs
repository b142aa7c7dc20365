//! What the planner remembers about its attempts to restart and erase replicas.

use std::collections::BTreeMap;
use std::time::Duration;

use smr_machines::back_off::BackOff;
use smr_wire::ReplicaId;

use super::step::Step;

/// Pause between two attempts to reach an abandoned replica. Each may delay repairs by some seconds.
const ABANDONED_PAUSE: Duration = Duration::from_secs(20);

/// The recent restarts of replicas.
#[derive(Default)]
pub(super) struct Restarts {
    pub(super) attempts: BTreeMap<ReplicaId, BackOff>,
    /// The earliest time for the next attempt to erase abandoned replicas.
    pub(super) next_erasure: Duration,
    /// The time of the last plan.
    pub(super) now: Duration,
}

impl Restarts {
    pub(super) fn performed(&mut self, step: &Step) {
        if let Step::EraseAbandoned(_) = step {
            self.next_erasure = self.now + ABANDONED_PAUSE;
        }
    }

    pub(super) fn attempted(&mut self, replica: ReplicaId) {
        self.attempts.entry(replica).or_default().attempted(self.now);
    }
}
