//! The normal case: propose, vote, decide.

use std::sync::Arc;

use smr_wire::{ReplicaId, Slot, View};

use super::beginning::Ground;
use super::pace::Limits;
use super::schedule::Schedule;
use super::{Asked, Certificate, Endorsement, Lanes, Message, Proposer, SlotState};
use crate::batch::Batch;
use crate::protocol::EngineObservation;
use crate::quorum::{Ballot, Phase};
use crate::record::{Record, Vote};
use crate::refused::Refused;
use crate::state::{OpenSlot as _, VotingEngine as _};
use crate::trusted_core::{ITEMS_MAX, Item, Operation};

impl Lanes {
    /// Proposes and votes in all possible slots, with as few signatures of the core as possible. Returns
    /// whether it voted.
    pub(super) fn endorse_due(&mut self) -> bool {
        if !self.state.installed {
            return false;
        }
        // With this many outstanding requests to the core, further votes wait. The others may be far ahead
        // when it answers.
        if self.asked.len() as u64 >= self.state.config.window_slots {
            return false;
        }
        self.recover();
        self.propose();
        let due = self.due();
        for items in due.chunks(ITEMS_MAX) {
            self.endorse(items.to_vec());
        }
        !due.is_empty()
    }

    /// Accepts the batches that the view's beginning names, if they are known and their slots are in the
    /// window.
    fn recover(&mut self) {
        if self.beginning.bound() <= self.decided() {
            return;
        }
        let (view, limit) = (self.state.view, self.state.ledger.vote_limit());
        let named: Vec<Item> = self.beginning.items().filter(|item| item.slot <= limit).collect();
        for Item { slot, digest } in named {
            let known = self.state.ledger.window.get(slot).is_some_and(|place| place.stands(view));
            if !known
                && let Some(batch) = self.state.body(slot, &digest)
                && let Some(place) = self.state.ledger.window.entry(slot)
            {
                place.accept(view, batch, None);
            }
        }
    }

    /// Proposes in this replica's slots: waiting entries, or an empty batch if a later slot is proposed.
    fn propose(&mut self) {
        if self.must_resign() {
            return;
        }
        let mut slot = self.proposed.max(self.decided()).max(self.beginning.bound()).next();
        while self.state.ledger.may_propose(slot) {
            if self.leader(slot) == self.state.local.me {
                let Some(batch) = self.value(slot) else { return };
                let view = self.state.view;
                let place = self.state.ledger.window.entry(slot);
                let place = place.expect("below the vote limit, which lies in the window");
                place.accept(view, batch, None);
                place.is_ours = Some(view);
                self.proposed = slot;
            }
            slot = slot.next();
        }
    }

    fn value(&mut self, slot: Slot) -> Option<Batch> {
        let settled = self.state.ledger.settled().min(self.decided());
        while self.own.front().is_some_and(|oldest| *oldest <= settled) {
            self.own.pop_front();
        }
        if let Some(batch) = self.state.cut(slot, self.own.len() as u64) {
            self.own.push_back(slot);
            // The slots before a barrier bypass the pipeline. Two windows fill even the widest urgent one, so
            // older proposals need not be counted.
            if self.own.len() as u64 > 2 * self.state.config.window_slots {
                self.own.pop_front();
            }
            return Some(batch);
        }
        (self.seen > slot || self.state.fills(slot)).then(Batch::nil)
    }

    /// If the window is smaller than the group, this replica's next turn may lie beyond it. It then asks the
    /// proposer of the first open slot not to wait for entries.
    pub(super) fn nudge(&mut self) {
        let (head, me) = (self.decided().next(), self.state.local.me);
        let window = self.decided().plus(self.state.ledger.window_slots());
        let waits = self.state.installed && !self.state.pool.is_empty() && head > self.beginning.bound();
        if !waits || head <= self.nudged || self.decided().up_to(window).any(|slot| self.leader(slot) == me) {
            return;
        }
        self.nudged = head;
        if self.has_a_turn() {
            let leader = self.leader(head);
            self.state.effects.send(leader, Message::Nudge { slot: head });
        }
    }

