//! The certificates that let replicas vote again after they lost their votes.
//!
//! - A *readmission certificate* lets a replica with a new incarnation vote again. The log orders it.
//! - A *restart certificate* is needed if too few trusted cores are left for that. Every replica reports its
//!   last slot, and the certificate says where the next configuration begins; [`smr_replica::restart`]
//!   decides. The record has the certificate before any replica gets it, and each configuration has at most
//!   one. A second one could split the service in two.

use std::collections::{BTreeMap, BTreeSet};

use smr_crypto::boot::Evidence;
use smr_node::operator::Order;
use smr_node::trusted::boots;
use smr_node::{NodeStatus, Public};
use smr_plan::Blueprint;
use smr_records::blueprint::{can_revive, counts_on_tpms};
use smr_records::error::DeployError;
use smr_replica::restart::{self, Size, Standing};
use smr_replica::{ReadmissionCertificate, RestartCertificate};
use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

use super::news::{News, Progress, Repair};
use super::round::{Planned, Round};
use super::step::{Action, Step};
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::{NewIncarnation, Problem};
use crate::inventory::replica_health::ReplicaHealth;

/// How far the restart of all trusted cores has come.
pub(super) enum Restart {
    /// Enough trusted cores vote, or the service continues in another way.
    Needless,
    /// These replicas have not answered, or lag behind the others.
    Waits(BTreeSet<ReplicaId>),
    Proceeds,
}

impl Round<'_> {
    pub(super) fn readmit_all(&mut self, diagnosis: &Diagnosis) {
        // A zone sees too few replicas to confirm the configuration. Its grant covers only its own.
        if !self.is_zone && !self.reports().confirm(|_| true) {
            return;
        }
        for problem in &diagnosis.problems {
            if let Problem::Unadmitted(unadmitted) = problem {
                let planned = self.readmit(*unadmitted);
                self.tolerate(planned);
            }
        }
    }

    fn readmit(&mut self, unadmitted: NewIncarnation) -> Planned {
        let NewIncarnation { replica, configuration, incarnation } = unadmitted;
        let Some(public) = self.admissible(replica)?.filter(|public| public.incarnation == incarnation)
        else {
            return Ok(());
        };
        let (signer, service) = self.signer()?;
        if self.record.replicas[replica.index()].readmitted.is_none() {
            self.note_readmission(replica, public);
            // A replica that joins has lost no votes.
            if self.is_member(replica) {
                self.report(News::Repaired(Repair::Readmit(unadmitted)));
            }
        }
        let certificate = ReadmissionCertificate::sign(signer, service, replica, configuration, incarnation);
        self.act(replica, Action::Readmit(certificate));
        Ok(())
    }

    /// Notes an incarnation that another supervisor has readmitted.
    pub(super) fn note_vote(&mut self, status: &NodeStatus) {
        let Ok(Some(public)) = self.admissible(status.replica) else { return };
        let known =
            self.record.replicas[status.replica.index()].public.as_ref().map(|known| known.incarnation);
        // A zone is trusted less: a process that has voted gets no further incarnation from it.
        if public.incarnation == status.incarnation && (known != Some(status.incarnation) || self.is_zone) {
            self.note_readmission(status.replica, public);
        }
    }

    fn note_readmission(&mut self, replica: ReplicaId, public: Public) {
        let configuration = self.reports().reached(|status| status.configuration);
        let kept = &mut self.record.replicas[replica.index()];
        (kept.readmitted, kept.public) = (Some(public.incarnation), Some(public));
        // A replica that a rescue left out now follows the others again.
        if self.record.restart_certificates.iter().all(|restart| Some(restart.configuration) < configuration)
        {
            self.record.left_out.remove(&replica);
        }
    }

    /// The keys that a replica's current process has published to its machine; `None` if its incarnation must
    /// not be readmitted. Each start of the process allows one new incarnation, so an attacker who takes over
    /// a running replica cannot have another one readmitted.
    pub(super) fn admissible(&self, replica: ReplicaId) -> Result<Option<Public>, DeployError> {
        let Some((kept, seen)) =
            self.record.replicas.iter().zip(&self.inventory.machines).nth(replica.index())
        else {
            return Ok(None);
        };
        let Some((known, file)) = kept.public.as_ref().zip(seen.current()) else { return Ok(None) };
        if file.replica.incarnation != kept.readmitted.unwrap_or(known.incarnation) {
            if kept.restarts == 0 || kept.readmitted.is_some() {
                return Ok(None);
            }
            check_boot(&self.record.blueprint, replica, known, &file.replica)?;
        }
        Ok(Some(file.replica.clone()))
    }

    /// Takes the next step towards a configuration with new trusted cores. In a rescue, the user leaves out
    /// the replicas in `without`.
    pub(super) fn restart_cores(&mut self, without: &BTreeSet<ReplicaId>) -> Planned<Restart> {
        if self.is_zone || !can_revive(&self.record.blueprint) {
            return Ok(Restart::Needless);
        }
        let (size, signed) = (size(&self.record.blueprint), &self.wanted.record.restart_certificates);
        let reported = standings(&self.replicas[..size.replicas.min(self.replicas.len())]);
        let certificate =
            |configuration| signed.iter().find(|restart| restart.configuration == configuration);
        for (replica, standing) in reported.iter().filter(|(_, standing)| !standing.votes) {
            if let Some(restart) = certificate(standing.configuration) {
                self.push(Step::RestartCores {
                    what: "the restart",
                    order: Order::Restart(restart.clone()),
                    to: [*replica].into(),
                });
            }
        }
        if certificate(reported.values().map(|standing| standing.configuration).max().unwrap_or_default())
            .is_some()
        {
            return Ok(Restart::Proceeds);
        }
        match restart::next(&reported, size, without) {
            restart::Step::Needless => return Ok(Restart::Needless),
            restart::Step::Wait(silent) => return Ok(Restart::Waits(silent)),
            restart::Step::Seal { whom, configuration, slot } => {
                self.report(Progress::Asking { of: size.replicas });
                self.push(Step::RestartCores {
                    what: "the seal",
                    order: Order::Seal { configuration, slot },
                    to: whom,
                });
            }
            restart::Step::Sign { configuration, slot } => {
                self.certify_restart(configuration, slot, without)?;
            }
        }
        Ok(Restart::Proceeds)
    }

    /// Names the new trusted core of each replica, and the last known one of those in `without`.
    fn certify_restart(
        &mut self,
        configuration: ConfigurationNumber,
        slot: Slot,
        without: &BTreeSet<ReplicaId>,
    ) -> Planned {
        let ((signer, service), mut cores) = (self.signer()?, Vec::new());
        for replica in (0..self.record.blueprint.replicas).map(ReplicaId) {
            let (fresh, kept) = (self.admissible(replica)?, &mut self.record.replicas[replica.index()]);
            let is_known = fresh.is_some() || without.contains(&replica);
            if let Some(public) = fresh {
                (kept.readmitted, kept.public) = (Some(public.incarnation), Some(public));
            }
            let core = kept.public.as_ref().filter(|_| is_known).map(|public| public.incarnation);
            cores.push(
                core.ok_or_else(|| DeployError::unclear(replica, "it has not published its trusted core"))?,
            );
        }
        self.record.restart_certificates.push(RestartCertificate::sign(
            signer,
            service,
            configuration,
            slot,
            cores,
        ));
        self.report(Progress::Restarting { configuration, slot });
        self.report(News::Repaired(Repair::RestartCores));
        Ok(())
    }
}

