//! Replicas lose their votes, with their memory or their disks. The supervisor restarts them with new
//! incarnations, and they vote again.

use std::path::{Path, PathBuf};

use rustix::process::Signal;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, EBAWA, Kind, MENCIUS, MINBFT, PAXOS, PBFT, signal};
use crate::processes::until;

const CLIENTS: usize = 4;

/// Commands that must be answered between two kills.
const ENOUGH: u64 = 60;

/// Kills each replica once, one after the other, and applies `harm` to its directory. If the killed replicas
/// stayed away, the service would stop.
async fn comes_back(kind: Kind, harm: impl Fn(usize, &Path)) {
    let (deployed, mut up) = Deployed::attended(kind).await;
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    for victim in 0..kind.replicas {
        clients.answered(ENOUGH).await;
        // The supervisor is stopped meanwhile, so that it restarts the replica only after the harm.
        let pid = deployed.pid(victim);
        signal(up.id(), Signal::STOP);
        signal(pid, Signal::KILL);
        until("it is gone", || deployed.status()["replicas"][victim]["state"] == "down").await;
        harm(victim, &deployed.home.path().join("services/kv/replicas").join(victim.to_string()));
        signal(up.id(), Signal::CONT);
        let configuration = victim as u64 + 1;
        let back = |status: &serde_json::Value| {
            let replica = &status["replicas"][victim];
            replica["restarts"] == 1 && replica["generation"] == configuration
        };
        until("it is back", || deployed.is_healthy(back)).await;
    }
    clients.answered(ENOUGH).await;
    clients.judge().await;
    assert!(up.try_wait().expect("a child").is_none(), "it stays and watches");
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

/// Without writes, the replica would not notice the loss by itself.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_store_that_is_removed_under_its_replica_is_missed_before_the_next_one_is() {
    let (deployed, mut up) = Deployed::attended(PAXOS.on_disk()).await;
    deployed.run(&["call", "kv", "put", "greeting", "hello"]);
    for victim in [1, 2, 0] {
        let store = deployed.home.path().join(format!("services/kv/replicas/{victim}/store"));
        assert!(store.exists());
        // The replica may rename a file meanwhile.
        until("it is removed", || std::fs::remove_dir_all(&store).is_ok() || !store.exists()).await;
        let is_back = |status: &serde_json::Value| {
            let replica = &status["replicas"][victim];
            replica["restarts"] == 1 && replica["disk_damages"]["times"] == 1
        };
        until("it is let in again", || deployed.is_healthy(is_back)).await;
    }
    let said = deployed.run(&["call", "kv", "get", "greeting"]).stdout;
    assert!(String::from_utf8(said).expect("text").contains("hello"));
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

/// Deletes the store of every second replica, and damages all log segments of the others.
fn lose_store(victim: usize, replica: &Path) {
    if victim.is_multiple_of(2) {
        std::fs::remove_dir_all(replica.join("store")).expect("it was there");
    } else {
        damage_log(replica);
    }
}

pub(crate) fn damage_log(replica: &Path) {
    change_log(replica, |bytes| bytes.iter_mut().skip(4096).step_by(64).for_each(|byte| *byte ^= 0x55));
}

fn change_log(replica: &Path, change: impl Fn(&mut [u8])) {
    let files = std::fs::read_dir(replica.join("store"))
        .expect("it is there")
        .map(|file| file.expect("a file").path());
    let is_log =
        |path: &PathBuf| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"log-"));
    for log in files.filter(is_log) {
        let mut bytes = std::fs::read(&log).expect("it can be read");
        change(&mut bytes);
        std::fs::write(log, bytes).expect("it can be written");
    }
}

/// Leaves only the first records, as in a store that was put back from a backup.
fn shorten_log(replica: &Path) {
    change_log(replica, |bytes| bytes.iter_mut().skip(4096).for_each(|byte| *byte = 0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_whose_stores_are_old_discard_them_while_enough_others_run() {
    comes_back(PAXOS.on_disk(), |_, replica| shorten_log(replica)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn replicas_of_minbft_come_back_with_other_cores() {
    comes_back(MINBFT, |_, _| {}).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_of_ebawa_come_back_with_other_cores() {
    comes_back(EBAWA, |_, _| {}).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_of_pbft_return_without_the_contents_of_their_memory() {
    comes_back(PBFT, |_, _| {}).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_of_pbft_come_back_without_their_disks() {
    comes_back(PBFT.on_disk(), lose_store).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn replicas_of_paxos_come_back_without_their_disks() {
    comes_back(PAXOS.on_disk(), lose_store).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_of_mencius_come_back_without_their_disks() {
    comes_back(MENCIUS.on_disk(), lose_store).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_replicas_of_ebawa_come_back_without_their_disks() {
    comes_back(EBAWA.on_disk(), lose_store).await;
}
