//! Kills replicas under load. No acknowledged command may be lost, and without a quorum no command may be
//! answered.

use crate::processes::clients::{Clients, client};
use crate::processes::deployed::{Deployed, EBAWA, Kind, MENCIUS, MINBFT, PAXOS, PBFT};

const CLIENTS: usize = 4;

/// Commands that must be answered before the first kill, and again after it.
const ENOUGH: u64 = 60;

/// Kills `victim` under load. The history must stay linearizable, and the service must continue.
async fn survives(kind: Kind, victim: usize) {
    let deployed = Deployed::up(kind);
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    clients.answered(ENOUGH).await;
    deployed.kill(victim);
    clients.answered(ENOUGH).await;
    clients.judge().await;

    let status = deployed.status();
    assert_eq!(status["group"]["up"], kind.replicas - 1, "{status}");
    assert_eq!(status["replicas"][victim]["state"], "down", "{status}");

    stops_at_two(&deployed, (victim + 1) % kind.replicas).await;
}

/// Kills a second replica. After that no command may be answered, and `status` must report this.
async fn stops_at_two(deployed: &Deployed, second: usize) {
    let descriptor = deployed.descriptor();
    deployed.kill(second);
    let client = client(&descriptor, 3_000);
    let answer = client.call(b"put k0 lost".to_vec()).await;
    assert!(answer.is_err(), "answered without a quorum: {answer:?}");
    let status = deployed.run(&["status", "kv"]);
    assert_eq!(status.status.code(), Some(1), "a stopped service shows in the exit code, too");
    let text = String::from_utf8(status.stdout).expect("text");
    let (left, all) = (deployed.kind.replicas - 2, deployed.kind.replicas);
    let said = format!("{left} of {all} up: stopped for good; too few replicas have its state");
    assert!(text.contains(&said), "{text}");
    assert!(text.contains("smrcloud down kv"), "says what would help: {text}");
    let called = deployed.run(&["call", "kv", "--timeout", "3600", "get", "k0"]);
    let text = String::from_utf8(called.stderr).expect("text");
    assert!(text.contains(&said), "the call does not wait: {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn pbft_survives_the_loss_of_its_primary_and_stops_after_two_losses() {
    survives(PBFT, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn pbft_survives_the_loss_of_a_backup_and_stops_after_two_losses() {
    survives(PBFT, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn paxos_survives_its_primary_and_stops_at_two() {
    survives(PAXOS, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn mencius_survives_the_loss_of_a_proposer_and_stops_after_two_losses() {
    survives(MENCIUS, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn minbft_survives_the_loss_of_its_primary_and_stops_after_two_losses() {
    survives(MINBFT, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn ebawa_survives_the_loss_of_a_proposer_and_stops_after_two_losses() {
    survives(EBAWA, 1).await;
}
