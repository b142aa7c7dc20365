//! Begins a replica from its disk, or from a log that another has stored.

use std::sync::Arc;

use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_consensus::protocol::Base;
use smr_consensus::record::{Results, Unfit};
use smr_consensus::{Protocol, Record, Written};
use smr_crypto::{Digest, PublicKey, Verifier};
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::incarnations::Incarnations;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_genesis::membership::secrets::Secrets;
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::Replica;
use crate::ended::EndedSlot;
use crate::interface::effect::{Effect, WhichHost};
use crate::parts::context::{Context, Offline};
use crate::parts::health::Restoring;
use crate::parts::transition::Beginning;
use crate::state::snapshot::{Snapshot, Unreadable};
use crate::state::staging::Cancellation;
use crate::witness::abridged;

/// It has no votes, so no replica may resume from it.
#[derive(Debug)]
pub struct Dump {
    pub checkpoint: Option<(CheckpointCertificate, Arc<Snapshot>)>,
    pub records: Vec<Written>,
}

/// The contents of a replica's disk.
#[derive(Debug, Default)]
pub struct Found {
    /// The newest certified snapshot. The caller has checked it against the certificate, and may then have
    /// converted it into [`crate::FORMAT`]. The replica serves no converted snapshot, and asks the log for a
    /// checkpoint.
    pub checkpoint: Option<(CheckpointCertificate, Snapshot)>,
    /// Later records, in order. Earlier ones do no harm.
    pub records: Vec<Written>,
    /// The state to which the genesis commits, unless there is a checkpoint; see [`crate::initial_state`].
    pub initial: Vec<Chunk>,
    /// The last order for other members that this replica knows. Without a checkpoint, it begins with their
    /// group.
    pub order: Option<Box<Reconfiguration>>,
    /// The administrator's current key, if it is not that of the genesis.
    pub administrator: Option<PublicKey>,
}

/// Reason why a replica cannot resume from its disk.
#[derive(Debug, thiserror::Error)]
pub enum CannotResume {
    #[error(transparent)]
    Unfit(#[from] Unfit),
    /// The snapshot is certified, but this program cannot read it.
    #[error("the state on disk was written by another version of SMRCloud: {0}")]
    Foreign(String),
    /// The replica is no member any more.
    #[error("configuration {0} of the service continues without this replica")]
    Left(ConfigurationNumber),
}

impl Replica {
    /// Resumes a replica from its disk; see [`Replica::new`].
    ///
    /// # Errors
    /// The replica cannot resume. It must not start with an empty store either, since it could contradict its
    /// votes.
    pub fn resume(
        genesis: Arc<Genesis>,
        me: ReplicaId,
        secrets: Secrets,
        incarnations: impl Into<Incarnations>,
        verifier: Arc<Verifier>,
        found: Found,
    ) -> Result<Replica, CannotResume> {
        let (Found { checkpoint, mut records, initial, order, administrator }, incarnations) =
            (found, incarnations.into());
        let last_order = order.clone();
        // The checkpoint names the members, but the first group may be too small for this replica.
        let order = order.filter(|_| checkpoint.is_none() || !genesis.group().contains(me));
        let mut replica = match order {
            // The next protocol could not read its records, and the order may wait for its vote.
            Some(order) if lags_in_first_group(&genesis, &secrets, &records) => {
                let mut replica = Replica::new(genesis, me, secrets, incarnations, verifier);
                replica.transition.follow(order);
                replica
            }
            Some(order) => {
                // Without a snapshot, records of earlier configurations are of no use.
                records
                    .retain(|written| checkpoint.is_some() || written.configuration >= order.configuration);
                Replica::joining(genesis, me, secrets, incarnations, verifier, order)
            }
            None => Replica::new(genesis, me, secrets, incarnations, verifier),
        };
        replica.storage.set_initial(initial);
        replica.transition.set_administrator(administrator);
        if checkpoint.is_some() || !records.is_empty() {
            replica.storage.note_resumed();
        }
        let mut base = None;
        if let Some((certificate, image)) = checkpoint {
            let (mut system, application) =
                image.read().map_err(|why| CannotResume::Foreign(why.to_string()))?;
            let configuration = system.configurations.current();
            let identity = replica.cx.secrets.identity.public();
            if !configuration.names(me, &identity) {
                let order = last_order.filter(|order| order.adds_after(me, &identity, configuration.number));
                return replica.join_again(order.ok_or(CannotResume::Left(configuration.number))?, records);
            }
            if configuration.number > ConfigurationNumber(0) {
                let beginning = Beginning::after(&mut system, replica.cx.service, &certificate);
                replica.join(beginning, &certificate);
            } else {
                // A conversion changes agreed settings within a configuration.
                replica.agree_on(configuration.config(&replica.cx.genesis));
            }
            // The replica has this state only once the application has restored it.
            replica.transition.set_administrator(Some(system.configurations.current().administrator));
            replica.checkpoints.take(&certificate, Arc::new(image));
            replica.storage.note_kept(certificate.checkpoint.slot);
            let barrier = system.configurations.barrier();
            let system = Box::new(system);
            replica.health.begin_restoring(Restoring::Found {
                certificate: certificate.clone(),
                system,
                application,
            });
            base = Some(Base { certificate, barrier });
        }
        replica.replaying.read(&mut records);
        let mut records = replica.of_this_configuration(records, last_order.as_deref())?;
        records.iter().for_each(|record| replica.finishing.note_record(record));
        replica.found_end(&records);
        replica.storage.note_store(replica.finishing.last_cut(), &replica.cx);
        // This record only made sure that all earlier ones reached the disk.
        records.retain(|record| !matches!(record, Record::Reached(_)));
        replica.slots.extend_decided(replica.ordering.resume_engine(base, records)?);
        Ok(replica)
    }

