//! Checkpoints of this replica, from the application's state to the disk; see [`crate::checkpoint`].

use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{EngineEvent, Protocol, Record};
use smr_crypto::Signature;
use smr_state::Taken;
use smr_wire::{ReplicaId, Slot, Timestamp};

use super::Replica;
use crate::interface::effect::{Effect, Observation};
use crate::interface::message::PeerMessage;
use crate::interface::status::{Flaw, Halt};
use crate::parts::finishing::MARKERS;
use crate::parts::health::Restoring;
use crate::state::snapshot::Snapshot;
use crate::state::system::state_size::StateSize;

impl Replica {
    /// Asks the application for its state after `slot`. No later slot is admitted until it has answered.
    pub(super) fn begin_checkpoint(&mut self, slot: Slot) {
        self.slots.begin_draining(slot);
        self.cx.system.programs.note_checkpoint(slot);
        let was_switching = self.cx.system.staging.switches_after().is_some();
        self.cx.system.staging.note_checkpoint(slot, self.cx.system.steady_time());
        self.cx.system.web.logins.expire(self.cx.system.time);
        if was_switching {
            self.leave_cancelled_program();
        }
        self.finishing.note_cut(slot);
        self.adopting.note_checkpoint(slot, self.cx.system.adoption.source());
        // Otherwise the replica may still have to go back.
        if !self.confirming.has_pending() {
            self.releases.take_snapshot(slot, &self.health, &mut self.cx);
        }
    }

    /// Continues with the application's state after `slot`. All slots up to it are executed, and no later one
    /// is admitted.
    pub(super) fn on_checkpointed(&mut self, slot: Slot, state: Result<Taken, String>) {
        if self.slots.draining() != Some(slot) {
            return;
        }
        assert!(self.executed() == slot, "a state after {slot}, but executed is {}", self.executed());
        self.slots.end_draining();
        let application = match state {
            Ok(state) => state,
            Err(why) => return self.heal(Flaw::NoState(slot, why)),
        };
        self.cx.system.size = StateSize::new(&self.cx.system, application.state_bytes());
        self.cx.system.idempotency.seal(slot, self.cx.system.steady_time());
        self.cx.system.advance_purge(&self.cx.config);
        if !self.health.is_silent() {
            // A vote promises to serve all decisions up to the slot, so they must be on disk first. The
            // others may drop them after the vote.
            self.cx.persist(Record::Reached(slot));
            let (turn, system) = (self.health.state_turn(), Box::new(self.cx.system.clone()));
            self.cx.effects.push(Effect::Chunk { slot, turn, system, application });
        }
        self.admit_decided();
    }

    /// Votes for the snapshot after `slot`, unless a later checkpoint is stable already.
    pub(super) fn on_chunked(&mut self, slot: Slot, turn: u64, state: Result<Snapshot, String>) {
        if self.health.is_silent() || turn != self.health.state_turn() || slot <= self.checkpoints.stable() {
            return;
        }
        let image = match state {
            Ok(image) => image,
            Err(why) => return self.heal(Flaw::NoState(slot, why)),
        };
        self.checkpoints.keep(slot, image);
        self.vote_for(slot);
        if let Some(certificate) = self.checkpoints.certified(&self.cx.local.group) {
            self.settle_checkpoint(certificate);
        }
    }

