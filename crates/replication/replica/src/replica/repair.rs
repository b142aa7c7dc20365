//! Finds that the state is wrong or behind, and installs another.

use std::collections::BTreeMap;
use std::sync::Arc;

use smr_consensus::EngineEvent;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::record::Results;
use smr_crypto::Digest;
use smr_genesis::parameters::FORMAT;
use smr_state::Chunk;
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::effect::{Effect, Observation, Timer, WhichHost};
use crate::interface::message::{ASKED_MAX, Offer, PeerMessage};
use crate::interface::status::{Flaw, Halt};
use crate::parts::health::{Healing, Restoring};
use crate::parts::replay::Compared;
use crate::state::snapshot::{Snapshot, Unreadable};
use crate::state::system::SystemState;
use crate::witness::{Accepted, Difference, DifferenceKind};

impl Replica {
    /// Stops signing and answering for ever, since the state of this replica cannot be trusted.
    pub(super) fn halt(&mut self, why: Halt) {
        self.health.note_halt(&why);
        self.cx.report(Observation::Halted(why));
        self.replies.send_away(&mut self.cx);
    }

    /// Writes a fetched snapshot to disk before the replica installs it.
    pub(super) fn keep_fetched(&mut self, certificate: CheckpointCertificate, image: Snapshot) {
        let image = Arc::new(image);
        self.replaying.drop_replay();
        self.cx.effects.push(Effect::Keep { certificate: certificate.clone(), image: image.clone() });
        self.health.begin_restoring(Restoring::Keeping { certificate, image });
    }

    pub(super) fn restore_fetched(&mut self, certificate: CheckpointCertificate, image: Arc<Snapshot>) {
        match image.read() {
            // n-f replicas certified this snapshot, so this replica must run another version of the program.
            Err(why) => self.cannot_restore(why.to_string()),
            Ok((system, application)) => {
                // This state need not follow from the results here, so they confirm nothing about it.
                self.replaying.retract(Slot(0)..=certificate.checkpoint.slot, &mut self.cx);
                self.checkpoints.take(&certificate, image);
                self.restore(certificate, Box::new(system), application);
            }
        }
    }

    pub(super) fn restore(
        &mut self,
        certificate: CheckpointCertificate,
        system: Box<SystemState>,
        chunks: Vec<Chunk>,
    ) {
        let slot = certificate.checkpoint.slot;
        self.note_restored(&system, &chunks);
        // Its standby gets the state.
        if self.releases.is_successor_in(&system) {
            self.health.begin_restoring(Restoring::Application { certificate, system });
            return self.on_restored(slot, Ok(()));
        }
        let usual = if self.confirming.has_pending() { WhichHost::New } else { WhichHost::Same };
        let host = self.releases.host_for(&system, usual);
        self.health.begin_restoring(Restoring::Application { certificate, system });
        self.cx.effects.push(Effect::Restore { slot, chunks, host });
    }

    /// Halts because the application cannot read a certified state. Only another version of the program can.
    pub(super) fn cannot_restore(&mut self, why: String) {
        self.transfer.finish();
        self.cx.report(Observation::TransferFailed(why.clone()));
        self.halt(Halt::RestoreFailed(why));
    }
}

// Repairs a wrong state. The replica stops answering clients, fetches the certified state, and executes the
// later slots again.
//
// ```text
//   another state is certified, or memory has failed --> Flawed: silent, admits no slots
//   --> fetches a certified state, not older than the last known one; reuses its own valid chunks
//   --> Healed: admits the later slots again
// ```
impl Replica {
    pub(super) fn heal(&mut self, flaw: Flaw) {
        // A certified state is being installed already.
        if self.health.is_silent() || self.health.is_restoring() {
            return;
        }
        self.cx.report(Observation::Flawed(flaw.clone()));
        // Results of a wrong state would contradict a correct replay.
        if !self.replaying.differs() {
            self.replaying.retract(Slot(0)..=self.executed(), &mut self.cx);
        }
        // The disk may hold the right state. A restart finds out.
        if self.cx.local.group.size() == 1 {
            self.halt(Halt::Alone(flaw));
            return;
        }
        let stable = self.checkpoints.stable();
        if self.health.heals_in_vain(stable) {
            self.halt(Halt::CannotHeal(flaw));
            return;
        }
        let from = match &flaw {
            Flaw::Diverged(slot) => *slot,
            // Before the first stable checkpoint there is no state to return to.
            Flaw::NoState(..) => stable.max(Slot(1)),
            Flaw::Stuck(slot) | Flaw::Replay(slot) => *slot,
        };
        self.give_up_state(Healing { flaw, from });
        self.transfer.begin_again(from);
        self.seek_state();
    }

