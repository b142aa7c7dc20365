//! Ends, aborts or repairs the slots that [confirmation](crate::parts::confirming) holds back.

use std::collections::BTreeSet;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Barrier, Protocol, Record};
use smr_crypto::Digest;
use smr_exec::host::tentative::{SlotEnd, SlotMode};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::Replica;
use crate::interface::effect::{Effect, Observation, WhichHost};
use crate::interface::message::PeerMessage;
use crate::parts::confirming::starting::{enqueue, make_idle, member, mode_of, start};
use crate::parts::confirming::{Closed, Report};
use crate::parts::slots::{Admitted, SlotStage};
use crate::replies::MemberState;
use crate::state::confirmation::Work;

// Held slots; see `parts/confirming.rs`.
impl Replica {
    /// Handles the host's report of a slot.
    pub(super) fn on_executed(&mut self, slot: Slot, report: Report, end: Option<SlotEnd>) {
        // The slot may belong to a state that is replaced.
        let stage = view!(self).stage(slot);
        if !matches!(stage, SlotStage::Executing | SlotStage::Held) {
            return;
        }
        self.pace.executed(slot, (&report).into(), self.cx.clock);
        if stage == SlotStage::Held {
            self.confirming.hold_report(slot, report, end, &self.health, &self.slots, &mut self.cx);
        } else {
            self.end_slot(slot, report);
        }
    }

    /// Takes the commands out of the slots that were open. They are carried again.
    pub(super) fn on_aborted(&mut self) {
        self.confirming.abort_open(|slot| {
            self.slots.carry_running(slot);
            self.finishing.note_aborted(slot);
        });
        self.confirming.close_up_to(self.cx.system.slot, &mut self.cx);
        if self.cx.system.confirmation.ends_release() {
            self.cx.system.programs.cancel(self.cx.system.slot);
        }
        self.cx.report(Observation::Aborted(self.cx.system.slot));
    }

    /// Does all that the step has made possible.
    pub(super) fn continue_confirming(&mut self) {
        let is_idle = !self.confirming.has_pending() && self.cx.system.confirmation.is_idle();
        if is_idle || !self.health.has_own_state() {
            return;
        }
        self.confirming.give_ungiven(&mut self.cx);
        if self.confirming.is_newly_outvoted(&self.slots, &self.replaying, &mut self.cx) {
            self.replies.send_away(&mut self.cx);
        }
        self.end_decided();
        if self.health.has_own_state() {
            self.confirming.stop_holding_final_slots(&self.health, &self.slots, &self.releases, &mut self.cx);
            self.confirming.weigh_results(
                &self.health,
                &self.slots,
                &self.ordering,
                &self.answered,
                &mut self.cx,
            );
            self.confirming.drive(&self.slots, &self.ordering, &mut self.cx);
        }
    }

    /// Ends a period. Repeats what may have been lost, and what the proposer should have done.
    pub(super) fn tick_confirming(&mut self) {
        if !self.health.has_own_state() {
            return;
        }
        self.confirming.tick_slot_results(&self.health, &self.slots, &self.answered, &mut self.cx);
        self.tick_outvoted();
        let is_urged =
            self.cx.system.confirmation.deadline().is_some_and(|deadline| deadline <= self.cx.clock);
        let first = self.cx.system.confirmation.first_open();
        // Otherwise a system command would wait behind the open slots, and cost the primary its view.
        self.confirming.hurry_if_lingering(first, &mut self.cx);
        if is_urged || (first.is_none() && self.slots.may_start(&self.cx)) {
            self.slots.ask_for_slot(&mut self.cx);
        }
        if is_urged || self.needs_room() {
            self.confirming.make_room(&mut self.cx);
        }
    }

    /// Ends the slots whose fate is known, and takes the checkpoint that has waited for them.
    fn end_decided(&mut self) {
        while let Some(closed) = self.confirming.take_closed() {
            let Closed::Ends(slot, report) = closed else { return self.go_back() };
            self.end_slot(slot, report);
            if self.slots.draining() == Some(slot) {
                self.releases.take_snapshot(slot, &self.health, &mut self.cx);
            }
        }
    }

