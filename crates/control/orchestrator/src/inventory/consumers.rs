//! How far the consumers of a service's streams are behind, and which streams are full.

use std::collections::BTreeMap;

use smr_text::untrusted::one_line;
use smr_wire::delivery::StreamStatus;
use smr_wire::stream::ConsumerStatus;

use super::diagnosis::Diagnosis;

/// Each consumer that more than f replicas report, as the one in the middle of them does. A lagging replica
/// and a faulty one may report another distance.
pub fn consumers(diagnosis: &Diagnosis) -> Vec<ConsumerStatus> {
    let mut reports: BTreeMap<_, BTreeMap<_, &ConsumerStatus>> = BTreeMap::new();
    for health in &diagnosis.replicas {
        for it in health.status().iter().flat_map(|status| &status.consumers) {
            reports.entry((&it.stream, &it.consumer)).or_default().insert(health.replica, it);
        }
    }
    let middle = |reports: BTreeMap<_, &ConsumerStatus>| {
        let mut reports = Vec::from_iter(reports.into_values());
        reports.sort_by_key(|it| it.behind);
        let it = reports[reports.len() / 2];
        ConsumerStatus { stream: one_line(&it.stream), consumer: one_line(&it.consumer), ..it.clone() }
    };
    reports.into_values().filter(|reports| reports.len() > diagnosis.f.into()).map(middle).collect()
}

/// Each readable stream that more than f replicas report. It is full if more than f of them say so.
pub(crate) fn streams(diagnosis: &Diagnosis) -> Vec<StreamStatus> {
    let mut reports: BTreeMap<_, BTreeMap<_, &StreamStatus>> = BTreeMap::new();
    for health in &diagnosis.replicas {
        for it in &health.vitals.streams {
            reports.entry(&it.stream).or_default().insert(health.replica, it);
        }
    }
    let vouched = |reports: BTreeMap<_, &StreamStatus>| {
        let mut reports = Vec::from_iter(reports.into_values());
        reports.sort_by_key(|it| (it.full, it.bytes));
        let it = reports.into_iter().nth_back(diagnosis.f.into())?;
        Some(StreamStatus {
            stream: one_line(&it.stream),
            slowest: it.slowest.as_deref().map(one_line),
            ..it.clone()
        })
    };
    reports.into_values().filter_map(vouched).collect()
}