    fn give_up_state(&mut self, healing: Healing) {
        self.health.begin_healing(healing);
        // Ignore snapshots of the wrong state that workers have not finished.
        self.health.begin_turn();
        self.slots.end_draining();
        self.replies.send_away(&mut self.cx);
    }

    /// Fetches a state after `from` or a later slot, and keeps the own one meanwhile. An endorsed state may
    /// have a single holder, which can fail. The service then needs the state of this replica.
    pub(super) fn replace_state(&mut self, flaw: Flaw, from: Slot) {
        if !self.health.is_halted()
            && !self.health.is_restoring()
            && self.health.repair(&self.checkpoints).is_none()
        {
            self.health.begin_replacing(Healing { flaw, from });
            self.transfer.begin_again(from);
            self.seek_state();
        }
    }

    /// Gives up the own state if the one that has arrived replaces it.
    fn on_replacement(&mut self) {
        let Some(repair) = self.health.repair(&self.checkpoints).filter(|_| !self.is_healing()).cloned()
        else {
            return;
        };
        if !self.adopting.has_source(repair.from) {
            self.cx.report(Observation::Flawed(repair.flaw.clone()));
        }
        self.replaying.retract(Slot(0)..=self.executed(), &mut self.cx);
        self.give_up_state(repair);
    }

    /// Repairs a fetched snapshot that changed in memory before it was on disk: only its damaged chunks are
    /// fetched again.
    pub(super) fn fetch_again(&mut self, slot: Slot, image: &Snapshot, why: String) {
        self.health.count_attempt(slot);
        if self.health.heals_in_vain(slot) {
            self.transfer.finish();
            self.halt(Halt::CannotHeal(Flaw::NoState(slot, why)));
            return;
        }
        self.transfer.has_at_hand(image.sections());
        self.seek_state();
    }

    /// Only states above this slot are useful.
    fn needs_above(&self) -> Slot {
        let own = self.handover.copied(&self.keys).unwrap_or(self.cx.system.slot);
        self.health.repair(&self.checkpoints).map_or(own, |healing| healing.from.minus(1))
    }

    /// Continues after a certified state was installed. If this replica's state was wrong, the later slots
    /// are executed again.
    fn healed(&mut self, certificate: &CheckpointCertificate) {
        let slot = certificate.checkpoint.slot;
        let admitted = self.slots.take_admitted();
        let Some(Healing { from, .. }) = self.health.end_healing() else { return };
        self.checkpoints.forget_own(self.cx.local.me);
        self.replies.forget_accusations();
        self.health.count_attempt(slot);
        // The count points to a faulty machine, which an adoption does not.
        if !self.adopting.has_source(from) {
            self.health.count_heal();
        }
        self.slots.decide_again(admitted, slot);
        // The ordering may be ahead of this state. Then it only notes the checkpoint.
        self.cx.inbox.push_back(EngineEvent::Stable(certificate.clone()));
        self.cx.report(Observation::Healed(slot));
    }
}

// State transfer of this replica, in both directions; see `crate::transfer`.
impl Replica {
    /// Offers `from` a certified state above a slot, and keeps it for a while.
    pub(super) fn on_state_query(&mut self, from: ReplicaId, above: Slot, begun: Option<Slot>) {
        if let Some((certificate, image)) = self.checkpoints.offer(above, begun) {
            self.checkpoints.pin(from, certificate.checkpoint.slot);
            let offer = Offer { certificate, count: image.count(), root: image.root() };
            self.cx.send(from, PeerMessage::StateOffer(offer));
        }
    }

