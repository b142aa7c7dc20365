use std::sync::Arc;

use smr_consensus::batch::SystemEntry;
use smr_consensus::{Batch, Entry, EntryBody, ProtocolName};
use smr_crypto::Verifier;
use smr_wire::{ReplicaId, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::replica::Replica;
use crate::state::system::SystemCommand;

#[test]
fn only_a_marker_that_was_offered_after_the_order_shows_what_the_checkpoint_must_cover() {
    let mut replica = replica();
    *replica.finishing.marker_mut() = Slot(5);
    replica.on_checkpoint_asked(Timestamp(0));
    assert_eq!(decide(&mut replica, 1, 5), None, "offered before");
    assert_eq!(decide(&mut replica, 2, 6), Some(Slot(2)));
    assert_eq!(decide(&mut replica, 3, 7), Some(Slot(2)));
    assert!(replica.finishing.needs_slots_after(Slot(1)) && !replica.finishing.needs_slots_after(Slot(2)));
}

#[test]
fn a_replica_that_catches_up_after_a_restart_does_not_take_an_earlier_marker_for_a_new_one() {
    let mut before = replica();
    before.on_checkpoint_asked(Timestamp(1));
    let earlier = before.finishing.marker_mut().0;
    let mut restarted = replica();
    restarted.on_checkpoint_asked(Timestamp(2));
    assert_eq!(decide(&mut restarted, 1, earlier), None);
    let offered = restarted.finishing.marker_mut().0;
    assert_eq!(decide(&mut restarted, 2, offered), Some(Slot(2)));
}

fn replica() -> Replica {
    let genesis = Arc::new(genesis(ProtocolName::Paxos, 1));
    let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
    Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier)
}

/// Decides the replica's marker with this number, and returns what is marked then.
fn decide(replica: &mut Replica, slot: u64, number: u64) -> Option<Slot> {
    let marker = smr_wire::encode(&SystemCommand::Fill { end: Slot(number) });
    let marker = Entry::new(EntryBody::System(SystemEntry::sign(&replica.cx.local, marker)));
    replica.slots.add_decided(Slot(slot), Batch::new(Timestamp(slot), vec![marker]));
    replica.admit_decided();
    replica.marked()
}
