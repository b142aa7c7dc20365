use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::quorum::{Ballot, Phase, QuorumCertificate};
use smr_consensus::sync::SyncMessage;
use smr_consensus::trusted_core::Operation;
use smr_consensus::{Batch, EngineEvent, Entry, EntryBody, ProtocolName, Record, Written, pbft};
use smr_crypto::{Digest, Verifier};
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_wire::client::FaultModel;
use smr_wire::{Call, ConfigurationNumber, ReplicaId, Request, Slot, Timestamp, View};

use crate::Genesis;
use crate::common::{genesis, key, secrets};
use crate::interface::effect::{Effect, Event, Input};
use crate::interface::message::{Message, PeerMessage};
use crate::replica::Replica;
use crate::state::configuration::Configuration;
use crate::state::configuration::tests::{at, readmission};
use crate::state::system::SystemState;

/// Replica 2 of a service, with waiting requests.
pub(super) fn waiting(genesis: &Arc<Genesis>) -> Replica {
    let (incarnation, verifier) = (key(22).public(), Arc::new(Verifier::new(8)));
    let mut replica = Replica::new(genesis.clone(), ReplicaId(2), secrets(2), incarnation, verifier);
    step(&mut replica, Event::Start);
    for nonce in 0..100 {
        let client = key(u8::try_from(100 + nonce).expect("small"));
        let request = Request::sign(&client, genesis.service(), Call::Open { nonce, window: 1 });
        replica.cx.inbox.push_back(EngineEvent::Offer(Entry::new(EntryBody::Client(request))));
    }
    replica
}

pub(super) fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
    let mut effects = Vec::new();
    replica.step(Input { clock: Timestamp(1), event }, &mut effects);
    effects
}

pub(super) fn certificate(slot: Slot) -> CheckpointCertificate {
    let checkpoint = Checkpoint { slot, digest: Digest::default() };
    CheckpointCertificate { checkpoint, votes: Vec::new() }
}

pub(super) fn take_over(replica: &mut Replica, slot: Slot, system: SystemState) -> Vec<Effect> {
    let system = SystemState { slot, ..system };
    replica.install(slot, certificate(slot), system);
    replica.run_consensus(Timestamp(2));
    std::mem::take(&mut replica.cx.effects)
}

/// The slots that the replica votes for after it has installed the state after `slot`.
fn votes_after(replica: &mut Replica, slot: Slot, system: SystemState) -> Vec<Slot> {
    let items = take_over(replica, slot, system).into_iter().filter_map(|effect| match effect {
        Effect::Attest(Operation::Endorse { items, .. }) => Some(items),
        _ => None,
    });
    items.flatten().map(|item| item.slot).collect()
}

#[test]
fn a_replica_that_installs_a_state_after_a_readmission_does_not_vote_above_the_barrier() {
    let genesis = Arc::new(genesis(ProtocolName::Ebawa, 1));
    // With a second readmission certificate, the state also belongs to another configuration.
    for earlier in [0, 1] {
        let mut system = SystemState::new(&genesis);
        for configuration in 0..=earlier {
            let seed = 50 + u8::try_from(configuration).expect("small");
            let slot = 10 + 200 * u64::from(configuration);
            let word = readmission(&genesis, 99, 1, configuration, seed);
            let place = at(slot);
            assert!(system.configurations.readmit(ReplicaId(1), &word, place, &genesis));
            if configuration < earlier {
                let barrier = system.configurations.barrier().expect("just admitted");
                assert!(system.configurations.end_slot(barrier.slot));
            }
        }
        let barrier = system.configurations.barrier().expect("just admitted").slot;
        let mut voted = 0;
        for behind in 0..6 {
            let votes = votes_after(&mut waiting(&genesis), barrier.minus(behind), system.clone());
            assert!(votes.iter().all(|slot| *slot <= barrier), "{votes:?} beyond {barrier}");
            voted += votes.len();
        }
        assert!(voted > 0, "it votes at all");
        let after = votes_after(&mut waiting(&genesis), barrier, SystemState::new(&genesis));
        assert!(after.iter().any(|slot| *slot > barrier), "without a barrier it continues");
    }
}

