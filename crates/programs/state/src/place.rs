//! The identity of a command.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_crypto::Digest;
use smr_wire::Slot;

/// The position of a command in the history of its service. No two commands share one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, BorshSerialize, BorshDeserialize)]
pub struct Place {
    /// The slot that decided the command, or the command from which it descends.
    pub slot: Slot,
    /// The index of the command in its slot, from 0.
    pub position: u32,
    /// Empty for a client's command. Each command that another one started adds its index among the commands
    /// started there.
    pub path: Vec<u32>,
    /// Digest of the history up to the slot.
    pub history: Digest,
}
