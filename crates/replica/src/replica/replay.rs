//! Compares slots that are executed again with the digests of [`crate::witness`].
//!
//! ```text
//!   start --> replay: the ordering waits, and each slot is compared
//!     all are equal --> the ordering starts
//!     one differs   --> silent: no reply or vote from that slot on
//!       peers confirm the stored digests, and certify a state at or above the slot --> it is fetched
//!       AcceptReplay --> the stored digests are retracted
//! ```
//!
//! A replica that lagged has no digests, and executes the same slots with the changed code. So a witness must
//! not vote before its replay is through, or while it differs: the two would be a quorum that answers from
//! the changed history.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::record::Results;
use smr_consensus::{EngineEvent, Record, Written};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot};

use super::Replica;
use crate::interface::effect::Observation;
use crate::interface::message::PeerMessage;
use crate::interface::status::Flaw;
use crate::state::programs::Right;
use crate::witness::{Accepted, Difference, DifferenceKind, Witness, abridged};

/// Periods of `repeat_ms` after which a starving replay differs. The log has all slots that the earlier
/// execution needed, except that of a restart certificate. Only code that takes other locks needs more.
const STARVING_PERIODS_MAX: u8 = 2;

#[derive(Clone, Debug, Default)]
pub(super) struct Replaying {
    pub(super) witness: Witness,
    /// The last slot of the replay, until it is executed.
    until: Option<Slot>,
    /// Periods since the application began to starve, until it ends a slot.
    starving: Option<u8>,
    differing: Option<Differing>,
    /// The slot from which a replay that differs holds back all signatures.
    held_from: Option<Slot>,
    /// The slots of snapshots whose votes it holds back.
    unvoted: BTreeSet<Slot>,
}

#[derive(Clone, Debug)]
struct Differing {
    difference: Difference,
    /// Results from that slot on. They are stored if the operator accepts them.
    results: BTreeMap<Slot, Results>,
    /// The slot up to which each peer has confirmed the stored digests.
    confirmed: BTreeMap<ReplicaId, Slot>,
    /// Whether the operator allows a state of any history.
    takes_any_state: bool,
}

impl Replaying {
    /// Takes the digests out of the records on disk.
    pub(super) fn read(&mut self, records: &mut Vec<Written>) {
        records.retain(|written| !self.witness.read(&written.record));
    }

    pub(super) fn is_under_way(&self) -> bool {
        self.until.is_some()
    }

    pub(super) fn difference(&self) -> Option<&Difference> {
        self.differing.as_ref().map(|differing| &differing.difference)
    }

    pub(super) fn differs(&self) -> bool {
        self.differing.is_some()
    }

    /// Whether the replay is under way or differs, so that the replica must not be part of a quorum.
    pub(super) fn withholds_votes(&self) -> bool {
        self.is_under_way() || self.differs()
    }

    /// Whether the replies of `slot` may rest on a replay that differs.
    pub(super) fn holds_back(&self, slot: Slot) -> bool {
        self.held_from.is_some_and(|first| first <= slot)
    }

    /// Like [`Self::holds_back`], and remembers that the vote for the snapshot after `slot` is due.
    pub(super) fn defers_vote(&mut self, slot: Slot) -> bool {
        let is_held = self.holds_back(slot);
        self.unvoted.extend(is_held.then_some(slot));
        is_held
    }

    pub(super) fn note_starving(&mut self) {
        self.starving.get_or_insert(0);
    }
}

impl Replica {
    /// Holds the ordering back until the slots with stored digests are executed again.
    pub(super) fn begin_replay(&mut self) {
        let running = self.running_program();
        if running.right == Right::All {
            self.replaying.witness.keep_only(&running.program);
        }
        let (_, kept) = self.keeping.kept;
        self.replaying.until = Some(self.replaying.witness.last()).filter(|last| *last > kept);
    }

    /// Whether the events for the ordering have to wait. Those that their senders repeat are dropped.
    pub(super) fn pauses_ordering(&mut self) -> bool {
        if let Some(until) = self.replaying.until {
            let rests = self.restoring.is_none() && self.draining.is_none() && self.executing.is_empty();
            if self.executed >= until || rests || self.confirming.awaits_others() {
                self.end_replay();
            }
        }
        // Without a vote, a replica only follows. After a loss of all trusted cores, the others need its
        // seal.
        let is_paused = self.replaying.is_under_way() || (self.replaying.differs() && self.local.votes);
        if is_paused {
            self.inbox.retain(|event| {
                !matches!(
                    event,
                    EngineEvent::Message(_)
                        | EngineEvent::Offer(_)
                        | EngineEvent::Settled(_)
                        | EngineEvent::Absent(..)
                )
            });
        }
        is_paused
    }