    pub(super) fn on_leaves_query(&mut self, from: ReplicaId, slot: Slot, block: u32) {
        let found = self.checkpoints.certified_image(slot).and_then(|image| image.leaves(block));
        self.checkpoints.pin(from, slot);
        if let Some((leaves, path)) = found {
            self.cx.send(from, PeerMessage::Leaves { slot, leaves, path });
        }
    }

    pub(super) fn on_chunks_query(&mut self, from: ReplicaId, slot: Slot, places: &[u32]) {
        self.checkpoints.pin(from, slot);
        let Some(image) = self.checkpoints.certified_image(slot) else { return };
        let chunks = self.as_fits(places, |place| image.chunk(place), Chunk::size);
        if !chunks.is_empty() {
            self.cx.send(from, PeerMessage::Chunks { slot, chunks });
        }
    }

    pub(super) fn on_lists_query(&mut self, from: ReplicaId, slot: Slot, sections: &[u32]) {
        self.checkpoints.pin(from, slot);
        let Some(image) = self.checkpoints.certified_image(slot) else { return };
        let list = |section: u32| {
            let section = image.sections().get(section as usize)?;
            Some(section.chunks().iter().map(Chunk::digest).collect::<Vec<Digest>>())
        };
        let lists = self.as_fits(sections, list, |list| size_of::<Digest>() * list.len());
        if !lists.is_empty() {
            self.cx.send(from, PeerMessage::Lists { slot, lists });
        }
    }

    /// Answers a question for several items: the first ones that fit, at least one. It stops at the first
    /// item that does not exist.
    fn as_fits<T>(
        &self,
        asked: &[u32],
        find: impl Fn(u32) -> Option<T>,
        bytes: impl Fn(&T) -> usize,
    ) -> Vec<(u32, T)> {
        let mut room = self.cx.config.answer_bytes as usize;
        let mut found = Vec::new();
        for index in asked.iter().take(ASKED_MAX) {
            let Some(next) = find(*index) else { break };
            let left = room.checked_sub(bytes(&next));
            let Some(left) = left.or(found.is_empty().then_some(0)) else { break };
            room = left;
            found.push((*index, next));
        }
        found
    }

    /// Starts a transfer, since correct peers no longer store the decisions up to `base`.
    pub(super) fn want_state(&mut self, base: Slot) {
        if !self.health.is_restoring() && self.transfer.want(base) {
            self.cx.report(Observation::TransferBegan(self.cx.system.slot));
            self.seek_state();
        }
    }

    pub(super) fn on_transfer_timer(&mut self) {
        self.transfer.period_passed(self.transition.askable(&self.cx).1);
        self.ask_for_more();
        self.seek_state();
    }

    /// Asks peers for the wanted state, if there is one.
    pub(super) fn seek_state(&mut self) {
        let Some(base) = self.transfer.wanted() else { return };
        // A peer with a longer log may have sent all missing decisions meanwhile, so the transfer is over.
        // Some of them are not enough. Otherwise a peer that sends only a few could end every transfer that
        // others begin to serve.
        if self.health.repair(&self.checkpoints).is_none() && self.cx.system.slot >= base {
            self.transfer.finish();
            return;
        }
        let above = self.needs_above();
        let (size, enough) = self.transition.askable(&self.cx);
        // A successor leaves out no number: until the barrier, only the leaver answers it.
        let (me, enough) = if self.handover.copied(&self.keys).is_some() {
            (ReplicaId::at(size), size)
        } else {
            (self.cx.local.me, enough)
        };
        for (peer, query) in self.transfer.seek(me, size, enough, above) {
            self.cx.send(peer, query);
        }
        self.cx.arm(Timer::Transfer, self.cx.config.transfer_ms);
    }

