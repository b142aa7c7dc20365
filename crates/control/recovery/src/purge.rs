//! Orders a [purge](smr_replica::purging), and waits until each replica that answers has erased its files.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use smr_node::operator::Client;
use smr_orchestrator::numbered::{OrderError, Sender};
use smr_orchestrator::{ASK_TIMEOUT, ask_all};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError, entries, remove_tree};
use smr_replica::PurgeOrder;
use smr_replica::purging::Purges;
use smr_wire::{ReplicaId, Slot};
use tokio::time::{Instant, sleep};

const POLL: Duration = Duration::from_millis(200);

/// The longest time without progress.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A faulty replica can report progress without end.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(3600);

/// The replicas complete the purge also if the caller ends.
///
/// # Errors
/// The log may not have the order.
pub async fn purge(
    service: &ServiceDir,
    record: &Record,
    mut on_progress: impl FnMut(Purges),
) -> Result<PurgeReport, OrderError> {
    let mut sender = Sender::new(service, record);
    sender.vitals().await?;
    let sign = |key: &_, id, number| {
        let order = PurgeOrder::sign(key, id, number);
        (order.digest(id), order.into())
    };
    let mut round = Round { order: sender.submit(sign).await?, ..Round::default() };
    let (began, mut advanced) = (Instant::now(), Instant::now());
    while advanced.elapsed() < TIMEOUT && began.elapsed() < TOTAL_TIMEOUT {
        sleep(POLL).await;
        let question = |mut client: Client| async move {
            client.status().await.map(|status| (status.vitals.purges, status.executed))
        };
        let answers =
            ask_all(service, record, ASK_TIMEOUT, |it| !round.purged.contains(&it), question).await?;
        let next =
            round.then(answers.into_iter().filter_map(|(replica, answer)| Some((replica, answer.ok()?))));
        if next != round {
            (round, advanced) = (next, Instant::now());
        }
        let Some((purges, _)) = round.working.values().next() else { break };
        on_progress(*purges);
    }
    let Round { purged, working, .. } = round;
    Ok(PurgeReport {
        down: record.replica_ids().filter(|it| !purged.contains(it) && !working.contains_key(it)).collect(),
        unfinished: working.into_keys().collect(),
        purged,
        abandoned: record.abandoned.iter().map(|away| away.place.name.to_string()).collect(),
        is_changing_members: record.change.is_some()
            || service.record()?.is_some_and(|it| it.change.is_some()),
        has_rescued_files: !entries(&service.rescued()).map_err(ServiceError::from)?.is_empty(),
    })
}

/// Deletes the files that rescues have set aside, unless one of them is unfinished and needs its files.
///
/// # Errors
/// Another command works on the service, or a file cannot be deleted.
pub async fn delete_rescued(service: &ServiceDir, report: &mut PurgeReport) -> Result<(), ServiceError> {
    let _lock = service.lock_between_repairs().await?;
    if service.interrupted_rescue().is_none() {
        remove_tree(&service.rescued())?;
        report.has_rescued_files = false;
    }
    Ok(())
}

#[derive(Debug, Serialize)]
pub struct PurgeReport {
    pub purged: Vec<ReplicaId>,
    /// They do not answer, and purge when they return.
    pub down: Vec<ReplicaId>,
    /// They answer, but make no progress.
    pub unfinished: Vec<ReplicaId>,
    /// The places with former replicas that could not be removed.
    pub abandoned: Vec<String>,
    /// Replicas that join or leave are not asked.
    pub is_changing_members: bool,
    pub has_rescued_files: bool,
}

/// The replicas after a round of questions. Equal rounds mean no progress.
#[derive(PartialEq, Eq, Debug, Default)]
struct Round {
    order: u32,
    purged: Vec<ReplicaId>,
    /// Each with its last executed slot, while it has yet to reach the order.
    working: BTreeMap<ReplicaId, (Purges, Option<Slot>)>,
}

impl Round {
    fn then(&self, answers: impl IntoIterator<Item = (ReplicaId, (Purges, Slot))>) -> Round {
        let mut next = Round { order: self.order, purged: self.purged.clone(), working: BTreeMap::new() };
        for (replica, (purges, executed)) in answers {
            if purges.erased >= self.order {
                next.purged.push(replica);
            } else {
                next.working.insert(replica, (purges, (purges.ordered < self.order).then_some(executed)));
            }
        }
        next.purged.sort_unstable();
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_count_as_progress_only_before_the_order() {
        let after = |ordered, erased, slot| {
            let purges = Purges { ordered, erased, ..Purges::default() };
            Round { order: 2, ..Round::default() }.then([(ReplicaId(0), (purges, Slot(slot)))])
        };
        assert_ne!(after(1, 1, 5), after(1, 1, 6));
        assert_eq!(after(2, 1, 5), after(2, 1, 6));
        assert_eq!([1, 2, 3].map(|erased| after(3, erased, 7).then([]).purged.len()), [0, 1, 1]);
    }
}
