//! Orders the replicas of a service in memory to write their states and logs to disk, for a rescue.

use std::collections::BTreeSet;
use std::time::Duration;

use smr_machines::Provider;
use smr_node::operator::{Client, OperatorError};
use smr_plan::ServiceName;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_wire::ReplicaId;

use crate::inventory::collection::{ASK_TIMEOUT, ask_all, check_current, places};

/// Enough for the largest state on a slow disk.
const TIMEOUT: Duration = Duration::from_secs(900);

/// Returns once each running replica has a dump, except the `lost` ones. The caller holds the lock.
pub(crate) async fn dump(
    service: &ServiceDir,
    mut record: Record,
    provider: &dyn Provider,
    lost: &BTreeSet<ReplicaId>,
) -> Result<(), DumpError> {
    let name = || service.name().clone();
    check_current(service, &record, provider).await?;
    let seen = record.replica_ids().zip(places(service, &record, provider).await?);
    let running: BTreeSet<_> =
        seen.filter(|(_, seen)| seen.location.runs()).map(|(replica, _)| replica).collect();
    let needed = &running - lost;
    if record.is_dumped && record.stopped && needed.is_empty() {
        return Ok(());
    }
    let is_needed = |replica| needed.contains(&replica);
    // A replica with a dump cannot continue, so first find out whether all answer.
    let status = |mut client: Client| async move { client.status().await };
    for (replica, answer) in ask_all(service, &record, ASK_TIMEOUT, is_needed, status).await? {
        answer.map_err(|why| DumpError::Silent { replica, why })?;
    }
    let was_dumped = std::mem::replace(&mut record.is_dumped, true);
    service.keep(&record)?;
    let answers = ask_all(service, &record, ASK_TIMEOUT, is_needed, |client| client.dump(TIMEOUT)).await?;
    if answers.iter().all(|(_, answer)| matches!(answer, Err(OperatorError::Refused(_)))) {
        record.is_dumped = was_dumped;
        service.keep(&record)?;
    }
    for (replica, answer) in answers {
        answer.map_err(|why| DumpError::Unwritten { replica, why })?;
    }
    // A restarted replica may have nothing to write. The only state may then be that of a `lost` one.
    for (_, kept) in record.replica_ids().zip(&record.replicas).filter(|(replica, _)| !lost.contains(replica))
    {
        if provider.examine(&kept.handle).await.is_ok_and(|store| store.is_copy.is_some()) {
            return Ok(());
        }
    }
    service.keep(&Record { is_dumped: was_dumped, ..record })?;
    Err(DumpError::Gone { name: name() })
}

#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    #[error(
        "{name} had its state in memory, and no replica has it any more, unless `--without` names that one. \
         Restore the last backup"
    )]
    Gone { name: ServiceName },
    #[error(
        "replica {replica} does not answer ({why}), and its state is in memory only. Nothing was changed. \
         `--without {replica}` counts it as lost"
    )]
    Silent { replica: ReplicaId, why: OperatorError },
    #[error(
        "replica {replica} has not written its state to disk: {why}. Nothing is lost, but replicas that have \
         written theirs answer no client again. Repeat this when its disk has room, or with `--without {replica}`"
    )]
    Unwritten { replica: ReplicaId, why: OperatorError },
    #[error(transparent)]
    Service(#[from] ServiceError),
}
