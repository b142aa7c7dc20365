//! The commands that continue a service which its program has stopped.

use smr_plan::Blueprint;
use smr_records::blueprint::is_on_disk;

use crate::inventory::replica_health::{ReplicaHealth, can_be_source};

/// The advice if replicas may have different states.
pub(crate) fn common_state(blueprint: &Blueprint, replicas: &[ReplicaHealth]) -> String {
    let is_fit = |health: &&ReplicaHealth| health.status().is_some_and(|status| can_be_source(status.phase));
    let Some(ReplicaHealth { replica, .. }) = replicas.iter().find(is_fit) else {
        return last_resort(blueprint);
    };
    format!(
        "`smrcloud rescue {} --adopt {replica}` gives all replicas the state of replica {replica}; name one that you \
         trust.",
        blueprint.name
    )
}

/// The advice if the log may take no order.
pub(super) fn last_resort(blueprint: &Blueprint) -> String {
    let key = if is_on_disk(blueprint) { "" } else { ", under a new key" };
    format!(
        "`smrcloud rescue {} --stalled` executes the log once, and restarts all replicas with that state{key}.",
        blueprint.name
    )
}
