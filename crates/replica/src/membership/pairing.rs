//! The two replicas of a planned replacement, as the administrator names them and as they report.

use serde::{Deserialize, Serialize};
use smr_wire::client::Contact;
use smr_wire::{ConfigurationNumber, Slot};

/// Links a member to the new replica that takes its number after `configuration`. Both receive it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Pairing {
    pub configuration: ConfigurationNumber,
    pub leaver: Contact,
    pub successor: Contact,
}

/// What a successor has received from its leaver. The value only rises, whatever the leaver sends.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Inherited {
    pub has_share: bool,
    /// Number of snapshots that it has stored.
    pub copies: u32,
    /// The slot of the last one.
    pub slot: Slot,
    /// Complete sections of the next one.
    pub sections: u32,
}

/// Under load a successor may never have the latest checkpoint. Each copy fetches only what has changed during
/// the previous one, so further ones would not bring it nearer.
const COPIES_MAX: u32 = 3;

impl Inherited {
    /// Whether the successor can take over soon after a barrier. `stable` is the last checkpoint.
    pub fn is_enough(&self, stable: Slot) -> bool {
        self.has_share && (self.slot >= stable || self.copies >= COPIES_MAX)
    }
}
