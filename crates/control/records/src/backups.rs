//! The ledger of a service's scheduled backups, and the decisions that follow from it.
//!
//! Only files in the ledger expire. It stays in the directory of the service, and no backup contains it. So a
//! restored or rescued service never deletes a backup of its predecessor. Their order is that of the ledger,
//! because the clock may jump.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use smr_os::files::{self, FileError, Secrecy};
use smr_plan::{BackupSchedule, BackupTarget, ServiceName};
use smr_text::units::{HOUR_MS, MINUTE_MS, SECOND_MS};
use smr_wire::{Slot, Timestamp};

use super::service::ServiceDir;

const LEDGER_FILE: &str = "backups.json";
const LEDGER_BYTES_MAX: usize = 4 << 20;

/// The pause after a first failure. It doubles with each further one.
pub const RETRY_MS: u64 = 5 * SECOND_MS;
const RETRY_MS_MAX: u64 = 10 * MINUTE_MS;

/// A backup may be late by one period, within these bounds, before it is overdue.
const GRACE_MS_MIN: u64 = MINUTE_MS;
const GRACE_MS_MAX: u64 = HOUR_MS;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Ledger {
    /// The schedule of the last attempt.
    schedule: Option<BackupSchedule>,
    /// Whether no backup has followed that schedule yet.
    is_new: bool,
    /// Verified backups, the oldest first.
    pub kept: Vec<GoodBackup>,
    /// The attempt that is under way, or whose process was killed.
    pub attempt: Option<Attempt>,
    /// `None` if the last attempt succeeded.
    pub failure: Option<BackupFailure>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GoodBackup {
    /// The name of the file.
    pub file: String,
    /// It has everything that was acknowledged before this time.
    pub began: Timestamp,
    pub slot: Slot,
    pub bytes: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Attempt {
    pub file: String,
    pub began: Timestamp,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BackupFailure {
    pub at: Timestamp,
    /// Failures in a row.
    pub times: u32,
    pub error: String,
}

impl Ledger {
    /// A damaged ledger counts as empty: backups continue, and the earlier files stay.
    pub fn read(service: &ServiceDir) -> Ledger {
        let read = files::read_json(&service.path().join(LEDGER_FILE), LEDGER_BYTES_MAX);
        read.ok().flatten().unwrap_or_default()
    }

    /// The caller holds the lock for backups.
    ///
    /// # Errors
    /// An IO error.
    pub fn write(&self, service: &ServiceDir) -> Result<(), FileError> {
        let json = serde_json::to_vec_pretty(self).expect("plain data, with paths from a record");
        files::write_atomically(&service.path().join(LEDGER_FILE), &json, Secrecy::Secret)
    }

    /// The ledger under `schedule`. A changed schedule is tried at once. Backups at an earlier target no
    /// longer count, and never expire.
    pub fn under(self, schedule: &BackupSchedule) -> Ledger {
        match &self.schedule {
            Some(last) if last == schedule => self,
            Some(last) if last.to == schedule.to => {
                Ledger { schedule: Some(schedule.clone()), is_new: true, failure: None, ..self }
            }
            _ => Ledger { schedule: Some(schedule.clone()), is_new: true, ..Ledger::default() },
        }
    }

    /// The time until the next attempt. A time in the future shows that the clock was set back, and delays
    /// nothing.
    pub fn due_in_ms(&self, schedule: &BackupSchedule, now: Timestamp) -> u64 {
        let left = |from: Timestamp, ms: u64| if from > now { 0 } else { from.plus_ms(ms).since(now) };
        let last = self.kept.last().filter(|_| !self.is_new);
        let pause = self.failure.as_ref().map(|failure| {
            let doubled = RETRY_MS.saturating_mul(2_u64.saturating_pow(failure.times.saturating_sub(1)));
            left(failure.at, doubled.min(RETRY_MS_MAX).min(schedule.every_ms.max(RETRY_MS)))
        });
        last.map(|last| left(last.began, schedule.every_ms)).max(pause).unwrap_or(0)
    }

    /// Whether the last good backup is too old. `None` if its age is unknown.
    pub fn is_late(&self, schedule: &BackupSchedule, now: Timestamp) -> Option<bool> {
        let grace_ms = schedule.every_ms.clamp(GRACE_MS_MIN, GRACE_MS_MAX);
        self.age_ms(now).map(|age_ms| age_ms > schedule.every_ms + grace_ms)
    }

    /// The age of the last good backup. `None` if there is none, or the clock was set back since.
    pub fn age_ms(&self, now: Timestamp) -> Option<u64> {
        self.kept.last().filter(|last| last.began <= now).map(|last| now.since(last.began))
    }

    /// The backups that expire once a further one is good.
    pub fn expiring(&self, schedule: &BackupSchedule) -> &[GoodBackup] {
        let count = schedule.keep.map_or(0, |keep| (self.kept.len() + 1).saturating_sub(keep.max(1).into()));
        &self.kept[..count]
    }

    /// Adds a good backup, and forgets the files that are `gone`.
    pub fn succeeded(&mut self, backup: GoodBackup, gone: &[String], schedule: &BackupSchedule) {
        self.kept.retain(|kept| schedule.keep.is_some() && !gone.contains(&kept.file));
        self.kept.push(backup);
        (self.is_new, self.attempt, self.failure) = (false, None, None);
    }

    pub fn failed(&mut self, error: String, at: Timestamp) {
        let times = self.failure.as_ref().map_or(0, |failure| failure.times).saturating_add(1);
        (self.attempt, self.failure) = (None, Some(BackupFailure { at, times, error }));
    }
}

impl Attempt {
    /// The names of a service's files sort by time. `random` keeps those of two machines apart.
    pub fn new(service: &ServiceName, began: Timestamp, random: u64) -> Attempt {
        Attempt { file: format!("{service}-{}-{:08x}.backup", utc(began), random >> 32), began }
    }

    /// The file of the backup until it is verified.
    pub fn draft(&self, service: &ServiceDir, to: &BackupTarget) -> PathBuf {
        match to {
            BackupTarget::Folder(folder) => folder.join(format!(".{}.part", self.file)),
            BackupTarget::Command { .. } => service.path().join("backup.part"),
        }
    }
}

/// A time in the basic format of ISO 8601.
fn utc(time: Timestamp) -> String {
    smr_text::time::utc(time).replace(['-', ':'], "").replace(' ', "T") + "Z"
}

#[cfg(test)]
mod tests {
    use smr_fixtures::{NOON, hourly};
    use smr_text::units::DAY_MS;

    use super::*;

    /// Notes a good backup, and returns the files that expire with it.
    fn take(ledger: &mut Ledger, file: &str, began: Timestamp) -> Vec<String> {
        let schedule = ledger.schedule.clone().unwrap();
        let gone: Vec<String> = ledger.expiring(&schedule).iter().map(|kept| kept.file.clone()).collect();
        let backup = GoodBackup { file: file.to_owned(), began, slot: Slot(1), bytes: 1 };
        ledger.succeeded(backup, &gone, &schedule);
        gone
    }

    #[test]
    fn a_backup_is_due_after_each_period_and_once_after_a_jump_of_the_clock() {
        let (schedule, mut ledger) = (hourly(), Ledger::default().under(&hourly()));
        assert_eq!(ledger.due_in_ms(&schedule, NOON), 0);
        take(&mut ledger, "a", NOON);
        assert_eq!(ledger.due_in_ms(&schedule, NOON.plus_ms(HOUR_MS - 1)), 1);
        assert_eq!(ledger.due_in_ms(&schedule, NOON.plus_ms(HOUR_MS)), 0);
        for (file, now, expired) in [("b", NOON.plus_ms(900 * DAY_MS), &[][..]), ("c", Timestamp(0), &["a"])]
        {
            assert_eq!(ledger.due_in_ms(&schedule, now), 0);
            assert_eq!(take(&mut ledger, file, now), expired);
            assert_eq!(ledger.due_in_ms(&schedule, now), HOUR_MS);
        }
        assert_eq!(take(&mut ledger, "d", NOON), ["b"], "the order is not that of the clock");
    }

    #[test]
    fn the_pause_after_failures_doubles_up_to_a_limit_and_nothing_expires_meanwhile() {
        let (schedule, mut ledger) = (hourly(), Ledger::default().under(&hourly()));
        take(&mut ledger, "a", Timestamp(0));
        let pauses: Vec<u64> = (0..100)
            .map(|_| {
                ledger.failed("no room".to_owned(), NOON);
                ledger.due_in_ms(&schedule, NOON) / SECOND_MS
            })
            .collect();
        assert_eq!((&pauses[..3], pauses[99], ledger.kept.len()), (&[5, 10, 20][..], 600, 1));
        assert_eq!(ledger.due_in_ms(&schedule, Timestamp(NOON.0 - 1)), 0, "the clock was set back");
    }

    #[test]
    fn another_schedule_is_tried_at_once_and_files_at_another_target_never_expire() {
        let mut ledger = Ledger::default().under(&hourly());
        ["a", "b"].iter().for_each(|file| drop(take(&mut ledger, file, NOON)));
        ledger.failed("no room".to_owned(), NOON);
        let fewer = BackupSchedule { keep: Some(1), ..hourly() };
        let moved = BackupSchedule { to: BackupTarget::Folder("/other".into()), ..fewer.clone() };
        let endless = BackupSchedule { keep: None, ..hourly() };
        for (schedule, expired) in [(fewer, &["a", "b"][..]), (moved, &[]), (endless, &[])] {
            let mut ledger = ledger.clone().under(&schedule);
            assert_eq!(ledger.due_in_ms(&schedule, NOON), 0);
            assert_eq!(take(&mut ledger, "c", NOON), expired);
            assert_eq!((ledger.due_in_ms(&schedule, NOON), ledger.kept.len()), (HOUR_MS, 1));
        }
    }

    #[test]
    fn a_name_has_the_time_in_utc() {
        let name = |seconds: u64| {
            Attempt::new(&ServiceName::new("kv").unwrap(), Timestamp(seconds * 1000), 0xab << 32).file
        };
        assert_eq!(name(0), "kv-19700101T000000Z-000000ab.backup");
        assert_eq!(name(951_868_799), "kv-20000229T235959Z-000000ab.backup");
        assert_eq!(name(1_735_689_599), "kv-20241231T235959Z-000000ab.backup");
        assert_eq!(name(4_107_542_400), "kv-21000301T000000Z-000000ab.backup");
    }
}
