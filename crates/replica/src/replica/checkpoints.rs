//! Checkpoints of this replica, from the application's state to the certificate; see [`crate::checkpoint`].

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{EngineEvent, Record};
use smr_state::Taken;
use smr_wire::{Slot, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, Observation};
use crate::interface::status::Flaw;
use crate::interface::vitals::{MistakeVitals, StagingVitals, Vitals};
use crate::state::snapshot::Snapshot;
use crate::state::state_size::StateSize;

impl Replica {
    /// The figures on checkpoints and the agreed time. The runtime adds those of disk and application.
    pub fn vitals(&self, clock: Timestamp) -> Vitals {
        let (pairing, inherited) = self.handover.report();
        Vitals {
            pairing,
            inherited,
            staging: Some(StagingVitals {
                order: self.system.staging.order,
                is_under_way: self.system.staging.staged.is_some(),
                cancelled: self.system.staging.cancelled.clone(),
                rows: 0,
            }),
            purges: self.purges(),
            primary_move: self.primary_choice.reason(),
            checkpoint_wait_ms: self.checkpoints.waited_periods() * self.config.repeat_ms,
            timer_order: (self.system.timers.order, self.system.timers.order_digest),
            is_changing_timers: self.is_changing_timers(),
            is_log_full: self.system.slot.since(self.checkpoints.stable())
                >= self.config.consensus.log_slots_max,
            mistakes: MistakeVitals::of(&self.system.confirmation, clock.max(self.system.time)),
            is_reversed: Some(self.system.programs.rests_since(self.finishing.reversal)),
            are_votes_split: self.checkpoints.are_votes_split(&self.local.group),
            adoption: (self.system.adoption.order, self.system.adoption.slot),
            state_bytes: self.system.size.bytes(),
            agreed_time: self.system.time,
            time_ahead_ms: self.system.time.since(clock),
            skew_max_ms: self.config.consensus.skew_max_ms,
            ..Vitals::default()
        }
    }

    /// Asks the application for its state after `slot`. No later slot is admitted until it has answered.
    pub(super) fn begin_checkpoint(&mut self, slot: Slot) {
        self.draining = Some(slot);
        self.since_checkpoint = 0;
        self.system.programs.note_checkpoint(slot);
        let was_switching = self.system.staging.switches_after().is_some();
        self.system.staging.note_checkpoint(slot, self.system.steady_time());
        self.system.web.logins.expire(self.system.time);
        if was_switching {
            self.leave_cancelled_program();
        }
        self.finishing.note_cut(slot);
        self.adopting.note_checkpoint(slot, self.system.adoption.source());
        // Otherwise the replica may still have to go back.
        if !self.confirming.has_pending() {
            self.take_snapshot(slot);
        }
    }

    pub(super) fn take_snapshot(&mut self, slot: Slot) {
        if self.swapping.is_due() || self.lacks_state() {
            return;
        }
        self.bring_up_to(slot);
        self.effects.push(Effect::Checkpoint { slot, strategy: self.config.checkpoints });
    }

    /// Continues with the application's state after `slot`. All slots up to it are executed, and no later one
    /// is admitted.
    pub(super) fn on_checkpointed(&mut self, slot: Slot, state: Result<Taken, String>) {
        if self.draining != Some(slot) {
            return;
        }
        assert!(self.executed == slot, "a state after {slot}, but executed is {}", self.executed);
        self.draining = None;
        let application = match state {
            Ok(state) => state,
            Err(why) => return self.heal(Flaw::NoState(slot, why)),
        };
        self.system.size = StateSize::new(&self.system, application.state_bytes());
        self.system.idempotency.seal(slot, self.system.steady_time());
        self.system.advance_purge(&self.config);
        if !self.is_silent() {
            // A vote promises to serve all decisions up to the slot, so they must be on disk first. The
            // others may drop them after the vote.
            self.persist(Record::Reached(slot));
            let (turn, system) = (self.turn, Box::new(self.system.clone()));
            self.effects.push(Effect::Chunk { slot, turn, system, application });
        }
        self.admit_decided();
    }

    /// Votes for the snapshot after `slot`, unless a later checkpoint is stable already.
    pub(super) fn on_chunked(&mut self, slot: Slot, turn: u64, state: Result<Snapshot, String>) {
        if self.is_silent() || turn != self.turn || slot <= self.checkpoints.stable() {
            return;
        }
        let image = match state {
            Ok(image) => image,
            Err(why) => return self.heal(Flaw::NoState(slot, why)),
        };
        self.checkpoints.keep(slot, image);
        self.vote_for(slot);
        if let Some(certificate) = self.checkpoints.certified(&self.local.group) {
            self.settle_checkpoint(certificate);
        }
    }

    /// Votes for the stored snapshot after `slot`, unless it rests on a replay that differs.
    pub(super) fn vote_for(&mut self, slot: Slot) {
        if !self.votes_for_own(slot) || self.replaying.defers_vote(slot) {
            return;
        }
        if let Some(vote) = self.checkpoints.vote(slot, &self.local) {
            self.note_checkpoint_vote(slot);
            self.broadcast(vote);
        }
    }

    pub(super) fn settle_checkpoint(&mut self, certificate: CheckpointCertificate) {
        let checkpoint = certificate.checkpoint;
        if checkpoint.slot <= self.checkpoints.stable() || self.has_forgotten(&certificate) {
            return;
        }
        if self.weighs_certificate(&certificate) {
            return;
        }
        self.repair_from(&certificate);
        if self.healing.is_some() || self.executes_again() {
            self.inbox.push_back(EngineEvent::Stable(certificate));
            return;
        }
        // The checkpoint lies ahead. This replica will reach it by execution or transfer. Until then, only
        // the ordering notes it.
        let Some(own) = self.checkpoints.own_digest(checkpoint.slot) else {
            self.inbox.push_back(EngineEvent::Stable(certificate));
            return;
        };
        if own != checkpoint.digest {
            // After a conversion, the certificate may be of a later state in the stored format.
            if self.adopting.has_source(checkpoint.slot) || self.is_converted() {
                return self.replace_state(Flaw::Diverged(checkpoint.slot), checkpoint.slot);
            }
            let (slot, certified) = (checkpoint.slot, checkpoint.digest);
            self.report(Observation::Diverged { slot, certified, own });
            self.heal(Flaw::Diverged(slot));
            return;
        }
        certificate.votes.iter().for_each(|(author, _)| self.shares.forgive(*author));
        self.admitted.retain(|(admitted, _)| *admitted > checkpoint.slot);
        self.checkpoints.stabilise(certificate);
        self.initial = Vec::new();
        self.report(Observation::Stable(checkpoint.slot));
        self.keep_newest();
    }
}
