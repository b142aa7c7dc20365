//! The execution queue around a [swap](crate::host::swap).

use std::sync::Arc;

use smr_wire::{Slot, Timestamp};

use super::{ExecutionQueue, Exported, Operation, PendingCommand, Stored};

impl ExecutionQueue {
    /// A host without a state, or with a full queue, closes the channel.
    pub(in crate::host) fn export(&mut self, to: Exported) {
        if self.next_slot.is_some() {
            let _ = self.give(Operation::Export(to));
        }
    }

    pub(in crate::host) fn dormant_state(&self) -> Option<Stored> {
        self.dormant.as_ref().map(|dormant| dormant.stored.clone())
    }

    pub(in crate::host) fn import(&mut self, time: Timestamp, waiting: Vec<Arc<PendingCommand>>) {
        (self.time, self.carried) = (time, waiting);
    }

    pub(in crate::host) fn continue_after(&mut self, slot: Slot) {
        self.next_slot = Some(slot.next());
    }
}
