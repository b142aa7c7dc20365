//! The operations of a host, and the events with which it answers them.

use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_uds::Scheduler;
use smr_wire::{Slot, Timestamp};

use super::activity::Computing;
use super::meter::Meter;
use super::migrations::MigrationProgress;
use super::processes::Processes;
use super::report::Report;
use super::snapshot_reads::Readable;
use super::swap::Swappable;
use super::tentative::{ProcessReport, Root, SlotEnd};
use super::work::{CommandOutcome, HostCommand, LateOutcome, SlotWork};
use crate::application::{Place, RestoreError};
use crate::state::{Chunk, Damaged, State, Taken};
use crate::timers::TimerSummary;

/// A [`Host`](super::Host) without the type of its application, as a node or a simulation uses it.
///
/// Operations take effect in the order of the calls, which must come from one thread at a time.
pub trait AnyHost: Send + Sync {
    /// Executes a slot, and reports [`HostEvent::Executed`]. The caller must pass every slot, including empty
    /// ones.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn execute(&self, work: SlotWork) -> Result<(), HostError>;

    /// Takes a snapshot after `slot`, which must be the last slot passed, and reports
    /// [`HostEvent::Checkpointed`]. All earlier commands have ended then, and no later one has started. All
    /// replicas must take snapshots after the same slots. A snapshot resets the scheduler's rounds, so that
    /// a replica which restores it orders later locks equally.
    ///
    /// While a clone of the last reported snapshot exists, the next checkpoint and all operations behind it
    /// wait. So memory contains the pages of at most one snapshot besides the current state.
    ///
    /// # Errors
    /// [`HostError`]; nothing has changed then.
    fn checkpoint(&self, slot: Slot, strategy: Strategy) -> Result<(), HostError>;

    /// Replaces the state by the one after `slot`, and reports [`HostEvent::Restored`]. Earlier operations
    /// without a report are dropped. The host waits for running commands, but ignores their outcomes. The
    /// tables share the memory of the chunks. [Migrations](State::migrate) that the state lacks run before
    /// the report.
    fn restore(&self, slot: Slot, chunks: Vec<Chunk>);

    /// For tests: flips a bit in the application's memory ([`crate::state::State::flip_bit`]).
    fn flip_bit(&self, draw: u64) -> bool;

    /// The time of the earliest delayed command or end of a wait, as a hint for proposers. A delayed command
    /// starts only in a slot with [`SlotWork::timers`], and a wait ends there.
    fn due(&self) -> Option<Timestamp>;

    /// How many timers are scheduled, wait for room, or are parked. The cost does not grow with their number.
    fn timers(&self) -> TimerSummary;

    /// The commands that threads execute at this moment. They differ between replicas.
    fn computing(&self) -> Vec<Computing>;

    /// Takes the end of a tentative slot, once that was reported, and drops earlier ones. A restore drops
    /// all. The host keeps the last [`queue_slots_max`](super::HostConfig::queue_slots_max).
    fn take_end(&self, slot: Slot) -> Option<SlotEnd>;

    /// Its part in a release without a stop.
    fn swappable(&self) -> Option<&dyn Swappable>;

    /// `None` if all its reads need the log.
    fn readable(&self) -> Option<&dyn Readable>;

    /// `None` if the application runs in this process, or cannot have several.
    fn processes(&self) -> Option<&dyn Processes> {
        None
    }

    /// The root of a command that is running.
    fn root_of(&self, place: &Place) -> Option<Root>;

    /// `None` if the application runs in this process.
    fn process(&self) -> Option<ProcessReport> {
        None
    }

    /// Kills the application's own process at once. The host executes nothing more.
    fn kill_process(&self) {}

    /// Whether the application can answer `command` [at rest](crate::Application::read_at_rest).
    fn reads_at_rest(&self, command: &[u8]) -> bool {
        let _ = command;
        false
    }

    /// Answers such commands from the state after `slot`, on this thread. Gives no answer unless that is the
    /// present state and no command runs. Stops at the first command that fails, is a visitor's, or has too
    /// long a reply, and when the replies are as long as those of a slot may be.
    fn read_at_rest(&self, slot: Slot, commands: &[HostCommand]) -> Vec<Vec<u8>> {
        let _ = (slot, commands);
        Vec::new()
    }

    /// Bytes by which the state has grown since the last snapshot or restore. It depends on timing, so it is
    /// only a hint. `None` for an application without [`Application::state`](crate::Application::state).
    fn growth(&self) -> Option<i64>;

    /// Reports each command of a client to `meter` from now on.
    fn measure(&self, meter: Arc<dyn Meter>);

    /// The tables for whose locks commands wait at this moment, each with their number.
    fn contention(&self) -> Vec<(Arc<str>, usize)>;

    /// Whether the application is [atomic](crate::Application::atomic).
    fn is_atomic(&self) -> bool;

    /// The application's [containers](crate::Application::state).
    fn containers(&self) -> Option<&State>;

    /// How far migrations have come.
    fn migration_progress(&self) -> MigrationProgress;

    /// Checks for a rehearsal that the application can continue with the state in `chunks`. Call it once they
    /// are restored, before any slot. The report lists the timers that the application would refuse, and the
    /// stored fields that it does not know. `on_read` gets the number of items read since its last call.
    ///
    /// # Errors
    /// The application would refuse a waiting command, or cannot read a row or a waiting event.
    fn read_all(&self, chunks: &[Chunk], on_read: &dyn Fn(u64)) -> Result<Report, String>;

    /// The scheduler of the commands. The owner of the host must poll it.
    fn scheduler(&self) -> &Scheduler;
}

/// The receiver of a host's events.
pub type EventSink = Arc<dyn Fn(HostEvent) + Send + Sync>;

/// An event that a host reports.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum HostEvent {
    /// A slot was executed. Slots are reported in order.
    Executed {
        /// The executed slot.
        slot: Slot,
        /// The outcomes of the commands, in their order. `None` for a command that waits on a condition.
        outcomes: Vec<Option<CommandOutcome>>,
        /// The outcomes of commands from earlier slots that waited and ended here, by position. The
        /// [pushes](LateOutcome::PUSH) of the block follow them.
        late: Vec<LateOutcome>,
        /// A hash of the outcome and the writes of each command that ended here, and of all that were spawned
        /// here. Equal on all replicas, if the application is deterministic.
        results: Vec<u64>,
        /// In a [replay](super::SlotRules::is_replay), the first word of the command of each result.
        /// Otherwise empty.
        words: Vec<String>,
    },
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
