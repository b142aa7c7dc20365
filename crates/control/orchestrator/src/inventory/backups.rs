//! The state of a service's scheduled backups, for `status` and the metrics.

use serde::Serialize;
use smr_node::clock;
use smr_plan::{BackupSchedule, ServiceName};
use smr_records::backups::{BackupFailure, GoodBackup, Ledger};
use smr_records::record::Record;
use smr_records::service::ServiceDir;
use smr_text::time::span;
use smr_text::units::Kind;
use smr_wire::Timestamp;

use super::collection::watch_of;
use super::problem::Watch;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct BackupStatus {
    pub every_ms: u64,
    pub last: Option<GoodBackup>,
    /// The age of `last`. `None` also if the clock was set back since.
    pub age_ms: Option<u64>,
    /// `None` if the last attempt succeeded.
    pub failure: Option<BackupFailure>,
    /// Why the backup is overdue, if it is.
    pub overdue: Option<String>,
}

impl BackupStatus {
    /// `None` if the service has no schedule.
    pub fn read(service: &ServiceDir, record: &Record) -> Option<BackupStatus> {
        let schedule = record.blueprint.backup_schedule()?;
        Some(BackupStatus::of(service.name(), schedule, Ledger::read(service), watch_of(record), clock()))
    }

    fn of(
        name: &ServiceName,
        schedule: &BackupSchedule,
        ledger: Ledger,
        watch: Watch,
        now: Timestamp,
    ) -> BackupStatus {
        let ledger = ledger.under(schedule);
        let obstacle = match (watch, &ledger.failure) {
            (Watch::Left, _) => Some(format!("no supervisor runs; `smrcloud up {name} --detach` starts one")),
            (_, Some(failure)) => Some(failed(failure)),
            (_, None) => None,
        };
        let overdue = ledger.is_late(schedule, now).unwrap_or(obstacle.is_some()).then(|| {
            obstacle.unwrap_or_else(|| match &ledger.attempt {
                Some(attempt) => format!("one has been under way for {}", span(now.since(attempt.began))),
                None => "the supervisor has not begun one; its log says why".to_owned(),
            })
        });
        let (age_ms, last) = (ledger.age_ms(now), ledger.kept.last().cloned());
        BackupStatus { every_ms: schedule.every_ms, last, age_ms, failure: ledger.failure, overdue }
    }

    /// A line with the age of the last good backup, and another one if something is wrong.
    pub fn words(&self) -> String {
        let last = match (&self.last, self.age_ms) {
            (None, _) => "there is no good one yet".to_owned(),
            (Some(_), None) => "the clock was set back since the last good one".to_owned(),
            (Some(last), Some(ms)) => format!("the last good one is {} old (slot {})", span(ms), last.slot),
        };
        let overdue = self.overdue.as_ref().map(|why| format!("\nthe backup is overdue: {why}"));
        let trouble = overdue.or_else(|| Some(format!("\n{}", failed(self.failure.as_ref()?))));
        format!("backups every {}: {last}{}", Kind::Duration.show(self.every_ms), trouble.unwrap_or_default())
    }
}

fn failed(BackupFailure { times, error, .. }: &BackupFailure) -> String {
    match times {
        1 => format!("the last attempt failed: {error}"),
        _ => format!("the last {times} attempts failed: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{NOON, hourly};
    use smr_records::backups::{Attempt, GoodBackup};
    use smr_text::units::HOUR_MS;
    use smr_wire::Slot;

    use super::*;

    #[test]
    fn an_overdue_backup_has_a_reason() {
        let (name, mut ledger) = (ServiceName::new("kv").unwrap(), Ledger::default().under(&hourly()));
        let status =
            |ledger: &Ledger, watch, now| BackupStatus::of(&name, &hourly(), ledger.clone(), watch, now);
        let why = |ledger: &Ledger, watch, now| status(ledger, watch, now).overdue.unwrap_or_default();
        assert_eq!(why(&ledger, Watch::Kept, NOON), "", "the first one is about to begin");
        assert!(why(&ledger, Watch::Left, NOON).starts_with("no supervisor runs"));
        let backup = GoodBackup { file: "a".to_owned(), began: NOON, slot: Slot(1), bytes: 1 };
        ledger.succeeded(backup, &[], &hourly());
        let (in_time, late) = (NOON.plus_ms(2 * HOUR_MS), NOON.plus_ms(2 * HOUR_MS + 1));
        assert_eq!(why(&ledger, Watch::Left, in_time), "");
        ledger.attempt = Some(Attempt::new(&name, NOON.plus_ms(HOUR_MS), 0));
        assert_eq!(why(&ledger, Watch::Kept, late), "one has been under way for 60 min");
        ledger.failed("no room".to_owned(), in_time);
        assert_eq!(
            status(&ledger, Watch::Kept, in_time).words(),
            "backups every 1 h: the last good one is 2 h old (slot 1)\nthe last attempt failed: no room"
        );
        for now in [late, Timestamp(0)] {
            assert_eq!(why(&ledger, Watch::Kept, now), "the last attempt failed: no room");
        }
    }
}
