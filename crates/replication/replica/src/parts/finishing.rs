//! The planned end of a program. The replica takes no more commands, and opens slots until a checkpoint
//! covers all earlier ones.
//!
//! ```text
//!   Finish --> requests and timed commands are refused
//!     CheckpointOrder --> ordered once no command waits; a checkpoint follows its slot
//!     without one     --> fill markers open slots up to the next regular checkpoint
//!     Interruption    --> aborts the commands that do not end, and refuses all carried ones
//!   checkpoint stable --Keep--> Kept: finished after its slot
//! ```
//!
//! A replica executes the commands above its last checkpoint again when it starts. Another program could
//! answer them differently.
//!
//! A vote for a command counts like its decision, since other replicas may have decided and answered it. Each
//! decision has a quorum of votes. So if n-f replicas have finished after the same slot, no command lies
//! above it.

mod checkpoint_on_demand;

use smr_consensus::batch::EntryBody;
use smr_consensus::{Batch, Record};
use smr_wire::Slot;

use self::checkpoint_on_demand::CheckpointOnDemand;
use super::context::Context;
use super::health::Health;
use super::slots::Slots;
use super::storage::Storage;
use crate::orders::Order;
use crate::orders::interruption::Interruption;
use crate::state::confirmation::Interrupted;
use crate::state::programs::Begins;
use crate::state::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand};

/// Number of fill markers that a primary keeps in progress. Each takes a slot of its own.
pub(crate) const MARKERS: u64 = 4;

/// Number of periods of `repeat_ms` for which an order to finish is in force. The administrator repeats it
/// until the replica ends. If the administrator fails, the replica serves clients again.
const PERIODS: u64 = 20;

/// The positions of commands and checkpoints, which show whether the replica has finished.
#[derive(Clone, Debug, Default)]
pub(crate) struct Finishing {
    /// Periods that are left of the order to finish.
    periods_left: u64,
    /// The last slot with a command: this replica voted for it or learned it, or an earlier command ended in
    /// it.
    commands: Slot,
    /// The last slot after which a snapshot was begun.
    cut: Slot,
    /// Number of the last fill marker. It makes each marker different.
    marker: Slot,
    /// The last admitted slot that reverses migrations, or 0.
    reversal: Slot,
    on_demand: CheckpointOnDemand,
}

impl Finishing {
    /// Whether the order to finish is in force, so that the replica takes no commands.
    pub(crate) fn is_asked(&self) -> bool {
        self.periods_left > 0
    }

    /// Notes that `slot` has a command, or that an earlier command ended in it.
    pub(crate) fn note_command(&mut self, slot: Slot) {
        self.commands = self.commands.max(slot);
    }

    /// Notes that `slot` has no effect.
    pub(crate) fn note_aborted(&mut self, slot: Slot) {
        if self.reversal == slot {
            self.reversal = Slot(0);
        }
    }

    /// Notes that a snapshot after `slot` was begun.
    pub(crate) fn note_cut(&mut self, slot: Slot) {
        self.cut = self.cut.max(slot);
    }

    /// The last slot after which a snapshot was begun, also before the last start.
    pub(crate) fn last_cut(&self) -> Slot {
        self.cut
    }

    /// Notes the commands and checkpoints in a record, both when it is written and when it is read from disk.
    pub(crate) fn note_record(&mut self, record: &Record) {
        let (slot, batch) = match record {
            Record::Voted(vote) => (vote.ballot.slot, &vote.batch),
            Record::Held { slot, batch } | Record::Decided { slot, batch: Some(batch), .. } => (*slot, batch),
            Record::Reached(slot) => return self.note_cut(*slot),
            _ => return,
        };
        if slot > self.commands && (has_commands(batch) || changes_program_or_state(batch)) {
            self.commands = slot;
        }
    }

    /// Whether the administrator waits for a checkpoint after a later slot.
    pub(crate) fn needs_checkpoint(&self, cx: &Context) -> bool {
        let Finishing { commands, cut, .. } = *self;
        let is_wanted = (self.is_asked() && commands > cut) || self.on_demand.needs_slots(cut);
        // A checkpoint that is due counts for the administrator only if the marker precedes it.
        is_wanted && !(cx.system.confirmation.is_checkpoint_due() && self.on_demand.is_marked())
    }

    /// Whether open slots delay the checkpoint for which the administrator has signed this order.
    pub(crate) fn needs_interruption(&self, order: &Interruption, cx: &Context) -> bool {
        let is_wanted = match order.tasks {
            Interrupted::AreRefused => self.is_asked(),
            Interrupted::RunAgain => self.on_demand.is_marked() && self.on_demand.needs_slots(self.cut),
        };
        is_wanted && cx.system.confirmation.may_interrupt()
    }

    /// The slot of the last snapshot on disk, if it covers every command that this replica voted for, and if
    /// no later state is being installed.
    pub(crate) fn finished(&self, health: &Health, storage: &Storage, cx: &Context) -> Option<Slot> {
        let (kept, last) = (storage.kept(), self.commands.max(self.cut));
        let is_idle = cx.system.confirmation.is_idle() && cx.system.staging.staged.is_none();
        (!health.is_restoring() && last <= kept && is_idle).then_some(kept)
    }

    pub(crate) fn note_reversal(&mut self, slot: Slot) {
        self.reversal = slot;
    }

    pub(crate) fn reversal(&self) -> Slot {
        self.reversal
    }

    pub(crate) fn note_asked(&mut self) {
        self.periods_left = PERIODS;
    }

    pub(crate) fn count_down(&mut self) {
        self.periods_left = self.periods_left.saturating_sub(1);
        self.on_demand.period_passed();
    }

    pub(crate) fn offer_markers(&mut self, markers: u64, slots: &Slots, cx: &mut Context) {
        for _ in 0..markers {
            let end = self.marker.next().max(cx.system.slot);
            self.marker = end;
            slots.offer_system(&SystemCommand::Fill { end }, cx);
        }
    }
}

/// Whether the application may execute a command because of this batch.
pub(crate) fn has_commands(batch: &Batch) -> bool {
    batch.entries().iter().any(|entry| match entry.body() {
        EntryBody::Client(_) => true,
        EntryBody::System(entry) => match smr_wire::decode(&entry.payload, SYSTEM_COMMAND_BYTES_MAX).ok() {
            Some(command) => matches!(command, SystemCommand::TimerCredit { .. }),
            None => matches!(Order::read(&entry.payload), Some(Order::Timers(_) | Order::SetTime(_))),
        },
    })
}

/// Whether the batch names a program that executes already, stages one, or may reverse migrations. Another
/// program may be named only after a later checkpoint; see [`crate::programs`].
fn changes_program_or_state(batch: &Batch) -> bool {
    batch.entries().iter().any(|entry| match entry.body() {
        EntryBody::Client(_) => false,
        EntryBody::System(entry) => match Order::read(&entry.payload) {
            Some(Order::Release(release)) => release.begins == Begins::AtOnce,
            order => matches!(order, Some(Order::Reversal(_) | Order::Stage(_))),
        },
    })
}
