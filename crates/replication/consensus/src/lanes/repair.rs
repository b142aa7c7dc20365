//! Repair of lost messages. Replicas send their positions, repeat votes that others seem to lack, and fetch
//! what they lack themselves. The network may drop, repeat and reorder messages.

use std::sync::Arc;

use smr_wire::Slot;

use super::beginning::ViewChange;
use super::{Endorsement, Lanes, Message};
use crate::batch::Batch;
use crate::state::VotingEngine as _;
use crate::sync::SyncMessage;
use crate::trusted_core::Item;

/// Most open slots whose votes are repeated in one status period, unless the group is larger.
const REPEAT_SLOTS_MAX: usize = 8;

type Proposals = Vec<(Slot, Batch)>;

impl Lanes {
    /// Repeats this replica's messages for a view that has not begun.
    pub(super) fn repeat_change(&mut self) {
        let me = self.state.local.me;
        if let Some(change) = self.changes.get(&me) {
            self.state.effects.broadcast(Message::ViewChange(Box::new(change.clone())));
        }
        if let Some((new_view, _)) = &self.new_view
            && self.state.local.group.primary_of(self.state.view) == me
        {
            self.state.effects.broadcast(Message::NewView(new_view.clone()));
        }
        if let Some((view, digest, signature)) = self.acknowledgements.get(&me).copied() {
            self.state.effects.broadcast(Message::Acknowledge { view, digest, signature });
        }
    }

    /// Repeats this replica's votes in the first open slots, after a period without decisions.
    pub(super) fn repeat_votes(&mut self) {
        let me = self.state.local.me;
        // These include at least one slot of each proposer.
        let open = self.state.ledger.window.iter().take(REPEAT_SLOTS_MAX.max(self.state.local.group.size()));
        let mut said: Vec<(Arc<Endorsement>, Proposals)> = Vec::new();
        for (slot, place) in open {
            let Some((view, _, endorsement)) = place.votes.of(me) else { continue };
            if !said.iter().any(|(other, _)| *other == endorsement) {
                said.push((endorsement.clone(), Vec::new()));
            }
            let proposal = place.proposal.as_ref().filter(|_| place.is_ours == Some(view));
            let (_, batches) = said.iter_mut().find(|(other, _)| *other == endorsement).expect("just added");
            batches.extend(proposal.filter(|(v, _)| *v == view).map(|(_, batch)| (slot, batch.clone())));
        }
        for (endorsement, batches) in said {
            self.state.effects.broadcast(Message::Endorse { endorsement, batches });
        }
    }

    /// Those of `items` above the decided prefix whose batches this replica lacks.
    pub(super) fn lacking(&self, items: impl Iterator<Item = Item>) -> Vec<Item> {
        let above = items.filter(|item| item.slot > self.decided());
        above.filter(|item| self.state.body(item.slot, &item.digest).is_none()).collect()
    }

    /// Requests missing batches: those that the view's beginning names and, as coordinator of the next view,
    /// those that replicas voted for.
    pub(super) fn fetch_bodies(&mut self) {
        let (view, group) = (self.state.view, &self.state.local.group);
        let mut lacking = match &self.new_view {
            _ if self.state.installed => self.lacking(self.beginning.items()),
            Some((_, beginning)) => self.lacking(beginning.items()),
            None if group.primary_of(view) == self.state.local.me => {
                let changes = self.changes.values().filter(|change| change.to == view);
                self.lacking(changes.flat_map(ViewChange::claims).map(|(_, item)| item))
            }
            None => Vec::new(),
        };
        lacking.sort_unstable();
        lacking.dedup();
        for Item { slot, digest } in lacking {
            if self.state.ledger.window.contains(slot) {
                self.state.effects.broadcast(SyncMessage::FetchBody { slot, digest });
            }
        }
    }

    /// Takes a requested batch. Keeps it only if a beginning, a view change or a quorum of votes names it.
    pub(super) fn take_body(&mut self, slot: Slot, batch: Batch) {
        let item = Item { slot, digest: batch.digest() };
        let begun = self.beginning.at(slot) == Some(item.digest);
        let begins = self.new_view.as_ref().is_some_and(|(_, b)| b.at(slot) == Some(item.digest));
        let claimed = self.changes.values().any(|change| change.claims().any(|(_, claim)| claim == item));
        let voted =
            self.state.ledger.window.get(slot).and_then(|place| place.votes.winner(&self.state.local.group));
        let wins = voted.is_some_and(|(_, digest)| digest == item.digest);
        if !(begun || begins || claimed || wins) {
            return;
        }
        let size = self.state.local.group.size();
        if let Some(place) = self.state.ledger.window.entry(slot) {
            if !place.fetched.contains(&batch) {
                let surplus = (place.fetched.len() + 1).saturating_sub(size);
                place.fetched.drain(..surplus);
                place.fetched.push(batch);
            }
            self.decide(slot);
            self.on_news();
        }
    }
}
