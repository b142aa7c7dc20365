//! An offline replica whose log arrives in parts, and continues beyond the slot at which it stops. It needs
//! no member's keys, and has no ordering.
//!
//! ```text
//!   state | admitted ... | decided, and read for verdicts ... last | read for verdicts only ...
//!                                                                 \-- checkpoint
//! ```
//!
//! It stays in one configuration. The state at a barrier begins another such replica.

use std::collections::BTreeSet;
use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::record::Results;
use smr_crypto::{Digest, Verifier};
use smr_wire::{ReplicaId, Slot};

use crate::ended::EndedSlot;
use crate::genesis::Genesis;
use crate::membership::secrets::Secrets;
use crate::replica::Replica;
use crate::replica::configuration::Beginning;
use crate::replica::stored_snapshots::Restoring;
use crate::state::programs::Cancelled;
use crate::state::snapshot::{Snapshot, Unreadable};
use crate::state::staging::Cancellation;
use crate::witness::abridged;

/// Bytes of batches that are read ahead, beside those between two checkpoints. Clients repeat their requests
/// while a verdict is due.
const AHEAD_BYTES: u64 = 64 << 20;

#[derive(Clone, Debug, Default)]
pub(in crate::replica) struct Stream {
    /// The next step reads them.
    arrived: Vec<EndedSlot>,
    /// The slots above the last checkpoint that have results, and so were not aborted.
    answered: BTreeSet<Slot>,
}

impl Replica {
    /// A replica that continues from `state` with the slots that it gets by [`Replica::supply`]. It must be
    /// made [offline](Replica::offline). Any `secrets` do.
    ///
    /// # Errors
    /// This program cannot read the state.
    pub fn streaming(
        genesis: Arc<Genesis>,
        secrets: Secrets,
        verifier: Arc<Verifier>,
        state: &Snapshot,
    ) -> Result<Replica, Unreadable> {
        let (mut system, application) = state.read()?;
        let checkpoint = Checkpoint { slot: system.slot, digest: state.digest() };
        let certificate = CheckpointCertificate { checkpoint, votes: Vec::new() };
        let incarnation = secrets.identity.public();
        let mut replica = Replica::new(genesis, ReplicaId(0), secrets, incarnation, verifier);
        replica.join(Beginning::after(&mut system, replica.service, &certificate), &certificate);
        replica.keeping.kept = (Slot(0), checkpoint.slot);
        replica.restoring = Some(Restoring::Found { certificate, system: Box::new(system), application });
        replica.stream = Some(Stream::default());
        Ok(replica)
    }

    /// Whether a verdict on the slots up to the next checkpoint may lie beyond the supplied ones.
    pub fn wants_slots(&self) -> bool {
        let Some(Stream { arrived, .. }) = &self.stream else { return false };
        let batches = self.decided.iter().map(|(_, batch)| batch).chain(arrived.iter().map(|it| &it.batch));
        let bytes_max = self.config.checkpoint_bytes.saturating_add(AHEAD_BYTES);
        self.offline.is_some_and(|offline| self.system.slot < offline.last)
            && ((self.decided.len() + arrived.len()) as u64) < 2 * self.config.consensus.log_slots_max
            && batches.map(|batch| batch.bytes() as u64).sum::<u64>() < bytes_max
    }

    /// Adds the next slots of a [streaming](Replica::streaming) replica.
    pub fn supply(&mut self, slots: Vec<EndedSlot>) {
        self.stream.as_mut().expect("the replica streams").arrived.extend(slots);
    }

    /// The program that a release after a stop has named, or its cancellation. It begins with the last
    /// checkpoint, as it did in the service.
    pub fn succeeding_builds(&self) -> Option<&[Digest]> {
        self.stream.as_ref().and(self.other_program())?;
        let (programs, (_, checkpoint)) = (&self.system.programs, self.keeping.kept);
        let owes_checkpoint = Cancelled::last(&programs.released).is_some_and(|it| it.slot > checkpoint);
        let continues = owes_checkpoint || self.is_switching() || self.resting_state().is_some();
        programs.last().filter(|_| !continues).map(|last| &last.builds[..])
    }

    /// Takes the place of the ordering in each step. Returns false unless this replica streams.
    pub(in crate::replica) fn follows_stream(&mut self) -> bool {
        let Some(stream) = &mut self.stream else { return false };
        if self.restoring.is_none() {
            let arrived = std::mem::take(&mut stream.arrived);
            stream.answered.extend(arrived.iter().filter(|it| !it.results.is_empty()).map(|it| it.slot));
            if self.offline.is_some_and(|offline| self.system.slot < offline.last) {
                arrived.into_iter().for_each(|slot| self.decide(slot));
            }
            self.pass_checkpoint();
            self.admit_decided();
        }
        self.inbox.clear();
        true
    }

    fn decide(&mut self, EndedSlot { slot, batch, history, results: commands, .. }: EndedSlot) {
        if !commands.is_empty() {
            let program = abridged(&self.running_program().program);
            self.replaying.witness.add(Results { slot, history: abridged(&history), program, commands });
        }
        self.decided.push_back((slot, batch));
    }

    /// Forgets what a replica with peers keeps until a checkpoint is stable.
    fn pass_checkpoint(&mut self) {
        let (slot, (_, before)) = (self.system.size.slot(), self.keeping.kept);
        let Some(stream) = self.stream.as_mut().filter(|_| slot > before) else { return };
        stream.answered.retain(|answered| *answered > slot);
        self.keeping.kept = (before, slot);
        self.admitted.retain(|(admitted, _)| *admitted > slot);
        self.replaying.witness.retract(Slot(0)..=slot);
        self.awaiting = Default::default();
    }

    /// Takes a checkpoint if the admitted `slot` is the last one. Later slots only decide on the open ones.
    pub(in crate::replica) fn stop_stream_after(&mut self, slot: Slot) {
        let is_last = self.offline.is_some_and(|offline| offline.last == slot);
        let Some(answered) = self.stream.as_ref().filter(|_| is_last).map(|it| it.answered.clone()) else {
            return;
        };
        if self.draining.is_none() && !self.lacks_state() {
            self.close_as(&self.scout(), &answered);
            self.excuse_last_rounds(slot);
            self.system.staging.cancel(Cancellation::Interrupted);
            assert!(self.system.confirmation.takes_checkpoint(true), "no slot is open after {slot}");
            self.begin_checkpoint(slot);
        }
        self.decided.clear();
    }

    /// A copy that has admitted further slots, until the open ones were closed. That needs no execution,
    /// because no slot is open at a checkpoint.
    fn scout(&self) -> Replica {
        let mut scout = Replica { offline: None, ..self.clone() };
        while scout.system.confirmation.first_open().is_some_and(|open| open <= self.system.slot)
            && let Some((slot, batch)) = scout.decided.pop_front()
        {
            scout.admit(slot, &batch);
        }
        scout
    }

    /// In the service, the commands of the last slots may have shared scheduler rounds with later ones.
    fn excuse_last_rounds(&mut self, last: Slot) {
        if !self.confirms() && !self.hosted.fills_each_slot() {
            let slots = self.config.consensus.backlog_slots_max + self.window();
            self.replaying.witness.retract(last.minus(slots)..=last);
        }
    }
}
