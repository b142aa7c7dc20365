//! State transfer of this replica, in both directions; see [`crate::transfer`].

use smr_consensus::EngineEvent;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_crypto::Digest;
use smr_state::Chunk;
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use super::stored_snapshots::Restoring;
use crate::interface::effect::{Effect, Observation, Timer};
use crate::interface::message::{ASKED_MAX, Offer, PeerMessage};
use crate::interface::status::Flaw;
use crate::parameters::FORMAT;
use crate::state::snapshot::Unreadable;
use crate::state::system::SystemState;

impl Replica {
    /// Offers `from` a certified state above a slot, and keeps it for a while.
    pub(super) fn on_state_query(&mut self, from: ReplicaId, above: Slot, begun: Option<Slot>) {
        if let Some((certificate, image)) = self.checkpoints.offer(above, begun) {
            self.checkpoints.pin(from, certificate.checkpoint.slot);
            let offer = Offer { certificate, count: image.count(), root: image.root() };
            self.send(from, PeerMessage::StateOffer(offer));
        }
    }

    pub(super) fn on_leaves_query(&mut self, from: ReplicaId, slot: Slot, block: u32) {
        let found = self.checkpoints.certified_image(slot).and_then(|image| image.leaves(block));
        self.checkpoints.pin(from, slot);
        if let Some((leaves, path)) = found {
            self.send(from, PeerMessage::Leaves { slot, leaves, path });
        }
    }

    pub(super) fn on_chunks_query(&mut self, from: ReplicaId, slot: Slot, places: &[u32]) {
        self.checkpoints.pin(from, slot);
        let Some(image) = self.checkpoints.certified_image(slot) else { return };
        let chunks = self.as_fits(places, |place| image.chunk(place).cloned(), |chunk| chunk.bytes().len());
        if !chunks.is_empty() {
            self.send(from, PeerMessage::Chunks { slot, chunks });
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
            self.send(from, PeerMessage::Lists { slot, lists });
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
        let mut room = self.config.answer_bytes as usize;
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
        if self.restoring.is_none() && self.transfer.want(base) {
            self.report(Observation::TransferBegan(self.system.slot));
            self.seek_state();
        }
    }

    pub(super) fn on_transfer_timer(&mut self) {
        self.transfer.period_passed(self.askable().1);
        self.ask_for_more();
        self.seek_state();
    }

    /// Asks peers for the wanted state, if there is one.
    pub(super) fn seek_state(&mut self) {
        let Some(base) = self.transfer.wanted() else { return };
        // A peer with a longer log may have sent all missing decisions meanwhile, so the transfer is over.
        // Some of them are not enough. Otherwise a peer that sends only a few could end every transfer that
        // others begin to serve.
        if self.repair().is_none() && self.system.slot >= base {
            self.transfer.finish();
            return;
        }
        let above = self.needs_above();
        let (size, enough) = self.askable();
        // A successor leaves out no number: until the barrier, only the leaver answers it.
        let (me, enough) =
            if self.copied().is_some() { (ReplicaId::at(size), size) } else { (self.local.me, enough) };
        for (peer, query) in self.transfer.seek(me, size, enough, above) {
            self.send(peer, query);
        }
        self.arm(Timer::Transfer, self.config.transfer_ms);
    }

    pub(super) fn on_state_offer(&mut self, from: ReplicaId, offer: Offer) {
        // The fetched state is already being installed.
        if self.restoring.is_some()
            || self.has_forgotten(&offer.certificate)
            || !self.may_take(&offer.certificate)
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
            self.arm(Timer::AtHand, 0);
        }
        let Some((certificate, image)) = self.transfer.complete() else {
            self.ask_for_more();
            return;
        };
        self.effects.push(Effect::Disarm(Timer::Transfer));
        // The replica has admitted later slots meanwhile. Going back would execute them twice.
        if certificate.checkpoint.slot <= self.needs_above() {
            self.transfer.finish();
        } else if let Some(format) = image.format().filter(|format| *format != FORMAT) {
            // A faulty peer may have kept it from before a conversion.
            self.report(Observation::TransferFailed(Unreadable::Format(format).to_string()));
            self.transfer.refuse(certificate.checkpoint);
            self.seek_state();
        } else if self.is_copy(&image) {
            self.keep_copy(certificate, image);
        } else {
            self.on_replacement();
            self.keep_fetched(certificate, image);
        }
    }

    fn ask_for_more(&mut self) {
        for (peer, query) in self.transfer.ask() {
            self.send(peer, query);
        }
    }

    pub(super) fn on_restored(&mut self, slot: Slot, result: Result<(), String>) {
        if self.on_rescheduled(slot, &result) {
            return;
        }
        if let Some(Restoring::Again { system, .. }) =
            self.restoring.take_if(|state| matches!(state, Restoring::Again { slot: at, .. } if *at == slot))
        {
            match result {
                Ok(()) => self.install_again(slot, *system),
                Err(why) => self.cannot_return(slot, why),
            }
            return;
        }
        let Some((certificate, system)) = self.restored(slot) else {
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
        if self.is_silent() || self.other_program().is_some() {
            return self.cannot_restore(why);
        }
        self.heal(Flaw::NoState(slot, why));
    }

    pub(super) fn install(&mut self, slot: Slot, certificate: CheckpointCertificate, system: SystemState) {
        self.system = system;
        self.executing.clear();
        self.confirming.install();
        self.comparing.begin_again();
        self.decided.retain(|(decided, _)| *decided > slot);
        self.draining = None;
        self.since_checkpoint = 0;
        self.executed = slot;
        self.drop_replay();
        self.healed(&certificate);
        self.unsettled.clear();
        self.blocks.reset(slot);
        self.send_away();
        self.checkpoints.stabilise(certificate.clone());
        self.take_key();
        self.report(Observation::TransferDone(slot));
        if !self.enter_configuration(&certificate) {
            self.speak(false);
            // A conversion changes agreed settings within a configuration.
            if !self.is_at_the_end() {
                self.agree_on(self.system.configurations.current().config(&self.genesis));
            }
            self.inbox.push_back(EngineEvent::Hurry(false));
            self.show_barrier();
            self.inbox.push_back(EngineEvent::Installed(certificate));
        }
        self.admit_decided();
    }
}
