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

use smr_consensus::batch::EntryBody;
use smr_consensus::{Batch, Protocol, Record};
use smr_wire::Slot;

use super::Replica;
use crate::orders::Order;
use crate::orders::interruption::Interruption;
use crate::state::confirmation::Interrupted;
use crate::state::programs::Begins;
use crate::state::system::{SYSTEM_COMMAND_BYTES_MAX, SystemCommand};

/// Number of fill markers that a primary keeps in progress. Each takes a slot of its own.
pub(super) const MARKERS: u64 = 4;

/// Number of periods of `repeat_ms` for which an order to finish is in force. The administrator repeats it
/// until the replica ends. If the administrator fails, the replica serves clients again.
const PERIODS: u64 = 20;

/// The positions of commands and checkpoints, which show whether the replica has finished.
#[derive(Clone, Debug, Default)]
pub(super) struct Finishing {
    /// Periods that are left of the order to finish.
    periods_left: u64,
    /// The last slot with a command: this replica voted for it or learned it, or an earlier command ended in
    /// it.
    commands: Slot,
    /// The last slot after which a snapshot was begun.
    cut: Slot,
    /// Number of the last fill marker. It makes each marker different.
    pub(super) marker: Slot,
    /// The last admitted slot that reverses migrations, or 0.
    pub(super) reversal: Slot,
}

impl Finishing {
    /// Whether the order to finish is in force, so that the replica takes no commands.
    pub(super) fn is_asked(&self) -> bool {
        self.periods_left > 0
    }

    /// Notes that `slot` has a command, or that an earlier command ended in it.
    pub(super) fn note_command(&mut self, slot: Slot) {
        self.commands = self.commands.max(slot);
    }

    /// Notes that `slot` has no effect.
    pub(super) fn note_aborted(&mut self, slot: Slot) {
        if self.reversal == slot {
            self.reversal = Slot(0);
        }
    }

    /// Notes that a snapshot after `slot` was begun.
    pub(super) fn note_cut(&mut self, slot: Slot) {
        self.cut = self.cut.max(slot);
    }

    /// The last slot after which a snapshot was begun, also before the last start.
    pub(super) fn last_cut(&self) -> Slot {
        self.cut
    }

    /// Notes the commands and checkpoints in a record, both when it is written and when it is read from disk.
    pub(super) fn note_record(&mut self, record: &Record) {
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
}

/// Whether the application may execute a command because of this batch.
pub(super) fn has_commands(batch: &Batch) -> bool {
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

impl Replica {
    pub(super) fn on_finish(&mut self) {
        self.finishing.periods_left = PERIODS;
        self.open_slots(MARKERS);
    }

    /// Offers the order for a checkpoint or the next marker, after a slot was admitted.
    pub(super) fn continue_finishing(&mut self) {
        if self.is_primary() {
            self.open_slots(1);
        }
    }

    /// Ends a period. Markers may have been lost, and so may the administrator.
    pub(super) fn tick_finishing(&mut self) {
        self.finishing.periods_left = self.finishing.periods_left.saturating_sub(1);
        self.on_demand.period_passed();
        if self.needs_checkpoint()
            && let Some(order) = self.checkpoint_order()
        {
            self.offer_system(&order);
        } else {
            self.open_slots(1);
        }
    }

    /// Whether the administrator waits for a checkpoint after a later slot.
    fn needs_checkpoint(&self) -> bool {
        let Finishing { commands, cut, .. } = self.finishing;
        let is_wanted = (self.finishing.is_asked() && commands > cut) || self.on_demand.needs_slots(cut);
        // A checkpoint that is due counts for the administrator only if the marker precedes it.
        is_wanted && !(self.system.confirmation.is_checkpoint_due() && self.on_demand.is_marked())
    }

    /// Whether open slots delay the checkpoint for which the administrator has signed this order.
    pub(super) fn needs_interruption(&self, order: &Interruption) -> bool {
        let is_wanted = match order.tasks {
            Interrupted::AreRefused => self.finishing.is_asked(),
            Interrupted::RunAgain => {
                self.on_demand.is_marked() && self.on_demand.needs_slots(self.finishing.cut)
            }
        };
        is_wanted && self.system.confirmation.may_interrupt()
    }

    /// Whether the administrator waits for entries that may lie beyond the backlog: the last commands, a
    /// marker or an interruption.
    pub(super) fn hurries_to_checkpoint(&self) -> bool {
        let mut orders = self.orders.iter().map(|pending| &pending.order);
        (self.finishing.is_asked() && self.system.confirmation.may_interrupt())
            || !self.on_demand.is_marked()
            || orders.any(|order| matches!(order, Order::Interruption(it) if self.needs_interruption(it)))
    }

    /// The order for a checkpoint, if the service would follow it now, and if it is known what the checkpoint
    /// has to cover.
    fn checkpoint_order(&self) -> Option<Order> {
        let last = self.system.programs.last_checkpoint();
        let follows = self.on_demand.is_marked();
        let mut orders = self.orders.iter().map(|pending| &pending.order);
        orders
            .find(|order| matches!(order, Order::Checkpoint(order) if follows && last == Some(order.last)))
            .cloned()
    }

    /// Offers the order for a checkpoint, or some fill markers, if the administrator waits for a
    /// checkpoint after a later slot.
    pub(super) fn open_slots(&mut self, markers: u64) {
        if !self.needs_checkpoint() {
            return;
        }
        if let Some(order) = self.checkpoint_order() {
            // A command that is ordered later would need another checkpoint.
            let is_drained = self.engine.status().waiting == 0 && !self.system.confirmation.has_carried();
            if !self.finishing.is_asked() || is_drained {
                self.offer_system(&order);
            }
            return;
        }
        for _ in 0..markers {
            let end = self.finishing.marker.next().max(self.system.slot);
            self.finishing.marker = end;
            self.offer_system(&SystemCommand::Fill { end });
        }
    }

    /// The slot of the last snapshot on disk, if it covers every command that this replica voted for, and if
    /// no later state is being installed.
    pub fn finished(&self) -> Option<Slot> {
        let ((_, kept), last) = (self.keeping.kept, self.finishing.commands.max(self.finishing.cut));
        let is_idle = self.system.confirmation.is_idle() && self.system.staging.staged.is_none();
        (self.restoring.is_none() && last <= kept && is_idle).then_some(kept)
    }
}
