//! Detects slow proposers, if replicas propose in turn. A proposer may be late, but not so late that the
//! request timer expires. Then all others wait at each of its slots. Each replica therefore measures how long
//! the proposals of each other one are waited for, while later slots are already proposed. It compares this
//! with the time in which a quorum votes for its own proposals.
//!
//! A replica judges by its own clock, and only votes for another view. The beginning of that view determines
//! which replica loses its turns ([`super::beginning`]).

use std::collections::BTreeMap;

use smr_wire::{ReplicaId, Slot, Timestamp};

/// A wait of more than this many rounds of votes is slow. A skipped turn takes two, and distances differ.
const SLOW_ROUNDS: u64 = 8;

/// Strikes for a slow slot. A slot in time takes one back, so a replica that is slow in every second slot is
/// found too.
const STRIKES_PER_SLOW: u32 = 2;

/// A replica with this many strikes is slow. That takes three slow slots in a row, so one pause is forgiven.
const STRIKES: u32 = 3 * STRIKES_PER_SLOW;

/// The weight of the last round in the average round of votes, as a divisor.
const SHARE_OF_NEW: u64 = 4;

/// Measurements of the other proposers.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    /// The first open slot, and since when its proposal is waited for.
    since: Option<(Slot, Timestamp)>,
    /// The last slot whose proposer was judged.
    judged: Slot,
    /// Average time in which a quorum votes for an own proposal, in microseconds.
    round_us: u64,
    strikes: BTreeMap<ReplicaId, u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// No shorter wait is slow, in ms.
    pub(super) floor_ms: u64,
    /// Upper limit of a measured round, in ms. The request timer judges longer waits.
    pub(super) timeout_ms: u64,
}

impl Pace {
    /// A quorum voted for an own proposal within `ms`. A quorum does not need the votes of f faulty replicas,
    /// so they cannot make this time longer.
    pub(super) fn voted(&mut self, ms: u64, limits: Limits) {
        let round_us = 1000 * ms.min(limits.timeout_ms);
        self.round_us = self.round_us - self.round_us / SHARE_OF_NEW + round_us / SHARE_OF_NEW;
    }

    /// The first open slot has no proposal, and a later one has.
    pub(super) fn wait(&mut self, head: Slot, clock: Timestamp) {
        if self.since.is_none_or(|(slot, _)| slot != head) {
            self.since = Some((head, clock));
        }
    }

    /// `head` has a batch of its proposer, `leader`, which is another replica. Judges the wait for it, once
    /// for each slot.
    pub(super) fn came(&mut self, head: Slot, leader: ReplicaId, clock: Timestamp, limits: Limits) {
        if head <= self.judged {
            return;
        }
        self.judged = head;
        let waited_ms =
            self.since.take_if(|(slot, _)| *slot == head).map_or(0, |(_, since)| clock.since(since));
        let least_ms = (SLOW_ROUNDS * self.round_us / 1000).max(limits.floor_ms);
        let strikes = self.strikes.entry(leader).or_default();
        *strikes = if waited_ms > least_ms {
            (*strikes + STRIKES_PER_SLOW).min(STRIKES)
        } else {
            strikes.saturating_sub(1)
        };
    }

    /// The replica that delays the others, if there is one.
    pub(super) fn slow(&self) -> Option<ReplicaId> {
        self.strikes.iter().find(|(_, strikes)| **strikes >= STRIKES).map(|(id, _)| *id)
    }

    /// Makes `replica` look slow.
    #[cfg(test)]
    pub(super) fn accuse(&mut self, replica: ReplicaId) {
        self.strikes.insert(replica, STRIKES);
    }

    /// Drops the strikes, because another view has begun.
    pub(super) fn reset(&mut self) {
        self.since = None;
        self.strikes.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { floor_ms: 50, timeout_ms: 500 };

    /// Two other replicas propose in turn. A round of votes takes `round_ms`, and the proposals of the second
    /// take `wait_ms`.
    fn after(rounds: u64, round_ms: u64, wait_ms: impl Fn(u64) -> u64) -> Option<ReplicaId> {
        let (mut pace, mut clock) = (Pace::default(), Timestamp(0));
        (0..20).for_each(|_| pace.voted(round_ms, LIMITS));
        for slot in 1..=2 * rounds {
            pace.wait(Slot(slot), clock);
            let (leader, wait) = if slot % 2 == 0 { (2, wait_ms(slot / 2)) } else { (1, 2 * round_ms) };
            clock = clock.plus_ms(wait);
            pace.came(Slot(slot), ReplicaId(leader), clock, LIMITS);
        }
        pace.slow()
    }

    #[test]
    fn a_proposer_that_takes_many_rounds_is_slow_and_one_that_takes_few_or_little_time_is_not() {
        assert_eq!(after(3, 10, |_| 200), Some(ReplicaId(2)));
        assert_eq!(after(20, 30, |_| 200), None, "seven rounds of votes");
        assert_eq!(after(20, 1, |_| 50), None, "no more than the floor");
        assert_eq!(after(3, 1, |_| 51), Some(ReplicaId(2)));
    }

    #[test]
    fn one_pause_is_forgiven_and_being_slow_every_second_time_is_not() {
        assert_eq!(after(20, 5, |round| if round == 20 { 10_000 } else { 10 }), None);
        assert_eq!(after(20, 5, |round| if round % 2 == 0 { 300 } else { 10 }), Some(ReplicaId(2)));
    }

    #[test]
    fn a_proposal_that_no_slot_waits_for_is_never_late_and_a_slot_counts_once() {
        let mut pace = Pace::default();
        for slot in 1..=30 {
            pace.came(Slot(slot), ReplicaId(1), Timestamp(slot * 1000), LIMITS);
        }
        pace.wait(Slot(31), Timestamp(0));
        (0..9).for_each(|_| pace.came(Slot(31), ReplicaId(1), Timestamp(99_000), LIMITS));
        assert_eq!(pace.slow(), None);
    }
}
