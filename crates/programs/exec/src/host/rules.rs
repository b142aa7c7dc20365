//! What the log has decided about a slot, besides its commands.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::Place;
use smr_state::call::Scope;
use smr_wire::Timestamp;

use super::times::Deadlines;
use crate::timers::{ParkedTimer, TimerRules};

/// Decisions that take effect in a slot. The default restricts no command.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct SlotRules {
    /// Commands in the block of the slot that would never end. They end before they begin.
    pub stops: Vec<Place>,
    /// A command that waits at its deadline ends with [`super::CommandFault::Expired`].
    pub deadlines: Deadlines,
    /// The slot's commands whose clients may only read, by position. Those that may write end with
    /// [`super::CommandFault::ReadsOnly`].
    pub readers: BTreeSet<u32>,
    /// The commands of clients that may write while the state exceeds its limit, by position. Those that may
    /// write and do not [free space](crate::Application::frees_space) end with
    /// [`super::CommandFault::ReadsOnly`], and their clients get [`smr_wire::client::STATE_FULL`].
    pub over_limit: BTreeSet<u32>,
    /// Whether this replica is known to have executed the slot before. It changes no result, but the report
    /// then [names](super::SlotResult::words) the commands.
    pub is_replay: bool,
    /// Whether the slot is the first of a release. Migrations take effect in it, also without commands.
    pub begins_release: bool,
    /// After the slot, this migration and all later ones are reversed. Checkpoints have the reversed state
    /// until a slot has a command or begins a release.
    pub reverses: Option<Box<str>>,
    /// Which timers start, in a slot with [`SlotWork::timers`](super::SlotWork::timers).
    pub timers: TimerRules,
    /// Whether the log may still abort the slot, and which calls it holds back.
    pub supervision: Supervision,
}

/// How a host executes a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub enum SlotMode {
    /// Its outcomes are final, and its commands may overlap with those of other slots.
    #[default]
    Final,
    /// It has no task. No code of the application runs, not even a waiting command after a checkpoint.
    Idle,
    /// It runs apart from other slots, needs no later one to finish, and has a
    /// [`SlotEnd`](super::tentative::SlotEnd).
    Tentative,
}

/// What the log has decided about the mistakes of the program.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Supervision {
    /// How the slot runs.
    pub mode: SlotMode,
    /// Timers of this slot that are parked without running.
    pub parked: Vec<ParkedTimer>,
    /// Timers in these scopes wait, each until an agreed time. A waiting command that would rerun ends with
    /// [`ReadsOnly`](super::CommandFault::ReadsOnly), the fault of all commands that are not allowed.
    pub paused: Vec<(Scope, Timestamp)>,
    /// Once the state exceeds this size, no atomic command of a tentative slot grows it, unless it
    /// [frees space](crate::Application::frees_space). 0 for no limit.
    pub state_bytes_max: u64,
}
