//! Whether a person has to act. `status --check` and the console show this one verdict.
//!
//! The diagnosis judges the replicas, and plans depend on it. A *duty* changes no plan: the service answers,
//! but it refuses writes, leaves work undone or lacks a protection until a person acts.

use std::fmt;

use serde::Serialize;
use smr_plan::Blueprint;
use smr_wire::delivery::StreamStatus;
use smr_wire::stream::ConsumerStatus;

use super::archive::ArchiveStatus;
use super::backups::BackupStatus;
use super::diagnosis::Diagnosis;
use super::memory::Shortage;
use super::problem::{Problem, Verdict, Watch};
use super::web::WebUse;

/// Most duties for events that are set aside. A service may have any number of consumers.
const CONSUMERS_MAX: usize = 8;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Check {
    /// That of the group, but `degraded` in place of `healthy` while there is a duty.
    pub verdict: Verdict,
    /// The state in a sentence, with the duties.
    pub summary: String,
    /// What a person has to do, besides the problems of replicas and the risks of the group.
    pub duties: Vec<Duty>,
}

/// The input of a [`Check`].
pub(super) struct Facts<'a> {
    pub(super) blueprint: &'a Blueprint,
    pub(super) group: &'a Diagnosis,
    pub(super) backups: Option<&'a BackupStatus>,
    pub(super) archive: Option<&'a ArchiveStatus>,
    pub(super) consumers: &'a [ConsumerStatus],
    pub(super) streams: &'a [StreamStatus],
    pub(super) web: Option<&'a WebUse>,
}

