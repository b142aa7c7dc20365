//! What a service needs before it changes to a protocol for other kinds of faults.
//!
//! - *Trusted cores* run in processes of their own. Replicas of other protocols have theirs within, so they
//!   restart first, one after the other.
//! - While machines only crash, clients believe each replica. A machine that lies later could use the key of
//!   such a replica. So clients first need the signature of the service for each reply. Then all replicas are
//!   replaced, and no key is left that clients have believed.

use std::collections::BTreeSet;

use serde::Serialize;
use smr_node::Public;
use smr_plan::Blueprint;
use smr_wire::ReplicaId;
use smr_wire::client::FaultModel;

use crate::blueprint::{needed, needed_core};
use crate::certificates::is_certified;
use crate::change::{Advance, Change, Changing, END_PATIENCE};
use crate::error::DeployError;
use crate::group::Shape;
use crate::provider::stop_all;
use crate::record::{CoreKind, Record};
use crate::replica_health::{Part, ReplicaHealth};
use crate::settings::{self, Standing};
use crate::start::start;

/// What happens before the protocol changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Preparation {
    /// Whether clients stop believing single replicas, and all replicas are replaced.
    pub distrusts: bool,
    /// Replicas that restart, each with a trusted core in a process of its own.
    pub restart: BTreeSet<ReplicaId>,
}

/// The kinds of faults that a service survives, and those that it will.
pub(crate) fn models(here: &Blueprint, wanted: &Blueprint) -> Result<[FaultModel; 2], DeployError> {
    Ok([Shape::of(here)?, Shape::of(wanted)?].map(|shape| shape.protocol.profile().model))
}

/// Whether clients believe single replicas now, but cannot with the `wanted` protocol.
pub(crate) fn distrusts(here: &Blueprint, wanted: &Blueprint) -> bool {
    matches!(models(here, wanted), Ok([FaultModel::Crash, then]) if then != FaultModel::Crash)
}

impl Preparation {
    /// The preparation for a change to `wanted` that replaces the replicas in `anew`.
    pub(crate) fn of(record: &Record, wanted: &Blueprint, anew: &BTreeSet<ReplicaId>) -> Preparation {
        let (here, needed) = (needed_core(&record.blueprint), needed_core(wanted));
        let stays = usize::from(wanted.replicas.min(record.blueprint.replicas));
        let cores = record.replicas.iter().map(|kept| kept.core.unwrap_or(here)).take(stays);
        let lacking = (0..).map(ReplicaId::at).zip(cores).filter(|(_, core)| *core < needed);
        let restart = lacking.map(|(replica, _)| replica).filter(|replica| !anew.contains(replica)).collect();
        Preparation { distrusts: distrusts(&record.blueprint, wanted), restart }
    }
}

