//! Reports the status and the usage of a service, and moves it off drained places.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use smr_cloud::promises::Promise;
use smr_cloud::status::{ReplicaStatus, ServiceStatus};
use smr_cloud::{Diagnosis, ProcessUse, Record, Usage, health};
use smr_ledger::commands::{ListPlaces, Report, Submit};
use smr_ledger::{Process, Reading, Replica, State, Status, Work};
use smr_transport::untrusted::one_line;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::Controller;
use crate::server::Failure;

const REPORT_EVERY: Duration = Duration::from_secs(10);

/// Between two reports, however much changes.
const REPORT_PAUSE: Duration = Duration::from_secs(1);

/// For the status of each replica.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// After a move that was begun and has failed.
const MOVE_AGAIN_AFTER: Duration = Duration::from_secs(300);

/// Of a text that a replica or its application has chosen.
const TEXT_CHARS_MAX: usize = 300;

impl Controller {
    /// Between operations.
    pub(super) async fn keep_up(&self) -> Infallible {
        let mut duties = self.duties.clone();
        loop {
            if !duties.borrow_and_update().must_move {
                self.last_move.take();
                self.obstacle.take();
            } else if let Err(error) = self.begin_move().await {
                self.obstacle.replace(Some(error.to_string()));
            }
            self.report().await;
            sleep(REPORT_PAUSE).await;
            tokio::select! {
                _ = timeout(REPORT_EVERY - REPORT_PAUSE, self.news.notified()) => {}
                Ok(()) = duties.changed() => {}
            }
        }
    }

    /// During an operation, which alone may change the files.
    pub(super) async fn keep_observing(&self) -> Infallible {
        loop {
            sleep(REPORT_EVERY).await;
            if let Ok(Some((record, diagnosis))) = self.look().await {
                self.send_report(&record, diagnosis).await;
            }
        }
    }

    /// Also stores the files, and catches up with the agents if they have a later record. A failure holds up
    /// no operation, since the next one may be the repair.
    pub(super) async fn report(&self) {
        let reported = async {
            let Some(mut seen) = self.look().await? else { return Ok(()) };
            if seen.1.is_behind {
                self.adopt().await;
                seen = self.look().await?.unwrap_or(seen);
            }
            self.store()?;
            self.send_report(&seen.0, seen.1).await;
            Ok(())
        };
        reported.await.unwrap_or_else(|error: Failure| warn!(%error, service = self.service.id, "no report"));
    }

    async fn send_report(&self, record: &Record, diagnosis: Diagnosis) {
        let reading = reading(record, &Usage::of(record, &diagnosis, &self.provider).await);
        self.writer
            .write(Report { service: self.service.id, status: self.status(record, diagnosis), reading })
            .await;
    }

    async fn look(&self) -> Result<Option<(Record, Diagnosis)>, Failure> {
        let Some(record) = self.record()? else { return Ok(None) };
        let diagnosis = health(&self.dir, &record, &self.provider, ASK_TIMEOUT).await.map_err(Failure::of)?;
        Ok(Some((record, diagnosis)))
    }

    fn status(&self, record: &Record, diagnosis: Diagnosis) -> Status {
        let shown = |text: &str| {
            self.server.for_customer(&self.service, &one_line(text)).chars().take(TEXT_CHARS_MAX).collect()
        };
        let promise = |promise: Promise| smr_ledger::Promise {
            verdict: serde_json::json!(promise.verdict).as_str().unwrap_or_default().to_owned(),
            promised: promise.promised.to_string(),
            measured: promise.measured.map(|amount| amount.to_string()),
            note: shown(&promise.note),
            promise: promise.name,
        };
        let replica = |replica: ReplicaStatus| Replica {
            id: replica.id.0,
            place: replica.place.map(|place| place.to_string()).unwrap_or_default(),
            state: replica.state,
            primary: replica.primary,
            slot: replica.slot.map(|slot| slot.0),
            restarts: replica.restarts,
            trouble: replica.trouble.as_deref().map(shown),
        };
        let promises = Promise::read(&self.dir, record, &diagnosis).into_iter().map(promise).collect();
        let ServiceStatus { group, replicas, state, .. } = ServiceStatus::new(diagnosis, record);
        Status {
            observed_ms: 0,
            verdict: group.verdict.to_string(),
            summary: shown(&group.summary),
            protocol: group.protocol,
            faults: group.f,
            replicas: replicas.into_iter().map(replica).collect(),
            promises,
            state_bytes: state.map(|state| state.bytes),
            obstacle: self.obstacle.borrow().as_deref().map(shown),
        }
    }

    /// Opens an operation that takes the replicas to places that are not drained.
    async fn begin_move(&self) -> Result<(), Failure> {
        let is_due = self.last_move.get().is_none_or(|last| last.elapsed() > MOVE_AGAIN_AFTER);
        let (Some(service), Some(record)) = (self.load().await?, self.record()?) else { return Ok(()) };
        if !is_due || service.open.is_some() {
            return Ok(());
        }
        if service.state() != State::Running || record.blueprint.faults == 0 {
            return Err(Failure::of("only a service that runs, and survives a failure, can move"));
        }
        let places = self.server.ledger.call(ListPlaces { except: Some(service.id) }).await?;
        let plan = self.server.plan_move(&service, record.wanted_blueprint().clone(), places).await?;
        let submit = Submit {
            service: service.name,
            version: Some(service.version),
            work: Work::Move,
            plan: Some(plan),
        };
        self.server.ledger.act(service.customer, submit).await?;
        self.last_move.set(Some(Instant::now()));
        self.obstacle.take();
        self.server.news.notify_one();
        Ok(())
    }
}

fn reading(record: &Record, usage: &Usage) -> Option<Reading> {
    let process = |used: &ProcessUse| {
        let processor_us = u64::try_from(used.time.as_micros()).unwrap_or(u64::MAX);
        (used.replica.0, Process { pid: used.pid, processor_us, reads: used.reads })
    };
    Some(Reading {
        log: record.service?.to_string(),
        commands: usage.commands.unwrap_or(0),
        state_bytes: usage.state_bytes.unwrap_or(0),
        processes: usage.processes.iter().map(process).collect(),
    })
}