/// Accepts an order that replaces the member `leaving`.
fn replace(system: &mut SystemState, leaving: u8, genesis: &Genesis) -> Box<Reconfiguration> {
    let (number, mut next) = (system.configurations.number(), system.configurations.current().membership());
    let before = next.voters();
    next.members[usize::from(leaving)].identity = key(70 + leaving).public();
    let order = Box::new(Reconfiguration::sign(&key(99), genesis.service(), number, before, next));
    system.accept(order.clone(), system.place(), genesis);
    order
}

/// The state with which the second configuration begins, without the member `leaving`.
pub(super) fn without(leaving: u8, genesis: &Genesis) -> (SystemState, Box<Reconfiguration>) {
    let mut system = SystemState::new(genesis);
    let order = replace(&mut system, leaving, genesis);
    system.slot = system.configurations.barrier().expect("just accepted").slot;
    assert!(system.end_configuration(system.slot, genesis));
    (system, order)
}

#[test]
fn a_primary_that_enters_a_configuration_with_a_barrier_proposes_only_above_the_state() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    let (mut system, _) = without(1, &genesis);
    replace(&mut system, 3, &genesis);
    let (slot, verifier) = (system.slot.next(), Arc::new(Verifier::new(8)));
    let incarnation = genesis.members[0].incarnation;
    let mut primary = Replica::new(genesis, ReplicaId(0), secrets(0), incarnation, verifier);
    let proposed = take_over(&mut primary, slot, system).into_iter().find_map(|effect| match effect {
        Effect::Broadcast(Message::Consensus(smr_consensus::Message::Pbft(pbft::Message::Proposal {
            slot,
            ..
        }))) => Some(slot),
        _ => None,
    });
    assert_eq!(proposed, Some(slot.next()));
}

#[test]
fn a_member_that_leaves_does_not_store_the_state_that_excludes_it() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    for (leaving, stores) in [(1, true), (2, false)] {
        let mut replica = waiting(&genesis);
        replica.cx.system = without(leaving, &genesis).0;
        let (slot, image) = (replica.cx.system.slot, crate::Snapshot::new(&replica.cx.system, Vec::new()));
        let checkpoint = Checkpoint { slot, digest: image.digest() };
        replica.checkpoints.keep(slot, image);
        replica.settle_checkpoint(CheckpointCertificate { checkpoint, votes: Vec::new() });
        assert_eq!(replica.cx.effects.iter().any(|effect| matches!(effect, Effect::Keep { .. })), stores);
        assert_eq!(!replica.health.is_halted(), stores);
    }
}

#[test]
fn a_lagging_member_learns_the_present_group_while_the_next_change_is_pending() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    let (mut system, present) = without(0, &genesis);
    replace(&mut system, 1, &genesis);
    let mut replica = waiting(&genesis);
    let stored = SystemState::read(&smr_wire::encode(&system)).expect("just written");
    take_over(&mut replica, stored.slot.next(), stored);
    let status = SyncMessage::Status { view: View(0), installed: true, decided: Slot(0) };
    let status = smr_consensus::Message::Pbft(pbft::Message::SyncMessage(status));
    replica.transition.on_elsewhere(
        ReplicaId(3),
        genesis.members[3].channel,
        ConfigurationNumber(0),
        status,
        &mut replica.cx,
    );
    let reported = Message::Peer(PeerMessage::Reconfigured(present));
    assert!(
        replica
            .cx
            .effects
            .iter()
            .any(|effect| matches!(effect, Effect::Send { message, .. } if *message == reported))
    );
}

