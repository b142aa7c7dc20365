//! The pending [orders](crate::orders) of the administrator. The replica offers each to the log until it is
//! obsolete, because a full pool or a change of the primary may drop an offer.

pub(crate) mod share_erasure;

use std::mem::discriminant;

use smr_crypto::PublicKey;
use smr_genesis::membership::reconfiguration::{Misfit, Reconfiguration};
use smr_wire::ReplicaId;

use self::share_erasure::have_all_announced;
use super::context::Context;
use super::timer_budget::Pace;
use super::view::View;
use crate::orders::Order;

/// Number of periods for which an order for other members waits for the keys of members beyond the first n-f.
const PERIODS_FOR_KEYS: u32 = 3;

/// Number of periods for which an interruption is kept. The administrator repeats it while it waits.
/// Afterwards it would abort commands without need.
const INTERRUPTION_PERIODS: u32 = 2;

#[derive(Clone, Debug, Default)]
pub(crate) struct Orders {
    orders: Vec<PendingOrder>,
}

impl Orders {
    /// The replica whose vote alone convinces an outvoted one. That admits no slot behind a checkpoint, so an
    /// order counts for it before the log delivers it.
    pub(crate) fn trusted_source(&self, cx: &Context) -> Option<ReplicaId> {
        self.ordered_source().or(cx.system.adoption.source())
    }

    /// The source in an order that this replica has not admitted yet.
    pub(crate) fn ordered_source(&self) -> Option<ReplicaId> {
        self.orders.iter().find_map(|pending| match &pending.order {
            Order::Adopt(order) => Some(order.source),
            _ => None,
        })
    }

    /// Whether the administrator wants a resharing after the current configuration.
    pub(crate) fn expects_resharing(&self, cx: &Context) -> bool {
        let mut orders =
            self.pending_reconfiguration().into_iter().chain(cx.system.resharing.order.as_deref());
        orders.any(|order| order.configuration == cx.system.configurations.number())
    }

    /// Reason why the log would not accept the administrator's order now.
    pub(crate) fn not_reconfigured(&self, cx: &Context) -> Option<Misfit> {
        cx.system.may_become(self.pending_reconfiguration()?, &cx.genesis).err()
    }

    fn pending_reconfiguration(&self) -> Option<&Reconfiguration> {
        self.orders.iter().find_map(|pending| match &pending.order {
            Order::Reconfigure(order) => Some(&**order),
            _ => None,
        })
    }

    pub(crate) fn tick_orders(&mut self, view: &View, cx: &mut Context) {
        self.orders.iter_mut().for_each(|pending| pending.periods = pending.periods.saturating_add(1));
        self.orders
            .retain(|it| !matches!(it.order, Order::Interruption(_)) || it.periods < INTERRUPTION_PERIODS);
        self.offer_orders(view, cx);
    }

    /// Drops the orders that can have no effect any more, and offers those that are due.
    pub(crate) fn offer_orders(&mut self, view: &View, cx: &mut Context) {
        let (mut orders, signer) = (std::mem::take(&mut self.orders), view.transition.administrator(cx));
        orders.retain(|pending| pending.signer == signer && !pending.order.kind().is_obsolete(&cx.system));
        for pending in &orders {
            if self.is_due(pending, view, cx) {
                view.slots.offer_system(&pending.order, cx);
            }
        }
        self.orders = orders;
    }

    /// Whether an order waits that must pass a slot which does not finish.
    pub(crate) fn has_urgent_order(&self, pace: &Pace, view: &View, cx: &Context) -> bool {
        pace.is_changing_timers(view, cx)
            || view.releases.hurries_staging(view.checkpoints, view.finishing, cx)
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

    fn is_due(&self, PendingOrder { order, periods, .. }: &PendingOrder, view: &View, cx: &Context) -> bool {
        match order {
            // It only permits a checkpoint. `open_slots` offers it when one is needed.
            Order::Checkpoint(_) => false,
            // Its copies would fill the log while the migrations are reversed.
            Order::Reversal(_) if !cx.system.confirmation.is_idle() => false,
            Order::Purge(_) if !view.may_purge(cx) => false,
            Order::Interruption(order) => view.finishing.needs_interruption(order, cx),
            Order::Reconfigure(order) => {
                (have_all_announced(order, cx) || *periods >= PERIODS_FOR_KEYS)
                    && cx.system.may_become(order, &cx.genesis).is_ok()
            }
            Order::Timers(_) | Order::SetTime(_)
                if view.releases.other_program(cx).is_some() || cx.reserves_next() =>
            {
                false
            }
            _ => true,
        }
    }

    /// Keeps the newest order of each kind, and offers those that are due.
    pub(crate) fn add_order(&mut self, order: Order, view: &View, cx: &mut Context) {
        let (signer, number) = (view.transition.administrator(cx), order.kind().number());
        match self.orders.iter_mut().find(|kept| discriminant(&kept.order) == discriminant(&order)) {
            None => self.orders.push(PendingOrder { order, signer, periods: 0 }),
            Some(kept) if kept.order.kind().number() > number => {}
            Some(kept) => {
                let periods = if kept.order.kind().number() == number { kept.periods } else { 0 };
                *kept = PendingOrder { order, signer, periods };
            }
        }
        self.offer_orders(view, cx);
    }

    #[cfg(test)]
    pub(crate) fn order_count(&self) -> usize {
        self.orders.len()
    }

    /// Whether the administrator waits for entries that may lie beyond the backlog: the last commands, a
    /// marker or an interruption.
    pub(crate) fn hurries_to_checkpoint(&self, view: &View, cx: &Context) -> bool {
        let mut orders = self.orders.iter().map(|pending| &pending.order);
        (view.finishing.is_asked() && cx.system.confirmation.may_interrupt())
            || !view.finishing.is_marked()
            || orders.any(
                |order| matches!(order, Order::Interruption(it) if view.finishing.needs_interruption(it, cx)),
            )
    }

    /// The order for a checkpoint, if the service would follow it now, and if it is known what the checkpoint
    /// has to cover.
    pub(crate) fn checkpoint_order(&self, view: &View, cx: &Context) -> Option<Order> {
        let last = cx.system.programs.last_checkpoint();
        let follows = view.finishing.is_marked();
        let mut orders = self.orders.iter().map(|pending| &pending.order);
        orders
            .find(|order| matches!(order, Order::Checkpoint(order) if follows && last == Some(order.last)))
            .cloned()
    }
}

/// A replica keeps at most one of each kind.
#[derive(Clone, Debug)]
pub(crate) struct PendingOrder {
    pub(crate) order: Order,
    /// The key that signed the order. The administrator may replace it.
    signer: PublicKey,
    /// Number of periods that have ended since the first order with this number arrived.
    periods: u32,
}
