use std::sync::Arc;

use smr_consensus::ProtocolName;
use smr_crypto::Digest;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::configuration::{certificate, step, take_over, waiting, without};
use crate::Genesis;
use crate::common::{genesis, key};
use crate::interface::effect::{Effect, Event, KnownReplicas, Timer};
use crate::interface::message::{Message, Offer, PeerMessage};
use crate::orders::Order;
use crate::parts::transition::later_members::PERIODS_AT_AN_END;
use crate::replica::Replica;
use crate::state::configuration::Configuration;
use crate::state::system::SystemState;

#[test]
fn a_replica_left_in_an_old_configuration_fetches_the_state_once_it_cannot_proceed() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let asks = |replica: &mut Replica, event| {
        let is_query = |effect: &Effect| {
            matches!(effect, Effect::Send { message: Message::Peer(PeerMessage::StateQuery { .. }), .. })
        };
        step(replica, event).iter().any(is_query)
    };
    let left_behind = |executed| {
        let mut replica = waiting(&genesis);
        take_over(&mut replica, Slot(10), SystemState::new(&genesis));
        replica.slots.set_executed(executed);
        replica.on_moved(certificate(Slot(40)));
        assert!(!asks(&mut replica, Event::Timer(Timer::Repeat)), "it has had no time to continue");
        replica
    };
    let period = |replica: &mut Replica| asks(replica, Event::Timer(Timer::Repeat));

    assert!(period(&mut left_behind(Slot(10))), "everything is executed");
    let mut at_work = left_behind(Slot(9));
    assert!(!period(&mut at_work) && !period(&mut at_work), "commands may take long");
    assert!(!asks(&mut at_work, Event::Starving) && period(&mut at_work), "they wait for later ones");
}

#[test]
fn the_administrator_leads_a_replica_to_members_that_it_does_not_know() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let mut next = Configuration::first(&genesis).membership();
    let before = next.voters();
    next.members[0].identity = key(70).public();
    next.members[1].identity = key(71).public();
    let order = |configuration| {
        let number = ConfigurationNumber(configuration);
        let signed = Reconfiguration::sign(&key(99), genesis.service(), number, before.clone(), next.clone());
        Box::new(signed)
    };
    let follows = |replica: &mut Replica| {
        step(replica, Event::Timer(Timer::Repeat));
        !replica.known_replicas().later.is_empty()
    };
    let mut replica = waiting(&genesis);
    replica.transition.on_reconfigured(order(3), &replica.handover, &mut replica.cx);
    assert!(!follows(&mut replica), "a single peer reported it");
    step(&mut replica, Event::Order(Order::Reconfigure(order(0))));
    assert!(!follows(&mut replica), "the log has yet to decide on it");
    step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
    assert!(follows(&mut replica));
}

#[test]
fn a_replica_that_gets_no_state_asks_the_reported_members_and_its_own_by_turns() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
    let follows_after_a_turn = |replica: &mut Replica| {
        replica.transition.on_reconfigured(order.clone(), &replica.handover, &mut replica.cx);
        for _ in 0..PERIODS_AT_AN_END {
            step(replica, Event::Timer(Timer::Repeat));
        }
        let known = replica.known_replicas();
        assert_eq!(known.order, None, "a guess is not stored");
        !known.later.is_empty()
    };
    assert!(!follows_after_a_turn(&mut replica), "it does not lag");
    replica.on_moved(certificate(Slot(40)));
    assert_eq!([(); 3].map(|()| follows_after_a_turn(&mut replica)), [true, false, true]);
}

#[test]
fn a_single_peer_that_claims_to_be_ahead_has_three_periods_of_each_turn_to_prove_it() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let (mut replica, order) = (waiting(&genesis), without(1, &genesis).1);
    let follows = |_: &u32| {
        replica.transition.on_reconfigured(order.clone(), &replica.handover, &mut replica.cx);
        replica.transition.note_ahead(&[ReplicaId(0)]);
        step(&mut replica, Event::Timer(Timer::Repeat));
        assert_eq!(replica.known_replicas().order, None, "a guess is not stored");
        replica.transition.fetches()
    };
    assert_eq!(Vec::from_iter((1..30).filter(follows)), [10, 11, 12, 20, 21, 22]);
}