    pub(super) fn on_state_offer(&mut self, from: ReplicaId, offer: Offer) {
        // The fetched state is already being installed.
        if self.health.is_restoring()
            || self.has_forgotten(&offer.certificate)
            || !self.replaying.may_take(&offer.certificate, &self.cx)
        {
            return;
        }
        if self.transfer.offered(from, self.needs_above(), offer) {
            // Chunks that have not changed since the newest local snapshot need not be fetched.
            if let Some(image) = self.checkpoints.last_image() {
                self.transfer.has_at_hand(image.sections());
            }
            self.seek_state();
        }
        self.ask_for_more();
    }

    /// Continues after an answer, or checks more of the local chunks. The rest of them waits for a timer, so
    /// that other events come first.
    pub(super) fn continue_fetching(&mut self) {
        self.transfer.look_at_hand();
        if self.transfer.has_to_look() {
            self.cx.arm(Timer::AtHand, 0);
        }
        let Some((certificate, image)) = self.transfer.complete() else {
            self.ask_for_more();
            return;
        };
        self.cx.effects.push(Effect::Disarm(Timer::Transfer));
        // The replica has admitted later slots meanwhile. Going back would execute them twice.
        if certificate.checkpoint.slot <= self.needs_above() {
            self.transfer.finish();
        } else if let Some(format) = image.format().filter(|format| *format != FORMAT) {
            // A faulty peer may have kept it from before a conversion.
            self.cx.report(Observation::TransferFailed(Unreadable::Format(format).to_string()));
            self.transfer.refuse(certificate.checkpoint);
            self.seek_state();
        } else if self.handover.is_copy(&image, &self.keys, &self.cx) {
            self.keep_copy(certificate, image);
        } else {
            self.on_replacement();
            self.keep_fetched(certificate, image);
        }
    }

    fn ask_for_more(&mut self) {
        for (peer, query) in self.transfer.ask() {
            self.cx.send(peer, query);
        }
    }

    pub(super) fn on_restored(&mut self, slot: Slot, result: Result<(), String>) {
        if self.on_rescheduled(slot, &result) {
            return;
        }
        if let Some(Restoring::Again { system, .. }) = self.health.take_again(slot) {
            match result {
                Ok(()) => self.install_again(slot, *system),
                Err(why) => self.cannot_return(slot, why),
            }
            return;
        }
        let Some((certificate, system)) = self.health.restored(slot) else {
            return match result {
                Ok(()) => {}
                Err(why) if self.confirming.has_returned(slot) => self.cannot_return(slot, why),
                // A resting application got its state again, to continue with it.
                Err(why) => self.cannot_restore(why),
            };
        };
        self.transfer.finish();
        if let Err(why) = result {
            self.cannot_read(&system, why);
            return;
        }
        self.install(slot, certificate, *system);
    }

    /// Handles an own earlier state that a new host refuses. It may have been damaged in memory.
    fn cannot_return(&mut self, slot: Slot, why: String) {
        if self.health.is_silent() || self.other_program().is_some() {
            return self.cannot_restore(why);
        }
        self.heal(Flaw::NoState(slot, why));
    }

    pub(super) fn install(&mut self, slot: Slot, certificate: CheckpointCertificate, system: SystemState) {
        self.cx.system = system;
        self.slots.continue_after(slot);
        self.confirming.install();
        self.comparing.begin_again();
        self.slots.forget_decided(slot);
        self.slots.end_draining();

        self.replaying.drop_replay();
        self.healed(&certificate);
        self.replies.reset_blocks(slot);
        self.replies.send_away(&mut self.cx);
        self.checkpoints.stabilise(certificate.clone());
        self.take_key();
        self.cx.report(Observation::TransferDone(slot));
        if !self.enter_configuration(&certificate) {
            self.speaker.speak(false, &view!(self), &mut self.cx);
            // A conversion changes agreed settings within a configuration.
            if !self.cx.is_at_the_end() {
                self.agree_on(self.cx.system.configurations.current().config(&self.cx.genesis));
            }
            self.cx.inbox.push_back(EngineEvent::Hurry(false));
            self.show_barrier();
            self.cx.inbox.push_back(EngineEvent::Installed(certificate));
        }
        self.admit_decided();
    }
}

