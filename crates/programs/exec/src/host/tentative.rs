//! Slots that the log may still abort. The host runs one at a time, and reports what replicas need to
//! compare it, and to return to its end.

pub(super) mod end;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_state::Place;
use smr_state::call::Call;

pub use super::rules::{SlotMode, Supervision};
pub use crate::timers::ParkedTimer;
pub use end::{RootHash, SlotEnd};

/// A client's command or a timer, together with all that it has spawned.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Root {
    /// The path of a timer is its index among those of the slot. That of a client's command is empty.
    pub place: Place,
    /// What it calls.
    pub call: Call,
}