    fn end_replay(&mut self) {
        self.replaying.until = None;
        self.report_settled();
        if let Some(certificate) = self.checkpoints.certified(&self.local.group) {
            self.settle_checkpoint(certificate);
        }
    }

    /// Compares the hashes of a slot's `commands` with the stored ones, or stores them. It is called before
    /// the replies of the slot leave.
    pub(super) fn witness_slot(&mut self, slot: Slot, history: &Digest, commands: &[u64], words: &[String]) {
        self.replaying.starving = None;
        if !self.genesis.durable || self.is_silent() {
            return;
        }
        let program = abridged(&self.running_program().program);
        let results = || Results { slot, history: abridged(history), program, commands: commands.to_vec() };
        let Replaying { witness, differing, .. } = &mut self.replaying;
        let is_past = |known: &&mut Differing| {
            known.difference.kind == DifferenceKind::Result && known.difference.slot <= slot
        };
        if let Some(differing) = differing.as_mut().filter(is_past) {
            differing.results.insert(slot, results());
            return;
        }
        match witness.commands(slot, history) {
            None => self.store_results(results()),
            Some(stored) if stored != commands => {
                let equal = stored.iter().zip(commands).take_while(|(stored, own)| stored == own).count();
                let command = words.get(equal).cloned().unwrap_or_default();
                let difference = Difference { slot, command, kind: DifferenceKind::Result };
                self.differ(difference, slot, [(slot, results())].into());
            }
            // The command has ended after all.
            Some(_) if differing.as_ref().is_some_and(|known| known.difference.slot == slot) => {
                self.resume_signing();
            }
            Some(_) => {}
        }
    }

    fn store_results(&mut self, results: Results) {
        if !results.commands.is_empty() {
            self.persist(Record::Executed(results.clone()));
            self.replaying.witness.add(results);
        }
    }

    /// Falls silent from slot `first` on.
    fn differ(&mut self, difference: Difference, first: Slot, results: BTreeMap<Slot, Results>) {
        self.report(Observation::ReplayDiffers(difference.slot));
        let confirmed = BTreeMap::new();
        self.replaying.differing = Some(Differing { difference, results, confirmed, takes_any_state: false });
        self.replaying.held_from = Some(self.replaying.held_from.map_or(first, |before| before.min(first)));
        self.send_away();
        if self.restoring.is_none() {
            self.transfer.finish();
        }
    }

    /// Handles a slot that does not end. Returns whether the replay differs.
    fn stalls_replay(&mut self, slot: Slot) -> bool {
        let stored = self
            .executing
            .get(&slot)
            .and_then(|executing| self.replaying.witness.commands(slot, &executing.history));
        if stored.is_some() && !self.replaying.differs() {
            let difference = Difference { slot, command: String::new(), kind: DifferenceKind::Endless };
            self.differ(difference, self.executed.next(), BTreeMap::new());
        }
        self.replaying.differs()
    }

    /// Ends a period. Asks the peers to confirm the digests that the replay contradicts.
    pub(super) fn tick_replay(&mut self) {
        self.replaying.witness.age(self.checkpoints.stable());
        self.replaying.starving = self.replaying.starving.map(|periods| periods.saturating_add(1));
        if self.replaying.is_under_way() && self.replaying.starving >= Some(STARVING_PERIODS_MAX) {
            self.on_replay_starved();
        }
        if let Some(first) = self.replaying.difference().map(|difference| difference.slot) {
            let digests = self.replaying.witness.digests(first);
            self.broadcast(PeerMessage::HistoryQuery { first, digests });
        }
    }

    /// Falls silent. Only a further slot could end the replay, and this replica must not vote for one.
    fn on_replay_starved(&mut self) {
        // A sealed replica has no vote, and compares these slots when the certificate has ended them again.
        if self.awaits_restart_slot() {
            return self.end_replay();
        }
        let slots: Vec<Slot> = self.executing.keys().copied().collect();
        let differs = slots.into_iter().any(|slot| self.stalls_replay(slot));
        // Without a vote, the replica follows the log while it differs.
        if !differs || !self.local.votes {
            self.end_replay();
        }
    }

