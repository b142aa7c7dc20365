use smr_crypto::Digest;
use smr_fixtures::{blueprint, node_status};
use smr_node::operator::NodePhase;
use smr_node::trusted::{BackingName, CoreStatus, Precautions};
use smr_node::{Cause, ExitReport, Stall};
use smr_plan::Durability;
use smr_wire::{Descriptor, Epoch, ServiceId};

use super::*;

pub(crate) fn up(replica: u16) -> ReplicaHealth {
    let state = ReplicaState::Up { status: Box::new(node_status(replica)) };
    ReplicaHealth { address: Some("x:1".to_owned()), ..ReplicaHealth::new(ReplicaId(replica), state) }
}

/// Four replicas that answer, each with this change of its status.
pub(crate) fn four_with(change: impl Fn(&mut NodeStatus)) -> Vec<ReplicaHealth> {
    let mut replicas: Vec<ReplicaHealth> = (0..4).map(up).collect();
    for of in &mut replicas {
        if let ReplicaState::Up { status } = &mut of.state {
            change(status);
        }
    }
    replicas
}

pub(crate) fn gone(replica: u16) -> ReplicaHealth {
    gone_of(replica, Cause::Killed { signal: 9 })
}

pub(crate) fn gone_of(replica: u16, cause: Cause) -> ReplicaHealth {
    without_answer(replica, ReplicaState::Ended { last: Some(ExitReport::new(1, cause, "so it says")) })
}

fn silent(replica: u16) -> ReplicaHealth {
    without_answer(replica, ReplicaState::Down { reason: "no answer".to_owned(), is_away: false })
}

fn without_answer(replica: u16, state: ReplicaState) -> ReplicaHealth {
    ReplicaHealth::new(ReplicaId(replica), state)
}

fn changed(mut health: ReplicaHealth, change: impl FnOnce(&mut NodeStatus)) -> ReplicaHealth {
    if let ReplicaState::Up { status } = &mut health.state {
        change(status);
    }
    health
}

fn judged(replicas: Vec<ReplicaHealth>) -> Diagnosis {
    Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas)
}

#[test]
fn a_service_that_runs_out_of_reach_is_not_called_stopped() {
    let away = |replica| {
        let state = ReplicaState::Down { reason: "no answer".to_owned(), is_away: true };
        ReplicaHealth { state, ..silent(replica) }
    };
    let health = judged((0..4).map(away).collect());
    assert_eq!(
        (health.verdict, health.summary.as_str()),
        (Verdict::Unknown, "its replicas run, but out of reach from here")
    );
    assert!(
        matches!(&health.advice[..], [only] if only.contains("`smrcloud status kv`")),
        "{:?}",
        health.advice
    );
    assert_eq!(judged(vec![away(0), away(1), gone(2), gone(3)]).verdict, Verdict::Stopped);
}

#[test]
fn the_summary_of_a_healthy_service_names_its_tolerance() {
    let health = judged((0..4).map(up).collect());
    assert_eq!(health.summary, "4 of 4 up, tolerates 1 more lying or crashed replica");
    assert_eq!((health.verdict, health.advice), (Verdict::Healthy, vec![]));
    let one = Diagnosis::of(&Record::new(blueprint("kv", 0)), Watch::Kept, vec![up(0)]);
    assert_eq!(one.summary, "1 of 1 up; made to survive no failure");
}

#[test]
fn a_service_of_four_survives_the_loss_of_one_replica_and_stops_without_two() {
    let health = judged(vec![up(0), up(1), up(2), gone(3)]);
    assert_eq!(health.summary, "3 of 4 up: serving, but tolerates no further failure");
    assert_eq!(health.verdict, Verdict::Degraded);
    assert_eq!(health.advice, [""; 0], "the supervisor restarts it");
}

