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
use smr_consensus::{Record, Written};
use smr_crypto::Digest;
use smr_wire::{ReplicaId, Slot};

use super::context::Context;
use super::health::Health;
use super::releases::Releases;
use super::storage::Storage;
use crate::checkpoints::checkpoint::Checkpoints;
use crate::interface::effect::Observation;
use crate::state::programs::Right;
use crate::witness::{Accepted, Difference, DifferenceKind, Witness, abridged};

/// Periods of `repeat_ms` after which a starving replay differs. The log has all slots that the earlier
/// execution needed, except that of a restart certificate. Only code that takes other locks needs more.
pub(crate) const STARVING_PERIODS_MAX: u8 = 2;

#[derive(Clone, Debug, Default)]
pub(crate) struct Replaying {
    witness: Witness,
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
    pub(crate) fn read(&mut self, records: &mut Vec<Written>) {
        records.retain(|written| !self.witness.read(&written.record));
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.until.is_some()
    }

    pub(crate) fn difference(&self) -> Option<&Difference> {
        self.differing.as_ref().map(|differing| &differing.difference)
    }

    pub(crate) fn differs(&self) -> bool {
        self.differing.is_some()
    }

    /// Whether the replay is under way or differs, so that the replica must not be part of a quorum.
    pub(crate) fn withholds_votes(&self) -> bool {
        self.is_under_way() || self.differs()
    }

    /// Whether the replies of `slot` may rest on a replay that differs.
    pub(crate) fn holds_back(&self, slot: Slot) -> bool {
        self.held_from.is_some_and(|first| first <= slot)
    }

    /// Like [`Self::holds_back`], and remembers that the vote for the snapshot after `slot` is due.
    pub(crate) fn defers_vote(&mut self, slot: Slot) -> bool {
        let is_held = self.holds_back(slot);
        self.unvoted.extend(is_held.then_some(slot));
        is_held
    }

    pub(crate) fn note_starving(&mut self) {
        self.starving.get_or_insert(0);
    }

    /// In the service, the commands of the last slots may have shared scheduler rounds with later ones.
    pub(crate) fn excuse_last_rounds(&mut self, last: Slot, releases: &Releases, cx: &Context) {
        if !cx.confirms() && !releases.hosted().fills_each_slot() {
            let slots = cx.config.consensus.backlog_slots_max + cx.window();
            self.forget_stored(last.minus(slots)..=last);
        }
    }

    /// Holds the ordering back until the slots with stored digests are executed again.
    pub(crate) fn begin_replay(&mut self, storage: &Storage, releases: &Releases) {
        let running = releases.running_program();
        if running.right == Right::All {
            self.witness.keep_only(&running.program);
        }
        let kept = storage.kept();
        self.until = Some(self.witness.last()).filter(|last| *last > kept);
    }

    fn store_results(&mut self, results: Results, cx: &mut Context) {
        if !results.commands.is_empty() {
            cx.persist(Record::Executed(results.clone()));
            self.witness.add(results);
        }
    }

    pub(crate) fn on_history(&mut self, from: ReplicaId, first: Slot, confirmed: Slot) {
        if let Some(differing) = self.differing.as_mut().filter(|known| known.difference.slot == first) {
            differing.confirmed.insert(from, confirmed);
        }
    }

    /// Whether this replica may take the certified state. If its replay differs, a correct signer must have
    /// the history that it witnessed. Its own signature is from before the replay.
    pub(crate) fn may_take(&self, certificate: &CheckpointCertificate, cx: &Context) -> bool {
        let Some(differing) = &self.differing else { return true };
        let (slot, group) = (certificate.checkpoint.slot, &cx.local.group);
        let signers = || certificate.votes.iter().map(|(signer, _)| *signer);
        let confirming = signers().filter(|signer| differing.confirmed.get(signer) >= Some(&slot)).count();
        let is_confirmed = confirming >= group.believed() || signers().any(|signer| signer == cx.local.me);
        slot >= differing.difference.slot && (is_confirmed || differing.takes_any_state)
    }

    /// Forgets the difference, since a certified state replaces the replayed one.
    pub(crate) fn drop_replay(&mut self) {
        if self.differing.take().is_some() {
            (self.until, self.held_from) = (None, None);
            self.unvoted.clear();
        }
    }

    /// Drops the digests of `slots`, also on disk.
    pub(crate) fn retract(&mut self, slots: RangeInclusive<Slot>, cx: &mut Context) {
        if let Some(record) = self.witness.retract(slots) {
            cx.persist(record);
        }
    }

