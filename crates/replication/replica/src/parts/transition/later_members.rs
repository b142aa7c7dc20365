//! How a replica that has missed the end of its configuration finds the members of a later one, and fetches
//! their state.

use std::collections::BTreeSet;

use smr_consensus::Protocol;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_wire::{ReplicaId, Slot};

use super::Transition;
use crate::checkpoints::transfer::Transfer;
use crate::parts::confirming::Confirming;
use crate::parts::context::Context;
use crate::parts::handover::Handover;
use crate::parts::health::Health;
use crate::parts::ordering::Ordering;
use crate::parts::slots::Slots;

/// Number of periods without progress after which a replica at the end of its configuration turns to the
/// members of the next one, or back.
pub(crate) const PERIODS_AT_AN_END: u32 = 10;

/// Number of periods in which the guessed members have to show a later state. Peers show it once in a period.
const PERIODS_TO_ANSWER: u32 = 3;

impl Transition {
    /// Accepts certificates of the members in `order`, to fetch their state.
    pub(crate) fn follow(&mut self, order: Box<Reconfiguration>) {
        (self.later, self.before_later) = (Some(order), None);
    }

    /// Whether it is time to ask the other members. Each interrupted transfer doubles the length of a turn.
    /// So a transfer of any size finally fits into one, and a faulty source cannot prevent the next turn.
    fn has_turn_ended(&self) -> bool {
        self.stood.is_multiple_of(PERIODS_AT_AN_END.saturating_mul(2u32.saturating_pow(self.interruptions)))
    }

    /// Whether the guessed members still have time to show a later state.
    /// Each turn, also a longer one, begins at a multiple of [`PERIODS_AT_AN_END`].
    fn awaits_answer(&self) -> bool {
        self.stood >= PERIODS_AT_AN_END && self.stood % PERIODS_AT_AN_END < PERIODS_TO_ANSWER
    }

    /// Keeps the newest order, or the administrator's. A faulty peer may repeat an old one without pause.
    fn report(&mut self, order: Box<Reconfiguration>) {
        let is_old = self.reported.as_ref().is_some_and(|known| known.configuration > order.configuration);
        if !is_old && !self.is_from_administrator {
            self.reported = Some(order);
        }
    }

    /// Handles the order with which the members of a later configuration began, according to a peer.
    pub(crate) fn on_reconfigured(
        &mut self,
        order: Box<Reconfiguration>,
        handover: &Handover,
        cx: &mut Context,
    ) {
        // A faulty peer may repeat an older order than the one that this replica follows.
        let followed = self.later.as_ref().filter(|_| !self.is_guess);
        let newest = followed.map_or(cx.local.group.configuration, |order| order.configuration);
        let Transition { later, before_later, .. } = self;
        let precedes = later.as_ref().is_some_and(|later| later.before == order.next.voters())
            && before_later.as_ref().is_none_or(|known| known.configuration < order.configuration);
        let is_new = order.configuration >= newest;
        if !(is_new || precedes)
            || !order.names(cx.local.me, &cx.secrets.identity.public())
            || !order.verify(cx.service, &self.administrator(cx))
        {
            return;
        }
        if is_new {
            self.report(order);
        } else {
            self.before_later = Some(order);
            self.regroup(handover, cx);
        }
    }

    /// Notes that the application stands still until another slot is admitted.
    pub(crate) fn note_starving(&mut self, cx: &Context) {
        self.starved = Some(cx.system.slot);
    }

    /// Whether this replica cannot proceed in its configuration. Either it has executed all decided slots, or
    /// the rest waits for further commands, or for the decision on one. These will not come. Other commands
    /// that only take long do not count.
    fn is_at_a_loss(
        &self,
        slots: &Slots,
        ordering: &Ordering,
        confirming: &Confirming,
        cx: &Context,
    ) -> bool {
        let decided = ordering.engine().status().decided;
        let starves = self.starved == Some(cx.system.slot);
        let waits = starves || confirming.awaits_others();
        decided <= slots.executed() || (waits && decided == cx.system.slot)
    }

    /// Number of replicas that this one may ask for a state, and how many of them include a correct one.
    pub(crate) fn askable(&self, cx: &Context) -> (usize, usize) {
        match &self.later {
            Some(order) => (order.next.members.len(), usize::from(order.next.faults) + 1),
            None => (cx.local.group.size(), cx.local.group.one_correct()),
        }
    }

    /// Whether the log that this replica executed ends with the reported order.
    fn is_confirmed_by_log(&self, cx: &Context) -> bool {
        let begun = cx.system.resharing.begun(cx.system.configurations.current());
        cx.is_at_the_end() && begun.is_some() && begun == self.reported.as_deref()
    }

