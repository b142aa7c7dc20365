use std::sync::Arc;

use smr_consensus::ProtocolName;
use smr_crypto::Verifier;
use smr_state::{Chunk, Section};
use smr_wire::{ReplicaId, Slot};

use crate::common::{genesis, key, secrets};
use crate::interface::message::PeerMessage;
use crate::replica::Replica;
use crate::state::system::state_size::StateSize;
use crate::{Effect, Message, Snapshot};

const SLOT: Slot = Slot(8);

/// A replica with a snapshot of this `state`, at a checkpoint whose source is replica 0.
fn replica(me: u8, state: u8) -> Replica {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
    let mut replica =
        Replica::new(genesis, ReplicaId(me.into()), secrets(me), key(20 + me).public(), verifier);
    replica.cx.system.slot = SLOT;
    replica.slots.set_executed(SLOT);
    replica.cx.system.size = StateSize::new(&replica.cx.system, 0);
    replica.adopting.note_checkpoint(SLOT, Some(ReplicaId(0)));
    replica.on_chunked(SLOT, 0, Ok(Snapshot::of_sections(vec![Section::new(&[Chunk::new(vec![state])])])));
    replica
}

/// Passes the messages of some periods, except those that `is_lost`.
fn exchange(replicas: &mut [Replica; 3], is_lost: fn(&PeerMessage) -> bool) {
    for from in (0..3).cycle().take(30) {
        replicas[from].tick_adopting();
        for effect in std::mem::take(&mut replicas[from].cx.effects) {
            let (to, message) = match effect {
                Effect::Send { to, message: Message::Peer(message) } => (vec![to.index()], message),
                Effect::Broadcast(Message::Peer(message)) => (vec![(from + 1) % 3, (from + 2) % 3], message),
                _ => continue,
            };
            for to in to.into_iter().filter(|_| !is_lost(&message)) {
                replicas[to].on_peer(ReplicaId::at(from), message.clone());
            }
        }
    }
}

#[test]
fn only_a_certificate_that_the_source_has_stored_reaches_the_others() {
    let mut replicas = [replica(0, 1), replica(1, 1), replica(2, 2)];
    exchange(&mut replicas, |_| false);
    assert_eq!(replicas.each_ref().map(|it| it.checkpoints.stable().0), [8, 0, 0]);
    // The source loses power, and gets another state.
    replicas[0] = replica(0, 2);
    exchange(&mut replicas, |_| false);
    replicas[0].on_kept(SLOT);
    exchange(&mut replicas, |_| false);
    assert_eq!(replicas.each_ref().map(|it| it.checkpoints.stable().0), [8, 0, 8]);
    assert!(replicas[1].health.is_restoring() && replicas[1].health.is_silent());
}

#[test]
fn a_replica_keeps_its_state_while_the_certified_one_does_not_arrive() {
    let mut replicas = [0, 1, 2].map(|me| replica(me, me));
    exchange(&mut replicas, |_| false);
    replicas[0].on_kept(SLOT);
    exchange(&mut replicas, |message| matches!(message, PeerMessage::Chunks { .. }));
    assert!(replicas[1..].iter().all(|it| it.transfer.is_wanted() && !it.health.is_silent()));
}