#[test]
fn a_faulty_peer_hides_neither_a_newer_order_nor_that_of_the_administrator() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let Reconfiguration { before, next, .. } = *without(1, &genesis).1;
    let order = |number| {
        let (number, service) = (ConfigurationNumber(number), genesis.service());
        Box::new(Reconfiguration::sign(&key(99), service, number, before.clone(), next.clone()))
    };
    let mut replica = waiting(&genesis);
    [1, 5, 1].into_iter().for_each(|number| {
        replica.transition.on_reconfigured(order(number), &replica.handover, &mut replica.cx);
    });
    assert_eq!(replica.transition.reported_order(), Some(order(5)));
    step(&mut replica, Event::Order(Order::Reconfigure(order(3))));
    [1, 5].into_iter().for_each(|number| {
        replica.transition.on_reconfigured(order(number), &replica.handover, &mut replica.cx);
    });
    assert_eq!(regrouped(&mut replica).expect("it follows at once").order, Some(order(3)));
}

/// A replica that lags, and follows an order that one peer has reported.
fn guessing(genesis: &Arc<Genesis>) -> (Replica, Box<Reconfiguration>) {
    let (mut replica, order) = (waiting(genesis), without(1, genesis).1);
    replica.on_moved(certificate(Slot(40)));
    replica.transition.on_reconfigured(order.clone(), &replica.handover, &mut replica.cx);
    for _ in 0..PERIODS_AT_AN_END {
        step(&mut replica, Event::Timer(Timer::Repeat));
    }
    assert!(replica.known_replicas().is_guess);
    (replica, order)
}

/// The members that the replica reports to its runtime in the next period.
fn regrouped(replica: &mut Replica) -> Option<Arc<KnownReplicas>> {
    step(replica, Event::Timer(Timer::Repeat)).into_iter().find_map(|effect| match effect {
        Effect::Regroup(known) => Some(known),
        _ => None,
    })
}

#[test]
fn turns_grow_longer_while_they_interrupt_a_transfer() {
    let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
    let turns = [(); 5].map(|()| {
        let offer = Offer { certificate: certificate(Slot(40)), count: 1, root: Digest::default() };
        replica.on_state_offer(ReplicaId(0), offer);
        assert!(replica.transfer.progress().is_some());
        replica.transition.on_reconfigured(order.clone(), &replica.handover, &mut replica.cx);
        (1..1000).find(|_| regrouped(&mut replica).is_some()).expect("each turn ends")
    });
    assert_eq!(turns, [10, 20, 40, 80, 160]);
}

#[test]
fn a_replica_that_catches_up_in_its_own_configuration_gives_up_its_guess() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let (mut replica, _) = guessing(&genesis);
    replica.transfer.finish();
    take_over(&mut replica, Slot(40), SystemState::new(&genesis));
    let known = regrouped(&mut replica).expect("it turns back at once");
    assert!(known.later.is_empty() && !known.is_guess);
}

#[test]
fn a_wrong_guess_also_ends_at_the_barrier() {
    let genesis = Arc::new(genesis(ProtocolName::Minbft, 1));
    let (mut replica, _) = guessing(&genesis);
    replica.cx.system = without(0, &genesis).0;
    replica.on_moved(certificate(replica.cx.system.slot.next()));
    assert!(replica.cx.is_at_the_end() && replica.transfer.is_wanted());
    let known = (0..PERIODS_AT_AN_END).find_map(|_| regrouped(&mut replica));
    assert!(known.expect("it turns back").later.is_empty());
}

#[test]
fn a_guess_is_stored_once_enough_peers_confirm_it() {
    let (mut replica, order) = guessing(&Arc::new(genesis(ProtocolName::Minbft, 1)));
    replica.transition.on_reconfigured(order.clone(), &replica.handover, &mut replica.cx);
    replica.transition.note_ahead(&[ReplicaId(0), ReplicaId(1)]);
    let known = regrouped(&mut replica).expect("the order is certain");
    assert!(known.order == Some(order) && !known.is_guess);
}