    /// Another replica waits for a proposal in `slot`.
    pub(super) fn on_nudge(&mut self, slot: Slot) {
        let is_head = slot == self.decided().next();
        if is_head && self.state.installed && self.leader(slot) == self.state.local.me {
            self.seen = self.seen.max(slot.next());
        }
    }

    /// Batches for which this replica may vote now, and has not voted in this view.
    fn due(&self) -> Vec<Item> {
        let (view, limit) = (self.state.view, self.state.ledger.vote_limit());
        let open = self.state.ledger.window.iter().filter(|(slot, place)| {
            let voted = place.ours.as_ref().is_some_and(|(ours, _)| *ours >= view);
            *slot <= limit && place.stands(view) && !voted && self.registers.may_endorse(view, *slot)
        });
        let item = |(slot, place): (Slot, &SlotState)| {
            place.proposal.as_ref().map(|(_, batch)| Item { slot, digest: batch.digest() })
        };
        open.filter_map(item).collect()
    }

    fn endorse(&mut self, items: Vec<Item>) {
        let view = self.state.view;
        let endorsement = Endorsement { view, items: items.clone(), signature: None };
        let (own, is_kept) = (Arc::new(endorsement.clone()), self.state.local.group.is_bound_by_disk());
        let (mut batches, mut votes) = (Vec::new(), Vec::new());
        for Item { slot, digest } in items.iter().copied() {
            let place = self.state.ledger.window.entry(slot).expect("the caller found the slot open");
            let (_, batch) = place.proposal.clone().expect("the caller found a batch in the slot");
            place.ours = Some((view, place.proposer.clone()));
            let is_ours = place.is_ours == Some(view);
            if is_kept {
                let by_us = || is_ours.then(|| (self.state.local.me, own.clone()));
                let ground = Ground::of(place.proposer.clone().or_else(by_us));
                let ballot = Ballot { phase: Phase::Commit, view, slot, digest };
                votes.push(Vote { ballot, batch: batch.clone(), ground });
            }
            if is_ours {
                batches.push((slot, batch));
            }
        }
        if self.proposes_ahead() && !batches.is_empty() {
            self.send_ahead(batches.clone());
        }
        for vote in votes {
            self.state.effects.persist(Record::Voted(Box::new(vote)));
        }
        let asked = Asked::Endorse { endorsement, batches };
        self.ask(Operation::Endorse { view, items }, asked);
    }

    /// Sends votes that the core has signed.
    pub(super) fn on_endorsed(&mut self, endorsement: Endorsement, batches: Vec<(Slot, Batch)>) {
        let (me, endorsement) = (self.state.local.me, Arc::new(endorsement));
        for (slot, _) in &batches {
            if let Some(place) = self.state.ledger.window.entry(*slot) {
                let ground = Some((me, endorsement.clone()));
                if let Some((view, ours)) = &mut place.ours
                    && *view == endorsement.view
                {
                    ours.clone_from(&ground);
                }
                // If the core was slow, the slot may already have a batch of a later view and of another
                // proposer.
                if place.stands(endorsement.view) {
                    place.proposer = ground;
                }
                place.sent = Some(self.state.clock);
            }
        }
        // `endorse` has sent these batches in this same step, since `paxos` waits for no core.
        let batches = if self.proposes_ahead() { Vec::new() } else { batches };
        let message = Message::Endorse { endorsement: endorsement.clone(), batches };
        match self.only_reader(&endorsement) {
            Some(primary) => self.state.effects.send(primary, message),
            None => self.state.effects.broadcast(message),
        }
        self.count(me, &endorsement);
    }

    /// The primary, if no other replica needs these votes. The other backup has a quorum with the primary's
    /// vote and its own. A backup with a trusted core may have to wait for its own, so it gets all votes.
    fn only_reader(&self, endorsement: &Endorsement) -> Option<ReplicaId> {
        let (group, me) = (&self.state.local.group, self.state.local.me);
        let are_proposed = endorsement.items.iter().all(|item| item.slot > self.beginning.bound());
        let primary = group.primary_of(endorsement.view);
        (self.is_paxos() && group.quorum() == 2 && are_proposed && primary != me).then_some(primary)
    }