    /// Votes for the stored snapshot after `slot`, unless it rests on a replay that differs.
    pub(super) fn vote_for(&mut self, slot: Slot) {
        if !self.adopting.votes_for_own(slot, &self.cx) || self.replaying.defers_vote(slot) {
            return;
        }
        if let Some(vote) = self.checkpoints.vote(slot, &self.cx.local) {
            self.storage.note_checkpoint_vote(slot);
            self.cx.broadcast(vote);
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
        if self.is_healing() || self.health.executes_again() {
            self.cx.inbox.push_back(EngineEvent::Stable(certificate));
            return;
        }
        // The checkpoint lies ahead. This replica will reach it by execution or transfer. Until then, only
        // the ordering notes it.
        let Some(own) = self.checkpoints.own_digest(checkpoint.slot) else {
            self.cx.inbox.push_back(EngineEvent::Stable(certificate));
            return;
        };
        if own != checkpoint.digest {
            // After a conversion, the certificate may be of a later state in the stored format.
            if self.adopting.has_source(checkpoint.slot) || self.is_converted() {
                return self.replace_state(Flaw::Diverged(checkpoint.slot), checkpoint.slot);
            }
            let (slot, certified) = (checkpoint.slot, checkpoint.digest);
            self.cx.report(Observation::Diverged { slot, certified, own });
            self.heal(Flaw::Diverged(slot));
            return;
        }
        self.replies.forgive_voters(&certificate);
        self.slots.forget_admitted(checkpoint.slot);
        self.checkpoints.stabilise(certificate);
        self.storage.set_initial(Vec::new());
        self.cx.report(Observation::Stable(checkpoint.slot));
        self.keep_newest();
    }

    /// Whether this replica stands still until its snapshots are on disk, or soon will.
    pub fn awaits_snapshot(&self) -> bool {
        let is_fetched = self.handover.copied(&self.keys).is_some()
            || matches!(self.health.restoring(), Some(Restoring::Keeping { .. }));
        let ends = self.cx.system.configurations.barrier().is_some() || self.cx.is_at_the_end();
        is_fetched || ends || self.releases.replaces_process(&self.cx)
    }

    /// Writes the last stable snapshot to disk, unless another one is being written.
    pub(super) fn keep_newest(&mut self) {
        let last = self.storage.kept();
        if !self.storage.is_keeping()
            && let Some((certificate, image)) = self.checkpoints.newest(last)
        {
            // With this snapshot, the replica would end after a restart. The others may need its vote again.
            if self.leaves_with(&certificate) {
                return self.on_stable(certificate);
            }
            self.storage.begin_keeping(certificate.clone());
            self.cx.effects.push(Effect::Keep { certificate, image });
        }
    }

    /// Continues after the snapshot of `slot` was written to disk.
    pub(super) fn on_kept(&mut self, slot: Slot) {
        self.storage.note_kept(slot);
        if let Some((certificate, image)) = self.health.take_fetched(slot) {
            self.restore_fetched(certificate, image);
        }
        self.on_copy_kept(slot);
        let under_way = self.storage.end_keeping(slot);
        if let Some(certificate) = under_way {
            self.on_stable(certificate);
            // Keep the records between the two snapshots, in case the newer one turns out to be damaged.
            let before = self.storage.kept_before();
            let standing =
                self.engine().standing().into_iter().map(|record| self.cx.written(record)).collect();
            self.cx.effects.push(Effect::Prune { slot: before, standing });
            self.keep_newest();
            self.advance_keys();
        }
    }

    /// Handles a snapshot that could not be written, since part of it changed in memory. A fetched snapshot
    /// is repaired by fetching that part again. Otherwise the replica's own state is in the same memory, and
    /// wrong as well.
    pub(super) fn on_not_kept(&mut self, slot: Slot, why: String) {
        self.storage.end_keeping(slot);
        match self.health.take_fetched(slot) {
            Some((_, image)) => {
                self.fetch_again(slot, &image, why);
            }
            None => {
                if self.handover.copied(&self.keys).is_some() {
                    return self.on_copy_not_kept();
                }
                self.heal(Flaw::NoState(slot, why));
            }
        }
    }
}

// Checkpoints on demand; see `parts/finishing/checkpoint_on_demand.rs`.
impl Replica {
    /// A checkpoint after this slot or a later one covers every command that was acknowledged before the last
    /// order to take a checkpoint. `None` until that is known.
    pub fn marked(&self) -> Option<Slot> {
        self.finishing.marked()
    }

    /// The certified snapshot after `slot`, or the newest one if that is not stored.
    pub fn certified(&self, slot: Slot) -> Option<(CheckpointCertificate, Arc<Snapshot>)> {
        self.checkpoints.offer(Slot(0), Some(slot))
    }

