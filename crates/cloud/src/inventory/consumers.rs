//! How far the consumers of a service's streams are behind.

use std::collections::BTreeMap;

use smr_transport::untrusted::one_line;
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
