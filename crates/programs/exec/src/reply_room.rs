//! A byte limit for the replies that are stored together. The largest replies are dropped first, so clients
//! that request large replies cannot displace small ones.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The keys and sizes of the stored replies. The owner of this value stores the replies themselves.
///
/// The result does not depend on the order of arrival. Sort all replies by size, and equal sizes by
/// descending key. The stored ones are the longest prefix of this list that fits. A new reply keeps this
/// true:
///
/// - If it sorts before the first dropped reply, it displaces as much of the end of the prefix as necessary.
/// - If it sorts after that reply, it does not fit either, because it is at least as large.
#[derive(Debug)]
pub struct ReplyRoom<K> {
    bytes_max: u64,
    bytes: u64,
    /// The last reply of the prefix is on top.
    held: BinaryHeap<(u64, Reverse<K>)>,
}

impl<K: Ord> ReplyRoom<K> {
    /// An empty store for at most this many bytes.
    #[must_use]
    pub fn new(bytes_max: u64) -> ReplyRoom<K> {
        ReplyRoom { bytes_max, bytes: 0, held: BinaryHeap::new() }
    }

    /// Adds a reply. Returns the keys of the replies that the owner must drop now, possibly this one.
    #[must_use]
    pub fn take_in(&mut self, whose: K, bytes: u64) -> Vec<K> {
        self.bytes += bytes;
        self.held.push((bytes, Reverse(whose)));
        let mut dropped = Vec::new();
        while self.bytes > self.bytes_max
            && let Some((bytes, Reverse(whose))) = self.held.pop()
        {
            self.bytes -= bytes;
            dropped.push(whose);
        }
        dropped
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::application::{Context, Rng};
    use smr_crypto::{Digest, PublicKey};
    use smr_state::Place;
    use smr_wire::{ClientId, Slot, Timestamp};

    /// The replies that are stored after all have arrived in this order.
    fn held(bytes_max: u64, sizes: &[u64], order: &[usize]) -> Vec<usize> {
        let mut room = ReplyRoom::new(bytes_max);
        let mut held = Vec::new();
        for whose in order {
            held.push(*whose);
            let dropped = room.take_in(*whose, sizes[*whose]);
            held.retain(|whose| !dropped.contains(whose));
            let bytes: u64 = held.iter().map(|whose| sizes[*whose]).sum();
            assert!(bytes <= bytes_max, "{bytes} bytes are held, but there is room for {bytes_max}");
        }
        held.sort_unstable();
        held
    }

    /// The same, computed from all sizes at once.
    fn held_of_all(bytes_max: u64, sizes: &[u64]) -> Vec<usize> {
        let mut held: Vec<usize> = (0..sizes.len()).collect();
        held.sort_by_key(|whose| (sizes[*whose], Reverse(*whose)));
        while held.iter().map(|whose| sizes[*whose]).sum::<u64>() > bytes_max {
            held.pop();
        }
        held.sort_unstable();
        held
    }

    fn chance() -> Rng {
        let place =
            Place { slot: Slot(1), position: 0, path: Vec::new(), history: Digest::of("TEST", &[b"room"]) };
        Context::new(ClientId(PublicKey([0; 32])), Timestamp(0), place).rng()
    }

    #[test]
    fn the_largest_replies_give_way_and_small_ones_are_safe() {
        let sizes = [10, 900, 5, 500, 900];
        let held = |bytes_max| held(bytes_max, &sizes, &[0, 1, 2, 3, 4]);
        assert_eq!(held(2315), [0, 1, 2, 3, 4]);
        assert_eq!(held(1450), [0, 2, 3, 4]);
        assert_eq!(held(14), [2]);
    }

    #[test]
    fn the_kept_replies_do_not_depend_on_the_order_in_which_commands_end() {
        let mut chance = chance();
        for _ in 0..5000 {
            let below = |chance: &mut Rng, bound| usize::try_from(chance.below(bound)).unwrap();
            let count = 1 + below(&mut chance, 12);
            let spread = 1 + chance.below(40);
            let sizes: Vec<u64> = (0..count).map(|_| chance.below(spread)).collect();
            let bytes_max = chance.below(1 + sizes.iter().sum::<u64>());
            let mut order: Vec<usize> = (0..count).collect();
            (1..count).for_each(|last| order.swap(last, below(&mut chance, last as u64 + 1)));
            let expected = held_of_all(bytes_max, &sizes);
            assert_eq!(held(bytes_max, &sizes, &order), expected, "{sizes:?} in {bytes_max} as {order:?}");
        }
    }
}
