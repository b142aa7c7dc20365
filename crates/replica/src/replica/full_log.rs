//! Room on a full log. `log_slots_max` limits resources, and no rule of safety rests on it. So a replica
//! votes in a few further slots each period while an urgent entry waits. A decision takes a quorum of them.

use smr_consensus::EngineEvent;

use super::Replica;

/// How long the room lasts after the entry is ordered, in ms. Its work needs slots, too: an abort, a start,
/// and a confirmation.
const FOLLOW_UP_MS: u64 = 5000;

impl Replica {
    pub(super) fn extend_log(&mut self) {
        self.extension_ms = FOLLOW_UP_MS;
    }

    /// Ends a period.
    pub(super) fn tick_full_log(&mut self) {
        if self.has_urgent_order() || (self.extension_ms > 0 && self.system.confirmation.is_checkpoint_due())
        {
            self.extend_log();
        }
        if self.extension_ms > 0 {
            self.extension_ms = self.extension_ms.saturating_sub(self.config.repeat_ms);
            self.inbox.push_back(EngineEvent::ExtendLog);
        }
    }
}
