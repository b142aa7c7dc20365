//! Whether the state of this replica can be trusted: it may be halted, under repair, or being installed.

use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_state::Chunk;
use smr_wire::Slot;

use crate::checkpoints::checkpoint::Checkpoints;
use crate::interface::status::{Flaw, Halt};
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemState;

/// Most repairs at the same state. After that, the cause is not the state.
const HEALS_MAX: u32 = 3;

#[derive(Clone, Debug, Default)]
pub(crate) struct Health {
    /// Reason why this replica no longer serves clients.
    halted: Option<Halt>,
    /// The flaw of this replica's state, until the certified one is installed.
    healing: Option<Healing>,
    healed: Healed,
    /// A flaw with which this replica continues until it has fetched the certified state.
    replacing: Option<Healing>,
    /// A state that is being installed.
    restoring: Option<Restoring>,
    /// Raised when the state proves to be wrong, so that snapshots of it that workers finish later are
    /// ignored.
    turn: u64,
}

impl Health {
    pub(crate) fn is_healing(&self) -> bool {
        self.healing.is_some()
    }

    pub(crate) fn halted(&self) -> Option<&Halt> {
        self.halted.as_ref()
    }

    /// How often a wrong state was replaced.
    pub(crate) fn heals(&self) -> u64 {
        self.healed.all
    }

    pub(crate) fn flaw(&self) -> Option<Flaw> {
        self.healing.as_ref().map(|healing| healing.flaw.clone())
    }

    pub(crate) fn has_own_state(&self) -> bool {
        self.restoring.is_none() && self.healing.is_none() && !self.lacks_state()
    }

    /// Whether the state is about to be replaced by an earlier one.
    pub(crate) fn executes_again(&self) -> bool {
        matches!(self.restoring, Some(Restoring::Again { .. }))
    }

    /// Whether a host with another scheduler was restoring the state after `slot`.
    pub(crate) fn end_rescheduling(&mut self, slot: Slot) -> bool {
        let is_new = |state: &mut Restoring| matches!(state, Restoring::Rescheduled(at) if *at == slot);
        self.restoring.take_if(is_new).is_some()
    }

    /// Whether the replica must not answer clients, nor vote for its state.
    pub(crate) fn is_silent(&self) -> bool {
        self.halted.is_some() || self.healing.is_some()
    }

    /// The repair that waits for a certified state.
    pub(crate) fn repair(&self, checkpoints: &Checkpoints) -> Option<&Healing> {
        self.healing.as_ref().or(self.replacing.as_ref().filter(|it| it.from > checkpoints.stable()))
    }

    pub(crate) fn is_halted(&self) -> bool {
        self.halted.is_some()
    }

    /// Whether a state is being installed.
    pub(crate) fn is_restoring(&self) -> bool {
        self.restoring.is_some()
    }

    /// A snapshot that was begun in an earlier turn is of a wrong state.
    pub(crate) fn state_turn(&self) -> u64 {
        self.turn
    }

    /// The first reason stays.
    pub(crate) fn note_halt(&mut self, why: &Halt) {
        self.halted.get_or_insert_with(|| why.clone());
    }

    pub(crate) fn forget_leaving(&mut self) {
        self.halted.take_if(|why| matches!(why, Halt::Left(_)));
    }

    pub(crate) fn begin_restoring(&mut self, restoring: Restoring) {
        self.restoring = Some(restoring);
    }

    pub(crate) fn restoring(&self) -> Option<&Restoring> {
        self.restoring.as_ref()
    }

    pub(crate) fn begin_healing(&mut self, healing: Healing) {
        self.healing = Some(healing);
    }

    /// Makes the snapshots void that workers finish later.
    pub(crate) fn begin_turn(&mut self) {
        self.turn += 1;
    }

    pub(crate) fn heals_in_vain(&self, at: Slot) -> bool {
        self.healed.is_in_vain(at)
    }

    pub(crate) fn count_attempt(&mut self, at: Slot) {
        self.healed.begin(at);
    }

    pub(crate) fn begin_replacing(&mut self, healing: Healing) {
        self.replacing = Some(healing);
    }

    pub(crate) fn end_healing(&mut self) -> Option<Healing> {
        self.healing.take()
    }

    pub(crate) fn count_heal(&mut self) {
        self.healed.all += 1;
    }

    /// The state that was found on disk, if it is not handed to the host yet.
    pub(crate) fn take_found(&mut self) -> Option<Restoring> {
        self.restoring.take_if(|state| matches!(state, Restoring::Found { .. }))
    }

    /// The fetched state after `slot`, if it was on its way to the disk.
    pub(crate) fn take_fetched(&mut self, slot: Slot) -> Option<(CheckpointCertificate, Arc<Snapshot>)> {
        match self.restoring.take() {
            Some(Restoring::Keeping { certificate, image }) if certificate.checkpoint.slot == slot => {
                Some((certificate, image))
            }
            other => {
                self.restoring = other;
                None
            }
        }
    }

    /// The state that the application was asked to restore, if it is that of `slot`.
    pub(crate) fn restored(&mut self, slot: Slot) -> Option<(CheckpointCertificate, Box<SystemState>)> {
        match self.restoring.take() {
            Some(Restoring::Application { certificate, system }) if certificate.checkpoint.slot == slot => {
                Some((certificate, system))
            }
            other => {
                self.restoring = other;
                None
            }
        }
    }

    /// Whether the application failed to restore the state on which the next slots build.
    pub(crate) fn lacks_state(&self) -> bool {
        matches!(self.halted, Some(Halt::RestoreFailed(_) | Halt::OtherProgram(_)))
    }

    /// Ends the return to the state after `slot`, if that is under way.
    pub(crate) fn take_again(&mut self, slot: Slot) -> Option<Restoring> {
        self.restoring.take_if(|state| matches!(state, Restoring::Again { slot: at, .. } if *at == slot))
    }
}

/// The flaw, and the slot from which a state repairs it.
#[derive(Clone, Debug)]
pub(crate) struct Healing {
    pub(crate) flaw: Flaw,
    /// A state after this slot or a later one repairs the flaw.
    pub(crate) from: Slot,
}

/// Counters of repairs.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Healed {
    at: Slot,
    times: u32,
    all: u64,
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

/// A state that is being installed.
#[derive(Clone, Debug)]
pub(crate) enum Restoring {
    /// Read from disk. The application restores its part when the replica starts.
    Found { certificate: CheckpointCertificate, system: Box<SystemState>, application: Vec<Chunk> },
    /// Fetched from peers, and being written to disk.
    Keeping { certificate: CheckpointCertificate, image: Arc<Snapshot> },
    /// Being restored by the application.
    Application { certificate: CheckpointCertificate, system: Box<SystemState> },
    /// Being restored by a new host, which then executes the later slots again.
    Again { slot: Slot, system: Box<SystemState> },
    /// The current state after this slot, being restored by a host with another scheduler.
    Rescheduled(Slot),
}
