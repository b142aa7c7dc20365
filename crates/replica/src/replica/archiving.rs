//! Hands ended slots to the runtime, for an archiver.

use smr_crypto::Digest;
use smr_wire::{Slot, Timestamp};

use super::Replica;
use crate::interface::effect::Effect;
use crate::interface::ended::EndedSlot;

impl Replica {
    /// Switches [`Effect::Archive`] on or off. Nothing else depends on it.
    pub fn set_archived(&mut self, is_archived: bool) {
        self.is_archived = is_archived;
    }

    pub fn last_ended(&self) -> Slot {
        self.executed
    }

    pub(super) fn archive_slot(&mut self, slot: Slot, time: Timestamp, history: Digest, results: &[u64]) {
        // The slot of a restart certificate has no batch. It leaves a gap, which the next base closes.
        if self.is_archived
            && let Ok(at) = self.admitted.binary_search_by_key(&slot, |(admitted, _)| *admitted)
        {
            // No client receives the results of a silent replica.
            let is_answered = !self.is_silent() && !self.replaying.differs();
            let results = if is_answered { results.to_vec() } else { Vec::new() };
            let batch = self.admitted[at].1.clone();
            self.effects.push(Effect::Archive(Box::new(EndedSlot { slot, time, history, batch, results })));
        }
    }
}