/// Checks that its machine's TPM has certified a replica's new trusted core, if the service counts on TPMs.
fn check_boot(
    blueprint: &Blueprint,
    replica: ReplicaId,
    before: &Public,
    now: &Public,
) -> Result<(), DeployError> {
    let certified = || is_certified(now) && follows(before.boot.as_ref(), now.boot.as_ref());
    if !counts_on_tpms(blueprint) || certified() {
        return Ok(());
    }
    let why = "its machine's TPM has not certified its new trusted core in a later boot";
    Err(DeployError::unclear(replica, why))
}

pub(super) fn is_certified(public: &Public) -> bool {
    public.boot.as_ref().is_some_and(|boot| boots::certifies(boot, &public.identity, &public.incarnation))
}

/// Whether `now` is a later boot than `before`, certified by the same TPM. A service that has just begun to
/// count on TPMs knows no boot before.
fn follows(before: Option<&Evidence>, now: Option<&Evidence>) -> bool {
    now.is_some_and(|now| before.is_none_or(|before| now.key == before.key && now.counter > before.counter))
}

/// The positions that replicas report. A replica that lost its disk does not know how far it was, so it is
/// left out.
pub(super) fn standings(replicas: &[ReplicaHealth]) -> BTreeMap<ReplicaId, Standing> {
    let known = replicas
        .iter()
        .filter_map(|health| Some((health.replica, health.status().filter(|status| !status.forgot)?)));
    let standing = known.map(|(replica, status)| {
        let (configuration, votes, decided, sealed) =
            (status.configuration, status.votes, status.decided, status.sealed);
        (replica, Standing { configuration, votes, decided, sealed })
    });
    standing.collect()
}

pub(super) fn size(blueprint: &Blueprint) -> Size {
    Size { replicas: blueprint.replicas.into(), faults: blueprint.faults.into() }
}
