//! Which proofs the contacts want for the coming blocks.
//!
//! A contact asks when a request arrives, so its peers know the demand before they execute the request. A
//! demand lasts for a number of slots, not for a time: a single call causes bounded work on a busy service.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeToInclusive;

use smr_wire::frames::Accepts;
use smr_wire::{ReplicaId, Slot};

/// Slots that a demand covers. A contact renews it when half are left, which exceeds the open slots.
pub const DEMAND_SLOTS: u64 = 64;

/// The last slot of each demand.
#[derive(Clone, Debug, Default)]
pub struct Demand {
    /// For the signatures of reply keys, by the peer that receives them.
    signatures: BTreeMap<ReplicaId, Slot>,
    /// For signature shares. All replicas receive them, since they stand in for late signers.
    shares: Slot,
    /// Up to this slot, peers may have executed a block before they knew the demand for shares.
    unannounced: Slot,
    /// The demands that this replica has sent in this period. A peer may have missed earlier ones.
    sent: BTreeMap<Accepts, Slot>,
    /// The stored blocks for whose proofs it has asked in this period.
    queried: BTreeSet<(Slot, Accepts)>,
}

impl Demand {
    /// Notes that this replica needs proofs from slot `first` on. Returns whether it has to ask for them.
    pub fn renew(&mut self, accepts: Accepts, first: Slot) -> bool {
        let until = self.sent.entry(accepts).or_default();
        let is_due = until.since(first) < DEMAND_SLOTS / 2;
        if is_due {
            *until = first.plus(DEMAND_SLOTS);
        }
        is_due
    }

    /// Notes that `peer` wants signatures from slot `first` on. Returns the later slots that this adds.
    pub fn add_signatures(&mut self, peer: ReplicaId, first: Slot) -> impl Iterator<Item = Slot> + use<> {
        let until = self.signatures.entry(peer).or_default();
        let covered = first.max(*until);
        *until = covered.max(first.plus(DEMAND_SLOTS));
        (covered.next().0..=until.0).map(Slot)
    }

    /// Notes that a contact wants shares up to a slot, while the slots `under_way` may be proposed already.
    /// Returns whether this adds slots.
    pub fn add_shares(&mut self, until: Slot, under_way: RangeToInclusive<Slot>) -> bool {
        let adds = until > self.shares;
        if adds && self.shares < under_way.end {
            self.unannounced = under_way.end;
        }
        self.shares = self.shares.max(until);
        adds
    }

    /// The peers that want signatures on the block of `slot`.
    pub fn receivers(&self, slot: Slot) -> impl Iterator<Item = ReplicaId> {
        self.signatures.iter().filter(move |(_, until)| slot <= **until).map(|(peer, _)| *peer)
    }

    pub fn wants_shares(&self, slot: Slot) -> bool {
        slot <= self.shares
    }

    /// Whether the demand for shares on this block may have come too late for some peers.
    pub fn is_late(&self, slot: Slot) -> bool {
        slot <= self.unannounced
    }

    /// Notes a query for a proof of one block. Returns whether it is the first in this period.
    pub fn note_query(&mut self, slot: Slot, accepts: Accepts) -> bool {
        self.queried.insert((slot, accepts))
    }

    pub fn period_passed(&mut self) {
        self.queried.clear();
        self.sent.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_contact_asks_once_in_a_period_and_before_its_demand_runs_out() {
        let mut demand = Demand::default();
        let asked: Vec<u64> = (1..=80).filter(|slot| demand.renew(Accepts::ReplyKeys, Slot(*slot))).collect();
        assert_eq!(asked, [1, 34, 67]);
        assert!(demand.renew(Accepts::ServiceKey, Slot(80)));
        demand.period_passed();
        assert!(demand.renew(Accepts::ReplyKeys, Slot(80)));
    }

    #[test]
    fn a_demand_for_shares_is_late_for_the_slots_under_way_unless_it_is_renewed_in_time() {
        let mut demand = Demand::default();
        assert!(demand.add_shares(Slot(64), ..=Slot(16)) && demand.add_shares(Slot(96), ..=Slot(48)));
        assert_eq!([16, 17].map(|slot| demand.is_late(Slot(slot))), [true, false]);
        assert!(demand.add_shares(Slot(97), ..=Slot(112)) && demand.is_late(Slot(97)));
    }

    #[test]
    fn a_peer_that_repeats_its_demand_adds_each_slot_once() {
        let mut demand = Demand::default();
        let added = [10, 10, 3, 12].map(|first| demand.add_signatures(ReplicaId(2), Slot(first)).count());
        assert_eq!(added, [64, 0, 0, 2]);
        assert_eq!([76, 77].map(|slot| demand.receivers(Slot(slot)).count()), [1, 0]);
    }
}
