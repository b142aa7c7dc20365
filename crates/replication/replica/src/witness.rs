//! The digests of what a replica's commands did. Code outside a release can change, so a slot that is
//! executed again may get other results than clients received. The replica is a *witness* of each slot whose
//! digest it has. [`crate::Replica`] compares a replay with these digests, and confirms those of its peers.
//!
//! ```text
//!   slot executed --> recent: a hash for each command --stable checkpoint--> older: one hash for the slot
//! ```

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use smr_consensus::Record;
use smr_consensus::record::Results;
use smr_crypto::Digest;
use smr_wire::Slot;

/// Most slots below the stable checkpoint whose digests a replica can confirm. Each takes 16 bytes.
const OLDER_MAX: usize = 1 << 17;

/// Most digests that a replica asks its peers to confirm.
const ASKED_MAX: usize = 4096;

/// The answer of a witness that confirms all digests.
pub const ALL_SLOTS: Slot = Slot(u64::MAX);

/// Slots without commands have no digest.
#[derive(Clone, Debug, Default)]
pub struct Witness {
    /// Results of slots that may be executed again.
    recent: BTreeMap<Slot, Results>,
    /// Digests of earlier slots, in ascending order.
    older: VecDeque<(Slot, u64)>,
}

impl Witness {
    /// Applies a stored record. Returns false if it is a record of the ordering.
    pub fn read(&mut self, record: &Record) -> bool {
        match record {
            Record::Executed(results) => self.add(results.clone()),
            Record::Retracted { first, last } => drop(self.retract(*first..=*last)),
            _ => return false,
        }
        true
    }

    /// Stores the results of a slot, in the place of earlier ones.
    pub fn add(&mut self, results: Results) {
        self.recent.insert(results.slot, results);
    }

    /// Drops the digests of `slots`. Returns the record that does so on disk, if there were any.
    pub fn retract(&mut self, slots: RangeInclusive<Slot>) -> Option<Record> {
        let before = self.recent.len() + self.older.len();
        self.recent.retain(|slot, _| !slots.contains(slot));
        self.older.retain(|(slot, _)| !slots.contains(slot));
        let (first, last) = slots.into_inner();
        (self.recent.len() + self.older.len() < before).then_some(Record::Retracted { first, last })
    }

    /// Drops the results of other programs than this one.
    pub fn keep_only(&mut self, program: &Digest) {
        self.recent.retain(|_, results| results.program == abridged(program));
    }

    /// Keeps only one hash for each slot up to the `stable` checkpoint.
    pub fn age(&mut self, stable: Slot) {
        while let Some(entry) = self.recent.first_entry().filter(|entry| *entry.key() <= stable) {
            if self.older.len() == OLDER_MAX {
                self.older.pop_front();
            }
            self.older.push_back((*entry.key(), digest_of(entry.get())));
            entry.remove();
        }
    }

    /// The hashes of the commands of `slot`. A rescue or a partial restart may give a slot another batch, so
    /// they count only for the same `history`.
    pub fn commands(&self, slot: Slot, history: &Digest) -> Option<&[u64]> {
        let results = self.recent.get(&slot).filter(|results| results.history == abridged(history))?;
        Some(&results.commands)
    }

    /// The last slot that has results to compare, or 0.
    pub fn last(&self) -> Slot {
        self.recent.keys().next_back().copied().unwrap_or_default()
    }

    /// The digests from slot `first` on.
    pub fn digests(&self, first: Slot) -> Vec<(Slot, u64)> {
        self.recent
            .range(first..)
            .take(ASKED_MAX)
            .map(|(slot, results)| (*slot, digest_of(results)))
            .collect()
    }

    /// The slot up to which this replica has the same `digests` as a peer. A missing digest confirms
    /// nothing.
    pub fn confirms(&self, digests: &[(Slot, u64)]) -> Slot {
        let is_other = |(slot, digest): &&(Slot, u64)| self.digest(*slot) != Some(*digest);
        digests.iter().take(ASKED_MAX).find(is_other).map_or(ALL_SLOTS, |(slot, _)| slot.minus(1))
    }

    /// The results that can be compared, in the order of their slots.
    pub fn into_results(self) -> impl Iterator<Item = Results> {
        self.recent.into_values()
    }

    fn digest(&self, slot: Slot) -> Option<u64> {
        let older = || self.older.binary_search_by_key(&slot, |(slot, _)| *slot).ok();
        self.recent.get(&slot).map(digest_of).or_else(|| Some(self.older[older()?].1))
    }
}

