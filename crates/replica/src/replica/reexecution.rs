//! Undoes commands where no later state is at hand than that of a checkpoint.

use smr_consensus::EngineEvent;
use smr_wire::Slot;

use super::Replica;
use super::stored_snapshots::Restoring;
use crate::interface::effect::{Effect, Observation, WhichHost};
use crate::state::system::SystemState;

impl Replica {
    /// Whether the state is about to be replaced by an earlier one.
    pub(super) fn executes_again(&self) -> bool {
        matches!(self.restoring, Some(Restoring::Again { .. }))
    }

    /// Executes the slots above a checkpoint again, in a new host. The old one has a command that must not
    /// count.
    pub(super) fn execute_again(&mut self) {
        if self.restoring.is_some() || self.lacks_state() {
            return;
        }
        self.turn += 1;
        self.draining = None;
        // A snapshot of confirmed slots stays. Its vote may still count, and a replay may give other bytes.
        if !self.confirms() {
            self.checkpoints.forget_images();
        }
        let slot =
            self.checkpoints.unstable().filter(|slot| self.confirms() && *slot <= self.executed).last();
        let slot = slot.unwrap_or(self.checkpoints.stable());
        let (slot, system, chunks) = match self.checkpoints.image(slot) {
            None => (Slot(0), SystemState::new(&self.genesis), self.initial.clone()),
            Some(image) => match image.read() {
                Ok((system, chunks)) => (slot, system, chunks),
                Err(why) => return self.cannot_restore(why.to_string()),
            },
        };
        self.note_restored(&system, &chunks);
        self.restoring = Some(Restoring::Again { slot, system: Box::new(system) });
        self.effects.push(Effect::Restore { slot, chunks, host: WhichHost::New });
    }

    /// Continues after the new host has restored the state after `slot`.
    pub(super) fn install_again(&mut self, slot: Slot, mut system: SystemState) {
        // The state with which a configuration begins does not contain the statement about itself.
        system.resharing.opening = self.system.resharing.opening;
        self.system = system;
        self.executing.clear();
        self.confirming.begin_again();
        self.since_checkpoint = 0;
        self.executed = slot;
        self.unsettled.clear();
        self.blocks.reset(slot);
        // The replies up to there may not have left yet.
        if slot > self.checkpoints.stable() {
            self.send_away();
        }
        self.comparing.begin_again();
        self.inbox.push_back(EngineEvent::Hurry(false));
        let again = self.admitted.split_off(self.admitted.partition_point(|(admitted, _)| *admitted <= slot));
        again.into_iter().rev().for_each(|admitted| self.decided.push_front(admitted));
        self.report(Observation::ExecutesAgain(slot));
        self.admit_decided();
    }
}
