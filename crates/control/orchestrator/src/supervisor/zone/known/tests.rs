use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_fixtures::blueprint;
use smr_machines::machine::Seen;

use super::*;
use crate::inventory::Inventory;
use crate::inventory::diagnosis::tests::{four_with, gone};
use crate::inventory::replica_health::{ReplicaHealth, ReplicaState};
use crate::planner::repair::tests::{machine, public, round};
use crate::planner::{Goal, Planner};

fn process(began: u64) -> Option<Handle> {
    Some(Handle::Process { pid: 7, began, boot: "boot".to_owned(), dir: None })
}

/// The steps of a supervisor that has just started, and whose zone has replica 0.
fn steps(path: &std::path::Path, health: ReplicaHealth, seen: Seen) -> Vec<String> {
    let granted = [(ReplicaId(0), Known { public: public(10), process: process(1) })].into();
    let store =
        ZoneRecord::open(path.join("known.json"), ServiceId(Digest::default()), blueprint("kv", 1), granted)
            .unwrap();
    let away = |replica| {
        ReplicaHealth::new(ReplicaId(replica), ReplicaState::Down { reason: String::new(), is_away: true })
    };
    let inventory = Inventory {
        replicas: [health].into_iter().chain((1..4).map(away)).collect(),
        machines: [seen].into_iter().chain((1..4).map(|_| Seen::out_of_reach())).collect(),
        ..Inventory::default()
    };
    let (record, steps, _) =
        round(&mut Planner::new(Goal::Zone), store.record().unwrap().unwrap(), &inventory, Duration::ZERO);
    store.keep(&record).unwrap();
    steps.iter().map(ToString::to_string).collect()
}

#[test]
fn each_process_may_have_one_new_incarnation_also_if_its_number_was_used_before() {
    let dir = tempfile::tempdir().unwrap();
    let readmits = |seen, claimed| {
        let mut replicas =
            four_with(|status| (status.votes, status.incarnation) = (false, PublicKey([claimed; 32])));
        steps(dir.path(), replicas.swap_remove(0), seen) == ["readmit replica 0"]
    };
    assert!(!readmits(machine(11, process(1)), 11), "it was not started again");
    assert!(readmits(machine(11, process(2)), 11), "another process");
    assert!(readmits(machine(11, process(2)), 11), "the same once more");
    assert!(!readmits(machine(12, process(2)), 12), "a second one");
    assert!(!readmits(machine(11, process(3)), 12), "its machine reports another one");
    assert!(!readmits(machine(12, None), 12), "the process is not known");
    assert!(!readmits(Seen { is_current: false, ..machine(12, process(3)) }, 12), "of an earlier process");
}

#[test]
fn a_zone_takes_only_the_steps_that_its_grant_allows() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(steps(dir.path(), gone(0), machine(10, process(2))), ["start replica 0"]);
}