    /// Resumes a new member without its snapshot, which a peer served from a configuration before `order`
    /// took effect. The replica had no vote there, so it forgets no promise.
    fn join_again(
        self,
        order: Box<Reconfiguration>,
        mut records: Vec<Written>,
    ) -> Result<Replica, CannotResume> {
        records.retain(|written| written.configuration > order.configuration);
        let (initial, administrator) =
            (self.storage.initial().to_vec(), self.transition.stored_administrator());
        let Context { genesis, local, secrets, incarnations, .. } = self.cx;
        let found = Found { checkpoint: None, records, initial, order: Some(order), administrator };
        Replica::resume(genesis, local.me, secrets, incarnations, local.verifier, found)
    }

    /// The records of the current configuration.
    ///
    /// If the newest snapshot is damaged, the replica resumes from an older one, perhaps in an earlier
    /// configuration. Then it does not know its later votes. That is an error if the disk is the only memory
    /// of these votes. Each configuration begins with a snapshot, so only the next one can be missing.
    fn of_this_configuration(
        &self,
        records: Vec<Written>,
        last_order: Option<&Reconfiguration>,
    ) -> Result<Vec<Record>, Unfit> {
        let group = &self.cx.local.group;
        let was_later = records.iter().any(|written| written.configuration > group.configuration);
        let becomes_bound = last_order.is_some_and(|order| {
            let [_, next] = order.groups(self.cx.service);
            order.configuration >= group.configuration && next.is_bound_by_disk()
        });
        if was_later && (group.is_bound_by_disk() || becomes_bound) {
            return Err(Unfit("the snapshot of the last configuration is missing"));
        }
        let here = records.into_iter().filter(|written| written.configuration == group.configuration);
        Ok(here.map(|written| written.record).collect())
    }

    /// Starts the replica: the application restores the snapshot from disk.
    pub(super) fn begin(&mut self) {
        if let Some(Restoring::Found { certificate, system, application }) = self.health.take_found() {
            self.transition.regroup(&self.handover, &mut self.cx);
            self.restore(certificate, system, application);
        }
        if self.transition.fetches() {
            self.transition.regroup(&self.handover, &mut self.cx);
        }
        if !self.storage.initial().is_empty() {
            // The host executes slots only after that.
            let (slot, chunks) = (Slot(0), self.storage.initial().to_vec());
            self.cx.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Same });
        }
        self.admit_decided();
    }
}

// The state and the log of a replica in memory, in the form of a store. A rescue reads them like a disk.
impl Replica {
    /// The newest certified state, and the decisions above it. `None` if this replica has neither, or if no
    /// certificate covers the state below its decisions.
    pub fn dump(&self) -> Option<Dump> {
        let checkpoint = self.checkpoints.offer(Slot(0), None);
        let slots = self.slots.admitted().chain(self.slots.decided());
        let mut records: Vec<Record> =
            slots.filter_map(|(slot, batch)| self.engine().decision(*slot, batch.clone())).collect();
        if self.is_converted() || (checkpoint.is_none() && records.is_empty()) {
            return None;
        }
        // Clients may have answers up to this slot, so the rescue must leave out no command there.
        let answered = Results { slot: self.executed(), history: 0, program: 0, commands: Vec::new() };
        records.push(Record::Executed(answered));
        Some(Dump {
            checkpoint,
            records: records.into_iter().map(|record| self.cx.written(record)).collect(),
        })
    }
}

