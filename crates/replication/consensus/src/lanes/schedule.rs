//! The proposer of each slot. It depends only on the beginning of the view, never on a replica's own
//! measurements.

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::{ReplicaId, Slot, View};

use crate::group::Group;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Schedule {
    /// One replica proposes in all slots of a view.
    Stable,
    /// Replicas propose in turn.
    Rotating,
}

/// A replica without turns, because it delayed the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, BorshSerialize, BorshDeserialize)]
pub struct Exclusion {
    pub replica: ReplicaId,
    /// The last slot of the exclusion.
    pub until: Slot,
    /// Number of earlier exclusions in a row. Each doubles the length of the next.
    pub again: u8,
}

/// Most doublings of an exclusion.
const DOUBLINGS_MAX: u8 = 6;

/// An exclusion is remembered for this many times the length of the longest one.
const MEMORY: u64 = 2;

/// The proposer of `slot` in `view`, with these exclusions. `slot` must lie above the slots with given
/// batches, because all replicas may be excluded there.
pub fn leader(
    schedule: Schedule,
    group: &Group,
    view: View,
    excluded: &[Exclusion],
    slot: Slot,
) -> ReplicaId {
    match schedule {
        Schedule::Stable => group.primary_of(view),
        Schedule::Rotating => {
            let is_out = |id: &ReplicaId| excluded.iter().any(|e| e.replica == *id && e.until >= slot);
            let turns: Vec<ReplicaId> = group.members().filter(|id| !is_out(id)).collect();
            let turn = slot.0.wrapping_add(view.0) % turns.len() as u64;
            turns[usize::try_from(turn).expect("smaller than the group")]
        }
    }
}

/// The exclusions of a new view, after `blamed` delayed the last one. `bound` is the last slot with a given
/// batch. `blamed` gets no turns for `base` slots, and for twice as many each further time. At most f
/// replicas are excluded, so a correct one always has turns. The replica that was blamed longest ago comes
/// back first.
pub fn exclude(
    before: &[Exclusion],
    blamed: ReplicaId,
    bound: Slot,
    base: u64,
    faults: u16,
) -> Vec<Exclusion> {
    let forgotten = bound.minus(MEMORY * (base << DOUBLINGS_MAX));
    let mut after: Vec<Exclusion> =
        before.iter().filter(|e| e.replica != blamed && e.until > forgotten).copied().collect();
    let again = before.iter().find(|e| e.replica == blamed).map_or(0, |e| (e.again + 1).min(DOUBLINGS_MAX));
    // The order is that in which they were blamed.
    after.push(Exclusion { replica: blamed, until: bound.plus(base << again), again });
    let out = after.iter().filter(|e| e.until > bound).count();
    let surplus = out.saturating_sub(usize::from(faults));
    for exclusion in after.iter_mut().filter(|e| e.until > bound).take(surplus) {
        exclusion.until = bound;
    }
    after
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lanes::tests::group_of_three;

    #[test]
    fn turns_rotate_and_pass_over_an_excluded_replica_until_it_returns() {
        let group = group_of_three();
        let turns = |excluded: &[Exclusion], view| -> Vec<u16> {
            (1..=6).map(|s| leader(Schedule::Rotating, &group, View(view), excluded, Slot(s)).0).collect()
        };
        assert_eq!(turns(&[], 0), [1, 2, 0, 1, 2, 0]);
        assert_eq!(turns(&[], 1), [2, 0, 1, 2, 0, 1]);
        let out = exclude(&[], ReplicaId(2), Slot(0), 4, 1);
        let with = turns(&out, 0);
        assert!(with[..4].iter().all(|id| *id != 2) && with[4..].contains(&2), "{with:?}");
        assert_eq!(leader(Schedule::Stable, &group, View(4), &out, Slot(9)), ReplicaId(1));
    }

    #[test]
    fn at_most_f_are_out_and_each_time_takes_longer() {
        let once = exclude(&[], ReplicaId(2), Slot(10), 4, 1);
        assert_eq!(once, [Exclusion { replica: ReplicaId(2), until: Slot(14), again: 0 }]);
        let twice = exclude(&once, ReplicaId(2), Slot(20), 4, 1);
        assert_eq!(twice, [Exclusion { replica: ReplicaId(2), until: Slot(28), again: 1 }]);
        let other = exclude(&twice, ReplicaId(0), Slot(21), 4, 1);
        let out = |e: &Exclusion| e.until > Slot(21);
        assert_eq!(other.iter().filter(|e| out(e)).map(|e| e.replica.0).collect::<Vec<_>>(), [0]);
        let later = exclude(&other, ReplicaId(1), Slot(100_000), 4, 1);
        assert_eq!(later.len(), 1, "old exclusions are forgotten");
    }

    #[test]
    fn an_exclusion_includes_its_last_slot_and_is_forgotten_long_after_it() {
        let out = exclude(&[], ReplicaId(2), Slot(1), 4, 1);
        assert_ne!(leader(Schedule::Rotating, &group_of_three(), View(0), &out, Slot(5)), ReplicaId(2));
        let known = |bound| exclude(&out, ReplicaId(0), Slot(bound), 4, 1).len();
        let longest = 4 * 64;
        assert_eq!([known(4 + 2 * longest), known(5 + 2 * longest)], [2, 1]);
    }

    #[test]
    fn an_exclusion_that_has_just_ended_does_not_count_against_the_limit() {
        let out = |replica, until| Exclusion { replica: ReplicaId(replica), until: Slot(until), again: 0 };
        let after = exclude(&[out(2, 10), out(1, 12)], ReplicaId(0), Slot(10), 4, 1);
        assert_eq!(after, [out(2, 10), out(1, 10), out(0, 14)]);
    }
}
