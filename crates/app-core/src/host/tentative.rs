//! Slots that the log may still abort. The host runs one at a time, and reports what replicas need to
//! compare it, and to return to its end.

pub(super) mod end;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Timestamp;

use crate::application::Place;
pub use crate::call::{Call, Scope, VERB_BYTES_MAX, verb_of};
pub use crate::timers::ParkedTimer;
pub use end::{RootHash, SlotEnd};

/// How a host executes a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub enum SlotMode {
    /// Its outcomes are final, and its commands may overlap with those of other slots.
    #[default]
    Final,
    /// It has no task. No code of the application runs, not even a waiting command after a checkpoint.
    Idle,
    /// It runs apart from other slots, needs no later one to finish, and has a [`SlotEnd`].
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
}

/// A client's command or a timer, together with all that it has spawned.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Root {
    /// The path of a timer is its index among those of the slot. That of a client's command is empty.
    pub place: Place,
    /// What it calls.
    pub call: Call,
}

/// The state of an application's own process.
#[derive(Clone, Debug, Default)]
pub struct ProcessReport {
    /// `None` while it starts.
    pub id: Option<u32>,
    /// Further processes that execute commands of the log.
    pub others: Vec<u32>,
    /// The commands of a tentative slot that were computing at its exits, if one of them was at several.
    pub fatal: Vec<Place>,
}