#[test]
fn the_advice_for_a_stopped_service_fits_its_losses() {
    let health = judged(vec![gone(0), up(1), up(2), gone(3)]);
    assert_eq!(health.summary, "2 of 4 up: stopped for good; too few replicas have its state");
    assert_eq!(health.verdict, Verdict::Stopped);
    assert_eq!(
        health.advice,
        [
            "Replicas 0 and 3 ended, and the service survives the loss of 1. It cannot continue, although replicas 1 and \
             2 still have a state in memory: too few replicas know whether it is complete. `smrcloud rescue kv \
             --stalled` begins a new service with that state. `smrcloud down kv` removes \
             what is left. `smrcloud up` with the description then begins a new service with a new key. A service with \
             durability = \"disk\" survives such a loss."
        ]
    );
    let health = judged((0..4).map(gone).collect());
    assert_eq!(health.summary, "0 of 4 up: stopped for good; its state is lost");
    assert!(health.advice[0].contains("It cannot continue, and its state is lost."), "{:?}", health.advice);
    // The service survives the number of lost replicas. It is stopped only because one more does not answer.
    let health = judged(vec![gone(0), up(1), up(2), silent(3)]);
    assert_eq!(health.verdict, Verdict::Stopped);
    assert_eq!(
        health.advice[0],
        "Replica 3 runs, but does not answer; the service continues once it answers again: is it paused, cut off, or \
         very busy? `kill -CONT` wakes a paused process."
    );
    assert!(health.advice.iter().all(|advice| !advice.contains("lost")), "{:?}", health.advice);
    let health = judged(vec![gone(0), up(1), silent(2), gone(3)]);
    assert!(health.advice.iter().all(|advice| !advice.contains("CONT")), "{:?}", health.advice);
    let health = judged(vec![up(0), up(1), silent(2), up(3)]);
    assert!(
        health.advice[0].starts_with("Replica 2 runs, but does not answer; the service continues without")
    );
}

#[test]
fn advice_follows_if_more_replicas_lost_their_votes_than_the_service_survives() {
    let rejoining = |replica| changed(up(replica), |status| status.votes = false);
    let advise = |durability, replicas| {
        let mut blueprint = blueprint("kv", 1);
        blueprint.durability = durability;
        Diagnosis::of(&Record::new(blueprint), Watch::Kept, replicas).advice
    };
    let advice = advise(Durability::Disk, vec![up(0), rejoining(1), rejoining(2), up(3)]);
    assert!(advice[0].starts_with("Replicas 1 and 2 lost their votes"), "{advice:?}");
    assert!(
        advise(Durability::Disk, vec![up(0), rejoining(1), up(2), up(3)]).is_empty(),
        "the others readmit it"
    );
    // Replica 0 will start with an empty store, so it cannot help to readmit replica 1.
    let advice = advise(Durability::Disk, vec![gone_of(0, Cause::LogLost), rejoining(1), up(2), up(3)]);
    assert!(advice[0].starts_with("Replicas 0 and 1 lost their votes"), "{advice:?}");
    assert!(advice[0].contains("in the directory of one of them"), "{advice:?}");
    let advice = advise(Durability::Disk, vec![gone(0), rejoining(1), up(2), up(3)]);
    assert!(advice.is_empty(), "replica 0 has its votes on disk: {advice:?}");
    let behind = changed(rejoining(2), |status| status.configuration = ConfigurationNumber(0));
    let later = |replica| changed(replica, |status| status.configuration = ConfigurationNumber(1));
    let advice = advise(Durability::Disk, vec![later(up(0)), later(rejoining(1)), behind, later(up(3))]);
    assert!(advice.is_empty(), "it may vote in the current configuration: {advice:?}");
}

#[test]
fn the_refusal_of_up_is_repeated_until_replicas_run_again() {
    let mut blueprint = blueprint("kv", 1);
    blueprint.durability = Durability::Disk;
    let mut record = Record::new(blueprint);
    let replicas = [ReplicaId(1), ReplicaId(2)].into();
    record.refused = Some(Refusal::Forgotten { replicas });
    let judged = |replicas| Diagnosis::of(&record, Watch::Left, replicas);
    let health = judged((0..4).map(gone).collect());
    assert_eq!(health.summary, "0 of 4 up: stopped; it lacks disks that it needs");
    assert_eq!(
        health.advice,
        [
            "Replicas 1 and 2 lost their votes with their disks, and the service survives the loss of 1. Too few replicas \
             are left to readmit them, so the service cannot continue. Stop the service, put the original `store` back \
             in the directory of one of them, and type `smrcloud up` with the description. A copy from before the last \
             use of the store does not help. If the original is lost, `smrcloud rescue kv` shows which state the other \
             disks prove, and continues the service with it. Or restore the last backup of the whole service."
        ]
    );
    assert_eq!(judged((0..4).map(up).collect()).advice, [""; 0]);
}

