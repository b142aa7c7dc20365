//! What a service has used: commands, bytes of state and processor time; and how fast it answers.

use std::time::Duration;

use futures_util::future::join_all;
use smr_machines::Provider;
use smr_machines::machine::{Reply, Request};
use smr_records::record::Record;
use smr_wire::ReplicaId;

use super::diagnosis::Diagnosis;
use super::replica_health::ReplicaHealth;
use super::reports::Reports;
use crate::inventory::replica_health::statuses;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Usage {
    /// In the log, since the service began. `None` unless f+1 replicas report.
    pub commands: Option<u64>,
    /// At the last checkpoint.
    pub state_bytes: Option<u64>,
    /// The median from a request to its reply, at the slowest contact that has had recent requests.
    pub latency_us: Option<u64>,
    /// Of the replicas that answer.
    pub processes: Vec<ProcessUse>,
}

/// The counters of a replica that begin at 0 with each process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProcessUse {
    pub replica: ReplicaId,
    pub pid: u32,
    /// The processor time, with that of its application.
    pub time: Duration,
    /// Commands that it has answered without a slot.
    pub reads: u64,
}

impl Usage {
    pub async fn of(record: &Record, diagnosis: &Diagnosis, provider: &dyn Provider) -> Usage {
        let process = async |health: &ReplicaHealth| {
            let (status, kept) = (health.status()?, record.replicas.get(health.replica.index())?);
            let time = match provider.ask(&kept.handle, Request::ProcessorTime).await.ok()? {
                Reply::ProcessorTime(Some(time)) => time,
                _ if record.blueprint.is_confined && record.blueprint.application.is_separate() => {
                    return None;
                }
                // The application is a part of the replica.
                _ => Duration::from_micros(status.cpu_us),
            };
            Some(ProcessUse { replica: health.replica, pid: status.pid, time, reads: status.reads_at_rest })
        };
        let processes = join_all(diagnosis.replicas.iter().map(process)).await;
        let reports = Reports::of(&diagnosis.replicas, diagnosis.f);
        Usage {
            commands: reports.reached(|status| status.admitted_commands),
            state_bytes: reports.reached(|status| status.state_bytes).flatten(),
            latency_us: statuses(&diagnosis.replicas)
                .filter_map(|status| status.commands.answer_median_us)
                .max(),
            processes: processes.into_iter().flatten().collect(),
        }
    }
}
