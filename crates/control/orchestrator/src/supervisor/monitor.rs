//! The supervisor's endpoint for monitoring, with the metrics of the whole service.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use smr_node::monitoring::{Endpoint, Exposition, Monitored, MonitoringAddress, process_metrics};
use smr_node::{ExitReport, clock};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_replica::vitals::RiskKind;
use tokio::time::Instant;

use super::promises::add_promises;
use crate::inventory::archive::ArchiveStatus;
use crate::inventory::backups::BackupStatus;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::links::Link;
use crate::inventory::problem::Verdict;
use crate::inventory::promises::Promise;
use crate::inventory::targets::{follow_targets, supervisor};

/// A supervisor that did not finish a round for this time hangs, or cannot read the files of the service. A
/// change of program takes up to half a minute.
const ROUND_TIME_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Monitor {
    endpoint: Option<Endpoint>,
    seen: Arc<Seen>,
}

/// The result of the last round.
struct Seen(Mutex<Round>);

struct Round {
    ended: Instant,
    page: Exposition,
    readiness: Result<(), String>,
}

impl Monitor {
    /// Starts the endpoint, at the port of the previous supervisor if that is free.
    pub(crate) async fn start(service: &ServiceDir) -> Monitor {
        let readiness = Err("the supervisor is starting".to_owned());
        let round = Round { ended: Instant::now(), page: Exposition::default(), readiness };
        let seen = Arc::new(Seen(Mutex::new(round)));
        // `up` has refused a wrong value before.
        let address = MonitoringAddress::from_env().unwrap_or(MonitoringAddress::Off);
        let before = supervisor(service).map(|address| address.port());
        Monitor { endpoint: Endpoint::start(address, before, seen.clone()).await, seen }
    }

    /// Shows the result of a round, and updates the targets of Prometheus if an endpoint has moved.
    pub(crate) fn show(
        &self,
        service: &ServiceDir,
        record: &Record,
        diagnosis: &Diagnosis,
        promises: &[Promise],
    ) -> Result<(), DeployError> {
        let readiness = match diagnosis.verdict {
            Verdict::Healthy | Verdict::Degraded => Ok(()),
            _ => Err(diagnosis.summary.clone()),
        };
        let mut page = page(record, diagnosis);
        add_backups(&mut page, BackupStatus::read(service, record).as_ref());
        add_archive(&mut page, ArchiveStatus::read(service, record).as_ref());
        add_promises(&mut page, promises);
        *self.seen.lock() = Round { ended: Instant::now(), page, readiness };
        follow_targets(service, &diagnosis.replicas, self.endpoint.as_ref().map(Endpoint::address))
    }
}

impl Seen {
    fn lock(&self) -> MutexGuard<'_, Round> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Monitored for Seen {
    async fn metrics(&self) -> Exposition {
        self.lock().page.clone().with(&process_metrics())
    }

    async fn health(&self) -> Result<(), String> {
        let since = self.lock().ended.elapsed();
        let hangs = || format!("the supervisor has not seen the service for {} s", since.as_secs());
        if since > ROUND_TIME_MAX { Err(hangs()) } else { Ok(()) }
    }

    async fn readiness(&self) -> Result<(), String> {
        self.health().await?;
        self.lock().readiness.clone()
    }
}

const VERDICTS: [Verdict; 7] = [
    Verdict::Forming,
    Verdict::Healthy,
    Verdict::Degraded,
    Verdict::Stalled,
    Verdict::Stopped,
    Verdict::Split,
    Verdict::Unknown,
];

fn page(record: &Record, diagnosis: &Diagnosis) -> Exposition {
    let Diagnosis { name, up, spare, verdict, .. } = diagnosis;
    let mut page = Exposition::new(&[("service", name.as_str())]);
    page.gauge(
        "smrcloud_service_replicas_voting",
        "Replicas that vote, or will vote once they have caught up.",
    )
    .is(up);
    page.gauge("smrcloud_service_failures_tolerated", "Further replicas that may fail.").is(spare);
    page.gauge("smrcloud_service_verdict", "1 for the state of the service, as `smrcloud status` names it.")
        .state("verdict", &VERDICTS, verdict);
    page.gauge(
        "smrcloud_service_checked_timestamp_seconds",
        "Last look at the service, in seconds since 1970.",
    )
    .is(clock().0 / 1000);
    add_contact(&mut page, diagnosis);
    let mut risks = page.gauge("smrcloud_service_risk", "Whether `smrcloud status` reports the risk.");
    for kind in RiskKind::ALL {
        risks.value(&[("risk", kind)], u8::from(diagnosis.risks.iter().any(|risk| risk.kind == *kind)));
    }
    let mut restarts = page.counter("smrcloud_service_restarts_total", "Restarts of the replica.");
    for (replica, kept) in diagnosis.replicas.iter().zip(&record.replicas) {
        restarts.value(&[("replica", &replica.replica)], kept.restarts);
    }
    let help = "Whether the last process of the replica that ended ran out of memory.";
    let mut out_of_memory = page.gauge("smrcloud_service_ended_out_of_memory", help);
    for (replica, kept) in diagnosis.replicas.iter().zip(&record.replicas) {
        let holds = kept.ended.as_ref().is_some_and(ExitReport::is_out_of_memory);
        out_of_memory.value(&[("replica", &replica.replica)], u8::from(holds));
    }
    page
}

