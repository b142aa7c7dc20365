use std::sync::Arc;

use smr_consensus::{Barrier, EngineEvent, ProtocolName};
use smr_crypto::Verifier;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot, Timestamp};

use crate::Adopt;
use crate::common::{ADMINISTRATOR, genesis, key, secrets};
use crate::replica::Replica;
use crate::witness::{Difference, DifferenceKind};

/// Whether the last of these reports reaches the ordering: peer, configuration, slot and barrier.
fn is_believed(reports: [(u16, u32, u64, Option<u64>); 2]) -> bool {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Pbft, 1)), Arc::new(Verifier::new(8)));
    let mut replica = Replica::new(genesis, ReplicaId(0), secrets(0), key(20).public(), verifier);
    let difference = Difference { slot: Slot(1), command: String::new(), kind: DifferenceKind::Result };
    replica.confirming.set_outvoted(difference);
    let order = Adopt::sign(&key(ADMINISTRATOR), replica.cx.service, 1, ReplicaId(1), Timestamp(50));
    replica.on_order(order.into());
    for (peer, configuration, slot, end) in reports {
        let barrier = end.map(Slot).map(|slot| Barrier { slot, requests: slot });
        replica.on_peer_admitted(ReplicaId(peer), ConfigurationNumber(configuration), Slot(slot), barrier);
    }
    replica.cx.inbox.iter().any(|event| matches!(event, EngineEvent::Executed(_)))
}

#[test]
fn a_faulty_peer_cannot_lead_an_outvoted_replica_past_a_barrier() {
    assert!(is_believed([(1, 0, 9, None), (2, 0, 8, None)]));
    assert!(is_believed([(1, 0, 9, Some(20)), (2, 0, 9, Some(20))]));
    assert!(!is_believed([(1, 0, 9, None), (1, 0, 9, None)]), "one peer may lie");
    assert!(!is_believed([(1, 0, 8, None), (2, 0, 9, None)]), "slot 9 may set a barrier");
    assert!(!is_believed([(1, 0, 9, Some(20)), (2, 0, 9, None)]));
    assert!(!is_believed([(1, 1, 30, None), (2, 0, 30, None)]), "the first peer has passed it");
}
