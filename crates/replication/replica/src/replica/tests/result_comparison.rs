use std::sync::Arc;

use smr_consensus::{EngineEvent, ProtocolName};
use smr_crypto::threshold::{GroupKey, ServiceKey, SignatureShare};
use smr_crypto::{Digest, Verifier};
use smr_wire::{ReplicaId, Slot};

use crate::common::{genesis, key, secrets};
use crate::parts::replies::signing::enough;
use crate::replica::Replica;
use crate::replies::{Shares, Statement};
use crate::state::system::state_size::StateSize;

#[test]
fn a_liar_and_a_replica_with_a_flipped_bit_certify_no_reply() {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Pbft, 1)), Arc::new(Verifier::new(8)));
    let replica = Replica::new(genesis, ReplicaId(0), secrets(0), key(20).public(), verifier);
    let (block, digest) = (Statement::Block(Slot(1)), Digest([1; 32]));
    let key = GroupKey { threshold: 2, service_key: ServiceKey([0; 48]), share_keys: Vec::new() };
    let enough = enough(block, &key, &replica.cx);
    let mut shares = Shares::default();
    let begins = [0, 1, 2].map(|member| {
        shares.add(block, ReplicaId(member), digest, SignatureShare([7; 96]));
        shares.begin(block, digest, enough).is_some()
    });
    assert_eq!(begins, [false, false, true]);
}

#[test]
fn a_replica_asks_for_a_checkpoint_only_if_a_correct_peer_has_other_results_above_the_last_one() {
    // Each of `peers` has another hash of slot 3, and the same one of slot 2.
    let asks = |protocol, peers: &[u16], checkpoint| {
        let (genesis, verifier) = (Arc::new(genesis(protocol, 1)), Arc::new(Verifier::new(8)));
        let mut replica = Replica::new(genesis, ReplicaId(0), secrets(0), key(20).public(), verifier);
        replica.cx.system.slot = Slot(checkpoint);
        replica.cx.system.size = StateSize::new(&replica.cx.system, 0);
        [2, 3].into_iter().for_each(|slot| replica.comparing.note(Slot(slot), &[1]));
        peers.iter().for_each(|peer| replica.comparing.hear(ReplicaId(*peer), Slot(2), &[1, 9, 9]));
        replica.comparing.tick_results(&view!(replica), &mut replica.cx);
        replica.cx.inbox.iter().any(|event| matches!(event, EngineEvent::Offer(_)))
    };
    assert!(asks(ProtocolName::Paxos, &[1], 2));
    assert!(!asks(ProtocolName::Paxos, &[1], 3), "the checkpoint covers it");
    assert!(!asks(ProtocolName::Pbft, &[1], 0), "one peer may lie");
    assert!(asks(ProtocolName::Pbft, &[1, 2], 0));
}
