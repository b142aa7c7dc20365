//! A replica that executes a stored log without its peers, for a rescue or a comparison of programs.

use smr_wire::Slot;

use super::Replica;

/// What replaces the further decisions of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Offline {
    /// The last slot of the service. Slots that are open after it count as confirmed, because lost replicas
    /// may have answered from them.
    pub last: Slot,
    /// From this slot on, no request is admitted, and no timer or carried task starts. Other entries count,
    /// since they may decide on earlier slots.
    pub void_from: Slot,
    /// Whether results count that differ from the confirmed ones.
    pub accepts_changes: bool,
}

impl Replica {
    /// Sets that mode, before the replica starts.
    #[must_use]
    pub fn offline(mut self, offline: Offline) -> Replica {
        self.offline = Some(offline);
        self
    }

    pub(super) fn is_void(&self, slot: Slot) -> bool {
        self.offline.is_some_and(|offline| slot >= offline.void_from)
    }

    /// Closes the open slots if `slot` is none of the service.
    pub(super) fn conclude_before(&mut self, slot: Slot) {
        if self.offline.is_some_and(|offline| slot > offline.last) {
            self.system.confirmation.close_all();
            self.confirming.accept_open();
        }
    }
}
