//! Snapshots on disk, and the restart of a replica from them.
//!
//! ```text
//!   stable checkpoint --Keep--> Kept: the log below is dropped in memory (Stable),
//!                                      and on disk up to the snapshot before (Prune)
//!   fetched state ----Keep--> Kept --Restore--> Restored: installed
//! ```
//!
//! A snapshot replaces the records below it. So it is on disk before they are dropped, and before any message
//! relies on it.

use std::sync::Arc;

use smr_consensus::checkpoint::CheckpointCertificate;
use smr_consensus::protocol::Base;
use smr_consensus::record::Unfit;
use smr_consensus::{Protocol, Record, Written};
use smr_crypto::{PublicKey, Verifier};
use smr_state::Chunk;
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::Replica;
use super::configuration::Beginning;
use crate::genesis::Genesis;
use crate::interface::effect::{Effect, Observation, WhichHost};
use crate::interface::status::{Flaw, Halt};
use crate::membership::incarnations::Incarnations;
use crate::membership::reconfiguration::Reconfiguration;
use crate::membership::secrets::Secrets;
use crate::state::snapshot::Snapshot;
use crate::state::system::SystemState;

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

/// A state that is being installed.
#[derive(Clone, Debug)]
pub(super) enum Restoring {
    /// Read from disk. The application restores its part when the replica starts.
    Found { certificate: CheckpointCertificate, system: Box<SystemState>, application: Vec<Chunk> },
    /// Fetched from peers, and being written to disk.
    Keeping { certificate: CheckpointCertificate, image: Arc<Snapshot> },
    /// Being restored by the application.
    Application { certificate: CheckpointCertificate, system: Box<SystemState> },
    /// Being restored by a new host, which then executes the later slots again.
    Again { slot: Slot, system: Box<SystemState> },
    /// The current state after this slot, being restored by a host with another scheduler.
    Rescheduled(Slot),
}

