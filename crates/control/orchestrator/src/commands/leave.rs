//! What a supervisor does when its machine shuts down: it stops the replicas that are processes of this
//! machine. Replicas under agents continue, and the service does not count as stopped.

use std::time::Duration;

use serde::Serialize;
use smr_machines::{Handle, Provider, ProviderError, stop_all};
use smr_plan::ServiceName;
use smr_records::record::Record;
use smr_wire::ReplicaId;

/// A service that continues without its supervisor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Departure {
    pub name: ServiceName,
    /// The replicas of this machine.
    pub stopped: Vec<ReplicaId>,
    /// The replicas under agents.
    pub untouched: Vec<ReplicaId>,
}

/// Stops the replicas of this machine, which have `time_limit` to end. Does nothing and returns `None` if the
/// service has no others: [`remove`](crate::remove()) stops such a service with a checkpoint.
///
/// # Errors
/// A replica cannot be stopped.
pub async fn leave(
    record: &Record,
    provider: &dyn Provider,
    time_limit: Duration,
) -> Result<Option<Departure>, ProviderError> {
    let mut handles = record.handles();
    let (untouched, stopped): (Vec<ReplicaId>, Vec<ReplicaId>) =
        record.replica_ids().partition(|replica| handles[replica.index()].is_agent());
    if untouched.is_empty() {
        return Ok(None);
    }
    handles.extend(record.partner().cloned());
    stop_local(provider, handles, time_limit).await?;
    Ok(Some(Departure { name: record.blueprint.name.clone(), stopped, untouched }))
}

/// Stops those of these replicas that are processes of this machine.
pub(crate) async fn stop_local(
    provider: &dyn Provider,
    mut handles: Vec<Handle>,
    time_limit: Duration,
) -> Result<(), ProviderError> {
    handles.retain(|handle| !handle.is_agent());
    stop_all(provider, &handles, time_limit).await.map(drop)
}