    pub(super) fn on_history_query(&mut self, from: ReplicaId, first: Slot, digests: &[(Slot, u64)]) {
        let confirmed = self.replaying.witness.confirms(digests);
        self.send(from, PeerMessage::History { first, confirmed });
        self.show_admitted(from);
        if let Some(certificate) = self.checkpoints.certificate_from(first) {
            self.send(from, PeerMessage::Stable(certificate.clone()));
        }
    }

    pub(super) fn on_history(&mut self, from: ReplicaId, first: Slot, confirmed: Slot) {
        if let Some(differing) =
            self.replaying.differing.as_mut().filter(|known| known.difference.slot == first)
        {
            differing.confirmed.insert(from, confirmed);
        }
    }

    /// Whether this replica may take the certified state. If its replay differs, a correct signer must have
    /// the history that it witnessed. Its own signature is from before the replay.
    pub(super) fn may_take(&self, certificate: &CheckpointCertificate) -> bool {
        let Some(differing) = &self.replaying.differing else { return true };
        let (slot, group) = (certificate.checkpoint.slot, &self.local.group);
        let signers = || certificate.votes.iter().map(|(signer, _)| *signer);
        let confirming = signers().filter(|signer| differing.confirmed.get(signer) >= Some(&slot)).count();
        let is_confirmed = confirming >= group.believed() || signers().any(|signer| signer == self.local.me);
        slot >= differing.difference.slot && (is_confirmed || differing.takes_any_state)
    }

    /// Handles a certificate during a replay, or after one that differs. Returns false at other times.
    pub(super) fn weighs_certificate(&mut self, certificate: &CheckpointCertificate) -> bool {
        if let Some(slot) = self.replaying.difference().map(|difference| difference.slot)
            && self.may_take(certificate)
        {
            self.heal(Flaw::Replay(slot));
        }
        self.replaying.withholds_votes()
    }

    /// Forgets the difference, since a certified state replaces the replayed one.
    pub(super) fn drop_replay(&mut self) {
        if self.replaying.differing.take().is_some() {
            (self.replaying.until, self.replaying.held_from) = (None, None);
            self.replaying.unvoted.clear();
        }
    }

    /// Handles the operator's order to give up the witnessed history from `slot` on.
    pub(super) fn on_replay_accepted(&mut self, slot: Slot, accepted: Accepted) {
        if accepted == Accepted::Replay {
            self.accept_own_results(slot);
        }
        let Some(differing) = self.replaying.differing.as_mut().filter(|known| known.difference.slot == slot)
        else {
            return;
        };
        if accepted == Accepted::CertifiedState {
            differing.takes_any_state = true;
            return;
        }
        let results = std::mem::take(&mut differing.results);
        self.report(Observation::ReplayAccepted(slot));
        self.retract(slot..=self.replaying.witness.last());
        results.into_values().for_each(|results| self.store_results(results));
        self.replaying.until = None;
        self.resume_signing();
    }

    /// Signs the blocks and votes for the snapshots that the replay has held back.
    fn resume_signing(&mut self) {
        self.replaying.differing = None;
        let Some(first) = self.replaying.held_from.take() else { return };
        for slot in first.0..=self.executed.0 {
            self.certify(Slot(slot));
        }
        for slot in std::mem::take(&mut self.replaying.unvoted) {
            if slot > self.checkpoints.stable() && !self.is_silent() {
                self.vote_for(slot);
            }
        }
        if let Some(certificate) = self.checkpoints.certified(&self.local.group) {
            self.settle_checkpoint(certificate);
        }
    }