    /// Whether `order` is newer than the one that this replica follows, and names it.
    pub(crate) fn supersedes(&self, order: &Reconfiguration, cx: &Context) -> bool {
        self.later.as_ref().is_some_and(|known| {
            order.configuration > known.configuration
                && order.names(cx.local.me, &cx.secrets.identity.public())
        })
    }

    pub(crate) fn note_certain(&mut self) {
        self.is_guess = false;
    }

    /// The administrator orders a change in a configuration that this replica has not reached.
    pub(crate) fn on_later_order(
        &mut self,
        order: Box<Reconfiguration>,
        handover: &Handover,
        cx: &mut Context,
    ) {
        (self.reported, self.is_from_administrator) = (None, false);
        self.on_reconfigured(order, handover, cx);
        self.is_from_administrator = self.reported.is_some();
    }

    pub(crate) fn note_moved(&mut self, certificate: &CheckpointCertificate) {
        self.moved = self.moved.max(Some(certificate.checkpoint.slot));
    }

    /// Begins a period. Returns whether this replica has executed nothing in the last one, and cannot.
    pub(crate) fn stands_still(
        &mut self,
        slots: &Slots,
        ordering: &Ordering,
        confirming: &Confirming,
        cx: &Context,
    ) -> bool {
        self.shown.clear();
        let before = std::mem::replace(&mut self.executed_before, slots.executed());
        self.moved = self.moved.filter(|slot| *slot > cx.system.slot);
        before == slots.executed() && self.is_at_a_loss(slots, ordering, confirming, cx)
    }

    pub(crate) fn moved(&self) -> Option<Slot> {
        self.moved
    }

    /// Counts the period. Returns whether this replica has to ask the members of its own configuration again.
    pub(crate) fn has_guessed_in_vain(&mut self, stands: bool, transfer: &Transfer, cx: &Context) -> bool {
        self.stood = if stands { self.stood + 1 } else { 0 };
        if !transfer.is_wanted() {
            self.interruptions = 0;
            // The replica has caught up in its configuration, or the guessed members have shown no state.
            if self.is_guess && !cx.is_at_the_end() && !self.awaits_answer() {
                return true;
            }
        }
        false
    }

    /// The peers that have spoken in a later configuration since the last call.
    pub(crate) fn take_ahead(&mut self) -> BTreeSet<ReplicaId> {
        std::mem::take(&mut self.ahead)
    }

    /// Decides whether to ask other members for the state. `ahead` peers speak in a later configuration.
    pub(crate) fn choose_members(
        &mut self,
        ahead: usize,
        transfer: &Transfer,
        health: &Health,
        handover: &Handover,
        cx: &mut Context,
    ) -> Option<Choice> {
        let is_sure = ahead >= cx.local.group.one_correct() || self.is_from_administrator;
        // A faulty peer may have sent the order early. Then the previous members still need this replica's
        // vote for their last state, or only they can help it. So without a correct witness, it turns to the
        // ones and the others by turns.
        let turn = self.has_turn_ended();
        let is_stranded = is_stranded(transfer, health);
        // Certificates of new members verify only while the replica follows their order.
        let may_lag = is_stranded || (ahead > 0 && !health.is_restoring());
        let may_guess = self.is_confirmed_by_log(cx) || (may_lag && !self.fetches());
        if turn && !is_sure && self.is_guess && (is_stranded || !transfer.is_wanted()) {
            return Some(Choice::Own);
        } else if (is_sure || (turn && may_guess))
            && let Some(order) = self.reported.take()
        {
            self.is_from_administrator = false;
            if self.later.as_ref() != Some(&order) {
                self.is_guess = !is_sure;
                return Some(Choice::Later(order));
            } else if is_sure && std::mem::take(&mut self.is_guess) {
                self.regroup(handover, cx);
            }
        }
        None
    }

    pub(crate) fn follow_none(&mut self) {
        (self.later, self.is_guess) = (None, false);
    }

    pub(crate) fn count_interruption(&mut self, transfer: &Transfer) {
        self.interruptions += u32::from(transfer.progress().is_some());
    }

    #[cfg(test)]
    pub(crate) fn note_ahead(&mut self, peers: &[ReplicaId]) {
        self.ahead.extend(peers);
    }

    #[cfg(test)]
    pub(crate) fn reported_order(&self) -> Option<Box<Reconfiguration>> {
        self.reported.clone()
    }
}

/// The members that a replica asks for the state.
pub(crate) enum Choice {
    /// Those of its own configuration.
    Own,
    Later(Box<Reconfiguration>),
}

/// Whether this replica waits for a state. If the members that leave have failed, fewer than f+1 of its
/// peers can be in the next configuration.
fn is_stranded(transfer: &Transfer, health: &Health) -> bool {
    transfer.is_wanted() && !health.is_restoring()
}
