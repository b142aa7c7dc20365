//! A replica that was stopped for many commands catches up quickly. Meanwhile, the memory of all replicas
//! stays bounded.
//!
//! `SMRCLOUD_FROZEN_COMMANDS` sets the number of commands.

use std::time::Instant;

use rustix::process::Signal;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, EBAWA, Kind, MENCIUS, MINBFT, PAXOS, PBFT, resident_kib, signal};
use crate::processes::until;

/// Default number of commands that the others answer meanwhile. They cover several checkpoints.
const COMMANDS: u64 = 2_000;

const CLIENTS: usize = 32;

/// Most memory by which a replica may grow during the test, for any number of commands. It covers the log,
/// the queues and the stored replies, each of which has a limit.
const GROWTH_KIB_MAX: u64 = 64 << 10;

async fn comes_back(kind: Kind) {
    let setting = std::env::var("SMRCLOUD_FROZEN_COMMANDS").ok();
    let commands = setting.map_or(COMMANDS, |text| text.parse().expect("a number of commands"));
    let deployed = Deployed::up(kind);
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    clients.answered(100).await;
    let frozen = kind.replicas - 1;
    let pids: Vec<u32> = (0..kind.replicas).map(|replica| deployed.pid(replica)).collect();
    let before: Vec<u64> = pids.iter().map(|pid| resident_kib(*pid)).collect();
    signal(pids[frozen], Signal::STOP);
    let began = Instant::now();
    clients.answered(commands).await;
    let answered_in = began.elapsed();
    signal(pids[frozen], Signal::CONT);
    let thawed = Instant::now();
    // The clients continue, so the replica must catch up with a moving target.
    let reached = slot(&deployed, 0);
    until("it has what was decided meanwhile", || slot(&deployed, frozen) >= reached).await;
    let caught_up_in = thawed.elapsed();
    clients.judge().await;
    until("all are in step", || {
        let status = deployed.status();
        let place = |replica: usize| {
            let said = &status["replicas"][replica];
            (said["slot"].clone(), said["digest"].clone())
        };
        place(0).0.is_u64() && (1..kind.replicas).all(|replica| place(replica) == place(0))
    })
    .await;
    let grown: Vec<u64> =
        pids.iter().zip(&before).map(|(pid, before)| resident_kib(*pid).saturating_sub(*before)).collect();
    eprintln!(
        "{}: {commands} commands in {:.1} s without replica {frozen}, which had what was decided {:.1} s after it went \
         on; memory grew by {grown:?} KiB",
        kind.protocol,
        answered_in.as_secs_f64(),
        caught_up_in.as_secs_f64()
    );
    assert!(grown.iter().all(|kib| *kib < GROWTH_KIB_MAX), "memory grew by {grown:?} KiB");
}

/// The last executed slot of a replica. 0 if it does not answer.
fn slot(deployed: &Deployed, replica: usize) -> u64 {
    deployed.status()["replicas"][replica]["slot"].as_u64().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_frozen_under_pbft() {
    comes_back(PBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn frozen_under_paxos() {
    comes_back(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_frozen_under_mencius() {
    comes_back(MENCIUS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_frozen_under_minbft() {
    comes_back(MINBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_frozen_under_ebawa() {
    comes_back(EBAWA).await;
}
