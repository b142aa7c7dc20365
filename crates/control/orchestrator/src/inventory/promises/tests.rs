use smr_fixtures::{NOON, blueprint};
use smr_text::units::{DAY_MS, HOUR_MS, MINUTE_MS};
use smr_wire::Slot;

use super::Standing::{Broken, Kept, Unmeasured};
use super::*;
use crate::inventory::diagnosis::tests::{four_with, gone};
use crate::inventory::links::tests::without;
use crate::inventory::problem::Watch;
use crate::inventory::replica_health::ReplicaHealth;

/// A healthy service with f = 1, of which nothing is measured yet.
struct Case {
    record: Record,
    replicas: Vec<ReplicaHealth>,
    backups: Option<BackupStatus>,
    observations: Observations,
    now: Timestamp,
}

impl Case {
    fn wishing(wish: impl FnOnce(&mut Wishes)) -> Case {
        let mut record = Record::new(blueprint("kv", 1));
        wish(&mut record.blueprint.wishes);
        let (replicas, observations) = (four_with(|_| {}), Observations::default());
        Case { record, replicas, backups: None, observations, now: NOON }
    }

    fn promises(&self) -> Vec<Promise> {
        let Case { record, replicas, backups, observations, now } = self;
        let diagnosis = &Diagnosis::of(record, Watch::Kept, replicas.clone());
        Evidence { record, diagnosis, backups: backups.as_ref(), archive: None, observations, now: *now }
            .promises()
    }

    fn promise(&self) -> Promise {
        self.promises().remove(0)
    }

    fn verdict(&self) -> Standing {
        self.promise().verdict
    }

    #[track_caller]
    fn assert_broken(&self, remedy: Remedy, words: &str) {
        let promise = self.promise();
        assert_eq!((promise.verdict, promise.remedy), (Broken, Some(remedy)), "{promise:?}");
        assert!(promise.advice.as_ref().unwrap().contains(words), "{promise:?}");
    }

    /// The service serves for `served_ms`, and is then down for `outage_ms`.
    fn observe(&mut self, served_ms: u64, outage_ms: u64) {
        self.observations.note_look(self.now, Vec::new());
        self.now = self.now.plus_ms(served_ms + outage_ms);
        self.observations.note_time(self.now, served_ms + outage_ms, outage_ms);
        self.observations.note_look(self.now, Vec::new());
    }

    fn work(&mut self, figures: [u64; 4], work: impl Fn(u64) -> Work) {
        self.observations.note_look(self.now, figures.map(work).to_vec());
    }
}

const IDLE: Work = Work { commands_per_s: 0, command_us: None, processor_us: None, turned_away_percent: 0 };

#[test]
fn no_promise_is_kept_without_a_measurement() {
    assert_eq!(Case::wishing(|_| {}).promises(), []);
    let case = Case::wishing(|wishes| {
        (wishes.availability_ppb, wishes.back_within_ms) = (Some(990_000_000), Some(10_000));
        (wishes.answers_within_us, wishes.command_takes_us) = (Some(1000), Some(1000));
        (wishes.load_per_s, wishes.data_bytes) = (Some(10), Some(1000));
    });
    assert_eq!(case.promises().iter().map(|promise| promise.verdict).collect::<Vec<_>>(), [Unmeasured; 6]);
}

#[test]
fn a_missing_or_cut_off_replica_breaks_what_the_service_survives() {
    let mut case = Case::wishing(|wishes| wishes.survives = [Hazard::BitFlips].into());
    assert_eq!((case.promise().name.as_str(), case.verdict()), ("survives_bit_flips", Kept));
    case.replicas[3] = gone(3);
    case.assert_broken(Remedy::RestoreReplicas, "Replica 3 must work again");
    case.replicas = without([&[], &[], &[0, 1, 3], &[]]);
    case.assert_broken(Remedy::RestoreReplicas, "`smrcloud replace kv 2`");
    case.record.stopped = true;
    assert_eq!(case.verdict(), Unmeasured);
    let on_one_machine = Case::wishing(|wishes| wishes.survives = [Hazard::Zone].into());
    on_one_machine.assert_broken(Remedy::AddPlaces, "the loss of a zone");
}