/// A service without a schedule has no values.
fn add_backups(page: &mut Exposition, status: Option<&BackupStatus>) {
    let age = status.and_then(|status| status.age_ms).map(|ms| ms / 1000);
    let overdue = status.map(|status| u64::from(status.overdue.is_some()));
    let failures = status.map(|status| status.failure.as_ref().map_or(0, |failure| failure.times.into()));
    for (name, help, value) in [
        ("smrcloud_service_backup_age_seconds", "Age of the last good scheduled backup.", age),
        ("smrcloud_service_backup_overdue", "Whether the scheduled backup is overdue.", overdue),
        ("smrcloud_service_backup_failures", "Scheduled backups that have failed in a row.", failures),
    ] {
        let mut gauge = page.gauge(name, help);
        value.into_iter().for_each(|value| gauge.value(&[], value));
    }
}

/// A service without an archive has no values.
fn add_archive(page: &mut Exposition, status: Option<&ArchiveStatus>) {
    let lag = status.and_then(|status| status.lag_ms).map(|ms| ms / 1000);
    let overdue = status.map(|status| u64::from(status.overdue.is_some()));
    let failing = status.map(|status| u64::from(status.failure.is_some()));
    let damaged = status.map(|status| u64::from(!status.damage.is_empty()));
    for (name, help, value) in [
        ("smrcloud_service_archive_lag_seconds", "Time whose commands the archive may lack.", lag),
        ("smrcloud_service_archive_overdue", "Whether the log or a base is overdue.", overdue),
        ("smrcloud_service_archive_failing", "Whether a job of the archiver fails.", failing),
        ("smrcloud_service_archive_damaged", "Whether the last check found damage.", damaged),
    ] {
        let mut gauge = page.gauge(name, help);
        value.into_iter().for_each(|value| gauge.value(&[], value));
    }
}

/// The links between replicas, and the replicas that do not keep up with the others.
fn add_contact(page: &mut Exposition, diagnosis: &Diagnosis) {
    let replicas = diagnosis.replicas.iter().map(|health| health.replica);
    let help = "Whether the link between two replicas that answer is down.";
    let mut broken = page.gauge("smrcloud_service_link_broken", help);
    for one in replicas.clone() {
        for other in replicas.clone().filter(|other| *other > one) {
            let is_broken = diagnosis.broken_links.contains(&Link(one, other));
            broken.value(&[("replica", &one), ("peer", &other)], u8::from(is_broken));
        }
    }
    for (name, help, those) in [
        (
            "smrcloud_service_replica_cut_off",
            "Whether the replica has no links to a quorum.",
            &diagnosis.cut_off,
        ),
        (
            "smrcloud_service_replica_lagging",
            "Whether the replica stays behind in view, slot or release.",
            &diagnosis.lagging,
        ),
    ] {
        let mut gauge = page.gauge(name, help);
        replicas
            .clone()
            .for_each(|replica| gauge.value(&[("replica", &replica)], u8::from(those.contains(&replica))));
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::this;
    use smr_records::record::ReplicaRecord;

    use super::*;
    use crate::inventory::diagnosis::tests::{gone, up};
    use crate::inventory::links::tests::without;
    use crate::inventory::problem::Watch;

    #[test]
    fn the_page_shows_how_many_more_failures_are_survived() {
        let mut record = Record::new(blueprint("kv", 1));
        record.replicas = vec![ReplicaRecord { restarts: 2, ..ReplicaRecord::new(this()) }; 4];
        let shown = |replicas| {
            let page = page(&record, &Diagnosis::of(&record, Watch::Kept, replicas));
            format!("{page:?}")
        };
        let healthy = shown(vec![up(0), up(1), up(2), up(3)]);
        let degraded = shown(vec![up(0), up(1), up(2), gone(3)]);
        let cut = shown(without([&[], &[], &[0, 1, 3], &[]]));
        for (page, line) in [
            (&cut, r#"smrcloud_service_failures_tolerated{service="kv"} 0"#),
            (&cut, r#"smrcloud_service_replica_cut_off{service="kv",replica="2"} 1"#),
            (&cut, r#"smrcloud_service_link_broken{service="kv",replica="2",peer="3"} 1"#),
            (&cut, r#"smrcloud_service_link_broken{service="kv",replica="0",peer="1"} 0"#),
            (&healthy, r#"smrcloud_service_failures_tolerated{service="kv"} 1"#),
            (&degraded, r#"smrcloud_service_failures_tolerated{service="kv"} 0"#),
            (&degraded, r#"smrcloud_service_replicas_voting{service="kv"} 3"#),
            (&degraded, r#"smrcloud_service_verdict{service="kv",verdict="healthy"} 0"#),
            (&degraded, r#"smrcloud_service_restarts_total{service="kv",replica="3"} 2"#),
        ] {
            assert!(page.contains(&line.replace('"', "\\\"")), "{line}: {page}");
        }
    }
}