    pub(crate) fn witness(&self) -> &Witness {
        &self.witness
    }

    /// Adds results that are stored elsewhere.
    pub(crate) fn add_results(&mut self, results: Results) {
        self.witness.add(results);
    }

    /// Retracts results without a record, for a replica that has no store.
    pub(crate) fn forget_stored(&mut self, slots: RangeInclusive<Slot>) {
        self.witness.retract(slots);
    }

    pub(crate) fn stop_replay(&mut self) {
        self.until = None;
    }

    pub(crate) fn replay_end(&self) -> Option<Slot> {
        self.until
    }

    /// Compares the results of an ended slot with the stored ones, or stores them.
    pub(crate) fn compare(
        &mut self,
        slot: Slot,
        history: &Digest,
        (commands, words): (&[u64], &[String]),
        health: &Health,
        releases: &Releases,
        cx: &mut Context,
    ) -> Option<Compared> {
        self.starving = None;
        if !cx.genesis.durable || health.is_silent() {
            return None;
        }
        let program = abridged(&releases.running_program().program);
        let results = || Results { slot, history: abridged(history), program, commands: commands.to_vec() };
        let Replaying { witness, differing, .. } = &mut *self;
        let is_past = |known: &&mut Differing| {
            known.difference.kind == DifferenceKind::Result && known.difference.slot <= slot
        };
        if let Some(differing) = differing.as_mut().filter(is_past) {
            differing.results.insert(slot, results());
            return None;
        }
        match witness.commands(slot, history) {
            None => self.store_results(results(), cx),
            Some(stored) if stored != commands => {
                let equal = stored.iter().zip(commands).take_while(|(stored, own)| stored == own).count();
                let command = words.get(equal).cloned().unwrap_or_default();
                let difference = Difference { slot, command, kind: DifferenceKind::Result };
                return Some(Compared::Differs(difference, [(slot, results())].into()));
            }
            // The command has ended after all.
            Some(_) if differing.as_ref().is_some_and(|known| known.difference.slot == slot) => {
                return Some(Compared::AgreesAgain);
            }
            Some(_) => {}
        }
        None
    }

    /// Holds back the replies and votes from the slot `first` on.
    pub(crate) fn note_difference(
        &mut self,
        difference: Difference,
        first: Slot,
        results: BTreeMap<Slot, Results>,
        cx: &mut Context,
    ) {
        cx.report(Observation::ReplayDiffers(difference.slot));
        let confirmed = BTreeMap::new();
        self.differing = Some(Differing { difference, results, confirmed, takes_any_state: false });
        self.held_from = Some(self.held_from.map_or(first, |before| before.min(first)));
    }

    /// Counts a period. Returns whether the replay has waited too long for a slot.
    pub(crate) fn starves(&mut self, checkpoints: &Checkpoints) -> bool {
        self.witness.age(checkpoints.stable());
        self.starving = self.starving.map(|periods| periods.saturating_add(1));
        self.is_under_way() && self.starving >= Some(STARVING_PERIODS_MAX)
    }

    /// Follows the administrator's choice. Returns whether the results of the replay count now.
    pub(crate) fn accept_difference(&mut self, slot: Slot, accepted: Accepted, cx: &mut Context) -> bool {
        let Some(differing) = self.differing.as_mut().filter(|known| known.difference.slot == slot) else {
            return false;
        };
        if accepted == Accepted::CertifiedState {
            differing.takes_any_state = true;
            return false;
        }
        let results = std::mem::take(&mut differing.results);
        cx.report(Observation::ReplayAccepted(slot));
        self.retract(slot..=self.witness.last(), cx);
        results.into_values().for_each(|results| self.store_results(results, cx));
        self.until = None;
        true
    }

    /// Returns the first slot that was held back.
    pub(crate) fn end_difference(&mut self) -> Option<Slot> {
        self.differing = None;
        self.held_from.take()
    }

    pub(crate) fn take_unvoted(&mut self) -> BTreeSet<Slot> {
        std::mem::take(&mut self.unvoted)
    }
}

/// A change in how the replay compares with the stored results.
pub(crate) enum Compared {
    /// With the own results of the slot.
    Differs(Difference, BTreeMap<Slot, Results>),
    /// The slot that seemed endless has ended with the stored results.
    AgreesAgain,
}
