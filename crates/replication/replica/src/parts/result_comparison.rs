//! The alarm of replicas that answer without [confirmation](crate::confirmation). Their application is
//! deterministic, so results differ only if memory has failed.
//!
//! ```text
//!   every period: hashes of the results of new slots --> peers
//!     a correct peer has another hash --Repair--> a checkpoint follows --> the wrong replica repairs itself
//! ```
//!
//! The alarm decides nothing, and delays no reply. Where machines may lie, it takes the hashes of f+1 peers,
//! so faulty ones get only the few checkpoints that the log grants to themselves.

use std::collections::BTreeMap;

use smr_wire::{ReplicaId, Slot};

use super::context::Context;
use super::view::View;
use crate::interface::message::PeerMessage;
use crate::witness::hash_of;

/// Most slots whose hashes are kept of each replica. A checkpoint compares the others.
const COMPARED_MAX: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(crate) struct Comparing {
    /// Of the last executed slots, without a gap.
    own: BTreeMap<Slot, u64>,
    /// The last slot whose hash was sent to the others.
    shown: Slot,
    heard: BTreeMap<ReplicaId, BTreeMap<Slot, u64>>,
}

impl Comparing {
    /// Notes the hashes of what each command of `slot` did.
    pub(crate) fn note(&mut self, slot: Slot, results: &[u64]) {
        if self.own.last_key_value().is_some_and(|(last, _)| last.next() != slot) {
            self.begin_again();
        }
        add(&mut self.own, slot, hash_of(results));
    }

    /// Notes the hashes of a peer, from slot `first` on.
    pub(crate) fn hear(&mut self, from: ReplicaId, first: Slot, hashes: &[u64]) {
        let heard = self.heard.entry(from).or_default();
        for (slot, hash) in (first.0..=u64::MAX).zip(hashes.iter().take(COMPARED_MAX)) {
            add(heard, Slot(slot), *hash);
        }
    }

    /// Forgets the own hashes, since another state is installed.
    pub(crate) fn begin_again(&mut self) {
        (self.own, self.shown) = Default::default();
    }

    /// The message with the hashes that were not sent yet.
    fn take_new(&mut self) -> Option<PeerMessage> {
        let new = self.own.range(self.shown.next()..);
        let (first, last) = (*new.clone().next()?.0, *new.clone().next_back()?.0);
        self.shown = last;
        Some(PeerMessage::Results { first, hashes: new.map(|(_, hash)| *hash).collect() })
    }

    /// Whether so many `peers` have another hash of one slot `above` a checkpoint.
    fn is_disputed(&self, above: Slot, peers: usize) -> bool {
        self.own.range(above.next()..).any(|(slot, own)| {
            let theirs = self.heard.values().filter_map(|hashes| hashes.get(slot));
            theirs.filter(|hash| *hash != own).count() >= peers
        })
    }

    /// Ends a period.
    pub(crate) fn tick_results(&mut self, view: &View, cx: &mut Context) {
        if cx.confirms() || cx.local.group.size() == 1 {
            return;
        }
        if let Some(message) = self.take_new() {
            cx.broadcast(message);
        }
        // The end of a program or of a configuration has a checkpoint anyway.
        let may_ask = !view.health.is_silent() && !view.takes_no_commands(cx) && !cx.reserves_next();
        if may_ask && self.is_disputed(cx.system.size.slot(), cx.local.group.believed()) {
            view.slots.ask_for_repair(cx);
        }
    }
}

fn add(hashes: &mut BTreeMap<Slot, u64>, slot: Slot, hash: u64) {
    hashes.insert(slot, hash);
    if hashes.len() > COMPARED_MAX {
        hashes.pop_first();
    }
}

#[cfg(test)]
mod tests {
    use smr_wire::{ReplicaId, Slot};

    use super::{COMPARED_MAX, Comparing};
    use crate::interface::message::PeerMessage;

    #[test]
    fn a_peer_takes_limited_room_and_hashes_beyond_the_last_slot_are_ignored() {
        let (mut comparing, peer) = (Comparing::default(), ReplicaId(1));
        comparing.hear(peer, Slot(u64::MAX), &[1, 2]);
        assert_eq!(comparing.heard[&peer], [(Slot(u64::MAX), 1)].into());
        (0..3).for_each(|part| comparing.hear(peer, Slot(part * 5000), &[0; 2 * COMPARED_MAX]));
        assert_eq!(comparing.heard[&peer].len(), COMPARED_MAX);
    }

    #[test]
    fn each_hash_is_sent_once_and_under_its_own_slot() {
        let mut comparing = Comparing::default();
        let results =
            |first, count| Some(PeerMessage::Results { first: Slot(first), hashes: vec![7; count] });
        [1, 2].into_iter().for_each(|slot| comparing.note(Slot(slot), &[7]));
        assert_eq!([comparing.take_new(), comparing.take_new()], [results(1, 2), None]);
        [3, 9].into_iter().for_each(|slot| comparing.note(Slot(slot), &[7]));
        assert_eq!(comparing.take_new(), results(9, 1));
    }
}
