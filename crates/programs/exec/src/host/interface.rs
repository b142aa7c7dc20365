//! The operations of a host.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_scheduler::Scheduler;
use smr_state::Chunk;
use smr_wire::Slot;

use super::observation::Observation;
use super::processes::OwnProcess;
use super::reads::Reads;
use super::roots::Swappable;
use super::work::SlotWork;

/// A [`Host`](super::Host) without the type of its application, as a node or a simulation uses it.
///
/// It has six verbs: execute, checkpoint, restore, read, swap and observe. Its owner also polls the
/// scheduler, and looks after the process of an application in another language.
///
/// Operations take effect in the order of the calls, which must come from one thread at a time.
pub trait AnyHost: Send + Sync {
    /// Executes a slot, and reports [`HostEvent::Executed`](super::HostEvent::Executed). The caller must pass
    /// every slot, including empty ones.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn execute(&self, work: SlotWork) -> Result<(), HostError>;

    /// Takes a snapshot after `slot`, which must be the last slot passed, and reports
    /// [`HostEvent::Checkpointed`](super::HostEvent::Checkpointed). All earlier commands have ended then, and
    /// no later one has started. All replicas must take snapshots after the same slots. A snapshot resets the
    /// scheduler's rounds, so that a replica which restores it orders later locks equally.
    ///
    /// While a clone of the last reported snapshot exists, the next checkpoint and all operations behind it
    /// wait. So memory contains the pages of at most one snapshot besides the current state.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError>;

    /// Replaces the state by the one after `slot`, and reports
    /// [`HostEvent::Restored`](super::HostEvent::Restored). Earlier operations without a report are dropped.
    /// The host waits for running commands, but ignores their outcomes. The tables share the memory of the
    /// chunks. [Migrations](smr_state::State::migrate) that the state lacks run before the report.
    fn restore(&self, slot: Slot, chunks: Vec<Chunk>);

    /// Reads without a slot.
    fn read(&self) -> &dyn Reads;

    /// Its part in a release without a stop.
    fn swap(&self) -> &dyn Swappable;

    /// What it does at this moment.
    fn observe(&self) -> &dyn Observation;

    /// `None` if the application runs in this process.
    fn process(&self) -> Option<&dyn OwnProcess>;

    /// The scheduler of the commands. The owner of the host must poll it.
    fn scheduler(&self) -> &Scheduler;
}

/// When the chunks of a checkpoint are made. Both strategies produce the same chunks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub enum Strategy {
    /// Before later commands start.
    Quiescent,
    /// While later commands run. They wait only for the snapshot by reference, and their first write to a
    /// page copies it.
    #[default]
    Rolling,
}

/// The reason why a host refused an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum HostError {
    /// The slot is not the next one.
    #[error("slot {slot} was given, but {expected} comes next")]
    NotNext {
        /// The given slot.
        slot: Slot,
        /// The next slot.
        expected: Slot,
    },
    /// A checkpoint is possible only after the last slot passed.
    #[error("a checkpoint after slot {slot} was wanted, but {last} is the last one given")]
    NotLast {
        /// The given slot.
        slot: Slot,
        /// The last slot passed.
        last: Slot,
    },
    /// The last restore or the last snapshot failed, so there is no valid state.
    #[error("the application has no valid state; restore one first")]
    NoState,
    /// The execution queue is full.
    #[error("{queue_slots_max} operations are not finished yet; give this one again later")]
    QueueFull {
        /// The setting [`HostConfig::queue_slots_max`](super::HostConfig::queue_slots_max).
        queue_slots_max: u32,
    },
}
