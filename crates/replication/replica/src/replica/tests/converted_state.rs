use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::{Batch, EngineEvent, Entry, EntryBody, ProtocolName};
use smr_crypto::{Digest, Verifier};
use smr_state::{Chunk, Section};
use smr_wire::{Call, ReplicaId, Request, Slot, Timestamp};

use crate::common::{genesis, key, secrets};
use crate::message::PeerMessage;
use crate::replica::Replica;
use crate::system::{SystemCommand, SystemState};
use crate::{Effect, FORMAT, Found, Message, Observation, Offline, Snapshot};

const STABLE: Slot = Slot(8);

fn certified(slot: Slot, image: &Snapshot) -> CheckpointCertificate {
    CheckpointCertificate { checkpoint: Checkpoint { slot, digest: image.digest() }, votes: Vec::new() }
}

fn of_another_format() -> Snapshot {
    Snapshot::of_sections(Section::of_all(&Chunk::before_others(&(FORMAT - 1).to_le_bytes())))
}

/// A state that confirms, and that names another program than that of the replicas.
fn state() -> Snapshot {
    let genesis = genesis(ProtocolName::Paxos, 1);
    let mut system = SystemState { slot: STABLE, ..SystemState::new(&genesis) };
    system.configurations.confirm_at_once(&genesis);
    system.programs.swap(vec![Digest([1; 32])], Slot(1));
    system.programs.note_checkpoint(STABLE);
    Snapshot::new(&system, Vec::new())
}

fn resumed(me: u8, checkpoint: Option<(CheckpointCertificate, Snapshot)>) -> Replica {
    let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Paxos, 1)), Arc::new(Verifier::new(8)));
    let (found, incarnation) = (Found { checkpoint, ..Found::default() }, key(20 + me).public());
    let resumed = Replica::resume(genesis, ReplicaId(me.into()), secrets(me), incarnation, verifier, found);
    let mut replica = resumed.expect("it is in order");
    replica.begin();
    replica.on_restored(STABLE, Ok(()));
    replica.cx.effects.clear();
    replica
}

fn converted() -> Replica {
    resumed(0, Some((certified(STABLE, &of_another_format()), state())))
}

fn asks(mut replica: Replica) -> bool {
    replica.tick_converted();
    let repair = smr_wire::encode(&SystemCommand::Repair { last: STABLE });
    replica.cx.inbox.iter().any(|event| match event {
        EngineEvent::Offer(entry) => {
            matches!(entry.body(), EntryBody::System(it) if it.payload == repair)
        }
        _ => false,
    })
}

#[test]
fn a_converted_state_is_used_with_its_settings_and_never_served() {
    let mut replica = converted();
    assert!(replica.executed() == STABLE && replica.cx.confirms() && !replica.health.is_silent());
    for query in [
        PeerMessage::StateQuery { above: Slot(0), begun: Some(STABLE) },
        PeerMessage::LeavesQuery { slot: STABLE, block: 0 },
        PeerMessage::ListsQuery { slot: STABLE, sections: vec![0] },
        PeerMessage::ChunksQuery { slot: STABLE, places: vec![0] },
    ] {
        replica.on_peer(ReplicaId(1), query);
    }
    replica.keep_newest();
    assert!(replica.cx.effects.is_empty(), "{:?}", replica.cx.effects);
    assert!(replica.certified(STABLE).is_none() && replica.dump().is_none());
}

#[test]
fn only_a_converted_replica_with_peers_asks_for_a_checkpoint_and_it_does_so_while_it_rests() {
    assert!(converted().status().unreleased && asks(converted()));
    assert!(!asks(resumed(0, Some((certified(STABLE, &state()), state())))));
    assert!(!asks(converted().offline(Offline {
        last: Slot(9),
        void_from: Slot(10),
        accepts_changes: false
    })));
}

#[test]
fn a_certificate_of_a_later_stored_state_does_not_silence_a_converted_replica() {
    let mut replica = converted();
    replica.checkpoints.keep(STABLE.next(), state());
    replica.settle_checkpoint(certified(STABLE.next(), &of_another_format()));
    assert!(!replica.health.is_silent() && replica.transfer.is_wanted());
}

#[test]
fn a_converted_replica_fetches_a_state_rather_than_return_to_the_named_program() {
    let mut replica = converted();
    let request = Request::sign(&key(50), replica.cx.service, Call::Open { nonce: 1, window: 1 });
    let batch = Batch::new(Timestamp(9), vec![Entry::new(EntryBody::Client(request))]);
    replica.slots.add_decided(STABLE.next(), batch);
    replica.tick_program();
    assert!(replica.halted().is_none() && replica.transfer.is_wanted());
}

#[test]
fn a_state_of_another_format_is_fetched_once_and_keeps_no_replica_from_a_good_one() {
    let (mut lagging, mut faulty) = (resumed(0, None), resumed(1, None));
    let mut correct = resumed(2, Some((certified(STABLE, &state()), state())));
    faulty.checkpoints.take(&certified(STABLE, &of_another_format()), Arc::new(of_another_format()));
    lagging.want_state(STABLE);
    let (mut refusals, mut kept) = (0, Vec::new());
    while !lagging.cx.effects.is_empty() {
        match lagging.cx.effects.remove(0) {
            Effect::Send { to, message: Message::Peer(query) } => {
                let peer = if to == faulty.cx.local.me { &mut faulty } else { &mut correct };
                peer.on_peer(ReplicaId(0), query);
                for effect in peer.cx.effects.drain(..) {
                    let Effect::Send { message: Message::Peer(answer), .. } = effect else { continue };
                    lagging.on_peer(to, answer);
                }
            }
            Effect::Report(Observation::TransferFailed(why)) => refusals += u32::from(why.contains("format")),
            Effect::Keep { image, .. } => kept.push(image.digest()),
            _ => {}
        }
    }
    assert_eq!((refusals, kept, lagging.halted()), (1, vec![state().digest()], None));
    lagging.on_kept(STABLE);
    lagging.on_restored(STABLE, Ok(()));
    assert!(lagging.cx.confirms(), "the fetched state has its settings");
}