impl Check {
    pub(super) fn of(facts: &Facts<'_>) -> Check {
        let group = facts.group;
        // The other verdicts have a more urgent cause, from which most duties would only follow.
        let answers = matches!(group.verdict, Verdict::Healthy | Verdict::Degraded);
        let duties = if answers { facts.duties() } else { Vec::new() };
        let mut summary = group.summary.clone();
        for headline in duties.iter().map(|duty| duty.kind.headline()) {
            if !summary.contains(headline) {
                summary = format!("{summary}; {headline}");
            }
        }
        Check { verdict: if duties.is_empty() { group.verdict } else { Verdict::Degraded }, summary, duties }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Duty {
    /// The kind of duty.
    pub kind: DutyKind,
    /// The cause, in sentences.
    pub cause: String,
    /// What to do, in sentences.
    pub cure: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum DutyKind {
    /// The state exceeds its limit, so the service refuses writes.
    StateFull,
    /// The state has reached 80 % of its limit.
    StateNearlyFull,
    /// A replica has used 80 % of its memory, or has run out of it.
    MemoryLow,
    /// A replica has found damage on its disk, has sent bad shares, or keeps finding its state wrong.
    ReplicaFaulty,
    /// The last scheduled backup has failed, or the next one is overdue.
    BackupsFail,
    /// The log or a base has not reached the archive in time.
    ArchiveOverdue,
    /// The last check of the archive has found damage.
    ArchiveDamaged,
    /// No supervisor runs on this machine.
    Unsupervised,
    /// A consumer has set events aside.
    EventsSetAside,
    /// The replicas cannot fetch the keys of the OpenID provider, and have none.
    SignInFails,
}

impl DutyKind {
    fn headline(self) -> &'static str {
        match self {
            DutyKind::StateFull => "the state is full",
            DutyKind::StateNearlyFull => "the state is nearly full",
            DutyKind::MemoryLow => "memory is low",
            DutyKind::ReplicaFaulty => "a replica is faulty",
            DutyKind::BackupsFail => "backups fail",
            DutyKind::ArchiveOverdue => "the archive is overdue",
            DutyKind::ArchiveDamaged => "the archive is damaged",
            DutyKind::Unsupervised => "no supervisor runs",
            DutyKind::EventsSetAside => "events are set aside",
            DutyKind::SignInFails => "no user can sign in",
        }
    }

    fn duty(self, detail: Option<&str>, cure: String) -> Duty {
        let (first, rest) = self.headline().split_at(1);
        let detail = detail.map(|detail| format!(": {}", detail.trim_end_matches('.'))).unwrap_or_default();
        Duty { kind: self, cause: format!("{}{rest}{detail}.", first.to_uppercase()), cure }
    }
}

impl fmt::Display for DutyKind {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Duty {
    /// An offer has an archive that the blueprint does not name, so it asks for this duty itself.
    #[must_use]
    pub fn of_archive(archive: &ArchiveStatus) -> Option<Duty> {
        let (kind, detail, cure) = match (&archive.overdue, archive.damage.first()) {
            (Some(why), _) => (DutyKind::ArchiveOverdue, why, "It catches up once that cause is gone."),
            (None, Some(what)) => (DutyKind::ArchiveDamaged, what, "Check its store, and take a backup."),
            (None, None) => return None,
        };
        Some(kind.duty(Some(detail), cure.to_owned()))
    }
}

impl Facts<'_> {
    fn duties(&self) -> Vec<Duty> {
        let of_problems = self.group.problems.iter().filter_map(|problem| self.of_problem(problem));
        let set_aside = self.consumers.iter().filter_map(|it| self.set_aside(it)).take(CONSUMERS_MAX);
        let others =
            [self.backups(), self.archive.and_then(Duty::of_archive), self.sign_in(), self.supervisor()];
        of_problems.chain(set_aside).chain(others.into_iter().flatten()).collect()
    }

    /// Other problems show in the verdict of the group, pass by themselves, or lie in the past.
    fn of_problem(&self, problem: &Problem) -> Option<Duty> {
        let kind = match problem {
            Problem::Memory(Shortage::StateFull) => DutyKind::StateFull,
            Problem::Memory(Shortage::StateNearLimit) => DutyKind::StateNearlyFull,
            Problem::Memory(Shortage::MemoryLow(_) | Shortage::OutOfMemory(_)) => DutyKind::MemoryLow,
            Problem::DiskDamaged(_) | Problem::Accused { .. } | Problem::StateOftenWrong { .. } => {
                DutyKind::ReplicaFaulty
            }
            _ => return None,
        };
        Some(kind.duty(None, problem.advice(self.blueprint, self.group.watch, self.group.verdict)?))
    }

    /// Events that wait for their redelivery need no person any more.
    fn set_aside(&self, ConsumerStatus { stream, consumer, aside, .. }: &ConsumerStatus) -> Option<Duty> {
        let deliveries = self.streams.iter().filter(|it| it.stream == *stream).flat_map(|it| &it.deliveries);
        let redeliveries = deliveries.filter(|it| it.consumer == *consumer).map(|it| it.redeliveries).max();
        (u64::from(*aside) > redeliveries.unwrap_or(0)).then(|| {
            let cure = format!(
                "`smrcloud consumers {} {stream} --aside {consumer}` lists them. Fix the cause, and deliver \
                 them again with `--redeliver`, or delete them with `--clear`.",
                self.group.name
            );
            let detail = format!("the consumer `{consumer}` of `{stream}` has not handled them");
            DutyKind::EventsSetAside.duty(Some(&detail), cure)
        })
    }

    fn backups(&self) -> Option<Duty> {
        let BackupStatus { overdue, failure, .. } = self.backups?;
        let why = overdue.as_ref().or(failure.as_ref().map(|failure| &failure.error))?;
        let cure = "Remove that cause. The supervisor then tries again.".to_owned();
        Some(DutyKind::BackupsFail.duty(Some(why), cure))
    }

    fn sign_in(&self) -> Option<Duty> {
        let provider = self.web?.provider.as_ref().filter(|provider| provider.keys == 0)?;
        let cure = "Check `issuer` in [web], and that the replicas reach it.".to_owned();
        Some(DutyKind::SignInFails.duty(Some(&provider.failures.first()?.why), cure))
    }

    fn supervisor(&self) -> Option<Duty> {
        let cure = format!("`smrcloud up {} --detach` starts one.", self.group.name);
        (self.group.watch == Watch::Left).then(|| DutyKind::Unsupervised.duty(None, cure))
    }
}

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_records::backups::BackupFailure;
    use smr_records::record::Record;
    use smr_replica::settings::STATE_BYTES_MAX;

    use super::*;
    use crate::inventory::diagnosis::tests::four_with;

    fn group(watch: Watch, state_bytes: u64) -> Diagnosis {
        let replicas = four_with(|status| {
            status.state_bytes = Some(state_bytes);
            status.settings.insert(STATE_BYTES_MAX.to_owned(), 100);
        });
        Diagnosis::of(&Record::new(blueprint("kv", 1)), watch, replicas)
    }

    fn facts<'a>(blueprint: &'a Blueprint, group: &'a Diagnosis) -> Facts<'a> {
        Facts { blueprint, group, backups: None, archive: None, consumers: &[], streams: &[], web: None }
    }

    #[track_caller]
    fn assert_duty(facts: &Facts<'_>, kind: &str) {
        let check = Check::of(facts);
        let kinds = Vec::from_iter(check.duties.iter().map(|duty| duty.kind.to_string()));
        assert_eq!(facts.group.verdict, Verdict::Healthy, "plans still count on the replicas");
        assert_eq!((check.verdict, kinds), (Verdict::Degraded, vec![kind.to_owned()]));
        assert_eq!(check.summary.matches(check.duties[0].kind.headline()).count(), 1, "{}", check.summary);
    }

    #[test]
    fn a_full_state_and_a_missing_supervisor_fail_the_check() {
        let kv = &blueprint("kv", 1);
        assert_eq!(Check::of(&facts(kv, &group(Watch::Kept, 79))).verdict, Verdict::Healthy);
        assert_duty(&facts(kv, &group(Watch::Kept, 80)), "state_nearly_full");
        assert_duty(&facts(kv, &group(Watch::Kept, 101)), "state_full");
        assert_duty(&facts(kv, &group(Watch::Left, 0)), "unsupervised");
    }

    #[test]
    fn a_duty_does_not_hide_a_worse_verdict() {
        for verdict in [Verdict::Stalled, Verdict::Stopped, Verdict::Split, Verdict::Unknown] {
            let group = Diagnosis { verdict, ..group(Watch::Left, 101) };
            assert_eq!(Check::of(&facts(&blueprint("kv", 1), &group)).verdict, verdict);
        }
    }

    #[test]
    fn a_failed_backup_and_an_overdue_or_damaged_archive_fail_the_check() {
        let (kv, group, why) = (&blueprint("kv", 1), &group(Watch::Kept, 0), || "no room".to_owned());
        let backups = BackupStatus { every_ms: 1, last: None, age_ms: None, failure: None, overdue: None };
        let archive = ArchiveStatus {
            location: String::new(),
            lag_ms: Some(0),
            spans: Vec::new(),
            base: None,
            uploaded_bytes: 0,
            checked: None,
            damage: Vec::new(),
            failure: None,
            overdue: None,
        };
        let good = Facts { backups: Some(&backups), archive: Some(&archive), ..facts(kv, group) };
        assert_eq!(Check::of(&good).duties, []);
        let failure = Some(BackupFailure { times: 1, error: why(), at: smr_wire::Timestamp(0) });
        let late = BackupStatus { overdue: Some(why()), ..backups.clone() };
        for backups in [BackupStatus { failure, ..backups.clone() }, late] {
            assert_duty(&Facts { backups: Some(&backups), ..good }, "backups_fail");
        }
        let overdue = ArchiveStatus { overdue: Some(why()), ..archive.clone() };
        assert_duty(&Facts { archive: Some(&overdue), ..good }, "archive_overdue");
        let damaged = ArchiveStatus { damage: vec![why()], ..archive.clone() };
        assert_duty(&Facts { archive: Some(&damaged), ..good }, "archive_damaged");
    }

    #[test]
    fn an_event_that_is_set_aside_fails_the_check() {
        let (kv, group) = (&blueprint("kv", 1), &group(Watch::Kept, 0));
        let consumer = |aside| ConsumerStatus {
            stream: "sales".to_owned(),
            consumer: "mail".to_owned(),
            acknowledged: 1,
            behind: 5,
            waiting_since_ms: None,
            aside,
            leased_until_ms: 0,
        };
        assert_eq!(Check::of(&Facts { consumers: &[consumer(0)], ..facts(kv, group) }).duties, []);
        assert_duty(&Facts { consumers: &[consumer(1)], ..facts(kv, group) }, "events_set_aside");
    }
}
