//! Compares this replica's results with those of the others, to find commands that differ.
//!
//! ```text
//!   every period: hashes of the results of new slots --> peers
//!     a peer has another hash --> the hashes of its commands --> Effect::Result --> Report
//! ```

use std::collections::{BTreeMap, BTreeSet};

use smr_app::WhichCommand;
use smr_consensus::Group;
use smr_wire::{ReplicaId, Slot};

use crate::interface::effect::Effect;
use crate::interface::message::PeerMessage;
use crate::replica::Replica;
use crate::state::settling::Settling;
use crate::witness::hash_of;

/// Most slots whose results are compared in a period.
const COMPARED_MAX: usize = 1024;

/// Slots whose results are remembered.
pub(in crate::replica) const RESULTS_KEPT: u64 = 2 * COMPARED_MAX as u64;

/// Most slots of a period for which a peer is sent the hashes of all commands, and most commands on which
/// this replica reports at a time without being asked.
const DIFFERING_MAX: usize = 8;

/// Most commands with another result at a peer that wait for their reports.
const ACCUSED_MAX: usize = 4096;

/// For so many slots after a wrong result, few other results of a peer count.
const DISTRUSTED_SLOTS: u64 = 4096;

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct Comparing {
    /// Hashes of the results of the last slots.
    results: BTreeMap<Slot, Vec<u64>>,
    /// The last slot whose results were shown to the others.
    shown: Slot,
    /// Hashes that are not compared yet.
    heard: BTreeMap<ReplicaId, BTreeMap<Slot, u64>>,
    /// The peers that had another hash of a slot.
    disputed: BTreeMap<Slot, BTreeSet<ReplicaId>>,
    /// The silent peers whose stored digest of a slot is this replica's.
    witnesses: BTreeMap<Slot, BTreeSet<ReplicaId>>,
    /// Number of slots in this period in which a peer had another result, as seen here and as seen there.
    differing: BTreeMap<ReplicaId, (usize, usize)>,
    /// Commands with another result at a peer, by slot and number. This replica will report on them.
    accused: BTreeMap<(Slot, usize), ReplicaId>,
    /// Those of this period whose results the application was asked for.
    asked: BTreeMap<(Slot, usize), ReplicaId>,
    /// Peers that had another result than f+1 replicas, until a slot.
    distrusted: BTreeMap<ReplicaId, Slot>,
}

impl Comparing {
    /// Notes the hashes of what each command of `slot` did.
    pub(in crate::replica) fn note(&mut self, slot: Slot, results: Vec<u64>) {
        self.results.insert(slot, results);
    }

    /// The peer that had another result of the command with this number in the slot.
    pub(in crate::replica) fn accuser(&mut self, command: (Slot, usize)) -> Option<ReplicaId> {
        self.asked.remove(&command)
    }

    /// Notes that results of `peer` were wrong.
    pub(in crate::replica) fn distrust(&mut self, peer: ReplicaId, now: Slot) {
        self.distrusted.insert(peer, now.plus(DISTRUSTED_SLOTS));
    }

    /// Notes that the silent `peer` had this replica's results in `slots`. A verdict voids the digests, so
    /// they cannot be compared later.
    pub(in crate::replica) fn note_witness(&mut self, peer: ReplicaId, slots: Vec<Slot>) {
        for slot in slots {
            self.witnesses.entry(slot).or_default().insert(peer);
        }
    }

    /// The silent peers that had this replica's results in `slot`.
    pub(in crate::replica) fn witnesses(&self, slot: Slot) -> impl Iterator<Item = ReplicaId> {
        self.witnesses.get(&slot).into_iter().flatten().copied()
    }

    /// The first slot above `stable` in which a correct peer had other results, whether that was compared or
    /// not.
    pub(in crate::replica) fn first_disputed(&self, stable: Slot, group: &Group) -> Option<Slot> {
        let mut disputed = self.disputed.clone();
        for (peer, hashes) in &self.heard {
            let differs = |(slot, hash): &(&Slot, &u64)| {
                self.results.get(slot).is_some_and(|own| hash_of(own) != **hash)
            };
            for (slot, _) in hashes.iter().filter(differs) {
                disputed.entry(*slot).or_default().insert(*peer);
            }
        }
        let needed = group.believed();
        disputed.range(stable.next()..).find(|(_, peers)| peers.len() >= needed).map(|(slot, _)| *slot)
    }

