//! The results with which a rescue compares its replay; see [`smr_replica::witness`].
//!
//! The replay must agree with every store. A majority proves nothing here: replicas that lagged may have
//! executed a slot under changed code, and the only witness may be the one store that differs.

use std::collections::BTreeMap;

use smr_consensus::Batch;
use smr_consensus::record::Results;
use smr_crypto::Digest;
use smr_replica::system::history_after;
use smr_replica::witness::abridged;
use smr_text::replicas::names;
use smr_wire::{ReplicaId, Slot};

#[derive(Debug, Default)]
pub(super) struct Expected {
    pub(super) results: Vec<Results>,
    /// The slots of which stores have different results, with the replicas that share each of them.
    disputes: BTreeMap<Slot, Vec<Vec<ReplicaId>>>,
}

impl Expected {
    /// Merges the `stored` results of `slots`. `history` covers the log before the first of them.
    pub(super) fn of(
        stored: Vec<(ReplicaId, Results)>,
        mut history: Digest,
        slots: &[(Slot, Batch)],
    ) -> Expected {
        let mut by_slot: BTreeMap<(Slot, u64), Vec<(ReplicaId, Results)>> = BTreeMap::new();
        for (replica, results) in stored {
            by_slot.entry((results.slot, results.history)).or_default().push((replica, results));
        }
        let mut expected = Expected::default();
        for (slot, batch) in slots {
            history = history_after(&history, *slot, &batch.digest());
            expected.add(&by_slot.remove(&(*slot, abridged(&history))).unwrap_or_default());
        }
        expected
    }

    /// Names the first slot that no replay can get right, unless a verdict of the log voids its results.
    pub(super) fn dispute(&self) -> Option<String> {
        let (slot, sides) = self.disputes.first_key_value()?;
        let sides: Vec<String> = sides.iter().filter_map(|side| Some(names(side)?.to_lowercase())).collect();
        Some(format!(
            "The stores also contradict each other on the results of slot {slot}. Find out which have what clients \
             received, and leave out the others with `--without`: {}",
            sides.join(" or ")
        ))
    }

    /// Adds what the stores have of one slot.
    fn add(&mut self, stored: &[(ReplicaId, Results)]) {
        let Some((_, first)) = stored.first() else { return };
        let mut sides: BTreeMap<&[u64], Vec<ReplicaId>> = BTreeMap::new();
        stored.iter().for_each(|(replica, result)| sides.entry(&result.commands).or_default().push(*replica));
        let mut results = first.clone();
        if sides.len() > 1 {
            // Only the replay learns which slots are void. So it gets a hash that no execution yields, at the
            // first command in dispute.
            let is_shared =
                |(nth, hash): &(usize, &u64)| sides.keys().all(|side| side.get(*nth) == Some(hash));
            results.commands.truncate(first.commands.iter().enumerate().take_while(is_shared).count());
            results.commands.push(u64::MAX);
            self.disputes.insert(results.slot, sides.into_values().collect());
        }
        self.results.push(results);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLOT: Slot = Slot(1);

    /// The results of a store that executed the slot.
    fn executed(commands: &[u64]) -> Results {
        let history = abridged(&history_after(&Digest::default(), SLOT, &Batch::nil().digest()));
        Results { slot: SLOT, history, program: 0, commands: commands.to_vec() }
    }

    /// The results of the replicas 0, 1, 2...
    fn merged(stored: &[Results]) -> Expected {
        let stored = (0..).map(ReplicaId).zip(stored.iter().cloned()).collect();
        Expected::of(stored, Digest::default(), &[(SLOT, Batch::nil())])
    }

    #[test]
    fn the_results_of_one_store_or_of_equal_ones_bind_the_replay() {
        for stores in [1, 3] {
            let expected = merged(&vec![executed(&[1, 2]); stores]);
            assert_eq!((expected.dispute(), expected.results), (None, vec![executed(&[1, 2])]));
        }
        assert_eq!(merged(&[]).results, []);
    }

    #[test]
    fn no_store_overrules_another() {
        for other in [&[1, 9][..], &[1], &[1, 2, 3]] {
            let stored = [executed(&[1, 2]), executed(other), executed(other)];
            let expected = merged(&stored);
            let [results] = &expected.results[..] else { panic!("{expected:?}") };
            assert!(!stored.contains(results) && results.commands[0] == 1, "{results:?}");
        }
        let dispute = merged(&[executed(&[1]), executed(&[9]), executed(&[9])]).dispute().unwrap();
        assert!(
            dispute.contains("slot 1") && dispute.ends_with("replica 0 or replicas 1 and 2"),
            "{dispute}"
        );
    }

    #[test]
    fn results_of_another_log_hide_none_of_this_one() {
        let foreign = Results { history: 7, ..executed(&[9]) };
        assert_eq!(merged(&[foreign.clone(), executed(&[1]), foreign]).results, [executed(&[1])]);
    }
}