#[test]
fn trusted_cores_in_software_break_the_promise_to_survive_an_intruder() {
    let mut case = Case::wishing(|wishes| wishes.survives = [Hazard::Intruder].into());
    assert_eq!(case.verdict(), Kept);
    case.record.blueprint.trusted_hardware = Some(smr_plan::TrustedHardware::Software);
    case.record.blueprint.replicas = 3;
    case.assert_broken(Remedy::ChangeWish, "4 replicas without trusted_hardware");
}

#[test]
fn availability_is_judged_by_the_outage_that_a_whole_period_allows() {
    let mut case = Case::wishing(|wishes| wishes.availability_ppb = Some(999_900_000));
    case.observe(298_000, 2000);
    let young = case.promise();
    assert_eq!((young.verdict, young.measured), (Kept, Some(Amount::Ppb(993_333_333))));
    assert_eq!(young.note, "down for 2 s of 259.2 s allowed; 5 min observed in 30 days");
    case.observe(0, 257_200);
    assert_eq!(case.verdict(), Kept);
    case.now = case.now.plus_ms(3 * HOUR_MS);
    assert!(case.promise().note.ends_with("3 h unobserved, which may hide an outage"));
    assert_eq!(case.verdict(), Unmeasured);
    case.observe(0, 1);
    case.assert_broken(Remedy::ChangeWish, "Add \"machine\" to `survives`");
    case.assert_broken(Remedy::ChangeWish, "`availability = \"99.98 %\"`");
}

#[test]
fn an_old_outage_asks_for_no_change_and_then_leaves_the_period() {
    for mut case in [
        Case::wishing(|wishes| wishes.back_within_ms = Some(10_000)),
        Case::wishing(|wishes| wishes.availability_ppb = Some(999_999_000)),
    ] {
        case.observe(MINUTE_MS, 12_000);
        case.observe(DAY_MS, 0);
        case.assert_broken(Remedy::ChangeWish, "`smrcloud apply FILE`");
        case.observe(DAY_MS, 0);
        case.assert_broken(Remedy::Wait, "30 days");
        case.observe(28 * DAY_MS, 0);
        assert_eq!(case.verdict(), Kept);
    }
}

#[test]
fn a_time_that_is_too_short_to_observe_can_be_broken_but_not_kept() {
    let mut case = Case::wishing(|wishes| wishes.back_within_ms = Some(500));
    case.observe(MINUTE_MS, 0);
    assert_eq!(case.verdict(), Unmeasured);
    case.observe(0, 2000);
    case.assert_broken(Remedy::ChangeWish, "`back_within = \"3 s\"`");
}

#[test]
fn unobserved_time_that_may_hide_a_long_outage_keeps_no_promise() {
    let mut case = Case::wishing(|wishes| wishes.back_within_ms = Some(10_000));
    case.observe(MINUTE_MS, 0);
    for (gap_ms, verdict) in [(10_000, Kept), (9000, Kept), (10_001, Unmeasured)] {
        case.observations.extend_gap(case.now, gap_ms);
        case.observations.close_gap();
        assert_eq!(case.verdict(), verdict, "{gap_ms}");
    }
    case.observe(30 * DAY_MS, 0);
    assert_eq!(case.verdict(), Kept);
    case.now = case.now.plus_ms(HOUR_MS);
    assert_eq!(case.verdict(), Unmeasured, "the supervisor is gone");
    case.observe(0, 12_000);
    assert_eq!(case.verdict(), Broken);
}

#[test]
fn one_replica_neither_breaks_nor_fakes_a_promise() {
    let with = |medians_us: &[u64]| {
        let mut case = Case::wishing(|wishes| wishes.answers_within_us = Some(50));
        case.replicas = four_with(|status| {
            status.commands.answer_median_us = medians_us.get(status.replica.index()).copied();
        });
        case
    };
    for medians_us in [&[0][..], &[u64::MAX], &[0, 90], &[40, u64::MAX]] {
        assert_eq!(with(medians_us).verdict(), Unmeasured, "{medians_us:?}");
    }
    for medians_us in [&[0, 50][..], &[40, 50, u64::MAX], &[30, 40, 50, u64::MAX]] {
        let promise = with(medians_us).promise();
        assert_eq!((promise.verdict, promise.measured), (Kept, Some(Amount::Us(50))), "{medians_us:?}");
    }
    with(&[0, 60_000, 70_000]).assert_broken(Remedy::Calibrate, "`answers_within = \"90 ms\"`");
    let mut without_liars = with(&[40]);
    without_liars.record.blueprint.against = FaultModel::Crash;
    assert_eq!(without_liars.verdict(), Kept);
}