#[test]
fn the_advice_names_a_rescue_if_all_cores_and_a_disk_are_gone() {
    let replaced =
        |replica, forgot| changed(up(replica), |status| (status.votes, status.forgot) = (false, forgot));
    let mut blueprint = blueprint("kv", 1);
    (blueprint.protocol, blueprint.replicas) = ("ebawa".to_owned(), 3);
    blueprint.durability = Durability::Disk;
    let advise = |replicas| Diagnosis::of(&Record::new(blueprint.clone()), Watch::Kept, replicas).advice;
    let advice = advise(vec![replaced(0, false), replaced(1, true), replaced(2, false)]);
    assert!(advice[0].contains("Replica 1 does not") && advice[0].contains("--rescue"), "{advice:?}");
    let advice = advise(vec![replaced(0, false), replaced(1, true), replaced(2, true)]);
    assert!(
        advice[0].contains("--rescue` takes 2 replicas") && advice[0].contains("smrcloud rescue kv"),
        "{advice:?}"
    );
    assert!(advise(vec![up(0), replaced(1, true), up(2)]).is_empty(), "the others readmit it");
}

#[test]
fn a_replica_whose_trusted_core_does_not_answer_does_not_count() {
    let stalled = |replica, stall| {
        changed(up(replica), |status| {
            let (backing, precautions) = (BackingName::Process, Precautions::default());
            status.core = Some(CoreStatus { backing, pid: Some(77), precautions, boot: None });
            status.core_stall = Some(stall);
        })
    };
    let health = judged(vec![up(0), stalled(1, Stall::Stopped), up(2), up(3)]);
    assert_eq!((health.up, health.verdict), (3, Verdict::Degraded));
    assert_eq!(
        health.advice,
        [
            "The trusted core of replica 1 (process 77) is stopped, so this replica does not vote; the service \
             continues without: `kill -CONT 77` resumes it, and the replica with it."
        ]
    );
    let rejoining = changed(up(1), |status| status.votes = false);
    assert_eq!(judged(vec![up(0), rejoining, up(2), up(3)]).verdict, Verdict::Degraded);
    let silent = Stall::Silent { for_ms: 2_000 };
    let health = judged(vec![up(0), stalled(1, silent), stalled(2, silent), up(3)]);
    assert_eq!(health.verdict, Verdict::Stopped);
    assert!(health.advice[1].contains("of replica 2 (process 77) does not answer"), "{:?}", health.advice);
}

#[test]
fn a_replica_that_does_not_answer_clients_does_not_count_and_a_lagging_one_replaces_no_other() {
    let with = |phase| {
        let health = judged(vec![up(0), up(1), up(2), changed(up(3), |status| status.phase = phase)]);
        (health.up, health.verdict, health.summary)
    };
    let well = "4 of 4 up, tolerates 1 more lying or crashed replica";
    let lacks = "3 of 4 up: serving, but tolerates no further failure";
    let late = "4 of 4 up, 1 still catching up: serving, but tolerates no further failure";
    for (phase, up, verdict, summary) in [
        (NodePhase::GeneratingKey, 4, Verdict::Healthy, well),
        (NodePhase::Ready, 4, Verdict::Healthy, well),
        (NodePhase::ChangingView, 4, Verdict::Healthy, well),
        (NodePhase::CatchingUp, 4, Verdict::Degraded, late),
        (NodePhase::Rejoining, 3, Verdict::Degraded, lacks),
        (NodePhase::Healing, 3, Verdict::Degraded, lacks),
        (NodePhase::Halted, 3, Verdict::Degraded, lacks),
    ] {
        assert_eq!(with(phase), (up, verdict, summary.to_owned()), "{phase}");
    }
}

#[test]
fn a_halted_replica_does_not_count_and_one_with_another_history_is_named() {
    let halted = changed(up(3), |status| {
        status.phase = NodePhase::Halted;
        status.halted = Some("its state differs".to_owned());
    });
    let health = judged(vec![up(0), up(1), up(2), halted]);
    assert_eq!((health.up, health.verdict), (3, Verdict::Degraded));
    let said = "Replica 3 has halted; the service continues without: its state differs.";
    assert_eq!(health.advice, [said]);
    let other = |replica| changed(up(replica), |status| status.digest = Digest::of("TEST", &[]));
    let health = judged(vec![up(0), other(1), other(2), up(3)]);
    assert_eq!(health.verdict, Verdict::Split, "more than it survives");
    let health = judged(vec![up(0), other(1), up(2), up(3)]);
    assert_eq!(health.verdict, Verdict::Degraded);
    assert!(health.advice[0].starts_with("Replica 1 reports another history"), "{:?}", health.advice);
}