    /// Forgets the results above `slot`, whose commands are executed again.
    pub(in crate::replica) fn begin_again(&mut self, slot: Slot) {
        self.results.retain(|executed, _| *executed <= slot);
        self.witnesses.retain(|executed, _| *executed <= slot);
        self.shown = self.shown.min(slot);
    }

    /// Most slots of a period in which other results of `peer` count. If it was wrong before, it may still
    /// show a mistake of the program, but not fill the log with reports.
    fn differing_max(&self, peer: ReplicaId, settling: &Settling) -> usize {
        let was_wrong = settling.is_barred(peer) || self.distrusted.contains_key(&peer);
        if was_wrong { 1 } else { DIFFERING_MAX }
    }
}

impl Replica {
    /// Shows the results of new slots to the others, and continues to compare theirs. Called every
    /// `repeat_ms`.
    pub(in crate::replica) fn tick_results(&mut self) {
        let (oldest, now) = (self.executed.minus(RESULTS_KEPT), self.system.slot);
        let comparing = &mut self.comparing;
        comparing.results = comparing.results.split_off(&oldest);
        comparing.disputed = comparing.disputed.split_off(&oldest);
        comparing.witnesses = comparing.witnesses.split_off(&oldest);
        comparing.accused = comparing.accused.split_off(&(oldest, 0));
        comparing.distrusted.retain(|_, until| *until > now);
        comparing.differing.clear();
        comparing.asked.clear();
        if !self.settles() {
            return;
        }
        if !self.cases.are_urgent() {
            self.compare_heard();
            self.ask_for_accused();
        }
        let new = self.comparing.results.range(self.comparing.shown.next()..);
        let new: Vec<(Slot, u64)> = new.map(|(slot, results)| (*slot, hash_of(results))).collect();
        let new = &new[new.len().saturating_sub(COMPARED_MAX)..];
        if let (Some((first, _)), Some((last, _)), 2..) = (new.first(), new.last(), self.local.group.size()) {
            self.comparing.shown = *last;
            let hashes = new.iter().map(|(_, hash)| *hash).collect();
            self.broadcast(PeerMessage::Results { first: *first, hashes });
        }
    }

    /// Whether the digest of this replica's results may differ from that of others for now.
    pub(in crate::replica) fn compares(&self) -> bool {
        let is_new =
            self.comparing.results.last_key_value().is_some_and(|(slot, _)| *slot > self.comparing.shown);
        self.settles() && (is_new || self.cases.foreseen.has_open())
    }

    /// Compares hashes of a peer's results, from slot `first` on.
    pub(in crate::replica) fn on_results(&mut self, from: ReplicaId, first: Slot, hashes: &[u64]) {
        for (slot, hash) in (first.0..=u64::MAX).map(Slot).zip(hashes.iter().take(COMPARED_MAX)) {
            if slot > self.executed || self.cases.are_urgent() {
                self.compare_later(from, slot, *hash);
            } else {
                self.compare(from, slot, *hash);
            }
        }
    }

    fn compare_later(&mut self, from: ReplicaId, slot: Slot, hash: u64) {
        let heard = self.comparing.heard.entry(from).or_default();
        heard.insert(slot, hash);
        if heard.len() > COMPARED_MAX {
            heard.pop_first();
        }
    }

    /// Compares results that came before this replica had its own, or while execution waited.
    fn compare_heard(&mut self) {
        let next = self.executed.next();
        let heard: Vec<_> = self
            .comparing
            .heard
            .iter_mut()
            .map(|(peer, hashes)| {
                let later = hashes.split_off(&next);
                (*peer, std::mem::replace(hashes, later))
            })
            .collect();
        for (peer, hashes) in heard {
            hashes.into_iter().for_each(|(slot, hash)| self.compare(peer, slot, hash));
        }
    }

