//! The group that a service has now, according to its replicas.

use std::collections::BTreeSet;

use smr_crypto::PublicKey;
use smr_node::NodeStatus;
use smr_plan::Blueprint;
use smr_replica::Voters;
use smr_wire::{ConfigurationNumber, Epoch};

use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;

/// The group that f+1 replicas report. At least one of them is correct.
#[derive(Clone)]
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
}

fn group(status: &NodeStatus) -> (ConfigurationNumber, &str, u16, &[PublicKey]) {
    (status.configuration, &status.protocol, status.faults, &status.members)
}