// Undoes commands where no later state is at hand than that of a checkpoint.
impl Replica {
    /// Executes the slots above a checkpoint again, in a new host. The old one has a command that must not
    /// count.
    pub(super) fn execute_again(&mut self) {
        if self.health.is_restoring() || self.health.lacks_state() {
            return;
        }
        self.health.begin_turn();
        self.slots.end_draining();
        // A snapshot of confirmed slots stays. Its vote may still count, and a replay may give other bytes.
        if !self.cx.confirms() {
            self.checkpoints.forget_images();
        }
        let slot =
            self.checkpoints.unstable().filter(|slot| self.cx.confirms() && *slot <= self.executed()).last();
        let slot = slot.unwrap_or(self.checkpoints.stable());
        let (slot, system, chunks) = match self.checkpoints.image(slot) {
            None => (Slot(0), SystemState::new(&self.cx.genesis), self.storage.initial().to_vec()),
            Some(image) => match image.read() {
                Ok((system, chunks)) => (slot, system, chunks),
                Err(why) => return self.cannot_restore(why.to_string()),
            },
        };
        self.note_restored(&system, &chunks);
        self.health.begin_restoring(Restoring::Again { slot, system: Box::new(system) });
        self.cx.effects.push(Effect::Restore { slot, chunks, host: WhichHost::New });
    }

    /// Continues after the new host has restored the state after `slot`.
    fn install_again(&mut self, slot: Slot, mut system: SystemState) {
        // The state with which a configuration begins does not contain the statement about itself.
        system.resharing.opening = self.cx.system.resharing.opening;
        self.cx.system = system;
        self.slots.continue_after(slot);
        self.confirming.begin_again();

        self.replies.reset_blocks(slot);
        // The replies up to there may not have left yet.
        if slot > self.checkpoints.stable() {
            self.replies.send_away(&mut self.cx);
        }
        self.comparing.begin_again();
        self.cx.inbox.push_back(EngineEvent::Hurry(false));
        self.slots.admit_again_after(slot);
        self.cx.report(Observation::ExecutesAgain(slot));
        self.admit_decided();
    }
}

// Replay; see `parts/replay.rs`.
impl Replica {
    /// Whether the events for the ordering have to wait. Those that their senders repeat are dropped.
    pub(super) fn pauses_ordering(&mut self) -> bool {
        if let Some(until) = self.replaying.replay_end() {
            let rests = !self.health.is_restoring() && !self.slots.is_draining() && self.slots.is_at_rest();
            if self.executed() >= until || rests || self.confirming.awaits_others() {
                self.end_replay();
            }
        }
        // Without a vote, a replica only follows. After a loss of all trusted cores, the others need its
        // seal.
        let is_paused = self.replaying.is_under_way() || (self.replaying.differs() && self.cx.local.votes);
        if is_paused {
            self.cx.inbox.retain(|event| {
                !matches!(
                    event,
                    EngineEvent::Message(_)
                        | EngineEvent::Offer(_)
                        | EngineEvent::Settled(_)
                        | EngineEvent::Absent(..)
                )
            });
        }
        is_paused
    }

    fn end_replay(&mut self) {
        self.replaying.stop_replay();
        self.replies.report_settled(&view!(self), &mut self.cx);
        if let Some(certificate) = self.checkpoints.certified(&self.cx.local.group) {
            self.settle_checkpoint(certificate);
        }
    }

    /// Compares the hashes of a slot's `commands` with the stored ones, or stores them. It is called before
    /// the replies of the slot leave.
    pub(super) fn witness_slot(&mut self, slot: Slot, history: &Digest, commands: &[u64], words: &[String]) {
        match self.replaying.compare(
            slot,
            history,
            (commands, words),
            &self.health,
            &self.releases,
            &mut self.cx,
        ) {
            Some(Compared::Differs(difference, results)) => self.differ(difference, slot, results),
            Some(Compared::AgreesAgain) => self.resume_signing(),
            None => {}
        }
    }