    /// Shows a peer with other results what each command of `slot` did here.
    fn compare(&mut self, from: ReplicaId, slot: Slot, hash: u64) {
        let Some(results) = self.comparing.results.get(&slot).filter(|results| hash_of(results) != hash)
        else {
            return;
        };
        self.comparing.disputed.entry(slot).or_default().insert(from);
        let most = self.comparing.differing_max(from, &self.cases.foreseen);
        let (seen, _) = self.comparing.differing.entry(from).or_default();
        if *seen >= most {
            return self.compare_later(from, slot, hash);
        }
        *seen += 1;
        let hashes = results.clone();
        self.send(from, PeerMessage::CommandResults { slot, hashes });
    }

    /// Notes the commands of `slot` that did something else at a peer.
    pub(in crate::replica) fn on_command_results(&mut self, from: ReplicaId, slot: Slot, theirs: &[u64]) {
        let most = self.comparing.differing_max(from, &self.cases.foreseen);
        let (_, count) = self.comparing.differing.entry(from).or_default();
        // Periods of two replicas may overlap.
        if *count >= 2 * most {
            return;
        }
        *count += 1;
        let theirs: BTreeSet<&u64> = theirs.iter().collect();
        let own = self.comparing.results.get(&slot).map_or(&[][..], Vec::as_slice);
        for (index, _) in own.iter().enumerate().filter(|(_, result)| !theirs.contains(result)) {
            if self.comparing.accused.len() < ACCUSED_MAX {
                self.comparing.accused.entry((slot, index)).or_insert(from);
            }
        }
        self.ask_for_accused();
    }

    /// Asks the application for the results of some commands that did something else at a peer.
    fn ask_for_accused(&mut self) {
        let under_way = self.cases.reports.len() + self.comparing.asked.len();
        for _ in under_way..DIFFERING_MAX {
            let Some((key, peer)) = self.comparing.accused.pop_first() else { break };
            let (slot, index) = key;
            self.comparing.asked.insert(key, peer);
            self.effects.push(Effect::Result { slot, which: WhichCommand::Nth(index) });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::ProtocolName;
    use smr_crypto::Verifier;

    use super::*;
    use crate::common::{genesis, secrets};

    #[test]
    fn hashes_beyond_the_last_slot_are_ignored() {
        let genesis = Arc::new(genesis(ProtocolName::Pbft, 1));
        let (incarnation, verifier) = (genesis.members[0].incarnation, Arc::new(Verifier::new(8)));
        let mut replica = Replica::new(genesis, ReplicaId(0), secrets(0), incarnation, verifier);
        replica.on_results(ReplicaId(1), Slot(u64::MAX), &[1, 2]);
        assert_eq!(replica.comparing.heard[&ReplicaId(1)], [(Slot(u64::MAX), 1)].into());
    }

    #[test]
    fn a_slot_is_disputed_only_if_a_correct_peer_had_other_results() {
        // Each of `peers` had another hash of slot 3, and the same one of slot 2.
        let first = |protocol, peers: &[u16], stable| {
            let mut comparing = Comparing::default();
            [2, 3].into_iter().for_each(|slot| comparing.note(Slot(slot), vec![1]));
            let hashes = BTreeMap::from([(Slot(2), hash_of(&[1])), (Slot(3), hash_of(&[9])), (Slot(4), 9)]);
            comparing.heard.extend(peers.iter().map(|peer| (ReplicaId(*peer), hashes.clone())));
            comparing.first_disputed(Slot(stable), &genesis(protocol, 1).group())
        };
        assert_eq!(first(ProtocolName::Paxos, &[1], 0), Some(Slot(3)));
        assert_eq!(first(ProtocolName::Paxos, &[1], 3), None, "the checkpoint covers it");
        assert_eq!(first(ProtocolName::Pbft, &[1], 0), None, "one peer may lie");
        assert_eq!(first(ProtocolName::Pbft, &[1, 2], 0), Some(Slot(3)));
    }
}