/// Snapshots on disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Keeping {
    /// Slots of the last two snapshots, the newest second.
    pub(super) kept: (Slot, Slot),
    /// Certificate of the snapshot that is being written.
    under_way: Option<CheckpointCertificate>,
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
        replica.initial = initial;
        replica.transition.administrator = administrator;
        replica.returns = checkpoint.is_some() || !records.is_empty();
        let mut base = None;
        if let Some((certificate, image)) = checkpoint {
            let (mut system, application) =
                image.read().map_err(|why| CannotResume::Foreign(why.to_string()))?;
            let configuration = system.configurations.current();
            let identity = replica.secrets.identity.public();
            if !configuration.names(me, &identity) {
                let order = last_order.filter(|order| order.adds_after(me, &identity, configuration.number));
                return replica.join_again(order.ok_or(CannotResume::Left(configuration.number))?, records);
            }
            if configuration.number > ConfigurationNumber(0) {
                let beginning = Beginning::after(&mut system, replica.service, &certificate);
                replica.join(beginning, &certificate);
            } else {
                // A conversion changes agreed settings within a configuration.
                replica.agree_on(configuration.config(&replica.genesis));
            }
            // The replica has this state only once the application has restored it.
            replica.transition.administrator = Some(system.configurations.current().administrator);
            replica.checkpoints.take(&certificate, Arc::new(image));
            replica.keeping.kept = (Slot(0), certificate.checkpoint.slot);
            let barrier = system.configurations.barrier();
            let system = Box::new(system);
            replica.restoring =
                Some(Restoring::Found { certificate: certificate.clone(), system, application });
            base = Some(Base { certificate, barrier });
        }
        replica.replaying.read(&mut records);
        let mut records = replica.of_this_configuration(records, last_order.as_deref())?;
        records.iter().for_each(|record| replica.finishing.note_record(record));
        replica.found_end(&records);
        replica.note_store();
        // This record only made sure that all earlier ones reached the disk.
        records.retain(|record| !matches!(record, Record::Reached(_)));
        replica.decided.extend(replica.engine.resume(base, records)?);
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
        let Replica { genesis, local, secrets, incarnations, initial, transition, .. } = self;
        let administrator = transition.administrator;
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
        let group = &self.local.group;
        let was_later = records.iter().any(|written| written.configuration > group.configuration);
        let becomes_bound = last_order.is_some_and(|order| {
            let [_, next] = order.groups(self.service);
            order.configuration >= group.configuration && next.is_bound_by_disk()
        });
        if was_later && (group.is_bound_by_disk() || becomes_bound) {
            return Err(Unfit("the snapshot of the last configuration is missing"));
        }
        let here = records.into_iter().filter(|written| written.configuration == group.configuration);
        Ok(here.map(|written| written.record).collect())
    }

    /// Adds the current configuration to a record.
    pub(super) fn written(&self, record: Record) -> Written {
        Written { configuration: self.local.group.configuration, record }
    }

    /// Starts the replica: the application restores the snapshot from disk.
    pub(super) fn begin(&mut self) {
        match self.restoring.take() {
            Some(Restoring::Found { certificate, system, application }) => {
                self.regroup();
                self.restore(certificate, system, application);
            }
            other => self.restoring = other,
        }
        if self.transition.fetches() {
            self.regroup();
        }
        if !self.initial.is_empty() {
            // The host executes slots only after that.
            let (slot, chunks) = (Slot(0), self.initial.clone());
            self.effects.push(Effect::Restore { slot, chunks, host: WhichHost::Same });
        }
        self.admit_decided();
    }

    /// Whether this replica stands still until its snapshots are on disk, or soon will.
    pub fn awaits_snapshot(&self) -> bool {
        let is_fetched = self.copied().is_some() || matches!(self.restoring, Some(Restoring::Keeping { .. }));
        let ends = self.system.configurations.barrier().is_some() || self.is_at_the_end();
        is_fetched || ends || self.replaces_process()
    }

    /// Writes the last stable snapshot to disk, unless another one is being written.
    pub(super) fn keep_newest(&mut self) {
        let (_, last) = self.keeping.kept;
        if self.keeping.under_way.is_none()
            && let Some((certificate, image)) = self.checkpoints.newest(last)
        {
            // With this snapshot, the replica would end after a restart. The others may need its vote again.
            if self.leaves_with(&certificate) {
                return self.on_stable(certificate);
            }
            self.keeping.under_way = Some(certificate.clone());
            self.effects.push(Effect::Keep { certificate, image });
        }
    }

    /// Writes a fetched snapshot to disk before the replica installs it.
    pub(super) fn keep_fetched(&mut self, certificate: CheckpointCertificate, image: Snapshot) {
        let image = Arc::new(image);
        self.drop_replay();
        self.effects.push(Effect::Keep { certificate: certificate.clone(), image: image.clone() });
        self.restoring = Some(Restoring::Keeping { certificate, image });
    }

    /// Continues after the snapshot of `slot` was written to disk.
    pub(super) fn on_kept(&mut self, slot: Slot) {
        let (_, last) = self.keeping.kept;
        if slot > last {
            self.keeping.kept = (last, slot);
        }
        match self.restoring.take() {
            Some(Restoring::Keeping { certificate, image }) if certificate.checkpoint.slot == slot => {
                self.restore_fetched(certificate, image);
            }
            other => self.restoring = other,
        }
        self.on_copy_kept(slot);
        let under_way = self.keeping.under_way.take_if(|certificate| certificate.checkpoint.slot == slot);
        if let Some(certificate) = under_way {
            self.on_stable(certificate);
            // Keep the records between the two snapshots, in case the newer one turns out to be damaged.
            let (before, _) = self.keeping.kept;
            let standing = self.engine.standing().into_iter().map(|record| self.written(record)).collect();
            self.effects.push(Effect::Prune { slot: before, standing });
            self.keep_newest();
            self.advance_keys();
        }
    }

    /// Handles a snapshot that could not be written, since part of it changed in memory. A fetched snapshot
    /// is repaired by fetching that part again. Otherwise the replica's own state is in the same memory, and
    /// wrong as well.
    pub(super) fn on_not_kept(&mut self, slot: Slot, why: String) {
        self.keeping.under_way.take_if(|certificate| certificate.checkpoint.slot == slot);
        match self.restoring.take() {
            Some(Restoring::Keeping { certificate, image }) if certificate.checkpoint.slot == slot => {
                self.fetch_again(slot, &image, why);
            }
            other => {
                self.restoring = other;
                if self.copied().is_some() {
                    return self.on_copy_not_kept();
                }
                self.heal(Flaw::NoState(slot, why));
            }
        }
    }

    fn restore_fetched(&mut self, certificate: CheckpointCertificate, image: Arc<Snapshot>) {
        match image.read() {
            // n-f replicas certified this snapshot, so this replica must run another version of the program.
            Err(why) => self.cannot_restore(why.to_string()),
            Ok((system, application)) => {
                // This state need not follow from the results here, so they confirm nothing about it.
                self.retract(Slot(0)..=certificate.checkpoint.slot);
                self.checkpoints.take(&certificate, image);
                self.restore(certificate, Box::new(system), application);
            }
        }
    }

    fn restore(&mut self, certificate: CheckpointCertificate, system: Box<SystemState>, chunks: Vec<Chunk>) {
        let slot = certificate.checkpoint.slot;
        self.note_restored(&system, &chunks);
        // Its standby gets the state.
        if self.is_successor_in(&system) {
            self.restoring = Some(Restoring::Application { certificate, system });
            return self.on_restored(slot, Ok(()));
        }
        let usual = if self.confirming.has_pending() { WhichHost::New } else { WhichHost::Same };
        let host = self.host_for(&system, usual);
        self.restoring = Some(Restoring::Application { certificate, system });
        self.effects.push(Effect::Restore { slot, chunks, host });
    }

    /// The state that the application was asked to restore, if it is that of `slot`.
    pub(super) fn restored(&mut self, slot: Slot) -> Option<(CheckpointCertificate, Box<SystemState>)> {
        match self.restoring.take() {
            Some(Restoring::Application { certificate, system }) if certificate.checkpoint.slot == slot => {
                Some((certificate, system))
            }
            other => {
                self.restoring = other;
                None
            }
        }
    }

    /// Whether the application failed to restore the state on which the next slots build.
    pub(super) fn lacks_state(&self) -> bool {
        matches!(self.halted, Some(Halt::RestoreFailed(_) | Halt::OtherProgram(_)))
    }

    /// Halts because the application cannot read a certified state. Only another version of the program can.
    pub(super) fn cannot_restore(&mut self, why: String) {
        self.transfer.finish();
        self.report(Observation::TransferFailed(why.clone()));
        self.halt(Halt::RestoreFailed(why));
    }
}

/// Whether a member of the first configuration has its log from there, and none from a later one.
fn lags_in_first_group(genesis: &Genesis, secrets: &Secrets, records: &[Written]) -> bool {
    let first = genesis.group();
    first.keys.contains(&secrets.identity.public())
        && records.iter().map(|written| written.configuration).max() == Some(first.configuration)
}
