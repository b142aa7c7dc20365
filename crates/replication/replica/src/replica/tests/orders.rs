use std::sync::Arc;

use smr_consensus::{EngineEvent, EntryBody, ProtocolName};
use smr_crypto::Verifier;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use crate::common::{ADMINISTRATOR, genesis, key, secrets};
use crate::orders::Order;
use crate::replica::Replica;
use crate::state::confirmation::{Interrupted, Work};
use crate::state::rights::Rights;
use crate::{Interruption, NewAdministrator, NewRights, PurgeOrder, Reversal};

fn replica() -> Replica {
    let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
    Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), Arc::new(Verifier::new(8)))
}

fn rights(replica: &Replica, by: u8, order: u32) -> Order {
    NewRights::sign(&key(by), replica.cx.service, Rights { order, clients: None }).into()
}

/// The orders that the replica offers in the next period.
fn offered(replica: &mut Replica) -> Vec<Order> {
    replica.cx.inbox.clear();
    replica.orders.tick_orders(&view!(replica), &mut replica.cx);
    let order = |event: &EngineEvent<_>| match event {
        EngineEvent::Offer(entry) if let EntryBody::System(entry) = entry.body() => {
            Order::read(&entry.payload)
        }
        _ => None,
    };
    replica.cx.inbox.iter().filter_map(order).collect()
}

#[test]
fn the_last_signed_order_of_each_kind_is_offered_until_it_is_obsolete() {
    let mut replica = replica();
    let purge = Order::from(PurgeOrder::sign(&key(ADMINISTRATOR), replica.cx.service, 1));
    for (by, number) in [(ADMINISTRATOR, 1), (ADMINISTRATOR, 3), (ADMINISTRATOR, 2), (1, 4)] {
        replica.on_order(rights(&replica, by, number));
    }
    replica.on_order(purge.clone());
    let orders = [rights(&replica, ADMINISTRATOR, 3), purge];
    for (done, order) in orders.iter().enumerate() {
        assert_eq!([offered(&mut replica), offered(&mut replica)], [&orders[done..]; 2]);
        assert!(order.apply(&mut replica.cx.system, &replica.cx.genesis).is_some());
    }
    assert!(offered(&mut replica).is_empty() && replica.orders.order_count() == 0);
}

#[test]
fn an_interruption_that_is_not_repeated_is_dropped_and_a_running_reversal_is_not_offered_again() {
    let (mut replica, signer) = (replica(), key(ADMINISTRATOR));
    let reversal = Order::from(Reversal::sign(&signer, replica.cx.service, Slot(8), "m".into()));
    replica
        .on_order(Interruption::sign(&signer, replica.cx.service, Slot(8), Interrupted::AreRefused).into());
    replica.on_order(reversal.clone());
    assert_eq!((offered(&mut replica), replica.orders.order_count()), (vec![reversal], 2));
    replica.cx.system.confirmation.push(Work::Reversal("m".into()));
    assert_eq!((offered(&mut replica), replica.orders.order_count()), (Vec::new(), 1));
}

#[test]
fn an_order_is_dropped_when_the_key_that_signed_it_is_replaced() {
    let mut replica = replica();
    replica.on_order(rights(&replica, ADMINISTRATOR, 1));
    let rekey =
        NewAdministrator::sign(&key(ADMINISTRATOR), &key(60), replica.cx.service, ConfigurationNumber(0));
    assert!(Order::from(rekey).apply(&mut replica.cx.system, &replica.cx.genesis).is_some());
    assert_eq!(offered(&mut replica).len(), 1, "the key signs until the barrier");
    let configurations = &mut replica.cx.system.configurations;
    assert!(configurations.end_slot(configurations.barrier().expect("just ordered").slot));
    assert!(offered(&mut replica).is_empty());
}
