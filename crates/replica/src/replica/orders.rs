//! The pending [orders](crate::orders) of the administrator. The replica offers each to the log until it is
//! obsolete, because a full pool or a change of the primary may drop an offer.

use std::mem::discriminant;

use smr_crypto::PublicKey;

use super::Replica;
use crate::orders::Order;

/// Number of periods for which an order for other members waits for the keys of members beyond the first n-f.
const PERIODS_FOR_KEYS: u32 = 3;

/// Number of periods for which an interruption is kept. The administrator repeats it while it waits.
/// Afterwards it would abort commands without need.
const INTERRUPTION_PERIODS: u32 = 2;

/// A replica keeps at most one of each kind.
#[derive(Clone, Debug)]
pub(super) struct PendingOrder {
    pub(super) order: Order,
    /// The key that signed the order. The administrator may replace it.
    signer: PublicKey,
    /// Number of periods that have ended since the first order with this number arrived.
    periods: u32,
}

impl Replica {
    /// The key that signs orders now. A replica without a state knows it from its directory only.
    pub(super) fn administrator(&self) -> PublicKey {
        self.transition.administrator.unwrap_or(self.system.configurations.current().administrator)
    }

    pub(super) fn on_order(&mut self, order: Order) {
        if !order.kind().is_valid(&self.genesis) || !order.verify(self.service, &self.administrator()) {
            return;
        }
        match order {
            Order::Reconfigure(order) => self.on_reconfigure(order),
            Order::Checkpoint(_) => {
                self.keep_order(order);
                // The others offer it only if the primary does not.
                self.continue_finishing();
            }
            _ => self.keep_order(order),
        }
    }

    /// Adds a verified order, in place of an earlier one of its kind.
    pub(super) fn keep_order(&mut self, order: Order) {
        let (signer, number) = (self.administrator(), order.kind().number());
        match self.orders.iter_mut().find(|kept| discriminant(&kept.order) == discriminant(&order)) {
            None => self.orders.push(PendingOrder { order, signer, periods: 0 }),
            Some(kept) if kept.order.kind().number() > number => {}
            Some(kept) => {
                let periods = if kept.order.kind().number() == number { kept.periods } else { 0 };
                *kept = PendingOrder { order, signer, periods };
            }
        }
        self.offer_orders();
        if self.has_urgent_order() {
            self.extend_log();
        }
    }

    pub(super) fn tick_orders(&mut self) {
        self.orders.iter_mut().for_each(|pending| pending.periods = pending.periods.saturating_add(1));
        self.orders
            .retain(|it| !matches!(it.order, Order::Interruption(_)) || it.periods < INTERRUPTION_PERIODS);
        self.offer_orders();
    }

    /// Drops the orders that can have no effect any more, and offers those that are due.
    pub(super) fn offer_orders(&mut self) {
        let (mut orders, signer) = (std::mem::take(&mut self.orders), self.administrator());
        orders.retain(|pending| pending.signer == signer && !pending.order.kind().is_obsolete(&self.system));
        for pending in &orders {
            if self.is_due(pending) {
                self.offer_system(&pending.order);
            }
        }
        self.orders = orders;
    }

    /// Whether an order waits that must pass a slot which does not finish.
    pub(super) fn has_urgent_order(&self) -> bool {
        self.is_changing_timers()
            || self.hurries_staging()
            || self.orders.iter().any(|pending| {
                matches!(
                    pending.order,
                    Order::Adopt(_)
                        | Order::Timers(_)
                        | Order::Pause(_)
                        | Order::SetTime(_)
                        | Order::Stage(_)
                )
            })
    }

