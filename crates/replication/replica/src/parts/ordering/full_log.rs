//! Room on a full log. `log_slots_max` limits resources, and no rule of safety rests on it. So a replica
//! votes in a few further slots each period while an urgent entry waits. A decision takes a quorum of them.

use smr_consensus::EngineEvent;

use super::Ordering;
use crate::parts::context::Context;

/// How long the room lasts after the entry is ordered, in ms. Its work needs slots, too: an abort, a start,
/// and a confirmation.
const FOLLOW_UP_MS: u64 = 5000;

impl Ordering {
    pub(crate) fn extend_log(&mut self) {
        self.extension_ms = FOLLOW_UP_MS;
    }

    /// Lets the ordering vote beyond a full log in this period, if time is left for that.
    pub(crate) fn use_extension(&mut self, cx: &mut Context) {
        if self.extension_ms > 0 {
            self.extension_ms = self.extension_ms.saturating_sub(cx.config.repeat_ms);
            cx.inbox.push_back(EngineEvent::ExtendLog);
        }
    }

    pub(crate) fn is_extended(&self) -> bool {
        self.extension_ms > 0
    }
}
