//! The events with which a host answers its operations.

use std::sync::Arc;

use smr_state::{Damaged, RestoreError, Taken};
use smr_wire::Slot;

use super::outcome::{CommandOutcome, LateOutcome};
use super::tentative::SlotEnd;

/// The receiver of a host's events.
pub type EventSink = Arc<dyn Fn(HostEvent) + Send + Sync>;

/// An event that a host reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HostEvent {
    /// A slot was executed. Slots are reported in order.
    Executed(SlotResult),
    /// A snapshot after a slot. It contains the application's state, the waiting commands and the delayed
    /// ones.
    Checkpointed {
        /// The last slot that the snapshot includes.
        slot: Slot,
        /// The snapshot, whose chunks may still have to be made on another thread.
        state: Taken,
    },
    /// The host cannot take a snapshot. It executes nothing until a restore succeeds.
    CheckpointFailed {
        /// The last slot before the checkpoint.
        slot: Slot,
        /// The reason for the failure.
        why: CheckpointFailure,
    },
    /// A restore has ended. After a failure, the host executes nothing until another restore succeeds.
    Restored {
        /// The last slot that the state includes.
        slot: Slot,
        /// The reason for a failure.
        result: Result<(), RestoreError>,
    },
}

/// All that the execution of a slot yields.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SlotResult {
    /// The executed slot.
    pub slot: Slot,
    /// The outcomes of the commands, in their order. `None` for a command that waits on a condition.
    pub outcomes: Vec<Option<CommandOutcome>>,
    /// The outcomes of commands from earlier slots that waited and ended here, by position. The
    /// [pushes](LateOutcome::PUSH) of the block follow them.
    pub late: Vec<LateOutcome>,
    /// A hash of the outcome and the writes of each command that ended here, and of all that were spawned
    /// here. Equal on all replicas, if the application is deterministic.
    pub results: Vec<u64>,
    /// In a [replay](super::SlotRules::is_replay), the first word of the command of each result. Otherwise
    /// empty.
    pub words: Vec<String>,
    /// The writes of a tentative slot, their digest, and the root of the state after it. That root keeps the
    /// pages that later slots replace. Other slots overlap, so no state belongs to one of them.
    pub end: Option<SlotEnd>,
}

/// The reason why a host cannot take a snapshot.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum CheckpointFailure {
    /// The application panicked.
    #[error("the application panicked instead of giving its state")]
    Panicked,
    /// A page in memory does not match its digest.
    #[error(transparent)]
    Damaged(#[from] Damaged),
}