    /// Drops the digests of `slots`, also on disk.
    pub(super) fn retract(&mut self, slots: RangeInclusive<Slot>) {
        if let Some(record) = self.replaying.witness.retract(slots) {
            self.persist(record);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use smr_consensus::checkpoint::Checkpoint;
    use smr_consensus::{Batch, ProtocolName};
    use smr_crypto::{Signature, Verifier};
    use smr_wire::Timestamp;

    use super::*;
    use crate::common::{genesis, key, secrets};
    use crate::genesis::{FirstConfiguration, Genesis};
    use crate::interface::effect::{Effect, Event, Input, Timer};
    use crate::interface::status::Phase;
    use crate::state::programs::Running;
    use crate::state::system::history_after;
    use crate::witness::ALL_SLOTS;

    const SLOT: Slot = Slot(1);

    /// Replica 1 in the replay of a slot whose two commands had the hashes 1 and 2 under program 0.
    fn replaying(protocol: ProtocolName, running: Running) -> Replica {
        let first = FirstConfiguration { durable: true, ..FirstConfiguration::clone(&genesis(protocol, 1)) };
        let genesis = Arc::new(Genesis::new(first));
        let (incarnation, verifier) = (key(21).public(), Arc::new(Verifier::new(8)));
        let mut replica =
            Replica::new(genesis, ReplicaId(1), secrets(1), incarnation, verifier).running(running);
        let batch = Batch::new(Timestamp(1), Vec::new());
        let history = abridged(&history_after(&replica.system.history, SLOT, &batch.digest()));
        replica.replaying.witness.add(Results { slot: SLOT, history, program: 0, commands: vec![1, 2] });
        replica.decided.push_back((SLOT, batch));
        step(&mut replica, Event::Start);
        replica
    }

    fn step(replica: &mut Replica, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects
    }

    fn executed(results: [u64; 2]) -> Event {
        Event::Executed {
            slot: SLOT,
            outcomes: Vec::new(),
            late: Vec::new(),
            results: results.to_vec(),
            words: vec!["get".into(), "sum".into()],
            end: None,
        }
    }

    #[test]
    fn the_first_command_that_differs_is_named_unless_the_program_was_replaced() {
        let names = |program, right| {
            let mut replica =
                replaying(ProtocolName::Paxos, Running { program: Digest([program; 32]), right });
            step(&mut replica, executed([1, 9]));
            replica.status().replay_differs.map(|difference| difference.command)
        };
        assert_eq!(names(0, Right::Released), Some("sum".into()));
        assert_eq!(names(5, Right::Released), Some("sum".into()), "builds have equal answers");
        assert_eq!(names(5, Right::All), None);
        assert_eq!(names(0, Right::All), Some("sum".into()), "it has executed the slot itself");
    }

    #[test]
    fn a_state_is_taken_only_if_a_correct_signer_confirms_the_witnessed_history() {
        let takes = |protocol, signers: &[u16], confirming: &[u16], confirmed, slot| {
            let mut replica = replaying(protocol, Running::default());
            step(&mut replica, executed([9, 2]));
            confirming.iter().for_each(|peer| replica.on_history(ReplicaId(*peer), SLOT, confirmed));
            let votes = signers.iter().map(|signer| (ReplicaId(*signer), Signature([0; 64]))).collect();
            let checkpoint = Checkpoint { slot: Slot(slot), digest: Digest::default() };
            replica.may_take(&CheckpointCertificate { checkpoint, votes })
        };
        let (paxos, pbft) = (ProtocolName::Paxos, ProtocolName::Pbft);
        assert!(takes(paxos, &[0, 2], &[2], ALL_SLOTS, 8));
        assert!(!takes(paxos, &[0, 2], &[2], ALL_SLOTS, 0), "the state lies below the slot");
        assert!(!takes(paxos, &[0, 2], &[0, 2], Slot(7), 8), "they differ in a later slot");
        assert!(takes(paxos, &[0, 1], &[], ALL_SLOTS, 8), "it has signed before its restart");
        assert!(!takes(pbft, &[0, 2, 3], &[3], ALL_SLOTS, 8), "one replica may lie");
        assert!(takes(pbft, &[0, 2, 3], &[2, 3], ALL_SLOTS, 8));
    }

    /// A replica whose replay has starved for the whole timeout.
    fn starved() -> Replica {
        let mut replica = replaying(ProtocolName::Paxos, Running::default());
        for event in [Event::TimersDue, Event::Starving] {
            assert_eq!(replica.status().phase, Phase::CatchingUp);
            step(&mut replica, event);
            (0..STARVING_PERIODS_MAX).for_each(|_| drop(step(&mut replica, Event::Timer(Timer::Repeat))));
        }
        replica
    }

    #[test]
    fn a_replay_that_starves_does_not_vote_before_it_has_compared() {
        let mut replica = starved();
        assert!(replica.pauses_ordering());
        let difference = replica.status().replay_differs.expect("it does not end");
        assert_eq!(difference.to_string(), "a command in slot 1 does not end, though it did before");
        assert!(replica.replaying.holds_back(SLOT));
        step(&mut replica, executed([1, 2]));
        assert!(!replica.pauses_ordering() && !replica.replaying.holds_back(SLOT));
    }

    #[test]
    fn a_replay_that_starves_votes_once_the_operator_accepts_it() {
        let mut replica = starved();
        step(&mut replica, Event::AcceptReplay { slot: SLOT, accepted: Accepted::Replay });
        step(&mut replica, Event::Timer(Timer::Repeat));
        assert!(!replica.pauses_ordering());
        step(&mut replica, executed([9, 9]));
        assert_eq!(replica.status().replay_differs, None);
    }
}