#[test]
fn a_member_without_a_state_that_resumes_with_a_pending_order_can_fetch_the_present_state() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    let mut present = Configuration::first(&genesis).membership();
    let first = present.voters();
    present.members[2].identity = secrets(7).identity.public();
    let (service, number) = (genesis.service(), ConfigurationNumber(1));
    let begun =
        Reconfiguration::sign(&key(99), service, ConfigurationNumber(0), first.clone(), present.clone());
    let order = Reconfiguration::sign(&key(99), service, number, present.voters(), present);
    let found = crate::Found { order: Some(Box::new(order)), ..Default::default() };
    let (incarnation, verifier) = (key(27).public(), Arc::new(Verifier::new(8)));
    let replica = Replica::resume(genesis, ReplicaId(2), secrets(7), incarnation, verifier, found);
    let mut replica = replica.expect("its disk is empty");
    assert!(replica.group().configuration < number);
    let certifiers =
        |replica: &Replica| replica.known_replicas().later.iter().any(|group| group.keys == first.keys);
    assert!(!certifiers(&replica));
    replica.transition.on_reconfigured(Box::new(begun), &replica.handover, &mut replica.cx);
    assert!(certifiers(&replica), "they certified the state with which its configuration began");
}

#[test]
fn a_first_member_without_a_snapshot_keeps_its_log_whatever_protocol_follows() {
    let (genesis, first) = (Arc::new(genesis(ProtocolName::Pbft, 1)), ConfigurationNumber(0));
    let mut next = Configuration::first(&genesis).membership();
    let before = next.voters();
    next.protocol = ProtocolName::Paxos;
    let (slot, batch) = (Slot(1), Batch::nil());
    let ballot = Ballot { phase: Phase::Commit, view: View(0), slot, digest: batch.digest() };
    let proof = QuorumCertificate { ballot, votes: Vec::new() }.into();
    let decided =
        Written { configuration: first, record: Record::Decided { slot, proof, batch: Some(batch) } };
    for ended in [first, first.next()] {
        let order = Reconfiguration::sign(&key(99), genesis.service(), ended, before.clone(), next.clone());
        let found = crate::Found {
            records: vec![decided.clone()],
            order: Some(Box::new(order)),
            ..Default::default()
        };
        let (incarnation, verifier) = (genesis.members[2].incarnation, Arc::new(Verifier::new(8)));
        let replica =
            Replica::resume(genesis.clone(), ReplicaId(2), secrets(2), incarnation, verifier, found);
        let replica = replica.expect("its disk is whole");
        assert_eq!((replica.group().model, replica.status().decided), (FaultModel::Byzantine, slot));
        assert!(replica.votes() && replica.transition.fetches());
    }
}

#[test]
fn a_new_member_resumes_with_a_state_from_before_its_time_but_not_with_one_from_after_it() {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    let mut next = Configuration::first(&genesis).membership();
    let before = next.voters();
    next.members[2].identity = secrets(7).identity.public();
    let order = Reconfiguration::sign(&key(99), genesis.service(), ConfigurationNumber(0), before, next);
    let mut system = SystemState::new(&genesis);
    for (configuration, has_left) in [(0u8, false), (1, false), (2, true)] {
        let checkpoint = Some((certificate(system.slot), crate::Snapshot::new(&system, Vec::new())));
        let found = crate::Found { checkpoint, order: Some(Box::new(order.clone())), ..Default::default() };
        let (incarnation, verifier) = (key(27).public(), Arc::new(Verifier::new(8)));
        match Replica::resume(genesis.clone(), ReplicaId(2), secrets(7), incarnation, verifier, found) {
            Ok(replica) => assert!(!has_left && replica.transition.fetches() && !replica.votes()),
            Err(why) => assert!(has_left && matches!(why, crate::CannotResume::Left(_)), "{why}"),
        }
        let word = readmission(&genesis, 99, 1, configuration.into(), 50 + configuration);
        let place = at(10 + 200 * u64::from(configuration));
        assert!(system.configurations.readmit(ReplicaId(1), &word, place, &genesis));
        let barrier = system.configurations.barrier().expect("just admitted");
        assert!(system.configurations.end_slot(barrier.slot));
    }
}

#[test]
fn a_checkpoint_ahead_of_the_replica_reaches_only_the_engine() {
    let mut replica = waiting(&Arc::new(genesis(ProtocolName::Minbft, 1)));
    replica.settle_checkpoint(certificate(Slot(40)));
    replica.run_consensus(Timestamp(2));
    let lanes = replica.engine().lanes().expect("minbft is of lanes").outline();
    assert_eq!((lanes.state.stable.0, replica.status().stable), (Slot(40), Slot(0)));
}
