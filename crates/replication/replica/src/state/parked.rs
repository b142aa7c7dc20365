//! Commands that wait on a condition of the application. They are admitted, but not executed, and in no block
//! of replies yet. A later command wakes them, and their replies then belong to the block of its slot.

use std::collections::{BTreeMap, BTreeSet};

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Slot;

use crate::state::sessions::Key;

/// The waiting commands, with their clients. This is part of the replicated state, and changes when slots
/// end. The application's host limits their number.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct Parked {
    /// By slot and position among the commands of the slot.
    places: BTreeMap<(Slot, u32), Key>,
    keys: BTreeSet<Key>,
    /// Commands that were woken in an earlier slot, before their own slot ended. So their outcomes are known
    /// already. Empty at a checkpoint, when all slots have ended.
    ended: BTreeSet<(Slot, u32)>,
}

impl Parked {
    /// Notes that a command of `key` has no outcome when its slot ends. It waits, unless it was woken before.
    pub fn park(&mut self, slot: Slot, position: u32, key: Key) {
        if !self.ended.remove(&(slot, position)) {
            self.places.insert((slot, position), key);
            self.keys.insert(key);
        }
    }

    /// Notes that a command was woken before its slot ended.
    pub fn ends_early(&mut self, slot: Slot, position: u32) {
        self.ended.insert((slot, position));
    }

    /// Removes a command that was woken, and returns its key.
    pub fn take(&mut self, slot: Slot, position: u32) -> Option<Key> {
        let key = self.places.remove(&(slot, position))?;
        self.keys.remove(&key);
        Some(key)
    }

    /// Notes that the command of `key` waits in the [queue](crate::confirmation) for a later slot.
    pub fn carry(&mut self, key: Key) {
        self.keys.insert(key);
    }

    /// Notes that a command has left that queue.
    pub fn start(&mut self, key: &Key) {
        self.keys.remove(key);
    }

    pub fn contains(&self, key: &Key) -> bool {
        self.keys.contains(key)
    }

    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::ClientId;
    use smr_wire::client::CommandId;

    use super::*;

    #[test]
    fn a_command_in_the_queue_waits_until_it_starts() {
        let (mut parked, key) = (Parked::default(), (ClientId(PublicKey([1; 32])), CommandId::opening(1)));
        parked.carry(key);
        assert!(parked.contains(&key));
        parked.start(&key);
        assert!(!parked.contains(&key));
    }
}