impl Changing<'_> {
    /// Takes the next step that the wanted protocol needs before it can begin. `None` if none is left.
    pub(crate) async fn prepare_protocol(
        &mut self,
        replicas: &[ReplicaHealth],
    ) -> Result<Option<Advance>, DeployError> {
        let Some(Change { blueprint, anew, distrusts: distrusted, .. }) = self.record.change.clone() else {
            return Ok(None);
        };
        let Preparation { distrusts, restart } = Preparation::of(&self.record, &blueprint, &anew);
        if distrusts && !distrusted {
            return self.distrust(replicas).await.map(Some);
        }
        // One that does not run gets its core when it starts.
        let runs = |of: &ReplicaId| replicas[of.index()].status().is_some();
        if let Some(replica) = restart.into_iter().find(runs) {
            return self.restart_with_core(replica, replicas).await.map(Some);
        }
        if needed_core(&blueprint) == CoreKind::Tpm {
            self.check_cores().await?;
        }
        Ok(None)
    }

    async fn restart_with_core(
        &mut self,
        replica: ReplicaId,
        replicas: &[ReplicaHealth],
    ) -> Result<Advance, DeployError> {
        let others = replicas.iter().filter(|of| of.replica != replica && of.part() == Part::Full).count();
        if others < needed(&self.record.blueprint) {
            return Ok(Advance::Waits("enough others work".to_owned()));
        }
        let handle = self.record.replicas[replica.index()].handle.clone();
        // Without its directory, it would make new keys.
        if !self.provider.look(&handle).await?.has_genesis {
            let advice = format!("`smrcloud replace {} {replica}`", self.service.name());
            return Err(DeployError::unclear(replica, format!("its directory is lost; type {advice} first")));
        }
        stop_all(self.provider, std::slice::from_ref(&handle), END_PATIENCE).await?;
        start(self.service, self.options, self.provider, &mut self.record, replica.index()).await?;
        Ok(Advance::Restarted(replica))
    }

    /// Checks that TPMs have certified the trusted cores of all replicas that answer.
    async fn check_cores(&self) -> Result<(), DeployError> {
        for (replica, kept) in (0..).map(ReplicaId::at).zip(&self.record.replicas) {
            let seen = self.provider.look(&kept.handle).await?;
            let Some(file) = seen.current() else { continue };
            let core = file.incarnations.map_or(file.replica.incarnation, |incarnations| incarnations.core);
            if !is_certified(&Public { incarnation: core, ..file.replica.clone() }) {
                return Err(DeployError::unclear(replica, "no TPM has certified its trusted core"));
            }
        }
        Ok(())
    }

    /// Has clients need the signature of the service for each reply, and then all replicas replaced.
    async fn distrust(&mut self, replicas: &[ReplicaHealth]) -> Result<Advance, DeployError> {
        let standing = settings::standing(self.service, &self.record, replicas);
        if matches!(standing, Standing::InForce | Standing::LacksAuto) {
            let count = self.record.replicas.len();
            let change = self.record.change.as_mut().expect("it goes on");
            change.distrusts = true;
            change.anew.extend((0..count).map(ReplicaId::at));
            self.service.keep(&self.record)?;
        } else if let Standing::Due(agreed) = standing {
            settings::set(self.service, &self.record, agreed).await?;
        }
        Ok(Advance::Waits("clients need the signature of the service for each reply".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::process::this;
    use crate::record::ReplicaRecord;
    use crate::service::tests::blueprint;

    #[test]
    fn replicas_restart_with_cores_unless_they_are_replaced_anyway() {
        let of = |protocol: &str, replicas| {
            let mut of = blueprint("kv", 1);
            (of.protocol, of.replicas) = (protocol.to_owned(), replicas);
            of
        };
        let preparation = |here, wanted: &Blueprint, anew: &[u16]| {
            let mut record = Record::new(here);
            record.replicas = vec![ReplicaRecord::new(this()); record.blueprint.replicas.into()];
            record.replicas[1].core = Some(CoreKind::Process);
            Preparation::of(&record, wanted, &anew.iter().copied().map(ReplicaId).collect())
        };
        let (pbft, ebawa, paxos) = (of("pbft", 4), of("ebawa", 3), of("paxos", 3));
        let expected = |distrusts, restart: &[u16]| {
            let restart = restart.iter().copied().map(ReplicaId).collect();
            Preparation { distrusts, restart }
        };
        assert_eq!(preparation(pbft.clone(), &ebawa, &[]), expected(false, &[0, 2]));
        assert_eq!(preparation(pbft.clone(), &ebawa, &[2]), expected(false, &[0]));
        assert_eq!(preparation(paxos.clone(), &ebawa, &[0, 1, 2]), expected(true, &[]));
        assert_eq!(preparation(paxos.clone(), &pbft, &[]), expected(true, &[]));
        for (here, wanted) in [(&ebawa, &pbft), (&pbft, &paxos), (&ebawa, &ebawa)] {
            assert_eq!(preparation(here.clone(), wanted, &[]), expected(false, &[]));
        }
        let mut certified = ebawa.clone();
        certified.trusted_hardware = Some(smr_plan::TrustedHardware::Tpm);
        assert_eq!(preparation(ebawa, &certified, &[]), expected(false, &[0, 1, 2]));
    }
}