    /// Handles checked votes and proposals of `from`.
    pub(super) fn on_endorse(
        &mut self,
        from: ReplicaId,
        endorsement: &Arc<Endorsement>,
        batches: Vec<(Slot, Batch)>,
    ) {
        for (slot, batch) in batches {
            self.on_proposal(from, endorsement, slot, batch);
        }
        self.count(from, endorsement);
    }

    pub(super) fn on_proposal(
        &mut self,
        from: ReplicaId,
        endorsement: &Arc<Endorsement>,
        slot: Slot,
        batch: Batch,
    ) {
        let view = self.state.view;
        if !self.state.installed || endorsement.view != view || !self.state.ledger.window.contains(slot) {
            return;
        }
        if slot <= self.beginning.bound() || self.leader(slot) != from {
            self.state.effects.report(EngineObservation::Dropped { from, why: Refused::NoRight });
            return;
        }
        let skew_ms = batch.time().0.abs_diff(self.state.clock.0);
        if batch != Batch::nil() && skew_ms > self.state.config.skew_max_ms {
            self.state.effects.report(EngineObservation::Skewed { by: from, skew_ms });
            return;
        }
        let place = self.state.ledger.window.entry(slot).expect("checked above");
        if let Some((_, standing)) = place.proposal.as_ref().filter(|(v, _)| *v == view) {
            if *standing != batch {
                self.state.effects.report(EngineObservation::Equivocation { by: from, view, slot });
            }
            return;
        }
        self.state.pool.proposed(batch.entries());
        place.accept(view, batch, Some((from, endorsement.clone())));
        self.seen = self.seen.max(slot);
    }

    /// Counts votes, also those of other views, because a quorum decides in any view.
    fn count(&mut self, from: ReplicaId, endorsement: &Arc<Endorsement>) {
        for item in &endorsement.items {
            if let Some(place) = self.state.ledger.window.entry(item.slot) {
                place.votes.add(from, endorsement.view, item.digest, endorsement.clone());
                self.decide(item.slot);
            }
        }
    }

    /// Decides `slot`, if it has a quorum and this replica has the batch.
    pub(super) fn decide(&mut self, slot: Slot) {
        let (group, limits) = (self.state.local.group.clone(), self.slow_limits());
        let Some(place) = self.state.ledger.window.entry(slot).filter(|place| place.decision.is_none())
        else {
            return;
        };
        let Some((view, digest)) = place.votes.winner(&group) else { return };
        let Some(batch) = place.body(&digest) else { return };
        let votes = place.votes.quorum(view, &digest, &group).expect("a quorum, as was just seen");
        place.decision = Some((Certificate { view, item: Item { slot, digest }, votes }, batch));
        if let Some(sent) = place.sent.filter(|_| place.is_ours == Some(view)) {
            self.pace.voted(self.state.clock.since(sent), limits);
        }
    }

    /// Measures the wait for the proposal of the first open slot. It lasts as long as the slot has no
    /// proposal and a later one has. Votes and execution do not count, because the proposer does not cause
    /// them.
    pub(super) fn judge_head(&mut self) {
        let (head, view) = (self.decided().next(), self.state.view);
        if self.schedule == Schedule::Stable || !self.state.installed || head <= self.beginning.bound() {
            return;
        }
        let place = self.state.ledger.window.get(head);
        if place.is_some_and(|place| place.stands(view) || place.decision.is_some()) {
            let leader = self.leader(head);
            if leader != self.state.local.me {
                self.pace.came(head, leader, self.state.clock, self.slow_limits());
            }
        } else if self.seen.max(self.proposed) > head {
            self.pace.wait(head, self.state.clock);
        }
    }

    fn slow_limits(&self) -> Limits {
        let config = &self.state.config;
        Limits { floor_ms: config.slow_turn_ms, timeout_ms: config.patience_ms }
    }
}

impl SlotState {
    /// Replaces the batch by that of a later view.
    pub(super) fn accept(&mut self, view: View, batch: Batch, proposer: Option<Proposer>) {
        self.proposer = proposer;
        if let Some((earlier, standing)) = self.proposal.replace((view, batch))
            && self.ours.as_ref().is_some_and(|(ours, _)| *ours == earlier)
        {
            self.voted.keep(standing);
        }
    }
}
