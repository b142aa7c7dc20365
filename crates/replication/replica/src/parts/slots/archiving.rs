//! Hands ended slots to the runtime, for an archiver.

use smr_consensus::Batch;
use smr_wire::Slot;

use super::Slots;

impl Slots {
    /// Switches [`Effect::Archive`](crate::interface::effect::Effect::Archive) on or off. Nothing else
    /// depends on it.
    pub(crate) fn set_archived(&mut self, is_archived: bool) {
        self.is_archived = is_archived;
    }

    pub(crate) fn batch_to_archive(&self, slot: Slot) -> Option<Batch> {
        if !self.is_archived {
            return None;
        }
        let at = self.admitted.binary_search_by_key(&slot, |(admitted, _)| *admitted).ok()?;
        Some(self.admitted[at].1.clone())
    }
}