    /// Returns to the state after the last ended slot. The old host may never finish, and the culprit may
    /// have changed the globals of its process.
    fn go_back(&mut self) {
        let chunks = self.confirming.base_chunks();
        let Some(chunks) = chunks else {
            // Results that the administrator has accepted may change once more.
            self.replaying.retract(Slot(0)..=self.confirming.accepted(), &mut self.cx);
            return self.execute_again();
        };
        let slot = self.slots.draining().expect("a checkpoint follows an abort");
        self.confirming.note_returned(slot);
        self.cx.effects.push(Effect::Restore { slot, chunks, host: WhichHost::New });
        for aborted in self.confirming.drop_pending() {
            self.end_slot(aborted, Report::default());
        }
        self.releases.take_snapshot(slot, &self.health, &mut self.cx);
    }
}

// The end of a replay; see `parts/confirming/foresight.rs`.
impl Replica {
    /// Gives each open slot the fate that it has at `scout`. If the log ends before the verdict, a slot
    /// counts only if the service has `answered` from it, or from one that was open with it.
    pub(super) fn close_as(&mut self, scout: &Replica, answered: &BTreeSet<Slot>) {
        let last_answered = scout.cx.system.confirmation.open_slots().rfind(|slot| answered.contains(slot));
        while let Some(slot) = self.cx.system.confirmation.first_open() {
            if !self.confirming.adopt_fate(slot, &scout.confirming, last_answered) {
                self.cx.system.confirmation.abort();
                return self.on_aborted();
            }
            self.cx.system.confirmation.close_first();
        }
    }
}

// A replica that is outvoted; see `parts/confirming/outvoted.rs`.
impl Replica {
    /// Asks for a checkpoint above the difference, and helps to certify it.
    fn tick_outvoted(&mut self) {
        let Some(first) = self.confirming.wait_for_repair(&self.cx) else { return };
        // Peers answer it with their stable checkpoint.
        self.cx.broadcast(PeerMessage::HistoryQuery { first, digests: Vec::new() });
        // Otherwise the last checkpoint has the confirmed slot already.
        if self.cx.system.confirmation.confirmed() != Digest::default() {
            self.slots.ask_for_repair(&mut self.cx);
        }
        // The slot of a restart certificate follows the decided ones.
        let ordering = self.engine().status();
        let restarts =
            ordering.sealed.is_some_and(|seal| seal.order.is_some() && seal.slot == ordering.decided);
        let decided = ordering.decided.plus(restarts.into());
        if let Some(checkpoint) =
            self.checkpoints.believed(first..=decided, self.orders.trusted_source(&self.cx), &self.cx.local)
            && let Some(vote) = self.checkpoints.sign(checkpoint, &self.cx.local)
        {
            self.cx.persist(Record::Reached(checkpoint.slot));
            self.storage.note_checkpoint_vote(checkpoint.slot);
            self.cx.broadcast(vote);
        }
    }

    /// Lets a peer that may be outvoted vote in the slots that an adoption needs.
    pub(super) fn show_admitted(&mut self, to: ReplicaId) {
        if self.cx.confirms() && self.health.has_own_state() && self.orders.trusted_source(&self.cx).is_some()
        {
            let (known, slot) = (&self.cx.system.configurations, self.cx.system.slot);
            self.cx.send(
                to,
                PeerMessage::Admitted { configuration: known.number(), slot, barrier: known.barrier() },
            );
        }
    }

    /// Moves the limit of the ordering to a slot that a correct peer has admitted. This replica admits none
    /// behind a checkpoint, so it cannot find the barrier itself.
    pub(super) fn on_peer_admitted(
        &mut self,
        from: ReplicaId,
        configuration: ConfigurationNumber,
        slot: Slot,
        barrier: Option<Barrier>,
    ) {
        // Once the others have a checkpoint, their log no longer limits the slots that would wait here.
        let is_useful = configuration == self.cx.local.group.configuration
            && self.orders.ordered_source().is_some()
            && self.health.repair(&self.checkpoints).is_none();
        if is_useful {
            self.confirming.count_admitted(from, slot, barrier, &self.ordering, &mut self.cx);
        }
    }

