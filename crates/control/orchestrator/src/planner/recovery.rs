//! Plans for restore and rescue. The command stores the first record of the recovered service, with an
//! [`OpenRecovery`](smr_records::recovery::OpenRecovery). All later work follows from that record.
//!
//! ```text
//!   Goal::Recover   an earlier attempt has no state of its own:  EraseAttempt --> PutBack --> begin again
//!                   it may have answered clients:                continue it
//!   Goal::Up        previous key:  Install (lost stores first) --> Start --+--> EndRecovery
//!                   new key:       Create --> Begin --> SignSuccession ----+
//! ```

use std::collections::BTreeSet;

use smr_crypto::Digest;
use smr_records::blueprint::{is_away, is_on_disk};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_wire::ReplicaId;

use super::round::{Planned, Round};
use super::startup::{Phase, Startup};
use super::step::{Action, Step};
use super::wait::Wait;

/// A restore or rescue that finds a record under its name.
pub(crate) struct Attempt {
    pub(crate) request: Digest,
    pub(crate) source: Source,
    /// The result of the plan.
    pub(crate) sequel: Sequel,
}

/// Where the state is, from which an attempt could begin again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    Backup,
    /// An earlier rescue has set them aside.
    PreviousFiles,
    /// Only in the stores that the record names.
    Stores,
}

/// The next work of the command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sequel {
    /// No earlier attempt of this request is left to continue.
    Begin,
    Continue,
    /// Another machine has begun this rescue, and still has some of the new stores. The others are rescued.
    RescueInstalled,
}

/// Whether a service has no command of a client. Clients need a descriptor, and a state in memory needs a
/// replica that runs.
pub(crate) fn is_empty(record: &Record, running: usize) -> bool {
    record.descriptor.is_none() || !(is_on_disk(&record.blueprint) || record.is_dumped || running > 0)
}

impl Round<'_> {
    /// Plans for [`Goal::Recover`](super::Goal::Recover).
    pub(super) fn settle_attempt(&mut self, attempt: &mut Attempt) -> Planned {
        let (record, machines) = (&self.wanted.record, &self.inventory.machines);
        let running = machines.iter().filter(|seen| seen.location.runs()).count();
        let has_source = match attempt.source {
            Source::Backup => record.is_being_restored(),
            Source::PreviousFiles => true,
            Source::Stores => false,
        };
        if has_source && is_empty(record, running) {
            if let Some(replica) = machines.iter().position(|seen| seen.location.is_away()) {
                return Err(DeployError::AttemptAway { name: record.blueprint.name.clone(), replica }.into());
            }
            self.push(Step::EraseAttempt);
            self.steps.extend((attempt.source == Source::PreviousFiles).then_some(Step::PutBack));
        } else if record.recovery.as_ref().is_some_and(|open| open.request == attempt.request) {
            attempt.sequel = self.sequel();
        }
        Ok(())
    }

    /// The service of an open rescue may itself need one.
    fn sequel(&self) -> Sequel {
        let (record, machines) = (&self.record, &self.inventory.machines);
        let lost = self.those(|health| health.has_ended() && !machines[health.replica.index()].has_genesis);
        if record.open_rescue().is_none() {
            Sequel::Continue
        } else if !self.uninstalled(&lost).is_empty() {
            Sequel::RescueInstalled
        } else if lost.len() > record.blueprint.faults.into() || record.refused.is_some() || record.is_dumped
        {
            Sequel::Begin
        } else {
            Sequel::Continue
        }
    }

    /// Moves the directories of `replicas` to their places, where they replace the previous stores. A store
    /// that has survived stays until another place has the rescued state, since this machine may be lost.
    pub(super) fn install(&mut self, replicas: &BTreeSet<ReplicaId>, up: &mut Startup) -> Planned {
        let due = self.uninstalled(replicas);
        let rescue = self.record.open_rescue().filter(|_| self.record.is_unstarted());
        let first = rescue.map(|rescue| match &rescue.lost & &due {
            lost if lost.is_empty() => due.first().copied().into_iter().collect(),
            lost => lost,
        });
        let first = first.unwrap_or_default();
        if first.is_empty() {
            due.into_iter().for_each(|replica| self.act(replica, Action::Install));
            return Ok(());
        }
        up.not_started.take().map_or(Ok(()), Err)?;
        first.into_iter().for_each(|replica| self.act(replica, Action::Install));
        Err(Wait::Performed.into())
    }

    fn uninstalled(&self, replicas: &BTreeSet<ReplicaId>) -> BTreeSet<ReplicaId> {
        let Record { blueprint, replicas: kept, .. } = &self.record;
        let waits = |it: &ReplicaId| is_away(blueprint, *it) && kept[it.index()].handle.is_unstarted();
        replicas.iter().copied().filter(waits).collect()
    }

    /// Ends the open recovery of a service that serves. A further round deposits the record without it.
    pub(super) fn end_recovery(&mut self, up: &mut Startup) -> Planned {
        if self.record.recovery.is_none() {
            return Ok(());
        }
        if self.record.open_rescue().is_some_and(|rescue| rescue.predecessor.is_some()) {
            self.push(Step::SignSuccession);
        }
        self.push(Step::EndRecovery);
        up.enter(Phase::Recovered)
    }
}
