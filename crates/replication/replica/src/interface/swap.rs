//! Effects and events of a [staged release](crate::staging). The *standby* is the next program on this
//! machine, until it executes.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_exec::host::tentative::SlotEnd;
use smr_genesis::parameters::scheduling::Scheduling;
use smr_state::Chunk;
use smr_wire::{Slot, Timestamp};

use crate::state::staging::StagePlan;

#[derive(Clone, Debug)]
pub enum SwapEffect {
    /// Start a standby in the place of the last one. Its reports name `turn`.
    Prepare { turn: u64, standby: Box<Standby> },
    /// Give the standby the state in these chunks, or else that of the current host. If it needs its own
    /// process, replace this one: at once, or after [`StandbyReport::AwaitsProcess`].
    Switch {
        chunks: Option<Vec<Chunk>>,
        /// Whether the log has decided, so that no number of failed attempts is a reason to stop.
        is_released: bool,
    },
    /// The standby becomes the current host, with its state after this slot.
    TakeOver(Slot),
    /// Stop the standby.
    Drop,
    /// Replace this process by one of these builds, if a staged release has brought it to this machine.
    Follow(Vec<Digest>),
}

#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub struct Standby {
    /// The number of the order.
    pub order: u32,
    pub plan: StagePlan,
    pub time: Timestamp,
    pub scheduling: Scheduling,
    /// The build that this replica runs now.
    pub current: Digest,
}

#[derive(Clone, Debug)]
pub enum StandbyReport {
    /// The switch would be as short as it can be.
    Ready,
    /// Result of [`SwapEffect::Switch`].
    Switched {
        program: Digest,
        state: SlotEnd,
    },
    /// Result of [`SwapEffect::Switch`], if the standby has left its work for the process of this build.
    AwaitsProcess(Digest),
    Failed(String),
}