    /// Falls silent from slot `first` on.
    fn differ(&mut self, difference: Difference, first: Slot, results: BTreeMap<Slot, Results>) {
        self.replaying.note_difference(difference, first, results, &mut self.cx);
        self.replies.send_away(&mut self.cx);
        if !self.health.is_restoring() {
            self.transfer.finish();
        }
    }

    /// Handles a slot that does not end. Returns whether the replay differs.
    fn stalls_replay(&mut self, slot: Slot) -> bool {
        let stored = self
            .slots
            .executing(&slot)
            .and_then(|executing| self.replaying.witness().commands(slot, &executing.history));
        if stored.is_some() && !self.replaying.differs() {
            let difference = Difference { slot, command: String::new(), kind: DifferenceKind::Endless };
            self.differ(difference, self.executed().next(), BTreeMap::new());
        }
        self.replaying.differs()
    }

    /// Ends a period. Asks the peers to confirm the digests that the replay contradicts.
    pub(super) fn tick_replay(&mut self) {
        if self.replaying.starves(&self.checkpoints) {
            self.on_replay_starved();
        }
        if let Some(first) = self.replaying.difference().map(|difference| difference.slot) {
            let digests = self.replaying.witness().digests(first);
            self.cx.broadcast(PeerMessage::HistoryQuery { first, digests });
        }
    }

    /// Falls silent. Only a further slot could end the replay, and this replica must not vote for one.
    fn on_replay_starved(&mut self) {
        // A sealed replica has no vote, and compares these slots when the certificate has ended them again.
        if self.awaits_restart_slot() {
            return self.end_replay();
        }
        let slots: Vec<Slot> = self.slots.executing_slots().collect();
        let differs = slots.into_iter().any(|slot| self.stalls_replay(slot));
        // Without a vote, the replica follows the log while it differs.
        if !differs || !self.cx.local.votes {
            self.end_replay();
        }
    }

    pub(super) fn on_history_query(&mut self, from: ReplicaId, first: Slot, digests: &[(Slot, u64)]) {
        let confirmed = self.replaying.witness().confirms(digests);
        self.cx.send(from, PeerMessage::History { first, confirmed });
        self.show_admitted(from);
        if let Some(certificate) = self.checkpoints.certificate_from(first) {
            self.cx.send(from, PeerMessage::Stable(certificate.clone()));
        }
    }

    /// Handles a certificate during a replay, or after one that differs. Returns false at other times.
    pub(super) fn weighs_certificate(&mut self, certificate: &CheckpointCertificate) -> bool {
        if let Some(slot) = self.replaying.difference().map(|difference| difference.slot)
            && self.replaying.may_take(certificate, &self.cx)
        {
            self.heal(Flaw::Replay(slot));
        }
        self.replaying.withholds_votes()
    }

    /// Handles the operator's order to give up the witnessed history from `slot` on.
    pub(super) fn on_replay_accepted(&mut self, slot: Slot, accepted: Accepted) {
        if accepted == Accepted::Replay {
            self.accept_own_results(slot);
        }
        if self.replaying.accept_difference(slot, accepted, &mut self.cx) {
            self.resume_signing();
        }
    }

    /// Signs the blocks and votes for the snapshots that the replay has held back.
    fn resume_signing(&mut self) {
        let Some(first) = self.replaying.end_difference() else { return };
        for slot in first.0..=self.executed().0 {
            self.replies.certify(Slot(slot), &view!(self), &mut self.cx);
        }
        for slot in self.replaying.take_unvoted() {
            if slot > self.checkpoints.stable() && !self.health.is_silent() {
                self.vote_for(slot);
            }
        }
        if let Some(certificate) = self.checkpoints.certified(&self.cx.local.group) {
            self.settle_checkpoint(certificate);
        }
    }
}
