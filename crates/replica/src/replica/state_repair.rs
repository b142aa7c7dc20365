//! Repairs a wrong state. The replica stops answering clients, fetches the certified state, and executes the
//! later slots again.
//!
//! ```text
//!   another state is certified, or memory has failed --> Flawed: silent, admits no slots
//!   --> fetches a certified state, not older than the last known one; reuses its own valid chunks
//!   --> Healed: admits the later slots again
//! ```

use smr_consensus::EngineEvent;
use smr_consensus::checkpoint::CheckpointCertificate;
use smr_wire::Slot;

use super::Replica;
use crate::interface::effect::Observation;
use crate::interface::status::{Flaw, Halt};
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemCommand;

/// Most repairs at the same state. After that, the cause is not the state.
const HEALS_MAX: u32 = 3;

/// The flaw, and the slot from which a state repairs it.
#[derive(Clone, Debug)]
pub(super) struct Healing {
    pub(super) flaw: Flaw,
    /// A state after this slot or a later one repairs the flaw.
    from: Slot,
}

/// Counters of repairs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Healed {
    at: Slot,
    times: u32,
    pub(super) all: u64,
}

impl Healed {
    /// Counts a repair with the state after slot `at`.
    fn begin(&mut self, at: Slot) {
        self.times = if self.at == at { self.times + 1 } else { 1 };
        self.at = at;
    }

    /// Whether repairs with this state have failed too often.
    fn is_in_vain(&self, at: Slot) -> bool {
        self.at == at && self.times >= HEALS_MAX
    }
}

impl Replica {
    /// Whether the replica must not answer clients, nor vote for its state.
    pub(super) fn is_silent(&self) -> bool {
        self.halted.is_some() || self.healing.is_some()
    }

    pub(super) fn heal(&mut self, flaw: Flaw) {
        // A certified state is being installed already.
        if self.is_silent() || self.restoring.is_some() {
            return;
        }
        self.report(Observation::Flawed(flaw.clone()));
        // Results of a wrong state would contradict a correct replay.
        if !self.replaying.differs() {
            self.retract(Slot(0)..=self.executed);
        }
        // The disk may hold the right state. A restart finds out.
        if self.local.group.size() == 1 {
            self.halt(Halt::Alone(flaw));
            return;
        }
        let stable = self.checkpoints.stable();
        if self.healed.is_in_vain(stable) {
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

    /// Asks the log for a checkpoint, unless one is coming. The log limits how often a replica gets one.
    pub(super) fn ask_for_repair(&mut self) {
        let confirmation = &self.system.confirmation;
        let is_coming = self.draining.is_some() || confirmation.is_checkpoint_due();
        if !is_coming && confirmation.may_repair(self.local.me, self.clock.max(self.system.time)) {
            self.offer_system(&SystemCommand::Repair { last: self.system.size.slot() });
        }
    }

    fn give_up_state(&mut self, healing: Healing) {
        self.healing = Some(healing);
        // Ignore snapshots of the wrong state that workers have not finished.
        self.turn += 1;
        self.draining = None;
        self.send_away();
    }

    /// Fetches a state after `from` or a later slot, and keeps the own one meanwhile. An endorsed state may
    /// have a single holder, which can fail. The service then needs the state of this replica.
    pub(super) fn replace_state(&mut self, flaw: Flaw, from: Slot) {
        if self.halted.is_none() && self.restoring.is_none() && self.repair().is_none() {
            self.replacing = Some(Healing { flaw, from });
            self.transfer.begin_again(from);
            self.seek_state();
        }
    }

    /// Gives up the own state if the one that has arrived replaces it.
    pub(super) fn on_replacement(&mut self) {
        let Some(repair) = self.repair().filter(|_| self.healing.is_none()).cloned() else { return };
        if !self.adopting.has_source(repair.from) {
            self.report(Observation::Flawed(repair.flaw.clone()));
        }
        self.retract(Slot(0)..=self.executed);
        self.give_up_state(repair);
    }

    /// The repair that waits for a certified state.
    pub(super) fn repair(&self) -> Option<&Healing> {
        self.healing.as_ref().or(self.replacing.as_ref().filter(|it| it.from > self.checkpoints.stable()))
    }

    /// Repairs a fetched snapshot that changed in memory before it was on disk: only its damaged chunks are
    /// fetched again.
    pub(super) fn fetch_again(&mut self, slot: Slot, image: &Snapshot, why: String) {
        self.healed.begin(slot);
        if self.healed.is_in_vain(slot) {
            self.transfer.finish();
            self.halt(Halt::CannotHeal(Flaw::NoState(slot, why)));
            return;
        }
        self.transfer.has_at_hand(image.sections());
        self.seek_state();
    }

    /// Only states above this slot are useful.
    pub(super) fn needs_above(&self) -> Slot {
        let own = self.copied().unwrap_or(self.system.slot);
        self.repair().map_or(own, |healing| healing.from.minus(1))
    }

    /// Continues after a certified state was installed. If this replica's state was wrong, the later slots
    /// are executed again.
    pub(super) fn healed(&mut self, certificate: &CheckpointCertificate) {
        let slot = certificate.checkpoint.slot;
        let admitted = std::mem::take(&mut self.admitted);
        let Some(Healing { from, .. }) = self.healing.take() else { return };
        self.checkpoints.forget_own(self.local.me);
        self.shares.forget();
        self.accused.clear();
        self.healed.begin(slot);
        // The count points to a faulty machine, which an adoption does not.
        self.healed.all += u64::from(!self.adopting.has_source(from));
        let again = admitted.into_iter().filter(|(admitted, _)| *admitted > slot);
        again.rev().for_each(|admitted| self.decided.push_front(admitted));
        // The ordering may be ahead of this state. Then it only notes the checkpoint.
        self.inbox.push_back(EngineEvent::Stable(certificate.clone()));
        self.report(Observation::Healed(slot));
    }
}
