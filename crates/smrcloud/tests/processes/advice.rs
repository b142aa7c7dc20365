//! The advice that an operator gets after a failure.

use std::net::TcpListener;
use std::os::unix::fs::DirBuilderExt;
use std::process::Stdio;

use crate::processes::deployed::{Deployed, MINBFT, PAXOS};
use crate::processes::returns::damage_log;
use crate::processes::until;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn damage_on_a_disk_that_was_put_right_is_reported() {
    let deployed = Deployed::up(PAXOS.on_disk());
    deployed.run(&["down", "kv"]);
    damage_log(&deployed.home.path().join("services/kv/replicas/1"));
    deployed.up_again();
    let status = deployed.status();
    let damages = |replica: usize| &status["replicas"][replica]["disk_damages"];
    assert!(damages(0).is_null() && damages(1)["times"] == 1, "{status}");
    let said = String::from_utf8(deployed.run(&["status", "kv"]).stdout).expect("text");
    assert!(said.contains("found damage on its disk once, last"), "{said}");
    assert!(said.contains("Replica 1 found damage on disk"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_call_to_a_stopped_service_ends_at_once() {
    let deployed = Deployed::up(PAXOS.on_disk());
    deployed.run(&["down", "kv"]);
    // A call that waited would exceed the time limit of this test.
    let called = deployed.run(&["call", "kv", "--timeout", "3600", "get", "k0"]);
    let said = String::from_utf8(called.stderr).expect("text");
    assert!(
        said.starts_with("error: kv: 0 of 3 up: stopped; its state is on disk\n help: `smrcloud up`"),
        "{said}"
    );
    assert_eq!(called.status.code(), Some(1));
}

/// The system may give the port of a stopped replica to any connection on this machine.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_waits_for_its_port_if_another_program_took_it() {
    let deployed = Deployed::up(MINBFT.on_disk());
    let address = deployed.descriptor().endpoints[1].clone();
    deployed.run(&["down", "kv"]);
    let taken = TcpListener::bind(address).expect("its replica has ended");
    let mut up = deployed.command(&["up", &deployed.description(), "--detach", "--no-supervisor"]);
    let mut up = up.stdout(Stdio::null()).spawn().expect("the program runs");
    let log = deployed.home.path().join("services/kv/replicas/1/replica.log");
    let waits = || std::fs::read_to_string(&log).expect("a log").contains("its address is in use");
    super::until_by(&mut up, "the replica wants its port", waits).await;
    drop(taken);
    assert!(up.wait().expect("a child").success(), "it continues");
    until("all links are up", || deployed.is_healthy(|_| true)).await;
}

/// After a loss of all trusted cores, each replica must report its last slot. Here the store exists, but the
/// replica cannot start.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_that_cannot_start_is_no_reason_to_continue_without_its_disk() {
    let deployed = Deployed::up(MINBFT.on_disk());
    deployed.run(&["down", "kv"]);
    let stray = deployed.home.path().join("services/kv/replicas/1/store/stray");
    std::fs::create_dir(&stray).expect("a store");
    let refused = deployed.try_up();
    let said = String::from_utf8(refused.stderr).expect("text");
    assert!(
        !refused.status.success()
            && said.contains("replica 1 ended")
            && said.contains("stray is a directory"),
        "{said}"
    );
    let status = deployed.status().to_string();
    assert!(!said.contains("--rescue") && !status.contains("--rescue"), "{said}\n{status}");
    std::fs::remove_dir(&stray).expect("it is empty");
    deployed.up_again();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_store_that_was_put_back_into_another_one_is_not_touched_and_up_says_so() {
    let deployed = Deployed::up(PAXOS.on_disk());
    deployed.run(&["down", "kv"]);
    let store = deployed.home.path().join("services/kv/replicas/1/store");
    let aside = store.with_file_name("aside");
    std::fs::rename(&store, &aside).expect("it is there");
    std::fs::DirBuilder::new().mode(0o700).create(&store).expect("its place is free");
    let nested = store.join("aside");
    std::fs::rename(&aside, &nested).expect("it is there");
    let up = deployed.try_up();
    let said = String::from_utf8(up.stdout).expect("text");
    assert!(up.status.success() && said.contains("store/aside is a directory in the store"), "{said}");
    assert!(nested.join("life").exists());
}