// A replica that executes a stored log without its peers, for a rescue, a restore to a point in time, or a
// comparison of programs.
impl Replica {
    /// Sets that mode, before the replica starts.
    #[must_use]
    pub fn offline(mut self, offline: Offline) -> Replica {
        self.cx.offline = Some(offline);
        self
    }

    /// Closes the open slots, and cancels a staged release, if `slot` is none of the service.
    pub(super) fn conclude_before(&mut self, slot: Slot) {
        if self.cx.offline.is_some_and(|offline| slot > offline.last) {
            self.cx.system.confirmation.close_all();
            self.confirming.accept_open();
            self.cx.system.staging.cancel(Cancellation::Interrupted);
        }
    }
}

// A log that arrives in parts; see `parts/streaming.rs`.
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
        replica.join(Beginning::after(&mut system, replica.cx.service, &certificate), &certificate);
        replica.storage.note_kept(checkpoint.slot);
        replica.health.begin_restoring(Restoring::Found {
            certificate,
            system: Box::new(system),
            application,
        });
        replica.streaming.begin_stream();
        Ok(replica)
    }

    /// Whether a verdict on the slots up to the next checkpoint may lie beyond the supplied ones.
    pub fn wants_slots(&self) -> bool {
        self.streaming.wants_slots(&view!(self), &self.cx)
    }

    /// Adds the next slots of a [streaming](Replica::streaming) replica.
    pub fn supply(&mut self, slots: Vec<EndedSlot>) {
        self.streaming.supply(slots);
    }

    /// The program that a release after a stop has named, or its cancellation. It begins with the last
    /// checkpoint, as it did in the service.
    pub fn succeeding_builds(&self) -> Option<&[Digest]> {
        self.streaming.succeeding_builds(&view!(self), &self.cx)
    }

    /// Takes the place of the ordering in each step. Returns false unless this replica streams.
    pub(super) fn follows_stream(&mut self) -> bool {
        if !self.streaming.is_streaming() {
            return false;
        }
        if !self.health.is_restoring() {
            let arrived = self.streaming.take_arrived();
            if self.cx.offline.is_some_and(|offline| self.cx.system.slot < offline.last) {
                arrived.into_iter().for_each(|slot| self.decide(slot));
            }
            self.pass_checkpoint();
            self.admit_decided();
        }
        self.cx.inbox.clear();
        true
    }

    fn decide(&mut self, EndedSlot { slot, batch, history, results: commands, .. }: EndedSlot) {
        if !commands.is_empty() {
            let program = abridged(&self.releases.running_program().program);
            self.replaying.add_results(Results { slot, history: abridged(&history), program, commands });
        }
        self.slots.add_decided(slot, batch);
    }

    /// Forgets what a replica with peers keeps until a checkpoint is stable.
    fn pass_checkpoint(&mut self) {
        let slot = self.cx.system.size.slot();
        if slot <= self.storage.kept() {
            return;
        }
        self.streaming.forget_answered(slot);
        self.storage.note_kept(slot);
        self.slots.forget_admitted(slot);
        self.replaying.forget_stored(Slot(0)..=slot);
        self.replies.stop_awaiting_shares();
    }

    /// Takes a checkpoint if the admitted `slot` is the last one. Later slots only decide on the open ones.
    pub(super) fn stop_stream_after(&mut self, slot: Slot) {
        let is_last = self.cx.offline.is_some_and(|offline| offline.last == slot);
        let Some(answered) = self.streaming.answered_slots().filter(|_| is_last).cloned() else {
            return;
        };
        if !self.slots.is_draining() && !self.health.lacks_state() {
            self.close_as(&self.scout(), &answered);
            self.replaying.excuse_last_rounds(slot, &self.releases, &self.cx);
            self.cx.system.staging.cancel(Cancellation::Interrupted);
            assert!(self.cx.system.confirmation.takes_checkpoint(true), "no slot is open after {slot}");
            self.begin_checkpoint(slot);
        }
        self.slots.drop_decided();
    }

    /// A copy that has admitted further slots, until the open ones were closed. That needs no execution,
    /// because no slot is open at a checkpoint.
    fn scout(&self) -> Replica {
        let mut scout = self.clone();
        scout.cx.offline = None;
        while scout.cx.system.confirmation.first_open().is_some_and(|open| open <= self.cx.system.slot)
            && let Some((slot, batch)) = scout.slots.take_decided()
        {
            scout.admit(slot, &batch);
        }
        scout
    }
}

/// Whether a member of the first configuration has its log from there, and none from a later one.
fn lags_in_first_group(genesis: &Genesis, secrets: &Secrets, records: &[Written]) -> bool {
    let first = genesis.group();
    first.keys.contains(&secrets.identity.public())
        && records.iter().map(|written| written.configuration).max() == Some(first.configuration)
}
