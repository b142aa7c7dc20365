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
use smr_records::blueprint::{CoreKind, needed_core};
use smr_records::change::Change;
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_wire::ReplicaId;

use super::certificates::is_certified;
use super::round::{Planned, Round};
use super::rules::Absence;
use super::settings::Standing;
use super::stages::distrusts;
use super::wait::Wait;

/// What happens before the protocol changes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Preparation {
    /// Whether clients stop believing single replicas, and all replicas are replaced.
    pub distrusts: bool,
    /// Replicas that restart, each with a trusted core in a process of its own.
    pub restart: BTreeSet<ReplicaId>,
}

impl Preparation {
    /// The preparation for a change to `wanted` that replaces the replicas in `replaced`.
    pub(crate) fn of(record: &Record, wanted: &Blueprint, replaced: &BTreeSet<ReplicaId>) -> Preparation {
        let (here, needed) = (needed_core(&record.blueprint), needed_core(wanted));
        let stays = usize::from(wanted.replicas.min(record.blueprint.replicas));
        let cores = record.replicas.iter().map(|kept| kept.core.unwrap_or(here)).take(stays);
        let lacking = (0..).map(ReplicaId::at).zip(cores).filter(|(_, core)| *core < needed);
        let restart =
            lacking.map(|(replica, _)| replica).filter(|replica| !replaced.contains(replica)).collect();
        Preparation { distrusts: distrusts(&record.blueprint, wanted), restart }
    }
}

impl Round<'_> {
    /// Takes the next step that the wanted protocol needs before it can begin.
    pub(super) fn prepare_protocol(&mut self, change: &Change) -> Planned {
        let Preparation { distrusts, restart } =
            Preparation::of(&self.record, &change.blueprint, &change.replaced);
        if distrusts && !change.distrusts {
            if self.order_settings()? == Standing::InForce {
                let replaced = self.record.replica_ids().collect();
                self.record.change = Some(Change { distrusts, replaced, ..change.clone() });
            }
            return Err(Wait::RepliesCertified.into());
        }
        // A replica that does not run gets its core when it starts.
        if let Some(&replica) = restart.intersection(&self.answering()).next() {
            self.take_away(replica, Absence::Restart)?;
            return Err(Wait::Returned { replica }.into());
        }
        let needs_tpms = needed_core(&change.blueprint) == CoreKind::Tpm;
        for (replica, seen) in self.record.replica_ids().zip(&self.inventory.machines).filter(|_| needs_tpms)
        {
            let Some(file) = seen.current() else { continue };
            let core = file.incarnations.map_or(file.replica.incarnation, |incarnations| incarnations.core);
            if !is_certified(&Public { incarnation: core, ..file.replica.clone() }) {
                return Err(DeployError::unclear(replica, "no TPM has certified its trusted core").into());
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::this;
    use smr_records::record::ReplicaRecord;

    use super::*;

    #[test]
    fn replicas_restart_with_cores_unless_they_are_replaced_anyway() {
        let of = |protocol: &str, replicas| {
            let mut of = blueprint("kv", 1);
            (of.protocol, of.replicas) = (protocol.to_owned(), replicas);
            of
        };
        let preparation = |here, wanted: &Blueprint, replaced: &[u16]| {
            let mut record = Record::new(here);
            record.replicas = vec![ReplicaRecord::new(this()); record.blueprint.replicas.into()];
            record.replicas[1].core = Some(CoreKind::Process);
            Preparation::of(&record, wanted, &replaced.iter().copied().map(ReplicaId).collect())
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
