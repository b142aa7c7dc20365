use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::{Batch, ProtocolName};
use smr_crypto::{Digest, Verifier};
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::replica::Replica;

fn decide(replica: &mut Replica, slot: u64) {
    replica.slots.add_decided(Slot(slot), Batch::new(Timestamp(slot), Vec::new()));
}

/// Sets a barrier, and returns its slot.
fn barrier(replica: &mut Replica) -> Slot {
    replica.cx.system.next_configuration(&replica.cx.genesis);
    replica.cx.system.configurations.barrier().expect("just set").slot
}

#[test]
fn each_invariant_can_be_broken() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    let mut sound =
        Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), Arc::new(Verifier::new(8)));
    (1..=2).for_each(|slot| decide(&mut sound, slot));
    sound.admit_decided();
    decide(&mut sound, 3);
    assert_eq!(sound.check_invariants(), Ok(()));
    let breaks = |invariant: &str, damage: fn(&mut Replica)| {
        let mut replica = sound.clone();
        damage(&mut replica);
        assert!(replica.check_invariants().is_err_and(|broken| broken.contains(invariant)), "{invariant}");
    };
    breaks("each admitted slot", |replica| _ = replica.slots.executing_mut().pop_first());
    breaks("each admitted slot", |replica| _ = replica.slots.executing_mut().pop_last());
    breaks("without a gap", |replica| decide(replica, 5));
    breaks("while a snapshot", |replica| replica.slots.begin_draining(Slot(1)));
    breaks("stable checkpoint", |replica| {
        let checkpoint = Checkpoint { slot: Slot(1), digest: Digest::default() };
        replica.checkpoints.stabilise(CheckpointCertificate { checkpoint, votes: Vec::new() });
    });
    breaks("at its barrier", |replica| {
        replica.slots.drop_decided();
        let end = barrier(replica);
        replica.slots.set_executed(end);
        replica.cx.system.slot = replica.executed();
        replica.slots.executing_mut().clear();
    });
    breaks("one configuration ahead", |replica| {
        for _ in 0..2 {
            let end = barrier(replica);
            replica.cx.system.configurations.end_slot(end);
        }
    });
    breaks("names its incarnation", |replica| replica.cx.incarnations = key(50).public().into());
}
