//! A replica that cannot reach a confirmed result. It ends no further slot, so no client sees its own.
//!
//! ```text
//!   outvoted --Repair--> a checkpoint follows --> peers vote, and this replica endorses --> it is fetched
//!       \--AcceptReplay--> the own results count
//! ```

use std::collections::BTreeMap;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::{Barrier, EngineEvent, Protocol, Record};
use smr_crypto::Digest;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::{Confirming, Fate};
use crate::interface::effect::Observation;
use crate::interface::message::PeerMessage;
use crate::interface::status::Flaw;
use crate::replica::Replica;
use crate::witness::{Difference, DifferenceKind};

/// Time after which a replica that has found no state reports that it waits for the operator, in ms.
const UNREPAIRED_MS: u64 = 10_000;

#[derive(Clone, Debug)]
pub(super) struct Outvoted {
    difference: Difference,
    /// Whether the replica may have had the confirmed result before it restarted.
    is_replay: bool,
    waited_ms: u64,
    /// The last [`PeerMessage::Admitted`] of each peer.
    admitted: BTreeMap<ReplicaId, (Slot, Option<Barrier>)>,
}

impl Confirming {
    pub(in crate::replica) fn is_outvoted(&self) -> bool {
        self.outvoted.is_some()
    }

    /// The difference that the operator may have to accept.
    pub(in crate::replica) fn difference(&self) -> Option<&Difference> {
        let outvoted = self.outvoted.as_ref()?;
        (outvoted.is_replay || outvoted.waited_ms >= UNREPAIRED_MS).then_some(&outvoted.difference)
    }

    /// Compares the own results with the confirmed ones. Returns the first that differs, or does not come.
    fn verify(&mut self) -> Option<Difference> {
        for (&slot, pending) in self.pending.range(self.verified.next()..) {
            let Fate::Confirmed(confirmed) = pending.fate else { continue };
            let Some((own, _)) = pending.result else {
                let first = pending.stuck.as_ref()?.suspects.first();
                let command = first.map(|suspect| suspect.root.call.verb.clone()).unwrap_or_default();
                return Some(Difference { slot, command, kind: DifferenceKind::Endless });
            };
            if own != confirmed && slot > self.accepted {
                return Some(Difference { slot, command: String::new(), kind: DifferenceKind::Result });
            }
            self.verified = slot;
        }
        None
    }
}

impl Replica {
    pub(super) fn verify_results(&mut self) {
        // A replay has no time limit, so a command that seemed endless may finish after all.
        let Some(mut difference) = self.confirming.verify() else { return self.confirming.outvoted = None };
        let Difference { slot, kind, .. } = difference;
        let known =
            self.confirming.outvoted.as_ref().map(|known| (known.difference.slot, known.difference.kind));
        if known == Some((slot, kind)) {
            return;
        }
        if let Some(word) = self.first_changed(slot) {
            word.clone_into(&mut difference.command);
        }
        let is_replay = self.offline.is_some() || slot <= self.replaying.witness.last();
        self.report(if is_replay { Observation::ReplayDiffers(slot) } else { Observation::Outvoted(slot) });
        self.confirming.outvoted =
            Some(Outvoted { difference, is_replay, waited_ms: 0, admitted: BTreeMap::new() });
        self.confirming.exchange.note_change();
        self.send_away();
    }

    /// The word of the first command of `slot` whose result is not the one that this replica has stored.
    fn first_changed(&self, slot: Slot) -> Option<&String> {
        let stored = self.replaying.witness.commands(slot, &self.executing.get(&slot)?.history)?;
        let own = &self.confirming.pending.get(&slot)?.report.as_ref()?;
        own.words.get(own.results.iter().zip(stored).position(|(own, stored)| own != stored)?)
    }

    /// Asks for a checkpoint above the difference, and helps to certify it.
    pub(super) fn tick_outvoted(&mut self) {
        let Some(outvoted) = &mut self.confirming.outvoted else { return };
        outvoted.waited_ms += self.config.repeat_ms;
        let first = outvoted.difference.slot;
        // Peers answer it with their stable checkpoint.
        self.broadcast(PeerMessage::HistoryQuery { first, digests: Vec::new() });
        // Otherwise the last checkpoint has the confirmed slot already.
        if self.system.confirmation.confirmed() != Digest::default() {
            self.ask_for_repair();
        }
        // The slot of a restart certificate follows the decided ones.
        let ordering = self.engine.status();
        let restarts =
            ordering.sealed.is_some_and(|seal| seal.order.is_some() && seal.slot == ordering.decided);
        let decided = ordering.decided.plus(restarts.into());
        if let Some(checkpoint) =
            self.checkpoints.believed(first..=decided, self.trusted_source(), &self.local)
            && let Some(vote) = self.checkpoints.sign(checkpoint, &self.local)
        {
            self.persist(Record::Reached(checkpoint.slot));
            self.note_checkpoint_vote(checkpoint.slot);
            self.broadcast(vote);
        }
    }

