//! What commands did in the last slots. Replicas ask for that only if their results differ. So the results of
//! a slot are encoded into one buffer, and the memory of its commands serves the next ones while it is in the
//! processor's cache.

use std::collections::VecDeque;
use std::sync::Arc;

use borsh::BorshDeserialize;
use smr_wire::Slot;

use super::activity::{Activity, CommandResult};
use crate::application::Place;

/// Maximum bytes of results that a host remembers. Replicas compare them within a second.
const RECENT_BYTES_MAX: usize = 32 << 20;

/// The encoded results of each block, sorted by the places of their commands.
#[derive(Debug, Default)]
pub(super) struct Recent {
    slots: VecDeque<(Slot, Vec<u8>)>,
    bytes: usize,
    /// The result that was asked for last. Each corrected entry of a command asks again.
    found: Option<(Slot, CommandResult)>,
}

impl Recent {
    /// Adds the commands of a block, which are sorted by place.
    pub(super) fn add(&mut self, block: Slot, all: &[Arc<Activity>]) {
        let mut results = Vec::with_capacity(all.iter().map(|activity| activity.result_bytes()).sum());
        all.iter().for_each(|activity| activity.encode_result(&mut results));
        self.bytes += weight(&results);
        self.slots.push_back((block, results));
        while self.bytes > RECENT_BYTES_MAX
            && self.slots.len() > 1
            && let Some((_, results)) = self.slots.pop_front()
        {
            self.bytes -= weight(&results);
        }
    }

    pub(super) fn of(&self, block: Slot) -> impl Iterator<Item = CommandResult> {
        let found = self.slots.binary_search_by_key(&block, |(slot, _)| *slot);
        let mut rest = found.map_or(&[][..], |index| &self.slots[index].1);
        // Fails at the end, and if memory was damaged. Then the host does not know the result.
        std::iter::from_fn(move || CommandResult::deserialize(&mut rest).ok())
    }

    pub(super) fn at(&mut self, block: Slot, place: &Place) -> Option<&CommandResult> {
        if self.found.as_ref().is_none_or(|(slot, result)| (*slot, &result.place) != (block, place)) {
            let found = self.of(block).find(|result| result.place == *place);
            self.found = found.map(|result| (block, result));
        }
        self.found.as_ref().map(|(_, result)| result)
    }

    pub(super) fn clear(&mut self) {
        *self = Recent::default();
    }
}

/// Empty slots count too, or an idle service would collect them without end.
fn weight(results: &[u8]) -> usize {
    size_of::<(Slot, Vec<u8>)>() + results.len()
}
