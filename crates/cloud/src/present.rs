//! The group that a service has now, according to its replicas.

use std::collections::BTreeSet;

use smr_crypto::PublicKey;
use smr_node::{NodeStatus, members};
use smr_plan::Blueprint;
use smr_replica::Voters;
use smr_wire::{ConfigurationNumber, Epoch};

use crate::error::DeployError;
use crate::group::Shape;
use crate::provider::Provider;
use crate::record::Record;
use crate::replica_health::ReplicaHealth;
use crate::reports::Reports;
use crate::service::ServiceDir;

/// The group that f+1 replicas report. At least one of them is correct.
pub(crate) struct Present {
    pub(crate) configuration: ConfigurationNumber,
    pub(crate) voters: Voters,
    /// Whether members have yet to get their shares of the service key.
    pub(crate) reshares: bool,
    /// The epoch of the shares that f+1 replicas have reached.
    pub(crate) epoch: Epoch,
}

impl Present {
    pub(crate) fn of(replicas: &[ReplicaHealth], blueprint: &Blueprint) -> Option<Present> {
        let groups = Reports::of(replicas, blueprint.faults).equal(group).collect::<BTreeSet<_>>();
        groups.into_iter().rev().find_map(|named @ (configuration, protocol, faults, keys)| {
            // The group may tolerate more faults than the record knows of.
            let reports =
                Reports::of(replicas, faults.max(blueprint.faults)).only(|status| group(status) == named);
            let epoch = reports.reached(|status| status.epoch)?;
            let voters = Voters { protocol: protocol.parse().ok()?, faults, keys: keys.to_vec() };
            Some(Present {
                configuration,
                voters,
                reshares: reports.confirm(|status| status.reshares),
                epoch,
            })
        })
    }

    pub(crate) fn shape(&self) -> Shape {
        let Voters { protocol, faults, keys } = &self.voters;
        Shape { protocol: *protocol, faults: *faults, replicas: keys.len() }
    }

    /// Notes this group in the record. The replicas may have reached it while no command looked.
    pub(crate) async fn adopt(
        &self,
        service: &ServiceDir,
        provider: &dyn Provider,
        record: &mut Record,
    ) -> Result<(), DeployError> {
        let Shape { protocol, faults, replicas } = self.shape();
        let before = record.blueprint.clone();
        if before.protocol != protocol.to_string() {
            take_incarnations(service, provider, record).await?;
            let wanted = record.change.as_ref().map(|change| &change.blueprint);
            if let Some(wanted) = wanted.filter(|wanted| wanted.protocol == protocol.to_string()) {
                record.blueprint.against = wanted.against;
                record.blueprint.trusted_hardware = wanted.trusted_hardware;
            }
        }
        let group = self.voters.group(service.signer(record)?.1, self.configuration);
        let blueprint = &mut record.blueprint;
        blueprint.protocol = protocol.to_string();
        (blueprint.faults, blueprint.threshold) = (faults, faults + 1);
        blueprint.replicas = u16::try_from(replicas).unwrap_or(u16::MAX);
        blueprint.quorum = u16::try_from(group.quorum()).unwrap_or(u16::MAX);
        if *blueprint != before {
            service.keep(record)?;
        }
        Ok(())
    }
}

fn group(status: &NodeStatus) -> (ConfigurationNumber, &str, u16, &[PublicKey]) {
    (status.configuration, &status.protocol, status.faults, &status.members)
}

/// Notes the incarnations that the last order named. Another protocol may count on other ones.
async fn take_incarnations(
    service: &ServiceDir,
    provider: &dyn Provider,
    record: &mut Record,
) -> Result<(), DeployError> {
    let Some(genesis) = service.genesis() else { return Ok(()) };
    let Some(order) = members::read(&service.path(), &genesis)? else { return Ok(()) };
    for (kept, member) in record.replicas.iter_mut().zip(&order.next.members) {
        let Some(public) = kept.public.as_mut().filter(|public| public.identity == member.identity) else {
            continue;
        };
        public.incarnation = member.incarnation;
        let seen = provider.look(&kept.handle).await?;
        let named = seen.current().filter(|file| {
            let own = file.incarnations.map(|of| [of.core, of.store]);
            own.is_some_and(|own| own.contains(&member.incarnation))
        });
        // Its present process has had its new incarnation. A replica that was away may still get one.
        kept.readmitted = named.map(|_| member.incarnation);
        if let Some(file) = named {
            public.boot.clone_from(&file.replica.boot);
        }
    }
    Ok(())
}
