//! The index from commands to their stored replies. It has an entry for each of some 100,000 replies, so each
//! session has a map of its own: new entries lie at its end, and old ones at its start.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use smr_wire::{ClientId, RequestNumber, SessionId, Slot};

use super::Key;

/// The slot of a block, and the index of a reply in it.
type Place = (Slot, usize);

/// No inner map is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Places(BTreeMap<(SessionId, ClientId), BTreeMap<RequestNumber, Place>>);

impl Places {
    pub(super) fn get(&self, (client, about): &Key) -> Option<Place> {
        self.0.get(&(about.session, *client))?.get(&about.number).copied()
    }

    pub(super) fn insert(&mut self, (client, about): &Key, place: Place) {
        self.0.entry((about.session, *client)).or_default().insert(about.number, place);
    }

    /// Removes a command if its reply is in the block of `slot`. Returns whether it was.
    pub(super) fn remove(&mut self, (client, about): &Key, slot: Slot) -> bool {
        let Entry::Occupied(mut session) = self.0.entry((about.session, *client)) else { return false };
        match session.get_mut().entry(about.number) {
            Entry::Occupied(place) if place.get().0 == slot => place.remove(),
            _ => return false,
        };
        if session.get().is_empty() {
            session.remove();
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use smr_crypto::PublicKey;
    use smr_wire::client::CommandId;

    use super::*;

    #[test]
    fn a_command_stays_until_its_last_block_goes_and_leaves_nothing_behind() {
        let about = CommandId { session: SessionId(1), number: RequestNumber(1) };
        let [key, of_another] = [1, 2].map(|byte| (ClientId(PublicKey([byte; 32])), about));
        let mut places = Places::default();
        places.insert(&key, (Slot(1), 0));
        places.insert(&key, (Slot(2), 5));
        assert!(!places.remove(&key, Slot(1)) && !places.remove(&of_another, Slot(2)));
        assert_eq!((places.get(&key), places.get(&of_another)), (Some((Slot(2), 5)), None));
        assert!(places.remove(&key, Slot(2)) && places.0.is_empty());
    }
}
