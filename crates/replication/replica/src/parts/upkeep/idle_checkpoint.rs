//! A service that falls idle takes one checkpoint, so that a restart executes little again.
//!
//! ```text
//!   commands above the last checkpoint, and no slot for IDLE_MS --> a replica offers a fill marker
//!   a slot without commands, IDLE_MS of agreed time after the one before --> a checkpoint follows it
//! ```
//!
//! The log alone decides. So a faulty replica gets no more checkpoints than pauses.

use smr_consensus::Batch;
use smr_genesis::parameters::config::IDLE_MS;
use smr_wire::Slot;

use super::Upkeep;
use crate::parts::context::Context;
use crate::parts::finishing::has_commands;
use crate::parts::view::View;
use crate::state::system::SystemCommand;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Idling {
    /// The last admitted slot at the end of the last period.
    slot: Slot,
    /// Time since then without another slot.
    quiet_ms: u64,
}

impl Upkeep {
    /// Ends a period. Periods measure the pause, because the clock of this machine may be ahead of the agreed
    /// time, and an early marker would begin the pause again.
    pub(crate) fn tick_idling(&mut self, view: &View, cx: &mut Context) {
        let slot = cx.system.slot;
        let is_quiet = self.idling.slot == slot && view.slots.executed() == slot;
        let quiet_ms = if is_quiet { self.idling.quiet_ms + cx.config.repeat_ms } else { 0 };
        self.idling = Idling { slot, quiet_ms };
        let may_offer = !view.health.is_silent() && !view.takes_no_commands(cx) && !cx.reserves_next();
        if quiet_ms > IDLE_MS && would_replay(cx) && may_offer {
            view.slots.offer_system(&SystemCommand::Fill { end: slot }, cx);
        }
    }
}

/// Whether a checkpoint follows `batch`, the next one to be admitted, because the service was idle.
pub(crate) fn ends_pause(batch: &Batch, cx: &Context) -> bool {
    batch.time().since(cx.system.time) >= IDLE_MS && would_replay(cx) && !has_commands(batch)
}

/// Whether a restart would execute a command again. The state counts commands from the first release on.
fn would_replay(cx: &Context) -> bool {
    let programs = &cx.system.programs;
    cx.genesis.durable && programs.last().is_some() && programs.rests_after().is_none()
}
