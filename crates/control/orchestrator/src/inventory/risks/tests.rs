use smr_fixtures::blueprint;
use smr_records::record::Record;
use smr_wire::Slot;
use smr_wire::delivery::StreamStatus;

use super::*;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::diagnosis::tests::{four_with, gone};
use crate::inventory::problem::{Verdict, Watch};

/// Four replicas, of which the first `count` show this risk.
pub(crate) fn showing(kind: RiskKind, count: usize) -> Vec<ReplicaHealth> {
    let mut replicas = four_with(|_| {});
    for ReplicaHealth { vitals, .. } in &mut replicas[..count] {
        match kind {
            RiskKind::DiskStalled => vitals.log_write_ms = 4000,
            RiskKind::StatesDiffer => (vitals.are_votes_split, vitals.checkpoint_wait_ms) = (true, 90_000),
            RiskKind::CheckpointLate => vitals.checkpoint_wait_ms = 90_000,
            RiskKind::TimeAhead => (vitals.time_ahead_ms, vitals.agreed_time) = (1, Timestamp(u64::MAX)),
            RiskKind::TimersOverdue => vitals.timer_delay_ms = 90_000,
            RiskKind::ExecutionStalled => vitals.execution_wait_ms = 90_000,
            RiskKind::FrequentAborts => vitals.mistakes.recent_aborts = 9,
            RiskKind::VerbPaused => vitals.mistakes.paused.push(PausedVerb::default()),
            RiskKind::VerbQuarantined => {
                vitals.mistakes.paused.push(PausedVerb { until_ms: Some(1), ..PausedVerb::default() });
            }
            RiskKind::TimersWaiting => vitals.timers.counts.waiting = 1,
            RiskKind::TimersParked => vitals.timers.counts.parked = 1,
            RiskKind::StreamFull => vitals.streams.push(StreamStatus {
                stream: "due".to_owned(),
                bytes: 9,
                bytes_max: 9,
                full: true,
                slowest: None,
                deliveries: Vec::new(),
            }),
        }
    }
    replicas
}

fn judged(replicas: Vec<ReplicaHealth>) -> Diagnosis {
    Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas)
}

#[test]
fn each_risk_of_the_service_needs_f_plus_1_reports_and_has_its_own_advice() {
    for &kind in RiskKind::ALL.iter().filter(|kind| **kind != RiskKind::DiskStalled) {
        let one = judged(showing(kind, 1));
        assert_eq!((one.verdict, one.advice.len()), (Verdict::Healthy, 0), "{kind}");
        let two = judged(showing(kind, 2));
        let verdict = if kind == RiskKind::ExecutionStalled { Verdict::Stalled } else { Verdict::Degraded };
        assert_eq!((two.verdict, two.spare, two.risks[0].kind), (verdict, 1, kind));
        assert_eq!(two.advice, [two.risks[0].advice()]);
        assert!(two.summary.ends_with(two.risks[0].headline()), "{}", two.summary);
    }
}

#[test]
fn differing_states_name_a_replica_that_can_be_the_source_or_else_the_rescue() {
    let mut blueprint = blueprint("kv", 1);
    blueprint.durability = smr_plan::Durability::Disk;
    let cure = |replicas: &[_]| differing_states(&blueprint, replicas).1;
    let mut replicas = four_with(|_| {});
    replicas[0] = gone(0);
    assert!(cure(&replicas).contains("rescue kv --adopt 1`"), "{}", cure(&replicas));
    assert!(cure(&replicas[..1]).contains("rescue kv --stalled`"), "{}", cure(&replicas[..1]));
}

#[test]
fn a_large_and_busy_service_has_no_risk() {
    let vitals = Vitals {
        state_bytes: 2 << 30,
        checkpoint_wait_ms: 120_000,
        checkpoint_write_ms: 20_000,
        log_write_ms: 900,
        timer_delay_ms: 10_000,
        time_ahead_ms: 15_000,
        skew_max_ms: 10_000,
        ..Vitals::default()
    };
    let replicas = four_with(|_| {}).into_iter().map(|it| ReplicaHealth { vitals: vitals.clone(), ..it });
    assert_eq!(judged(replicas.collect()).verdict, Verdict::Healthy);
}

#[test]
fn a_stalled_disk_costs_its_replica_and_too_many_stall_the_service() {
    let one = judged(showing(RiskKind::DiskStalled, 1));
    assert_eq!((one.verdict, one.spare), (Verdict::Degraded, 0));
    assert!(one.advice[0].ends_with("`smrcloud replace kv 0`."), "{:?}", one.advice);
    let two = judged(showing(RiskKind::DiskStalled, 2));
    assert_eq!((two.verdict, two.advice.len()), (Verdict::Stalled, 1));
    assert!(!two.advice[0].contains("replace"), "no quorum could order that");
}

#[test]
fn a_stall_is_blamed_on_its_cause_and_not_on_its_effects() {
    let behind = four_with(|status| status.decided = Slot(status.executed.0 + 16));
    for (replicas, cause) in [
        (showing(RiskKind::StatesDiffer, 4), "different states"),
        (behind, "does not finish"),
        (showing(RiskKind::TimersOverdue, 4), "cut off"),
    ] {
        let advice = judged(replicas).stalled(&blueprint("kv", 1)).advice;
        assert!(advice.len() == 1 && advice[0].contains(cause), "{advice:?}");
    }
    let mut stopped = showing(RiskKind::TimersOverdue, 2);
    stopped.splice(2.., [gone(2), gone(3)]);
    assert_eq!(judged(stopped).risks, []);
}

#[test]
fn a_liar_chooses_neither_the_number_of_parked_timers_nor_their_reason() {
    let mut replicas = showing(RiskKind::TimersParked, 4);
    for (health, reason) in replicas.iter_mut().zip(["a lie", "`dose`: it raised", "`dose`: it raised"]) {
        health.vitals.timers.first_parked = Some(reason.to_owned());
    }
    replicas[0].vitals.timers.counts.parked = 99;
    let diagnosis = judged(replicas);
    assert!(diagnosis.risks[0].cause.ends_with("The first is `dose`: it raised."), "{:?}", diagnosis.risks);
    assert_eq!((diagnosis.timers.unwrap().parked, diagnosis.replication), (1, Verdict::Healthy));
}

#[test]
fn a_mistake_needs_no_advice_once_another_program_runs() {
    let current = |builds: &[u8]| {
        let replicas = four_with(|status| {
            let (command, kind) = ("put".to_owned(), smr_node::ProgramFaultKind::Reply);
            status.program_faults = vec![ProgramFault { slot: Slot(3), command, kind, entries: Vec::new() }];
            let released = |(number, build): (u32, &u8)| smr_replica::programs::Released {
                from: Slot(4 * u64::from(number)),
                number,
                builds: vec![smr_crypto::Digest([*build; 32])],
            };
            status.programs.released = (0..).zip(builds).map(released).collect();
        });
        VitalReports::of(&replicas, 1).current_mistakes().len()
    };
    assert_eq!([&[1][..], &[1, 2], &[1, 2, 1]].map(current), [1, 0, 1]);
}