#[test]
fn a_replica_whose_clock_is_wrong_does_not_count() {
    let late = ReplicaHealth { clock_ahead_ms: Some(-3_600_000), ..up(3) };
    let right = |replica| ReplicaHealth { clock_ahead_ms: Some(20), ..up(replica) };
    let health = judged(vec![right(0), right(1), right(2), late.clone()]);
    assert_eq!(health.summary, "3 of 4 up: serving, but tolerates no further failure");
    assert!(
        health.advice[0].starts_with("The clock of replica 3 is 60 min behind those of the others"),
        "{:?}",
        health.advice
    );
    let health = judged(vec![right(0), gone(1), right(2), late]);
    assert_eq!(health.verdict, Verdict::Stopped);
}

#[test]
fn commands_wait_if_more_than_f_replicas_report_it() {
    let waits = |count: u16| {
        let replica = |id| changed(up(id), |status| status.waiting = usize::from(id < count));
        judged((0..4).map(replica).collect())
    };
    assert!(!waits(1).waits());
    assert!(waits(2).waits());
    let stalled = waits(4).stalled(&blueprint("kv", 1));
    assert_eq!(stalled.verdict, Verdict::Stalled);
    assert_eq!(stalled.summary, "4 of 4 up: stalled; commands wait, and none is decided");
}

#[test]
fn a_service_without_a_key_is_forming() {
    let new = || (0..4).map(|n| changed(up(n), |status| status.epoch = Epoch(0))).collect();
    assert_eq!(judged(new()).summary, "4 of 4 up, making the service's key");
    let descriptor = Descriptor {
        name: "kv".to_owned(),
        service: ServiceId(Digest::default()),
        service_key: smr_crypto::threshold::ServiceKey([1; 48]),
        endpoints: Vec::new(),
        proofs: Vec::new(),
    };
    let mut record = Record::new(blueprint("kv", 1));
    record.descriptor = Some(descriptor);
    let back = Diagnosis::of(&record, Watch::Kept, new());
    assert_eq!(back.verdict, Verdict::Healthy, "those that come back have not read their disks to the end");
    let migrates = |health| changed(health, |status| status.unreleased = true);
    let released = Diagnosis::of(&record, Watch::Kept, back.replicas.into_iter().map(migrates).collect());
    assert_eq!(released.verdict, Verdict::Stalled);
    assert_eq!(released.summary, "4 of 4 up: not serving yet; they load or migrate their state");
}

#[test]
fn the_names_of_its_json_fields_stay_as_they_are() {
    let json = serde_json::to_value(judged(vec![up(0), gone(1)])).unwrap();
    let names: Vec<&String> = json.as_object().unwrap().keys().collect();
    let expected = [
        "advice",
        "broken_links",
        "cut_off",
        "f",
        "lagging",
        "n",
        "name",
        "needed",
        "paused",
        "program_faults",
        "protocol",
        "risks",
        "service_key",
        "summary",
        "supervised",
        "timers",
        "tolerates",
        "up",
        "verdict",
    ];
    assert_eq!(names, expected);
}

/// Health of a service with durability on disk.
fn on_disk(watch: Watch, replicas: Vec<ReplicaHealth>) -> Diagnosis {
    let mut blueprint = blueprint("kv", 1);
    blueprint.durability = smr_plan::Durability::Disk;
    Diagnosis::of(&Record::new(blueprint), watch, replicas)
}

#[test]
fn advice_about_ended_replicas_depends_on_the_supervisor_and_the_cause() {
    let lacking = |watch, replica| on_disk(watch, vec![up(0), up(1), up(2), replica]).advice;
    assert_eq!(lacking(Watch::Kept, gone(3)), [""; 0], "the supervisor restarts it");
    assert_eq!(
        lacking(Watch::Left, gone(3)),
        [
            "Replica 3 has ended; the service continues without, and no supervisor runs: `smrcloud up` with the \
             description starts it again."
        ]
    );
    assert_eq!(
        lacking(Watch::Kept, gone_of(3, Cause::DiskFull)),
        ["The disk of replica 3 is full. Make room, and it continues."]
    );
    assert_eq!(
        lacking(Watch::Kept, gone_of(3, Cause::DirectoryLost)),
        [
            "Replica 3 is not started again: its directory is gone. so it says. Or `smrcloud replace kv 3` replaces it \
         with a new replica, which the supervisor does after 10 minutes."
        ]
    );
    assert_eq!(lacking(Watch::Kept, gone_of(3, Cause::LogDamaged)), [""; 0], "the others readmit it");
    let all = on_disk(Watch::Left, (0..4).map(gone).collect());
    assert_eq!(all.summary, "0 of 4 up: stopped; its state is on disk");
    assert_eq!(
        all.advice,
        ["`smrcloud up` with the description starts it again with all acknowledged commands."]
    );
}