    pub(super) fn on_checkpoint_asked(&mut self, clock: Timestamp) {
        // Later markers have higher numbers than all that this replica has offered so far. After a restart it
        // may not know these yet, and meet them only while it catches up. So the numbers follow the clock.
        self.finishing.want_marker(clock, &self.cx);
        self.open_slots(MARKERS);
    }
}

// Adoption; see `parts/adopting.rs`.
impl Replica {
    /// Ends a period.
    pub(super) fn tick_adopting(&mut self) {
        self.adopting.forget_stable_sources(&view!(self));
        if !self.health.is_silent() && !self.replaying.withholds_votes() {
            self.endorse_sources();
            if self.adopting.offers_own_state(&view!(self), &mut self.cx) {
                self.ordering.extend_log();
            }
        }
    }

    /// Endorses the votes for checkpoints that this replica has reached, and asks for their certificate.
    fn endorse_sources(&mut self) {
        let awaited = self.adopting.awaited_sources(&view!(self), &self.cx);
        let Some(&(first, _)) = awaited.first() else { return };
        for (slot, source) in awaited {
            if let Some(checkpoint) =
                self.checkpoints.vote_of(source, slot).filter(|_| source != self.cx.local.me)
            {
                let signature = self.cx.local.sign(&checkpoint.statement(&self.cx.local.group));
                self.storage.note_checkpoint_vote(slot);
                self.cx.send(source, PeerMessage::CheckpointVote { checkpoint, signature });
            }
        }
        self.cx.broadcast(PeerMessage::HistoryQuery { first, digests: Vec::new() });
    }
}

// A replica that resumes from a converted snapshot; see `crate::Found::checkpoint`. The certificate covers
// the stored bytes, so it proves the slot to the ordering, but the converted state to no peer.
//
// ```text
//   converted state: executed, never served --Repair--> a checkpoint follows --> n-f votes --> served
// ```
//
// The log decides on that checkpoint, not the conversion. So a stored log gives the same results after the
// converted state as after the stored one.
impl Replica {
    /// Whether the state of the stable checkpoint is not the one that its certificate covers.
    pub(super) fn is_converted(&self) -> bool {
        let stable = self.checkpoints.stable();
        self.checkpoints.image(stable).is_some() && self.checkpoints.certified_image(stable).is_none()
    }

    /// Ends a period. Asks for the first checkpoint after a conversion, also while the application rests.
    pub(super) fn tick_converted(&mut self) {
        let is_last = self.cx.system.size.slot() == self.checkpoints.stable();
        let may_ask = self.cx.offline.is_none() && self.health.has_own_state() && !self.cx.reserves_next();
        if is_last && may_ask && self.is_converted() {
            self.slots.ask_for_repair(&mut self.cx);
        }
    }
}

// A disk that was set back; see `parts/storage/rollback_detection.rs`.
impl Replica {
    /// Halts if `certificate` contains a vote that the store of this replica has lost. Returns whether it
    /// does.
    pub(super) fn has_forgotten(&mut self, certificate: &CheckpointCertificate) -> bool {
        let (slot, group) = (certificate.checkpoint.slot, &self.cx.local.group);
        // Earlier votes may be those of an earlier incarnation.
        let is_present = self.cx.local.votes && slot > self.transition.began_after();
        let may_have = slot > self.storage.last_known_vote() && is_present && group.is_bound_by_disk();
        let statement = certificate.checkpoint.statement(group);
        // The successor of a replaced replica has the same number.
        let is_own = |(author, signature): &(ReplicaId, Signature)| {
            *author == self.cx.local.me
                && group.signed_by(*author, &statement, signature, &self.cx.local.verifier)
        };
        let has_forgotten = may_have && certificate.votes.iter().any(is_own);
        if has_forgotten {
            self.halt(Halt::SetBack(slot));
        }
        has_forgotten
    }
}
