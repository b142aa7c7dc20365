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

/// What a successor has received from its leaver.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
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
    /// The useful copies, and the sections of the next one. It only rises, and not for ever, whatever the
    /// leaver sends.
    pub fn progress(&self) -> (u32, u32) {
        (self.copies, self.sections).min((COPIES_MAX, 0))
    }

    /// Whether the successor can take over soon after a barrier. `stable` is the last checkpoint.
    pub fn is_enough(&self, stable: Slot) -> bool {
        self.has_share && (self.slot >= stable || self.copies >= COPIES_MAX)
    }
}
