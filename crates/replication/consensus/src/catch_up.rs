//! Chooses the peer to ask for missed decisions. One peer is asked at a time, and another one if it does not
//! help. So a slow or faulty peer costs only one period.

use std::collections::{BTreeMap, BTreeSet};

use smr_wire::{ReplicaId, Slot};

/// The positions that peers report, and the peers that were asked.
#[derive(Clone, Debug, Default)]
pub struct CatchUp {
    heard: BTreeMap<ReplicaId, Slot>,
    asked: Option<ReplicaId>,
    last_asked: Option<ReplicaId>,
    asked_since: BTreeSet<ReplicaId>,
    /// The last slot that the asked peer helped with. There is no room for more until it is executed.
    learned: Option<Slot>,
    decided_at_tick: Slot,
    /// The highest slot that enough peers had reached at the last tick, so that at least one of them is
    /// correct.
    target: Slot,
}

impl CatchUp {
    /// Notes the end of the decided prefix that `peer` reports.
    pub fn heard(&mut self, peer: ReplicaId, decided: Slot) {
        self.heard.insert(peer, decided);
    }

    /// Returns the peer to ask for decisions after `decided`; called once a period. This replica asks if a
    /// peer is ahead and one of these is true:
    ///
    /// - Its prefix has not moved since the last call.
    /// - Its prefix is below the one that `needed` peers had at the last call. So a faulty peer cannot keep
    ///   it behind by helping a little.
    ///
    /// It does not ask while it `is_busy`: it knows the next decision, but has no room for it yet.
    pub fn tick(&mut self, decided: Slot, needed: usize, is_busy: bool) -> Option<ReplicaId> {
        let lags = decided == self.decided_at_tick || decided < self.target;
        self.decided_at_tick = decided;
        self.target = self.highest(needed);
        if is_busy {
            return None;
        }
        (self.asked, self.learned) = (None, None);
        if !lags {
            self.asked_since.clear();
        }
        if lags { self.next(decided) } else { None }
    }

    /// Notes that `peer` sent an unknown decision of `slot`.
    pub fn learned(&mut self, peer: ReplicaId, slot: Slot) {
        if self.asked == Some(peer) {
            self.learned = self.learned.max(Some(slot));
        }
    }

    /// Notes that a snapshot has brought the prefix to `slot`. The last peer is then asked at once, since
    /// busy peers may prune the following decisions within a period.
    pub fn installed(&mut self, slot: Slot) {
        (self.asked, self.learned) = (self.last_asked, Some(slot));
        self.asked_since.extend(self.asked);
    }

    /// Returns the peer to ask for more; called when the prefix may have moved. It is the same peer again,
    /// once the prefix contains its whole last answer: a busy peer has decided more than it last reported.
    /// If the answer did not help, the next period brings another peer.
    pub fn next_query(&mut self, decided: Slot) -> Option<ReplicaId> {
        self.learned.take_if(|learned| *learned <= decided).and(self.asked)
    }

    /// Whether `peer` was asked since this replica began to lag.
    pub fn asked(&self, peer: ReplicaId) -> bool {
        self.asked_since.contains(&peer)
    }

    /// The highest slot that `needed` peers report as decided. Of f+1 peers at least one is correct.
    pub fn highest(&self, needed: usize) -> Slot {
        let mut slots: Vec<Slot> = self.heard.values().copied().collect();
        slots.sort_unstable_by_key(|slot| std::cmp::Reverse(*slot));
        needed.checked_sub(1).and_then(|place| slots.get(place)).copied().unwrap_or_default()
    }

