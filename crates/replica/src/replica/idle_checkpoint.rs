//! A service that falls idle takes one checkpoint, so that a restart executes little again.
//!
//! ```text
//!   commands above the last checkpoint, and no slot for IDLE_MS --> a replica offers a fill marker
//!   a slot without commands, IDLE_MS of agreed time after the one before --> a checkpoint follows it
//! ```
//!
//! The log alone decides. So a faulty replica gets no more checkpoints than pauses.

use smr_consensus::Batch;
use smr_wire::Slot;

use super::Replica;
use super::program_end::has_commands;
use crate::parameters::config::IDLE_MS;
use crate::state::system::SystemCommand;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Idling {
    /// The last admitted slot at the end of the last period.
    slot: Slot,
    /// Time since then without another slot.
    quiet_ms: u64,
}

impl Replica {
    /// Whether a checkpoint follows `batch`, the next one to be admitted, because the service was idle.
    pub(super) fn ends_pause(&self, batch: &Batch) -> bool {
        batch.time().since(self.system.time) >= IDLE_MS && self.would_replay() && !has_commands(batch)
    }

    /// Ends a period. Periods measure the pause, because the clock of this machine may be ahead of the agreed
    /// time, and an early marker would begin the pause again.
    pub(super) fn tick_idling(&mut self) {
        let slot = self.system.slot;
        let is_quiet = self.idling.slot == slot && self.executed == slot;
        let quiet_ms = if is_quiet { self.idling.quiet_ms + self.config.repeat_ms } else { 0 };
        self.idling = Idling { slot, quiet_ms };
        let may_offer = !self.is_silent() && !self.takes_no_commands() && !self.reserves_next();
        if quiet_ms > IDLE_MS && self.would_replay() && may_offer {
            self.offer_system(&SystemCommand::Fill { end: slot });
        }
    }

    /// Whether a restart would execute a command again. The state counts commands from the first release on.
    fn would_replay(&self) -> bool {
        let programs = &self.system.programs;
        self.genesis.durable && programs.last().is_some() && programs.rests_after().is_none()
    }
}
