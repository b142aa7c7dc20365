//! How many timers may start. Replicas grant credit, as receivers do in flow control.
//!
//! ```text
//!   timers are due, and the previous ones have executed
//!     --> TimerCredit { total }, from a replica into the log: the budgets so far, and the next one
//!   the (f+1)-th largest total rises --> the difference is the budget of the slot
//! ```
//!
//! So faulty replicas can neither raise a budget above that of all correct ones, nor keep it below, nor start
//! timers before a correct replica has executed the previous ones. If machines do not lie, the largest total
//! counts.
//!
//! The fastest replicas would thus leave the others behind, and their clients with them. A replica that lags
//! orders a total of 0, like a zero window. The others then wait a bounded time for its next credit.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_consensus::Group;
use smr_crypto::Digest;
use smr_exec::host::timers::DUE_MAX;
use smr_wire::ReplicaId;

#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize)]
pub struct TimerControl {
    /// The sum of all budgets.
    granted: u64,
    /// The totals above it.
    credits: BTreeMap<ReplicaId, u64>,
    /// The number of the last order for timers, a verb or the time that took effect, or 0.
    pub order: u32,
    /// The signed digest of that order.
    pub order_digest: Digest,
    /// The sum of the steps by which [orders](crate::orders::time) have set the agreed time back.
    pub set_back_ms: u64,
}

impl TimerControl {
    /// The total with which `replica` grants `budget`. `None` if that credit only waits for those of others.
    pub(crate) fn total_for(&self, replica: ReplicaId, budget: u16, group: &Group) -> Option<u64> {
        // Credits that were too few for an earlier group count only with the next one.
        let are_enough = self.credits.len() >= group.believed();
        Some(self.granted + u64::from(budget))
            .filter(|total| are_enough || self.credits.get(&replica) < Some(total))
    }

    /// Whether `replica` has granted more than all budgets so far.
    pub(crate) fn has_credit(&self, replica: ReplicaId) -> bool {
        self.credits.contains_key(&replica)
    }

    /// Counts an ordered credit. Returns the budget that it frees, if any.
    pub(crate) fn credit(&mut self, author: ReplicaId, total: u64, group: &Group) -> Option<u16> {
        let (before, own) = (self.granted, self.credits.entry(author).or_default());
        *own = total.min(before + DUE_MAX as u64).max(*own);
        self.credits.retain(|replica, _| group.contains(*replica));
        let mut totals: Vec<u64> = self.credits.values().copied().collect();
        totals.sort_unstable();
        self.granted = totals.into_iter().nth_back(group.believed() - 1).unwrap_or(0).max(before);
        self.credits.retain(|_, total| *total > self.granted);
        u16::try_from(self.granted - before).ok().filter(|budget| *budget > 0)
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::genesis;

    fn budgets<const N: usize>(protocol: ProtocolName, credits: [(u16, u64); N]) -> [u16; N] {
        let (group, mut control) = (genesis(protocol, 1).group(), TimerControl::default());
        credits.map(|(author, total)| control.credit(ReplicaId(author), total, &group).unwrap_or(0))
    }

    #[test]
    fn a_faulty_replica_neither_raises_nor_lowers_the_budget_of_timers() {
        let most = (3, u64::MAX);
        assert_eq!(
            budgets(ProtocolName::Pbft, [most, most, (0, 2), most, (1, 2), (0, 4)]),
            [0, 0, 2, 0, 0, 2]
        );
        assert_eq!(budgets(ProtocolName::Pbft, [(3, 1), (0, 200), (1, 200), (3, 0)]), [0, 1, 199, 0]);
    }

    #[test]
    fn a_credit_is_repeated_only_if_it_suffices_in_a_new_group() {
        let groups = [ProtocolName::Pbft, ProtocolName::Paxos].map(|protocol| genesis(protocol, 1).group());
        let mut control = TimerControl::default();
        assert_eq!(control.credit(ReplicaId(0), 8, &groups[0]), None);
        assert_eq!(groups.map(|group| control.total_for(ReplicaId(0), 8, &group)), [None, Some(8)]);
    }

    #[test]
    fn under_crashes_one_credit_counts_and_its_repeats_do_not() {
        assert_eq!(budgets(ProtocolName::Paxos, [(0, 8), (0, 8), (1, 8), (1, 9999)]), [8, 0, 0, 256]);
    }
}