#[test]
fn a_stopped_service_with_an_open_change_is_advised_one_command() {
    let mut record = Record::new(blueprint("kv", 1));
    record.blueprint.durability = Durability::Disk;
    crate::Wish::Replicas([ReplicaId(2)].into()).note(&mut record).unwrap();
    let advice = |replicas| Diagnosis::of(&record, Watch::Left, replicas).advice.join(" ");
    assert!(advice((0..4).map(up).collect()).contains("`smrcloud apply kv`"));
    let stopped = advice((0..4).map(gone).collect());
    assert!(stopped.contains("`smrcloud up`") && !stopped.contains("apply"), "{stopped}");
}

#[test]
fn replicas_in_memory_stay_down_without_a_supervisor() {
    let record = Record::new(blueprint("kv", 2));
    let two = || (0..7).map(|n| if n == 0 || n == 3 { gone(n) } else { up(n) }).collect();
    assert_eq!(Diagnosis::of(&record, Watch::Kept, two()).advice, [""; 0]);
    assert_eq!(
        Diagnosis::of(&record, Watch::Left, two()).advice,
        [
            "Replicas 0 and 3 have ended; the service continues without, and no supervisor can start them again: the \
             `smrcloud up` that began the service has ended or was detached."
        ]
    );
}

#[test]
fn a_replica_left_out_of_a_rescue_is_named_until_it_votes_again() {
    let mut record = Record::new(blueprint("kv", 1));
    record.left_out = [ReplicaId(3)].into();
    let with = |last| Diagnosis::of(&record, Watch::Kept, vec![up(0), up(1), up(2), last]).advice;
    let away = with(changed(up(3), |status| status.votes = false));
    assert!(
        away[0].starts_with("Replica 3 took no part when `up --rescue` continued the service"),
        "{away:?}"
    );
    assert_eq!(with(up(3)), [""; 0]);
}

#[test]
fn a_liar_hides_no_readmission_and_no_stall_and_invents_no_fault_of_the_program() {
    let fault = smr_node::ProgramFault {
        slot: Slot(3),
        command: "x".to_owned(),
        kind: smr_node::ProgramFaultKind::Reply,
        entries: Vec::new(),
    };
    let replicas = four_with(|status| match status.replica.0 {
        1 => status.votes = false,
        3 => {
            (status.configuration, status.decided) = (ConfigurationNumber(7), Slot(1000));
            status.program_faults = vec![fault.clone(); 2];
        }
        _ => {}
    });
    let diagnosis = Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas);
    assert!(matches!(diagnosis.problems[..], [Problem::Unadmitted(_)]), "{:?}", diagnosis.problems);
    assert_eq!(diagnosis.decided(), Some(Slot(9)));
}

#[test]
fn the_only_replica_that_a_zone_sees_is_readmitted() {
    let mut replicas = four_with(|status| status.votes = false);
    for replica in &mut replicas[1..] {
        replica.state = ReplicaState::Down { reason: String::new(), is_away: true };
    }
    let problems = Diagnosis::of(&Record::new(blueprint("kv", 1)), Watch::Kept, replicas).problems;
    assert!(problems.iter().any(|problem| matches!(problem, Problem::Unadmitted(_))), "{problems:?}");
}

#[test]
fn a_liar_that_claims_a_later_configuration_takes_no_votes_from_the_others() {
    let has = |voting: u16| {
        let replicas = four_with(|status| {
            status.votes = status.replica.0 < voting;
            status.configuration = ConfigurationNumber(if status.replica.0 == 0 { 9 } else { 1 });
        });
        has_voters(&blueprint("kv", 1), &replicas)
    };
    assert_eq!([3, 2].map(has), [true, false]);
}
