//! A contact asks its peers for the proofs that its clients accept; see [`crate::replies::demand`].
//!
//! If a block still lacks its proof, the contact tries ever more expensive ways, one period apart: it asks
//! for the signatures again, then for shares, and then it orders a repeated request again.

use smr_consensus::Protocol;
use smr_wire::frames::Accepts;
use smr_wire::{ReplicaId, Slot};

use super::Replies;
use crate::interface::message::PeerMessage;
use crate::parts::context::Context;
use crate::parts::view::View;
use crate::replies::demand::DEMAND_SLOTS;
use crate::replies::{Block, Statement};
use crate::state::sessions::Key;

/// Most slots by which a demand reaches beyond the executed ones, so that of a faulty peer ends with it.
const AHEAD_SLOTS_MAX: u64 = 16 * DEMAND_SLOTS;

/// Ends of periods at which clients have waited for a block, until the next way is tried.
const PERIODS_UNTIL_SHARES: u32 = 2;

const PERIODS_UNTIL_LOG: u32 = 3;

impl Replies {
    /// Asks for proofs on the blocks from `first` on, unless the peers know this demand.
    pub(super) fn demand_proofs(&mut self, accepts: Accepts, first: Slot, view: &View, cx: &mut Context) {
        if !cx.uses_reply_keys() || !self.demand.renew(accepts, first) {
            return;
        }
        if accepts == Accepts::ReplyKeys {
            cx.broadcast(PeerMessage::SignaturesWanted { first });
        } else {
            let until = first.plus(DEMAND_SLOTS);
            self.add_share_demand(until, view, cx);
            cx.broadcast(PeerMessage::SharesWanted { until });
        }
    }

    /// Renews the demand after the block of `slot`, which has this `need` here. Any later block may wake a
    /// command or have an event. That chance is worth signatures, but no shares.
    pub(super) fn renew_demand(&mut self, slot: Slot, need: Option<Accepts>, view: &View, cx: &mut Context) {
        if let Some(accepts) = need {
            self.demand_proofs(accepts, slot, view, cx);
        } else if !self.wants_shares(slot, view, cx)
            && (self.waiting.commands().next().is_some() || !self.subscribers.is_empty())
        {
            self.demand_proofs(Accepts::ReplyKeys, slot.next(), view, cx);
        }
    }

    pub(crate) fn on_signatures_wanted(
        &mut self,
        from: ReplicaId,
        first: Slot,
        view: &View,
        cx: &mut Context,
    ) {
        let executed = view.slots.executed();
        let added = self.demand.add_signatures(from, first.min(executed.plus(AHEAD_SLOTS_MAX)));
        let asked = (first <= executed && self.quota.may_answer(from)).then_some(first);
        for slot in asked.into_iter().chain(added.take_while(|slot| *slot <= executed)) {
            if let Some(message) = self.endorsement(Statement::Block(slot), view, cx) {
                cx.send(from, message);
            }
        }
    }

    /// Passes the demand on. If a faulty contact sent it to the primary alone, the primary would hold back
    /// each proposal for shares that no peer computes.
    pub(crate) fn on_shares_wanted(&mut self, until: Slot, view: &View, cx: &mut Context) {
        let until = until.min(view.slots.executed().plus(AHEAD_SLOTS_MAX));
        if self.add_share_demand(until, view, cx) && cx.uses_reply_keys() {
            cx.broadcast(PeerMessage::SharesWanted { until });
        }
    }

    fn add_share_demand(&mut self, until: Slot, view: &View, cx: &Context) -> bool {
        self.demand.add_shares(until, ..=view.ordering.engine().status().decided.plus(cx.window()))
    }

    /// Whether the replicas compute shares on the block of `slot` without a query.
    pub(super) fn wants_shares(&self, slot: Slot, view: &View, cx: &Context) -> bool {
        self.demand.wants_shares(slot) || view.keys.certificate_for(slot, cx).is_none()
    }

    /// The keys that all clients accept that wait here for the block of `slot`. `None` if none waits.
    pub(super) fn need(&self, slot: Slot) -> Option<Accepts> {
        let commands = self.blocks.answered_by(slot, &self.waiting);
        commands.filter_map(|key| self.waiting.accepts(&key)).chain(self.need_of_pushes(slot)).min()
    }

    /// Asks for the proof that clients wait for, of a block that the peers may have executed long ago.
    pub(super) fn ask_for_proof(&mut self, slot: Slot, view: &View, cx: &mut Context) {
        let Some(need) = self.need(slot) else { return };
        let is_overdue = self.periods_awaited(slot) >= PERIODS_UNTIL_SHARES;
        let need = if is_overdue || view.keys.certificate_for(slot, cx).is_none() {
            Accepts::ServiceKey
        } else {
            need
        };
        if !self.demand.note_query(slot, need) {
            return;
        }
        if need == Accepts::ServiceKey {
            self.ask_shares(slot, view, cx);
        } else if self.quota.may_ask() {
            cx.broadcast(PeerMessage::SignaturesWanted { first: slot });
        }
    }

    /// Whether the block of `slot` may never get a proof, because peers have erased its keys or dropped it.
    /// A repeat in the log puts the outcome that the session has stored into a new block.
    pub(super) fn is_past_proving(&self, slot: Slot, view: &View, cx: &Context) -> bool {
        let is_overdue = self.periods_awaited(slot) >= PERIODS_UNTIL_LOG;
        (slot <= cx.system.resharing.since || is_overdue) && !view.replaying.holds_back(slot)
    }

    /// Gives up a reply whose keys are erased and whose proof has not come. If the session has dropped the
    /// outcome, the old block would otherwise hide the refusal of each repeat.
    pub(super) fn give_up_unprovable(&mut self, key: &Key, view: &View, cx: &Context) {
        if let Some((slot, _)) = self.blocks.find(key)
            && slot <= cx.system.resharing.since
            && self.periods_awaited(slot) >= PERIODS_UNTIL_LOG
            && self.is_past_proving(slot, view, cx)
        {
            self.blocks.give_up(key, slot);
        }
    }

    /// Ends a period.
    pub(crate) fn tick_demand(&mut self, view: &View, cx: &mut Context) {
        self.demand.period_passed();
        for slot in self.awaited_slots() {
            self.blocks.note_awaited(slot);
            self.try_cosign(slot, view, cx);
            // The last subscriber that needed the service key may have left.
            self.push(slot, cx);
            self.ask_for_proof(slot, view, cx);
        }
    }

    fn periods_awaited(&self, slot: Slot) -> u32 {
        self.blocks.get(slot).map_or(0, Block::periods_awaited)
    }
}
