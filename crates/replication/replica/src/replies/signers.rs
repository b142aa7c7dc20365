//! Which replicas sign a block of replies. f+1 shares make a signature, so replicas take turns, and the
//! others only say that they agree on the block. The next replica in the order stands in for a late signer.
//!
//! Each replica judges the others by itself, and never finds itself late. So different judgements only add
//! signers, and a late replica keeps the turns in which it can show that it has recovered.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot};

/// Strikes for a late share. A punctual one takes one back.
const STRIKES_PER_MISS: u32 = 2;
const STRIKES_MAX: u32 = 24;

/// A replica with this many strikes has a stand-in. Any disk or busy machine is late now and then.
const STRIKES_OF_LATE: u32 = 6;

/// A peer that asks for this many further shares in a period misses those of a signer that looks punctual
/// from here. One link may be slow, or the signer faulty.
const QUERIES_OF_NEED: u32 = 4;

/// Periods for which this replica then signs every block.
const NEED_PERIODS: u32 = 16;

/// What this replica knows of the others as signers.
#[derive(Clone, Debug, Default)]
pub struct Signers {
    strikes: BTreeMap<ReplicaId, u32>,
    /// Blocks that this replica signed after it had only agreed on them.
    signed_later: BTreeSet<(Slot, Digest)>,
    /// How many of them each peer has asked for in this period.
    queries: BTreeMap<ReplicaId, u32>,
    need_periods_left: u32,
}

impl Signers {
    /// The replicas that sign in `turn`, with stand-ins in place of late ones.
    pub fn of(&self, turn: Turn) -> impl Iterator<Item = ReplicaId> {
        let is_late = |replica: &ReplicaId| {
            self.strikes.get(replica).is_some_and(|strikes| *strikes >= STRIKES_OF_LATE)
        };
        let punctual = turn.order().filter(move |replica| !is_late(replica));
        punctual.chain(turn.order().filter(is_late)).take(turn.shares)
    }

    pub fn note_punctual(&mut self, replica: ReplicaId) {
        self.strikes.entry(replica).and_modify(|strikes| *strikes = strikes.saturating_sub(1));
    }

    pub fn note_late(&mut self, replica: ReplicaId) {
        let strikes = self.strikes.entry(replica).or_default();
        *strikes = (*strikes + STRIKES_PER_MISS).min(STRIKES_MAX);
    }

    /// Notes a share that is so late that the next block must not wait for this replica.
    pub fn note_absent(&mut self, replica: ReplicaId) {
        let strikes = self.strikes.entry(replica).or_default();
        *strikes = STRIKES_OF_LATE.max(*strikes);
    }

    /// Notes that this replica signs a block on which it had only agreed. Returns whether that is new.
    pub fn signs_later(&mut self, slot: Slot, digest: Digest) -> bool {
        self.signed_later.insert((slot, digest))
    }

    /// Notes that `peer` had to ask for a share of this replica.
    pub fn note_query(&mut self, peer: ReplicaId) {
        let queries = self.queries.entry(peer).or_default();
        *queries += 1;
        if *queries >= QUERIES_OF_NEED {
            self.need_periods_left = NEED_PERIODS;
        }
    }

    /// Whether a peer needs the share of this replica on every block.
    pub fn is_needed(&self) -> bool {
        self.need_periods_left > 0
    }

    /// Ends a period. Blocks up to `oldest` are gone.
    pub fn period_passed(&mut self, oldest: Slot) {
        self.need_periods_left = self.need_periods_left.saturating_sub(1);
        self.queries.clear();
        self.signed_later.retain(|(slot, _)| *slot > oldest);
    }
}

/// The signature on the block of `slot` takes `shares` of a group of `size`.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    pub slot: Slot,
    pub size: usize,
    pub shares: usize,
}

impl Turn {
    /// The replicas that sign if none is late.
    pub fn signers(self) -> impl Iterator<Item = ReplicaId> {
        self.order().take(self.shares)
    }

    /// The other replicas, in the order in which they stand in.
    pub fn stand_ins(self) -> impl Iterator<Item = ReplicaId> {
        self.order().skip(self.shares)
    }

    fn order(self) -> impl Iterator<Item = ReplicaId> {
        let first = usize::try_from(self.slot.0 % self.size as u64).expect("smaller than the group");
        (first..self.size).chain(0..first).map(ReplicaId::at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn numbers(signers: &Signers, slot: u64) -> Vec<u16> {
        signers.of(Turn { slot: Slot(slot), size: 4, shares: 2 }).map(|replica| replica.0).collect()
    }

    #[test]
    fn replicas_take_turns_and_a_late_one_has_a_stand_in_until_it_is_punctual_again() {
        let mut signers = Signers::default();
        for (misses, punctual) in [(2, 0), (1, 1), (1000, 19)] {
            (0..misses).for_each(|_| signers.note_late(ReplicaId(1)));
            for _ in 0..punctual {
                assert_eq!([4, 5].map(|slot| numbers(&signers, slot)), [[0, 2], [2, 3]]);
                signers.note_punctual(ReplicaId(1));
            }
            assert_eq!([4, 5, 6, 7].map(|slot| numbers(&signers, slot)), [[0, 1], [1, 2], [2, 3], [3, 0]]);
        }
    }

    #[test]
    fn if_too_few_are_in_time_late_ones_sign() {
        let mut signers = Signers::default();
        [0, 1, 3].into_iter().for_each(|replica| signers.note_absent(ReplicaId(replica)));
        assert_eq!(numbers(&signers, 4), [2, 0]);
    }

    #[test]
    fn a_peer_that_asks_often_gets_every_share_for_a_limited_time() {
        let mut signers = Signers::default();
        for _ in 0..2 {
            signers.period_passed(Slot(0));
            for peer in [1, 2] {
                (1..QUERIES_OF_NEED).for_each(|_| signers.note_query(ReplicaId(peer)));
            }
            assert!(!signers.is_needed());
        }
        signers.note_query(ReplicaId(1));
        for _ in 0..NEED_PERIODS {
            assert!(signers.is_needed());
            signers.period_passed(Slot(0));
        }
        assert!(!signers.is_needed());
    }

    #[test]
    fn a_block_is_signed_once_however_often_peers_ask() {
        let mut signers = Signers::default();
        let digests = [Digest([1; 32]), Digest([2; 32])];
        let mut asks = |slot, digest: usize| signers.signs_later(Slot(slot), digests[digest]);
        assert_eq!([asks(7, 0), asks(7, 0), asks(8, 0)], [true, false, true]);
        assert!(asks(7, 1), "the log has corrected a reply");
        signers.period_passed(Slot(7));
        assert!(!signers.signs_later(Slot(8), digests[0]));
    }
}
