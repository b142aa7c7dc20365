//! The state of a service's archive, for `status` and the metrics.

use serde::Serialize;
use smr_node::clock;
use smr_plan::ArchivePolicy;
use smr_records::archive::{Notes, Restorable, StoredBase, location};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_text::time::{span, utc};
use smr_text::units::{HOUR_MS, SECOND_MS};
use smr_wire::Timestamp;

use super::collection::watch_of;
use super::problem::Watch;

/// An archive that lags more is overdue.
const LAG_MS_MAX: u64 = 60 * SECOND_MS;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ArchiveStatus {
    pub location: String,
    /// The loss of all machines would cost the commands of at most this time. `None` before the first base,
    /// and for a stopped service.
    pub lag_ms: Option<u64>,
    pub spans: Vec<Restorable>,
    pub base: Option<StoredBase>,
    /// By the archivers of this machine.
    pub uploaded_bytes: u64,
    /// When the archive was last read back, with this `damage`.
    pub checked: Option<Timestamp>,
    pub damage: Vec<String>,
    /// `None` if the last attempt at each job succeeded.
    pub failure: Option<String>,
    /// Why the log or a base is overdue, if it is.
    pub overdue: Option<String>,
}

impl ArchiveStatus {
    /// `None` if the description asks for no archive.
    pub fn read(service: &ServiceDir, record: &Record) -> Option<ArchiveStatus> {
        Some(ArchiveStatus::under(service, record, record.blueprint.archive()?))
    }

    pub fn under(service: &ServiceDir, record: &Record, policy: &ArchivePolicy) -> ArchiveStatus {
        let location = location(record, policy).map_or_else(|_| policy.to.clone(), |it| it.to_string());
        let notes = Notes::read(service).filter(|notes| notes.location == location);
        // A supervisor is about to start the first archiver.
        let began = if watch_of(record) == Watch::Kept { clock() } else { Timestamp(0) };
        let notes = notes.unwrap_or(Notes { location, began, written: began, ..Notes::default() });
        ArchiveStatus::of(notes, record, policy.every_ms, clock())
    }

    fn of(notes: Notes, record: &Record, every_ms: u64, now: Timestamp) -> ArchiveStatus {
        let is_lagging = now.since(notes.complete_at.unwrap_or(notes.began)) > LAG_MS_MAX;
        let is_base_late = notes.base.is_some_and(|base| now.since(base.made) > 2 * every_ms + HOUR_MS);
        let overdue = ((is_lagging || is_base_late) && !record.stopped).then(|| match &notes.failure {
            _ if now.since(notes.written) > LAG_MS_MAX / 2 => {
                format!("no archiver runs; `smrcloud up {} --detach` starts one", record.blueprint.name)
            }
            Some(failure) => failure.clone(),
            None if is_lagging => "a base is under way, or the store is slower than the service".to_owned(),
            None => "a base waits for the end of a release or of a change of members".to_owned(),
        });
        let lag_ms = notes.complete_at.filter(|_| !record.stopped).map(|at| now.since(at));
        let Notes { location, spans, base, uploaded_bytes, checked, damage, failure, .. } = notes;
        ArchiveStatus { location, lag_ms, spans, base, uploaded_bytes, checked, damage, failure, overdue }
    }

    /// Two lines, and one more for each thing that is wrong.
    pub fn words(&self) -> String {
        let lag = self.lag_ms.map(|ms| format!(", {} behind", span(ms))).unwrap_or_default();
        let reach = match self.spans.first().zip(self.spans.last()) {
            None => "it has no base yet".to_owned(),
            Some((first, last)) => {
                let gaps = if first == last { "" } else { ", with gaps" };
                format!("it restores {} to {} UTC{gaps}", utc(first.from), utc(last.to))
            }
        };
        let mut lines = vec![format!("archive {}{lag}", self.location), reach];
        let overdue = self.overdue.as_ref().map(|why| format!("the archive is overdue: {why}"));
        lines.extend(overdue.or_else(|| self.failure.clone()));
        lines.extend(self.damage.first().map(|what| format!("the last check found damage: {what}")));
        lines.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{NOON, blueprint};

    use super::*;

    #[test]
    fn an_overdue_archive_has_a_reason_unless_the_service_is_stopped() {
        let (mut record, late) = (Record::new(blueprint("kv", 1)), NOON.plus_ms(LAG_MS_MAX + 1));
        let why = |record: &Record, written, now| {
            let failure = Some("no room".to_owned());
            let notes = Notes { complete_at: Some(NOON), written, failure, ..Notes::default() };
            ArchiveStatus::of(notes, record, HOUR_MS, now).overdue.unwrap_or_default()
        };
        assert_eq!(why(&record, NOON, NOON.plus_ms(LAG_MS_MAX)), "");
        assert_eq!(why(&record, late, late), "no room");
        assert!(why(&record, NOON, late).starts_with("no archiver runs"));
        record.stopped = true;
        assert_eq!(why(&record, late, late), "");
    }
}
