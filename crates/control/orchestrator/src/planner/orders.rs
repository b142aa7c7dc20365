//! The orders by which the log comes to name the program, settings and clients that are wanted, and
//! the administrator's next key.

use std::time::Duration;

use smr_records::Wanted;
use smr_records::error::DeployError;
use smr_replica::programs::Release;
use smr_replica::{NewAdministrator, NewRights, NewScheduling, NewSettings};

use super::round::{Condition, Planned, Round};
use super::step::Step;
use super::wait::Wait;
use super::{policy, release_orders, rights, settings};
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::given_up;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::ReplicaHealth;

/// Time in which the replicas have to accept the administrator's next key.
const REKEY_TIMEOUT: Duration = Duration::from_secs(60);

impl Round<'_> {
    /// Sends all orders that the log lacks.
    pub(super) fn send_orders(&mut self) -> Planned {
        self.order_builds()?;
        self.order_settings()?;
        self.order_policy()?;
        self.order_rights().map(drop)
    }

    /// Has the log name the builds that the replicas run. Returns whether that was due.
    pub(super) fn order_builds(&mut self) -> Planned<bool> {
        if self.staged().is_some() || !self.unrolled().is_empty() {
            return Ok(false);
        }
        let kept = self.wanted.runs.as_ref().map(|runs| runs.program.digests()).unwrap_or_default();
        let cancelled = self.cancelled();
        release_orders::next(&self.record.blueprint, &kept, self.replicas)
            .filter(|due| cancelled.is_none_or(|cancelled| cancelled.builds != due.builds))
            .map_or(Ok(false), |due| self.order_release(due).map(|()| true))
    }

    pub(super) fn order_release(&mut self, due: release_orders::Due) -> Planned {
        let (signer, service) = self.signer()?;
        self.send("the release", Release::sign(signer, service, due.number, due.begins, due.builds));
        Ok(())
    }

    pub(super) fn order_settings(&mut self) -> Planned<settings::Standing> {
        let standing = settings::standing(self.wanted.genesis.as_ref(), &self.record, self.replicas);
        if let settings::Standing::Due(due) = standing.clone() {
            self.order_setting(due)?;
        }
        Ok(standing)
    }

    pub(super) fn order_setting(&mut self, due: settings::Due) -> Planned {
        let (signer, service) = self.signer()?;
        match due {
            settings::Due::Settings(agreed) => {
                self.send("the settings", NewSettings::sign(signer, service, agreed));
            }
            settings::Due::Scheduler(configuration, scheduling) => {
                self.send("the scheduler", NewScheduling::sign(signer, service, configuration, scheduling));
            }
        }
        Ok(())
    }

    pub(super) fn order_rights(&mut self) -> Planned<rights::Standing> {
        self.record.note_relay(self.wanted.signer.as_ref());
        let standing = rights::standing(&self.record, self.replicas);
        if let rights::Standing::Due(rights) = standing.clone() {
            let (signer, service) = self.signer()?;
            self.send("the rights of clients", NewRights::sign(signer, service, rights));
        }
        Ok(standing)
    }

    /// Plans for [`Goal::Rekey`](super::Goal::Rekey).
    pub(super) fn rekey(&mut self) -> Planned {
        let Some(next) = &self.wanted.next_signer else { return Ok(()) };
        if self.replace_key() {
            // The next round seals the deposits with the new key.
            return Err(Wait::Performed.into());
        }
        match self.lasts(Condition::Waits(Wait::Ordered)) {
            None => self.push(Step::AddKey),
            Some(after) if after > REKEY_TIMEOUT => {
                return Err(DeployError::OldKey { name: self.record.blueprint.name.clone(), after }.into());
            }
            Some(_) => {}
        }
        given_up::at_most(self.record.blueprint.faults.into(), self.replicas)?;
        if let Some(configuration) = self.reports().reached(|status| status.configuration) {
            let (signer, service) = self.signer()?;
            let order = NewAdministrator::sign(signer, next, service, configuration);
            self.send("the administrator's next key", order);
        }
        Err(Wait::Ordered.into())
    }

    /// Completes a change of the administrator's key once f+1 replicas accept the next one.
    pub(super) fn replace_key(&mut self) -> bool {
        let is_accepted = self.inventory.accept_next_key > self.record.blueprint.faults.into();
        if is_accepted {
            self.push(Step::ReplaceKey);
        }
        is_accepted
    }
}

/// Whether `up` has work in a service whose replicas all run as described.
pub(crate) fn are_orders_due(wanted: &Wanted, diagnosis: &Diagnosis) -> bool {
    let (record, replicas) = (&mut wanted.record.clone(), &diagnosis.replicas);
    record.note_relay(wanted.signer.as_ref());
    let settings = settings::standing(wanted.genesis.as_ref(), record, replicas);
    let is_due = replicas.iter().any(|replica| replica.waits() || replica.is_unreleased())
        || matches!(settings, settings::Standing::Due(_))
        || matches!(policy::standing(record, replicas), rights::Standing::Due(_))
        || matches!(rights::standing(record, replicas), rights::Standing::Due(_));
    // No supervisor restarts a replica whose replay differs.
    replicas.iter().any(ReplicaHealth::replay_differs)
        || wanted.runs.as_ref().is_some_and(|runs| runs.staged.is_some())
        || (diagnosis.watch == Watch::Left && is_due)
}
