use std::sync::Arc;

use smr_consensus::{Batch, ProtocolName};
use smr_crypto::Verifier;
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::parts::confirming::Report;
use crate::parts::context::Offline;
use crate::replica::Replica;
use crate::state::confirmation::Work;

/// Whether slot 1 ends, and whether its task is still carried, if the log has no confirmation.
fn after(last: u64, void_from: u64) -> (bool, bool) {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
    let offline = Offline { last: Slot(last), void_from: Slot(void_from), accepts_changes: false };
    let mut replica =
        Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), verifier).offline(offline);
    replica.cx.config.confirm = 1;
    replica.cx.system.confirmation.push(Work::Timers { budget: 1, parked: Vec::new() });
    replica.slots.extend_decided([1, 2].map(|slot| (Slot(slot), Batch::new(Timestamp(slot), Vec::new()))));
    replica.admit_decided();
    replica.on_executed(Slot(1), Report::default(), None);
    replica.continue_confirming();
    (replica.executed() == Slot(1), replica.cx.system.confirmation.has_carried())
}

#[test]
fn the_end_of_the_log_confirms_an_open_slot_and_a_void_one_starts_no_task() {
    assert_eq!([after(2, 3), after(1, 2), after(1, 1)], [(false, false), (true, false), (true, true)]);
}