#[test]
fn load_is_broken_by_more_commands_and_by_requests_that_are_turned_away() {
    let mut case = Case::wishing(|wishes| wishes.load_per_s = Some(2000));
    case.work([2000, 2000, 2000, 9000], |commands_per_s| Work { commands_per_s, ..IDLE });
    assert_eq!(case.verdict(), Kept);
    case.work([0, 2500, 2500, 2500], |commands_per_s| Work { commands_per_s, ..IDLE });
    case.assert_broken(Remedy::ChangeWish, "`load = \"4000/s\"`");
    case.work([0, 0, 10, 100], |turned_away_percent| Work { turned_away_percent, ..IDLE });
    assert_eq!(case.verdict(), Kept);
    case.work([0, 0, 11, 100], |turned_away_percent| Work { turned_away_percent, ..IDLE });
    case.assert_broken(Remedy::AddCores, "more `cores`");
    let healthy = std::mem::replace(&mut case.replicas, (0..4).map(gone).collect());
    assert_eq!(case.verdict(), Unmeasured, "a service that is down carries no load");
    case.replicas = healthy;
    case.now = case.now.plus_ms(2 * MINUTE_MS);
    assert_eq!(case.verdict(), Unmeasured, "the supervisor is gone");
}

#[test]
fn load_is_broken_by_commands_that_cost_too_much_for_it() {
    let mut case = Case::wishing(|wishes| wishes.load_per_s = Some(2000));
    case.record.blueprint.application = smr_plan::Application::Program("a".to_owned());
    case.work([3000; 4], |us| Work { processor_us: Some(us), ..IDLE });
    assert_eq!(case.verdict(), Kept, "the planned cost is only assumed");
    let verb = serde_json::json!({ "weight": 1, "processor_ns": 30_000, "idle_ns": 0, "reads_only": false });
    let cost = serde_json::json!({ "source": "fuzzing", "atomic": true, "verbs": { "put": verb } });
    case.record.fuzzed_cost = serde_json::from_value(cost).unwrap();
    case.work([400, 400, 400, 9000], |us| Work { processor_us: Some(us), ..IDLE });
    assert_eq!(case.verdict(), Kept, "one core still carries it");
    case.work([3000; 4], |us| Work { processor_us: Some(us), ..IDLE });
    case.assert_broken(Remedy::Calibrate, "costs 3 ms");
}

#[test]
fn commands_and_data_that_outgrow_the_plan_name_a_new_value() {
    let mut case = Case::wishing(|wishes| wishes.command_takes_us = Some(2000));
    case.work([4000; 4], |us| Work { command_us: Some(us), ..IDLE });
    assert_eq!(case.verdict(), Kept);
    case.work([4100; 4], |us| Work { command_us: Some(us), ..IDLE });
    case.assert_broken(Remedy::ChangeWish, "`command_takes = \"5 ms\"`");

    let mut case = Case::wishing(|wishes| wishes.data_bytes = Some(5_000_000_000));
    case.replicas = four_with(|status| status.state_bytes = Some(0));
    assert_eq!(case.verdict(), Unmeasured);
    case.replicas = four_with(|status| (status.state_bytes, status.stable) = (Some(0), Slot(8)));
    assert_eq!(case.verdict(), Kept);
    case.replicas = four_with(|status| status.state_bytes = Some(5_200_000_000));
    case.assert_broken(Remedy::ChangeWish, "`data = \"8 GB\"`");
}

#[test]
fn the_last_good_backup_must_be_as_recent_as_promised() {
    let mut case = Case::wishing(|wishes| wishes.lose_at_most_ms = Some(HOUR_MS));
    case.assert_broken(Remedy::FixBackups, "takes no backups. Run `smrcloud apply FILE`");
    let backups = |age_ms, overdue: Option<&str>| {
        let overdue = overdue.map(str::to_owned);
        Some(BackupStatus { every_ms: HOUR_MS, last: None, age_ms, failure: None, overdue })
    };
    case.backups = backups(None, None);
    assert_eq!(case.verdict(), Unmeasured);
    case.backups = backups(None, Some("no room"));
    case.assert_broken(Remedy::FixBackups, "no room");
    case.backups = backups(Some(HOUR_MS), None);
    assert_eq!(case.verdict(), Kept);
    case.backups = backups(Some(HOUR_MS + 1), None);
    case.assert_broken(Remedy::FixBackups, "Set `every = \"30 min\"`");
}