    fn is_due(&self, PendingOrder { order, periods, .. }: &PendingOrder) -> bool {
        match order {
            // It only permits a checkpoint. `open_slots` offers it when one is needed.
            Order::Checkpoint(_) => false,
            // Its copies would fill the log while the migrations are reversed.
            Order::Reversal(_) if !self.system.confirmation.is_idle() => false,
            Order::Purge(_) if !self.may_purge() => false,
            Order::Interruption(order) => self.needs_interruption(order),
            Order::Reconfigure(order) => {
                (self.have_all_announced(order) || *periods >= PERIODS_FOR_KEYS)
                    && self.system.may_become(order, &self.genesis).is_ok()
            }
            Order::Timers(_) | Order::SetTime(_)
                if self.other_program().is_some() || self.reserves_next() =>
            {
                false
            }
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::{EngineEvent, EntryBody, ProtocolName};
    use smr_crypto::Verifier;
    use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key, secrets};
    use crate::state::confirmation::{Interrupted, Work};
    use crate::state::rights::Rights;
    use crate::{Interruption, NewAdministrator, NewRights, PurgeOrder, Reversal};

    fn replica() -> Replica {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        Replica::new(genesis, ReplicaId(1), secrets(1), key(21).public(), Arc::new(Verifier::new(8)))
    }

    fn rights(replica: &Replica, by: u8, order: u32) -> Order {
        NewRights::sign(&key(by), replica.service, Rights { order, clients: None }).into()
    }

    /// The orders that the replica offers in the next period.
    fn offered(replica: &mut Replica) -> Vec<Order> {
        replica.inbox.clear();
        replica.tick_orders();
        let order = |event: &EngineEvent<_>| match event {
            EngineEvent::Offer(entry) if let EntryBody::System(entry) = entry.body() => {
                Order::read(&entry.payload)
            }
            _ => None,
        };
        replica.inbox.iter().filter_map(order).collect()
    }

    #[test]
    fn the_last_signed_order_of_each_kind_is_offered_until_it_is_obsolete() {
        let mut replica = replica();
        let purge = Order::from(PurgeOrder::sign(&key(ADMINISTRATOR), replica.service, 1));
        for (by, number) in [(ADMINISTRATOR, 1), (ADMINISTRATOR, 3), (ADMINISTRATOR, 2), (1, 4)] {
            replica.on_order(rights(&replica, by, number));
        }
        replica.on_order(purge.clone());
        let orders = [rights(&replica, ADMINISTRATOR, 3), purge];
        for (done, order) in orders.iter().enumerate() {
            assert_eq!([offered(&mut replica), offered(&mut replica)], [&orders[done..]; 2]);
            assert!(order.apply(&mut replica.system, &replica.genesis).is_some());
        }
        assert!(offered(&mut replica).is_empty() && replica.orders.is_empty());
    }

    #[test]
    fn an_interruption_that_is_not_repeated_is_dropped_and_a_running_reversal_is_not_offered_again() {
        let (mut replica, signer) = (replica(), key(ADMINISTRATOR));
        let reversal = Order::from(Reversal::sign(&signer, replica.service, Slot(8), "m".into()));
        replica
            .on_order(Interruption::sign(&signer, replica.service, Slot(8), Interrupted::AreRefused).into());
        replica.on_order(reversal.clone());
        assert_eq!((offered(&mut replica), replica.orders.len()), (vec![reversal], 2));
        replica.system.confirmation.push(Work::Reversal("m".into()));
        assert_eq!((offered(&mut replica), replica.orders.len()), (Vec::new(), 1));
    }

    #[test]
    fn an_order_is_dropped_when_the_key_that_signed_it_is_replaced() {
        let mut replica = replica();
        replica.on_order(rights(&replica, ADMINISTRATOR, 1));
        let rekey =
            NewAdministrator::sign(&key(ADMINISTRATOR), &key(60), replica.service, ConfigurationNumber(0));
        assert!(Order::from(rekey).apply(&mut replica.system, &replica.genesis).is_some());
        assert_eq!(offered(&mut replica).len(), 1, "the key signs until the barrier");
        let configurations = &mut replica.system.configurations;
        assert!(configurations.end_slot(configurations.barrier().expect("just ordered").slot));
        assert!(offered(&mut replica).is_empty());
    }
}
