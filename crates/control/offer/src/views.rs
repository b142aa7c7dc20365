//! Turns what the control plane knows about a service into what a customer sees.

use std::cmp::Reverse;

use serde_json::json;
use smr_machines::Places;
use smr_node::command_times::VerbTimes;
use smr_offer_state::{Name, Process, Reading, Release, Replica, Status};
use smr_orchestrator::promises::Promise;
use smr_orchestrator::releases::Listed;
use smr_orchestrator::risks::Risk;
use smr_orchestrator::status::{ReplicaStatus, ServiceStatus};
use smr_orchestrator::{Diagnosis, ProcessUse, Usage};
use smr_plan::Hazard;
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_text::untrusted::one_line;
use smr_wire::stream::ConsumerStatus;

use crate::documents::{Consumer, Verb};

/// Of a text that a replica or its application has chosen.
const TEXT_CHARS_MAX: usize = 300;

/// `shown` removes from a text what its reader may not see.
pub(crate) fn status(
    dir: &ServiceDir,
    record: &Record,
    diagnosis: Diagnosis,
    shown: &dyn Fn(&str) -> String,
) -> Status {
    let risk = |Risk { kind, cause, cure }: &Risk| smr_offer_state::Risk {
        kind: kind.to_string(),
        cause: shown(cause),
        cure: shown(cure),
    };
    let ServiceStatus { check, group, replicas, state, .. } = ServiceStatus::read(dir, diagnosis, record);
    let duties = check.duties.iter().map(|duty| crate::check::risk(duty, shown));
    let risks = group.risks.iter().map(risk).chain(duties).collect();
    let (blueprint, shown) = (&record.blueprint, |text: &str| line(&shown(text)));
    let promise = |promise: Promise| smr_offer_state::Promise {
        verdict: json!(promise.verdict).as_str().unwrap_or_default().to_owned(),
        promised: promise.promised.to_string(),
        measured: promise.measured.map(|amount| amount.to_string()),
        note: shown(&promise.note),
        promise: promise.name,
    };
    let promises = Promise::read(dir, record, &group).into_iter().map(promise).collect();
    let survived =
        Hazard::ALL.into_iter().filter(|hazard| group.spare > 0 && group.survives(blueprint, *hazard));
    let survives = survived.map(|hazard| hazard.name().to_owned()).collect();
    let replica = |replica: ReplicaStatus| Replica {
        id: replica.id.0,
        place: replica.place.map(|place| place.to_string()).unwrap_or_default(),
        zone: blueprint.place_of(replica.id.index()).map(|place| place.zone.to_string()).unwrap_or_default(),
        state: replica.state,
        primary: replica.primary,
        slot: replica.slot.map(|slot| slot.0),
        restarts: replica.restarts,
        uptime_ms: group.replicas.get(replica.id.index()).and_then(|health| Some(health.status()?.uptime_ms)),
        trouble: replica.trouble.as_deref().map(shown),
    };
    Status {
        observed_ms: smr_node::clock().0,
        verdict: check.verdict.to_string(),
        summary: shown(&check.summary),
        protocol: group.protocol.clone(),
        faults: group.f,
        tolerates: group.spare,
        survives,
        is_trial: blueprint.is_trial(),
        replicas: replicas.into_iter().map(replica).collect(),
        broken_links: group.broken_links.iter().map(|link| [link.0.0, link.1.0]).collect(),
        promises,
        state_bytes: state.map(|state| state.bytes),
        obstacle: None,
        risks,
    }
}

pub(crate) fn consumers(diagnosis: &Diagnosis) -> Vec<Consumer> {
    let consumer =
        |ConsumerStatus { stream, consumer: name, acknowledged, behind, waiting_since_ms, aside, .. }| {
            Consumer { stream, name, acknowledged, behind, waiting_since_ms, aside }
        };
    smr_orchestrator::consumers(diagnosis).into_iter().map(consumer).collect()
}

/// Those of the replica that has run longest, with the verb that took most time first.
pub(crate) fn verbs(diagnosis: &Diagnosis) -> Vec<Verb> {
    let oldest =
        diagnosis.replicas.iter().filter_map(|health| health.status()).max_by_key(|status| status.uptime_ms);
    let verb = |(name, times): (&String, &VerbTimes)| Verb {
        verb: line(name),
        count: times.count,
        refusals: times.refusals,
        faults: times.faults,
        total_us: times.total_us,
        median_within_us: times.within_us(50),
        p99_within_us: times.within_us(99),
    };
    let mut verbs = Vec::from_iter(oldest.iter().flat_map(|status| &status.commands.verbs).map(verb));
    verbs.sort_by_key(|verb| Reverse(verb.total_us));
    verbs
}

pub(crate) async fn reading(record: &Record, diagnosis: &Diagnosis, provider: &Places) -> Option<Reading> {
    let usage = Usage::of(record, diagnosis, provider).await;
    let process = |used: &ProcessUse| {
        let processor_us = u64::try_from(used.time.as_micros()).unwrap_or(u64::MAX);
        (used.replica.0, Process { pid: used.pid, processor_us, reads: used.reads })
    };
    Some(Reading {
        log: record.service?.to_string(),
        commands: usage.commands.unwrap_or(0),
        state_bytes: usage.state_bytes.unwrap_or(0),
        latency_us: usage.latency_us,
        processes: usage.processes.iter().map(process).collect(),
    })
}

pub(crate) fn release(listed: &Listed) -> Release {
    let Listed { number, time, digest, runs, rollback_to, .. } = *listed;
    Release {
        number,
        time_ms: time.0,
        digest: digest.to_string(),
        runs,
        rollback_to,
        note: listed.note.clone(),
    }
}

/// As `smrcloud descriptor` prints it.
pub(crate) fn descriptor(record: &Record, name: &Name) -> Option<serde_json::Value> {
    let mut descriptor = record.descriptor_document()?;
    descriptor["name"] = json!(name);
    Some(descriptor)
}

pub(crate) fn line(text: &str) -> String {
    one_line(text).chars().take(TEXT_CHARS_MAX).collect()
}