/// The first command whose replay is not what the replica executed before its restart.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Difference {
    pub slot: Slot,
    /// The first word of the command; empty if it is unknown or no text.
    pub command: String,
    pub kind: DifferenceKind,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DifferenceKind {
    /// The command gives another reply, or writes other values.
    Result,
    /// The command ended before. Now it exceeds its time, or waits for commands that the log does not have.
    Endless,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.command.as_str() {
            "" => write!(f, "a command")?,
            command => write!(f, "`{}`", command.escape_debug())?,
        }
        let what = match self.kind {
            DifferenceKind::Result => "gives a different result than before",
            DifferenceKind::Endless => "does not end, though it did before",
        };
        write!(f, " in slot {} {what}", self.slot)
    }
}

/// What a replica continues with after the operator has given up the history that it witnessed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Accepted {
    /// The results of its own replay.
    Replay,
    /// The next certified state of the other replicas.
    CertifiedState,
}

/// The first bytes of a digest. They detect accidents, and a replica does not forge its own records.
pub fn abridged(digest: &Digest) -> u64 {
    u64::from_le_bytes(*digest.0.first_chunk().expect("a digest has 32 bytes"))
}

/// One hash for the hashes of a slot's commands.
pub(crate) fn hash_of(commands: &[u64]) -> u64 {
    commands.iter().fold(0, |hash, command| hash.rotate_left(7).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ command)
}

fn digest_of(results: &Results) -> u64 {
    hash_of(&results.commands) ^ results.history
}

#[cfg(test)]
mod tests {
    use super::*;

    const HISTORY: Digest = Digest([1; 32]);
    const PROGRAM: Digest = Digest([2; 32]);

    fn results(slot: u64, hash: u64) -> Results {
        let (history, program) = (abridged(&HISTORY), abridged(&PROGRAM));
        Results { slot: Slot(slot), history, program, commands: vec![hash] }
    }

    /// A witness of these slots and hashes.
    fn of(slots: &[(u64, u64)]) -> Witness {
        let mut witness = Witness::default();
        slots.iter().for_each(|(slot, hash)| witness.add(results(*slot, *hash)));
        witness
    }

    #[test]
    fn a_peer_confirms_digests_up_to_the_first_that_it_lacks_or_has_otherwise() {
        let asked = of(&[(2, 9), (3, 1), (5, 2), (7, 3)]).digests(Slot(3));
        for stable in [0, 5, 9] {
            let confirms = |slots| {
                let mut peer = of(slots);
                peer.age(Slot(stable));
                peer.confirms(&asked)
            };
            assert_eq!(confirms(&[(3, 1), (5, 2), (7, 3), (8, 4)]), ALL_SLOTS);
            assert_eq!(confirms(&[(3, 1), (5, 2)]), Slot(6), "it lags");
            assert_eq!(confirms(&[(3, 1), (5, 9), (7, 3)]), Slot(4));
            assert_eq!(confirms(&[(5, 2), (7, 3)]), Slot(2), "it has fetched a state after slot 3");
        }
    }

    #[test]
    fn records_count_in_their_order() {
        let retraction = of(&[(2, 1), (3, 1)]).retract(Slot(2)..=Slot(3)).expect("it had digests");
        let [one, two, three, again] =
            [(1, 1), (2, 1), (3, 1), (3, 2)].map(|(slot, hash)| Record::Executed(results(slot, hash)));
        let mut witness = Witness::default();
        assert!([one, two, three, retraction, again].iter().all(|record| witness.read(record)));
        assert!(!witness.read(&Record::Reached(Slot(3))));
        assert_eq!(witness.retract(Slot(4)..=Slot(9)), None);
        assert_eq!(witness.into_results().collect::<Vec<_>>(), [results(1, 1), results(3, 2)]);
    }

    #[test]
    fn results_of_another_batch_or_a_replaced_program_are_not_compared() {
        let mut witness = of(&[(1, 7)]);
        assert_eq!(witness.commands(Slot(1), &Digest([9; 32])), None);
        witness.keep_only(&PROGRAM);
        assert_eq!(witness.commands(Slot(1), &HISTORY), Some(&[7][..]));
        witness.keep_only(&Digest([9; 32]));
        assert_eq!(witness.commands(Slot(1), &HISTORY), None);
    }

    #[test]
    fn only_the_newest_digests_below_the_checkpoint_stay() {
        let slots: Vec<(u64, u64)> = (1..=OLDER_MAX as u64 + 1).map(|slot| (slot, 1)).collect();
        let mut witness = of(&slots);
        witness.age(ALL_SLOTS);
        assert!(witness.digest(Slot(1)).is_none() && witness.digest(Slot(2)).is_some());
    }
}
