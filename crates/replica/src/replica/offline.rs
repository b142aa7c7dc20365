//! A replica that executes a stored log without its peers, for a rescue, a restore to a point in time, or a
//! comparison of programs.

pub(super) mod stream;

use smr_wire::Slot;

use super::Replica;
use crate::state::staging::Cancellation;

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

    /// Closes the open slots, and cancels a staged release, if `slot` is none of the service.
    pub(super) fn conclude_before(&mut self, slot: Slot) {
        if self.offline.is_some_and(|offline| slot > offline.last) {
            self.system.confirmation.close_all();
            self.confirming.accept_open();
            self.system.staging.cancel(Cancellation::Interrupted);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::{Batch, ProtocolName};
    use smr_crypto::Verifier;
    use smr_wire::{ReplicaId, Timestamp};

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::replica::confirming::Report;
    use crate::state::confirmation::Work;

    /// Whether slot 1 ends, and whether its task is still carried, if the log has no confirmation.
    fn after(last: u64, void_from: u64) -> (bool, bool) {
        let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
        let offline = Offline { last: Slot(last), void_from: Slot(void_from), accepts_changes: false };
        let mut replica =
            Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), verifier).offline(offline);
        replica.config.confirm = 1;
        replica.system.confirmation.push(Work::Timers { budget: 1, parked: Vec::new() });
        replica.decided.extend([1, 2].map(|slot| (Slot(slot), Batch::new(Timestamp(slot), Vec::new()))));
        replica.admit_decided();
        replica.on_executed(Slot(1), Report::default(), None);
        replica.continue_confirming();
        (replica.executed == Slot(1), replica.system.confirmation.has_carried())
    }

    #[test]
    fn the_end_of_the_log_confirms_an_open_slot_and_a_void_one_starts_no_task() {
        assert_eq!([after(2, 3), after(1, 2), after(1, 1)], [(false, false), (true, false), (true, true)]);
    }
}