    /// Lets a peer that may be outvoted vote in the slots that an adoption needs.
    pub(in crate::replica) fn show_admitted(&mut self, to: ReplicaId) {
        if self.confirms() && self.has_own_state() && self.trusted_source().is_some() {
            let (known, slot) = (&self.system.configurations, self.system.slot);
            self.send(
                to,
                PeerMessage::Admitted { configuration: known.number(), slot, barrier: known.barrier() },
            );
        }
    }

    /// Moves the limit of the ordering to a slot that a correct peer has admitted. This replica admits none
    /// behind a checkpoint, so it cannot find the barrier itself.
    pub(in crate::replica) fn on_peer_admitted(
        &mut self,
        from: ReplicaId,
        configuration: ConfigurationNumber,
        slot: Slot,
        barrier: Option<Barrier>,
    ) {
        // Once the others have a checkpoint, their log no longer limits the slots that would wait here.
        let is_useful = configuration == self.local.group.configuration
            && self.ordered_source().is_some()
            && self.repair().is_none();
        let Some(outvoted) = self.confirming.outvoted.as_mut().filter(|_| is_useful) else { return };
        outvoted.admitted.insert(from, (slot, barrier));
        let agreeing = outvoted.admitted.values().filter(|other| other.0 >= slot && other.1 == barrier);
        if agreeing.count() >= self.local.group.believed() {
            let slot = slot.min(self.engine.status().decided);
            self.inbox.extend(barrier.map(EngineEvent::Barrier));
            self.inbox.extend([EngineEvent::Executed(slot), EngineEvent::Settled(slot)]);
        }
    }

    /// Fetches a certified state that includes the slot in which this replica is outvoted.
    pub(in crate::replica) fn repair_from(&mut self, certificate: &CheckpointCertificate) {
        let Some(Outvoted { difference, is_replay, .. }) = &self.confirming.outvoted else { return };
        if certificate.checkpoint.slot >= difference.slot {
            let flaw = match difference.kind {
                _ if *is_replay => Flaw::Replay(difference.slot),
                DifferenceKind::Result => Flaw::Diverged(difference.slot),
                DifferenceKind::Endless => Flaw::Stuck(difference.slot),
            };
            self.replace_state(flaw, difference.slot);
        }
    }

    /// Handles the operator's order to continue with the own results from `slot` on.
    pub(in crate::replica) fn accept_own_results(&mut self, slot: Slot) {
        if !self.has_own_state()
            || self.confirming.outvoted.take_if(|it| it.difference.slot == slot).is_none()
        {
            return;
        }
        self.report(Observation::ReplayAccepted(slot));
        self.retract(self.executed.next()..=self.replaying.witness.last());
        self.confirming.accepted = self.engine.status().decided;
        let pending = self.confirming.pending.get(&slot).filter(|pending| pending.result.is_none());
        if let Some(stuck) = pending.and_then(|pending| pending.stuck.as_ref()) {
            let places = stuck.suspects.iter().map(|suspect| suspect.root.place.clone());
            self.confirming.stops.entry(slot).or_default().extend(places);
            self.execute_again();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::ProtocolName;
    use smr_crypto::Verifier;
    use smr_wire::Timestamp;

    use super::*;
    use crate::Adopt;
    use crate::common::{ADMINISTRATOR, genesis, key, secrets};

    /// Whether the last of these reports reaches the ordering: peer, configuration, slot and barrier.
    fn is_believed(reports: [(u16, u32, u64, Option<u64>); 2]) -> bool {
        let (genesis, verifier) = (Arc::new(genesis(ProtocolName::Pbft, 1)), Arc::new(Verifier::new(8)));
        let mut replica = Replica::new(genesis, ReplicaId(0), secrets(0), key(20).public(), verifier);
        let difference = Difference { slot: Slot(1), command: String::new(), kind: DifferenceKind::Result };
        replica.confirming.outvoted =
            Some(Outvoted { difference, is_replay: false, waited_ms: 0, admitted: BTreeMap::new() });
        let order = Adopt::sign(&key(ADMINISTRATOR), replica.service, 1, ReplicaId(1), Timestamp(50));
        replica.on_order(order.into());
        for (peer, configuration, slot, end) in reports {
            let barrier = end.map(Slot).map(|slot| Barrier { slot, requests: slot });
            replica.on_peer_admitted(
                ReplicaId(peer),
                ConfigurationNumber(configuration),
                Slot(slot),
                barrier,
            );
        }
        replica.inbox.iter().any(|event| matches!(event, EngineEvent::Executed(_)))
    }

    #[test]
    fn a_faulty_peer_cannot_lead_an_outvoted_replica_past_a_barrier() {
        assert!(is_believed([(1, 0, 9, None), (2, 0, 8, None)]));
        assert!(is_believed([(1, 0, 9, Some(20)), (2, 0, 9, Some(20))]));
        assert!(!is_believed([(1, 0, 9, None), (1, 0, 9, None)]), "one peer may lie");
        assert!(!is_believed([(1, 0, 8, None), (2, 0, 9, None)]), "slot 9 may set a barrier");
        assert!(!is_believed([(1, 0, 9, Some(20)), (2, 0, 9, None)]));
        assert!(!is_believed([(1, 1, 30, None), (2, 0, 30, None)]), "the first peer has passed it");
    }
}
