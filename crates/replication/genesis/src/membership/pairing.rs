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
    /// Whether the last one has more than [`Inherited::SMALL_BYTES_MAX`].
    pub is_large: bool,
}

/// Under load a successor may never have the latest checkpoint. Each copy fetches only the changes during
/// the previous one, so further ones would not bring it nearer.
const COPIES_MAX: u32 = 3;

impl Inherited {
    /// Such a state is written in a moment.
    pub const SMALL_BYTES_MAX: u64 = 16 << 20;

    /// A store writes its first two snapshots in full. That must not happen after the barrier.
    pub fn needs_second_copy(&self) -> bool {
        self.is_large && self.copies < 2
    }

    /// The useful copies, and the sections of the next one. It only rises, and not for ever, whatever the
    /// leaver sends.
    pub fn progress(&self) -> (u32, u32) {
        (self.copies, self.sections).min((COPIES_MAX, 0))
    }

    /// Whether the successor can take over soon after a barrier. `stable` is the last checkpoint.
    pub fn is_enough(&self, stable: Slot) -> bool {
        self.has_share && !self.needs_second_copy() && (self.slot >= stable || self.copies >= COPIES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_is_stored_twice_and_a_changing_one_at_most_three_times() {
        let first = Inherited { has_share: true, copies: 1, slot: Slot(8), ..Inherited::default() };
        let enough = |it: Inherited| [8, 9].map(|stable| it.is_enough(Slot(stable)));
        assert_eq!(enough(first), [true, false]);
        let large = [1, 2, 3].map(|copies| enough(Inherited { is_large: true, copies, ..first }));
        assert_eq!(large, [[false, false], [true, false], [true, true]]);
        let withheld = Inherited { has_share: false, copies: 9, sections: 5, ..first };
        assert_eq!((enough(withheld), withheld.progress()), ([false, false], (3, 0)));
    }
}
