//! A checkpoint on demand, for a backup that has to contain every acknowledged command.
//!
//! ```text
//!   TakeCheckpoint --> a fill marker of this replica, ordered in slot m: every command that was acknowledged
//!                      before lies below m
//!                  --> the administrator's order for a checkpoint is ordered, or further markers open slots,
//!                      until a snapshot after m or a later slot is begun
//! ```
//!
//! The service continues meanwhile.

use smr_consensus::batch::SystemEntry;
use smr_wire::{Slot, Timestamp};

use super::Finishing;
use crate::parts::context::Context;
use crate::state::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand};

/// Number of periods of `repeat_ms` for which an order to take a checkpoint is in force, 60 s by default.
/// Without a limit, a checkpoint that cannot be taken would fill the log with markers.
const PERIODS: u64 = 200;

/// More markers than a replica can offer in a millisecond.
const MARKERS_PER_MS: u64 = 1000;

/// The last order to take a checkpoint.
#[derive(Clone, Debug, Default)]
pub(super) struct CheckpointOnDemand {
    /// The number of the first marker that this replica offered for the order.
    first: Slot,
    /// The slot of that marker, or of a later one.
    marked: Option<Slot>,
    periods_left: u64,
}

impl CheckpointOnDemand {
    /// Whether further slots are needed, if the last snapshot was begun after the slot `cut`.
    pub(super) fn needs_slots(&self, cut: Slot) -> bool {
        self.periods_left > 0 && self.marked.is_none_or(|marked| cut < marked)
    }

    /// Whether no further marker is needed to know what the checkpoint has to cover.
    pub(super) fn is_marked(&self) -> bool {
        self.periods_left == 0 || self.marked.is_some()
    }

    pub(super) fn period_passed(&mut self) {
        self.periods_left = self.periods_left.saturating_sub(1);
    }
}

impl Finishing {
    /// A checkpoint after this slot or a later one covers every command that was acknowledged before the last
    /// order to take a checkpoint. `None` until that is known.
    pub(crate) fn marked(&self) -> Option<Slot> {
        self.on_demand.marked
    }

    /// Notes the marker of this replica in `slot`, if it was offered after the order.
    pub(crate) fn note_marker(
        &mut self,
        slot: Slot,
        SystemEntry { author, payload, .. }: &SystemEntry,
        cx: &Context,
    ) {
        if *author == cx.local.me
            && self.on_demand.periods_left > 0
            && self.on_demand.marked.is_none()
            && let Ok(SystemCommand::Fill { end }) = smr_wire::decode(payload, SYSTEM_COMMAND_BYTES_MAX)
            && end >= self.on_demand.first
        {
            self.on_demand.marked = Some(slot);
        }
    }

    /// Begins to wait for a marker of this replica in the log.
    pub(crate) fn want_marker(&mut self, clock: Timestamp, cx: &Context) {
        let by_clock = Slot(clock.0.saturating_mul(MARKERS_PER_MS));
        let last = self.marker.max(cx.system.slot).max(by_clock);
        self.marker = last;
        self.on_demand = CheckpointOnDemand { first: last.next(), marked: None, periods_left: PERIODS };
    }

    pub(crate) fn is_marked(&self) -> bool {
        self.on_demand.is_marked()
    }

    #[cfg(test)]
    pub(crate) fn marker_mut(&mut self) -> &mut Slot {
        &mut self.marker
    }

    #[cfg(test)]
    pub(crate) fn needs_slots_after(&self, cut: Slot) -> bool {
        self.on_demand.needs_slots(cut)
    }
}