    fn next(&mut self, decided: Slot) -> Option<ReplicaId> {
        let ahead: Vec<ReplicaId> =
            self.heard.iter().filter(|(_, theirs)| **theirs > decided).map(|(peer, _)| *peer).collect();
        let after_last = ahead.iter().find(|peer| self.last_asked.is_none_or(|last| **peer > last));
        let chosen = after_last.or(ahead.first()).copied();
        self.asked = chosen;
        self.asked_since.extend(chosen);
        self.last_asked = chosen.or(self.last_asked);
        chosen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_that_does_not_help_is_followed_by_another() {
        let mut catch_up = CatchUp::default();
        for peer in 1..=3 {
            catch_up.heard(ReplicaId(peer), Slot(10));
        }
        let asked: Vec<_> = (0..4).map(|_| catch_up.tick(Slot(0), 2, false).expect("behind").0).collect();
        assert_eq!(asked, [1, 2, 3, 1]);
    }

    #[test]
    fn no_peer_is_asked_while_slots_are_decided() {
        let mut catch_up = CatchUp::default();
        catch_up.heard(ReplicaId(1), Slot(10));
        assert_eq!(catch_up.tick(Slot(3), 2, false), None);
        assert_eq!(catch_up.tick(Slot(5), 2, false), None);
        assert_eq!(catch_up.tick(Slot(5), 2, false), Some(ReplicaId(1)));
    }

    #[test]
    fn a_helpful_peer_is_asked_until_there_is_no_more() {
        let mut catch_up = CatchUp::default();
        catch_up.heard(ReplicaId(1), Slot(10));
        assert_eq!(catch_up.tick(Slot(0), 2, false), Some(ReplicaId(1)));
        catch_up.learned(ReplicaId(2), Slot(1));
        assert_eq!(catch_up.next_query(Slot(1)), None, "this peer was not asked");
        catch_up.learned(ReplicaId(1), Slot(4));
        assert_eq!(catch_up.next_query(Slot(3)), None, "there is no room yet");
        assert_eq!(catch_up.next_query(Slot(4)), Some(ReplicaId(1)));
        assert_eq!(catch_up.next_query(Slot(4)), None, "the peer has not answered again");
        catch_up.learned(ReplicaId(1), Slot(10));
        assert_eq!(catch_up.next_query(Slot(10)), Some(ReplicaId(1)), "it may have moved on");
        assert_eq!(catch_up.next_query(Slot(11)), None, "there is no more");
    }

    #[test]
    fn the_decisions_after_a_snapshot_are_requested_within_the_period() {
        let mut catch_up = CatchUp::default();
        catch_up.heard(ReplicaId(1), Slot(100));
        assert_eq!(catch_up.tick(Slot(0), 2, false), Some(ReplicaId(1)));
        catch_up.installed(Slot(128));
        assert_eq!([(); 2].map(|()| catch_up.next_query(Slot(128))), [Some(ReplicaId(1)), None]);
    }

    #[test]
    fn a_replica_that_executes_fetched_decisions_asks_no_other_peer() {
        let mut catch_up = CatchUp::default();
        (1..=3).for_each(|peer| catch_up.heard(ReplicaId(peer), Slot(100)));
        assert_eq!(catch_up.tick(Slot(0), 2, false), Some(ReplicaId(1)));
        catch_up.learned(ReplicaId(1), Slot(64));
        assert_eq!((catch_up.tick(Slot(20), 2, true), catch_up.next_query(Slot(20))), (None, None));
        assert_eq!(
            (catch_up.tick(Slot(64), 2, true), catch_up.next_query(Slot(64))),
            (None, Some(ReplicaId(1)))
        );
        assert_eq!(catch_up.tick(Slot(64), 2, false), Some(ReplicaId(2)), "the peer sends no more");
    }

    #[test]
    fn asked_peers_are_known_until_the_replica_has_caught_up() {
        let mut catch_up = CatchUp::default();
        (1..=3).for_each(|peer| catch_up.heard(ReplicaId(peer), Slot(10)));
        assert!(!catch_up.asked(ReplicaId(1)));
        assert_eq!(catch_up.tick(Slot(0), 2, false), Some(ReplicaId(1)));
        assert_eq!(catch_up.tick(Slot(0), 2, false), Some(ReplicaId(2)));
        assert!(
            catch_up.asked(ReplicaId(1)) && catch_up.asked(ReplicaId(2)) && !catch_up.asked(ReplicaId(3))
        );
        catch_up.tick(Slot(10), 2, false);
        assert!(!catch_up.asked(ReplicaId(1)), "the replica has caught up");
    }

    #[test]
    fn a_peer_that_sends_little_in_each_period_is_followed_by_others() {
        let mut catch_up = CatchUp::default();
        (1..=3).for_each(|peer| catch_up.heard(ReplicaId(peer), Slot(10)));
        // Its answer leaves a gap, with further decisions above.
        let mut asked = Vec::new();
        for decided in 0..4 {
            let peer = catch_up.tick(Slot(decided), 2, false).expect("behind");
            catch_up.learned(peer, Slot(decided + 1));
            catch_up.learned(peer, Slot(decided + 3));
            asked.push(peer.0);
        }
        assert_eq!(asked, [1, 2, 3, 1]);
    }

    #[test]
    fn one_faulty_peer_does_not_determine_the_highest_decided_slot() {
        let mut catch_up = CatchUp::default();
        catch_up.heard(ReplicaId(1), Slot(10));
        assert_eq!(catch_up.highest(2), Slot(0));
        catch_up.heard(ReplicaId(2), Slot(9));
        catch_up.heard(ReplicaId(3), Slot(1 << 40));
        assert_eq!(catch_up.highest(2), Slot(10));
    }
}
