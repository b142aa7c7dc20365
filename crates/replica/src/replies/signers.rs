//! Which replicas sign a block of replies. f+1 shares make a signature, so the others only say that they
//! agree on the block. A replica whose share did not come is asked last, for a time that doubles.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot};

/// Longest time for which a late replica is asked last, as a power of two of periods.
const PERIODS_EXPONENT_MAX: u32 = 8;

/// Number of blocks of a period for which a replica checks whether the shares came.
pub const BLOCKS_CHECKED: u64 = 8;

/// What this replica knows of the others as signers. Two replicas may know different things. Then a block may
/// lack a share, until the contact that needs it asks.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    period: u64,
    late: BTreeMap<ReplicaId, Late>,
    /// Blocks that this replica signed because another one asked.
    asked: BTreeSet<(Slot, Digest)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Late {
    /// How often in a row the share did not come.
    times: u32,
    until: u64,
}

impl Signers {
    /// The `count` replicas that sign the block of `slot`, in a group of `size`. They take turns.
    pub fn of(&self, slot: Slot, size: usize, count: usize) -> Vec<ReplicaId> {
        let first = usize::try_from(slot.0 % size as u64).expect("smaller than the group");
        let order = (0..size).map(|step| ReplicaId::at((first + step) % size));
        let (late, good): (Vec<_>, Vec<_>) = order.partition(|replica| self.is_late(*replica));
        good.into_iter().chain(late).take(count).collect()
    }

    fn is_late(&self, replica: ReplicaId) -> bool {
        self.late.get(&replica).is_some_and(|late| late.until > self.period)
    }

    /// Notes whether the share of a replica came, although it was its turn.
    pub fn note(&mut self, replica: ReplicaId, came: bool) {
        if came {
            self.late.remove(&replica);
        } else if !self.is_late(replica) {
            let late = self.late.entry(replica).or_default();
            late.until = self.period + (1 << late.times.min(PERIODS_EXPONENT_MAX));
            late.times += 1;
        }
    }

    /// Whether this replica has yet to sign a block out of its turn, for another one that asks.
    pub fn signs_when_asked(&mut self, slot: Slot, digest: Digest) -> bool {
        self.asked.insert((slot, digest))
    }

    /// Ends a period. Blocks up to `oldest` are gone.
    pub fn period_passed(&mut self, oldest: Slot) {
        self.period += 1;
        self.asked.retain(|(slot, _)| *slot > oldest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(signers: &Signers, slot: u64) -> Vec<u16> {
        signers.of(Slot(slot), 4, 2).into_iter().map(|replica| replica.0).collect()
    }

    #[test]
    fn replicas_take_turns_and_late_ones_come_last_for_longer_each_time() {
        let mut signers = Signers::default();
        assert_eq!([4, 5, 6, 7].map(|slot| numbers(&signers, slot)), [[0, 1], [1, 2], [2, 3], [3, 0]]);
        for periods in [1, 2, 4] {
            signers.note(ReplicaId(1), false);
            for _ in 0..periods {
                assert_eq!([4, 5].map(|slot| numbers(&signers, slot)), [[0, 2], [2, 3]]);
                signers.note(ReplicaId(1), false);
                signers.period_passed(Slot(0));
            }
            assert_eq!(numbers(&signers, 4), [0, 1]);
        }
        signers.note(ReplicaId(1), true);
        signers.note(ReplicaId(1), false);
        signers.period_passed(Slot(0));
        assert_eq!(numbers(&signers, 4), [0, 1], "it counts from one again");
    }

    #[test]
    fn if_too_few_are_in_time_late_ones_sign() {
        let mut signers = Signers::default();
        [0, 1, 3].into_iter().for_each(|replica| signers.note(ReplicaId(replica), false));
        assert_eq!(numbers(&signers, 4), [2, 0]);
    }

    #[test]
    fn a_block_is_signed_once_however_often_somebody_asks() {
        let mut signers = Signers::default();
        let digests = [Digest([1; 32]), Digest([2; 32])];
        let mut asks = |slot, digest: usize| signers.signs_when_asked(Slot(slot), digests[digest]);
        assert_eq!([asks(7, 0), asks(7, 0), asks(8, 0)], [true, false, true]);
        assert!(asks(7, 1), "the log has corrected a reply");
        signers.period_passed(Slot(7));
        assert!(!signers.signs_when_asked(Slot(8), digests[0]));
    }
}