    /// Fetches a certified state that includes the slot in which this replica is outvoted.
    pub(super) fn repair_from(&mut self, certificate: &CheckpointCertificate) {
        if let Some((flaw, from)) = self.confirming.flaw_up_to(certificate.checkpoint.slot) {
            self.replace_state(flaw, from);
        }
    }

    /// Handles the operator's order to continue with the own results from `slot` on.
    pub(super) fn accept_own_results(&mut self, slot: Slot) {
        if !self.health.has_own_state() || !self.confirming.end_outvoted(slot) {
            return;
        }
        self.cx.report(Observation::ReplayAccepted(slot));
        self.replaying.retract(self.executed().next()..=self.replaying.witness().last(), &mut self.cx);
        if self.confirming.accept_decided(slot, &self.ordering) {
            self.execute_again();
        }
    }
}

// The exchange of results; see `parts/confirming/results.rs`.
impl Replica {
    /// Whether the entry that ends the open slots may lie beyond the backlog.
    fn needs_room(&self) -> bool {
        self.confirming.awaits_slot(&self.ordering)
            || self.orders.has_urgent_order(&self.pace, &view!(self), &self.cx)
            || self.orders.hurries_to_checkpoint(&view!(self), &self.cx)
    }
}

// The replicated queue of tasks; see `parts/confirming/starting.rs`.
impl Replica {
    /// Replaces the work that the batch has asked for by the tasks at the head of the queue. No slot may stay
    /// open after one that `is_last`.
    pub(super) fn supervise(&mut self, slot: &mut Admitted, is_last: bool) {
        let now = self.cx.system.time;
        let is_urged = self.cx.system.confirmation.deadline().is_some_and(|deadline| deadline <= now);
        let confirmation = &mut self.cx.system.confirmation;
        if (is_last && confirmation.abort_at_end(now)) || (is_urged && confirmation.abort()) {
            self.on_aborted();
        }
        let own = enqueue(slot, &mut self.cx);
        let may_start = !is_last
            && !self.cx.is_void(slot.work.slot)
            && !self.cx.system.configurations.reserves(slot.work.slot)
            && self.cx.system.confirmation.may_start(self.cx.confirms());
        let carried_max = 1 + self.cx.config.consensus.batch_entries_max as usize;
        let (started, refused) = if may_start {
            self.cx.system.confirmation.start(now, own.len(), carried_max)
        } else {
            Default::default()
        };

        // Repeats follow the commands that they repeat.
        let others = std::mem::take(&mut slot.members);
        slot.members.extend(refused.into_iter().map(|(key, why)| member(key, MemberState::Stopped(why))));
        started.works().for_each(|work| start(work, slot, &self.cx));
        let carried = self
            .cx
            .system
            .confirmation
            .carried()
            .rev()
            .filter_map(Work::key)
            .take_while(|key| own.contains(key));
        slot.members.extend(carried.map(|key| member(key, MemberState::Carried)).chain(others));

        slot.work.timers |= !started.changes.is_empty();
        slot.work.rules.timers.changes.clone_from(&started.changes);
        slot.work.rules.stops.extend(started.stops.iter().map(|stop| stop.place.clone()));
        slot.stops.clone_from(&started.stops);
        slot.work.rules.supervision.paused = self.cx.system.confirmation.quarantines.paused(now).collect();
        slot.work.rules.supervision.state_bytes_max =
            self.cx.system.size.bytes_max(&self.cx.config).unwrap_or(0);
        slot.work.rules.supervision.mode = mode_of(&started, &self.cx);
        if self.cx.system.confirmation.carried().any(|work| !matches!(work, Work::Reversal(_))) {
            self.note_tasks(slot.work.slot.next());
        } else if !started.is_empty() && slot.work.rules.reverses.is_none() {
            self.note_tasks(slot.work.slot);
        }
        match slot.work.rules.supervision.mode {
            SlotMode::Tentative => self.cx.system.confirmation.open(slot.work.slot, started),
            SlotMode::Idle => make_idle(&mut slot.work),
            _ => {}
        }
    }

    /// Notes that the current program has work in `slot`, so that no other one begins with an earlier state.
    pub(super) fn note_tasks(&mut self, slot: Slot) {
        self.cx.system.programs.note_command(slot);
        self.finishing.note_command(slot);
    }
}
