//! Kills replicas of services on disk under load: one, some or all at once. No acknowledged command may be
//! lost. `SMRCLOUD_CRASH_SECONDS` sets the duration.

use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, EBAWA, Kind, MENCIUS, MINBFT, PAXOS, PBFT, signal};
use crate::processes::until;

const CLIENTS: usize = 4;

/// Commands that must be answered between two rounds.
const ENOUGH: u64 = 40;

/// Fewest rounds, however long they take.
const ROUNDS: usize = 3;

/// Duration of the test if these rounds take less.
fn lasts() -> Duration {
    let seconds = std::env::var("SMRCLOUD_CRASH_SECONDS").ok();
    Duration::from_secs(seconds.map_or(0, |text| text.parse().expect("SMRCLOUD_CRASH_SECONDS is a number")))
}

/// Kills replicas in rounds: one, then all at once, then two, and so on.
async fn continues(kind: Kind) {
    let (deployed, mut up) = Deployed::attended(kind.on_disk()).await;
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    let (began, lasts) = (Instant::now(), lasts());
    let mut round = 0;
    while round < ROUNDS || began.elapsed() < lasts {
        clients.answered(ENOUGH).await;
        let count = [1, kind.replicas, 2][round % 3];
        let victims: Vec<usize> = (0..count).map(|next| (round + next) % kind.replicas).collect();
        let victims: Vec<u32> = victims.into_iter().map(|replica| deployed.pid(replica)).collect();
        victims.iter().for_each(|pid| signal(*pid, Signal::KILL));
        let back = |status: &serde_json::Value| {
            let replicas = status["replicas"].as_array().expect("a list");
            replicas.iter().all(|replica| victims.iter().all(|pid| replica["pid"] != *pid))
        };
        until("all are back", || {
            let done = deployed.is_healthy(back);
            // The supervisor restarts a repeatedly killed replica only after a pause. Another `up` shortens
            // it.
            if !done && round >= ROUNDS {
                let up = deployed.try_up();
                if !up.status.success() {
                    println!("{} {round}: {}", kind.protocol, String::from_utf8_lossy(&up.stderr).trim_end());
                }
            }
            done
        })
        .await;
        round += 1;
    }
    println!("{}: {round} rounds in {} s", kind.protocol, began.elapsed().as_secs());
    clients.answered(ENOUGH).await;
    clients.judge().await;
    until("one history", || deployed.is_healthy(is_alike)).await;
    assert!(up.try_wait().expect("a child").is_none(), "it stays and watches");
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

/// Whether all replicas have the same last slot and digest.
fn is_alike(status: &serde_json::Value) -> bool {
    let replicas = status["replicas"].as_array().expect("a list");
    let stands = |replica: &serde_json::Value| (replica["slot"].clone(), replica["digest"].clone());
    replicas.windows(2).all(|pair| stands(&pair[0]) == stands(&pair[1]))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn pbft_loses_nothing_when_its_replicas_are_killed() {
    continues(PBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn paxos_loses_nothing_when_its_replicas_are_killed() {
    continues(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_mencius_loses_nothing_when_its_replicas_are_killed() {
    continues(MENCIUS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_ebawa_loses_nothing_when_its_replicas_are_killed_and_its_cores_with_them() {
    continues(EBAWA).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_minbft_loses_nothing_when_its_replicas_are_killed_and_its_cores_with_them() {
    continues(MINBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_that_was_taken_down_continues_under_the_same_key() {
    continues_after_down(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_whose_cores_all_ended_continues_under_the_same_key() {
    continues_after_down(EBAWA).await;
}

async fn continues_after_down(kind: Kind) {
    let deployed = Deployed::up(kind.on_disk());
    let before = deployed.descriptor();
    let clients = Clients::start(before.clone(), CLIENTS);
    clients.answered(ENOUGH).await;
    let down = deployed.run(&["down", "kv"]);
    assert!(down.status.success());
    let said = String::from_utf8(deployed.run(&["status", "kv"]).stdout).expect("text");
    assert!(said.contains("stopped; its state is on disk"), "{said}");
    deployed.up_again();
    assert_eq!(deployed.descriptor(), before);
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

/// Two of three replicas lose their disks. The remaining one cannot readmit them alone, and `up` gives
/// advice.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_that_lost_more_disks_than_it_survives_says_so_and_continues_with_one_of_them() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let before = deployed.descriptor();
    let clients = Clients::start(before.clone(), CLIENTS);
    clients.answered(ENOUGH).await;
    deployed.run(&["down", "kv"]);
    let store = |replica: usize| deployed.home.path().join(format!("services/kv/replicas/{replica}/store"));
    let aside = store(1).with_file_name("aside");
    std::fs::rename(store(1), &aside).expect("it was there");
    std::fs::remove_dir_all(store(2)).expect("it was there");
    let said = refused(&deployed, &[]);
    assert!(said.contains("Replicas 1 and 2 lost their votes"), "{said}");

    std::fs::remove_dir_all(store(1)).expect("it began another one");
    std::fs::rename(&aside, store(1)).expect("nobody took it");
    deployed.up_again();
    assert_eq!(deployed.descriptor(), before);
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

/// Asserts that `up` refuses to continue, that its message ends with advice, and that `status` repeats this
/// advice.
fn refused(deployed: &Deployed, arguments: &[&str]) -> String {
    let refused =
        deployed.run(&[&["up", &deployed.description(), "--detach", "--no-supervisor"], arguments].concat());
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success(), "it continues");
    let (_, help) = said.split_once("\n help: ").expect("something helps");
    let status = deployed.status();
    let advice = status["group"]["advice"][0].as_str().expect("there is advice");
    assert!(advice.ends_with(help.trim_end()), "{advice}\n{said}");
    said
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn up_brings_back_the_replicas_of_a_detached_service_that_ended() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    clients.answered(ENOUGH).await;
    let (kept, lost) = (deployed.pid(0), deployed.pid(2));
    signal(lost, Signal::KILL);
    until("it is gone", || deployed.status()["replicas"][2]["state"] == "down").await;
    deployed.up_again();
    // The clients are still active, so the restarted replica may lag for a moment.
    until("all are in step", || deployed.is_healthy(|status| status["replicas"][0]["pid"] == kept)).await;
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

/// All replicas are killed under load and one loses its disk. Only this one may know an acknowledged command,
/// so `up` continues only with `--rescue`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_service_without_cores_continues_without_a_disk_only_if_that_is_allowed() {
    let deployed = Deployed::up(MINBFT.on_disk());
    let before = deployed.descriptor();
    let clients = Clients::start(before.clone(), CLIENTS);
    clients.answered(ENOUGH).await;
    (0..3)
        .map(|replica| deployed.pid(replica))
        .collect::<Vec<_>>()
        .into_iter()
        .for_each(|pid| signal(pid, Signal::KILL));
    until("all are gone", || deployed.status()["group"]["up"] == 0).await;
    let store = deployed.home.path().join("services/kv/replicas/1/store");
    let aside = store.with_file_name("aside");
    std::fs::rename(&store, &aside).expect("it was there");
    let said = refused(&deployed, &[]);
    assert!(said.contains("Replica 1 does not") && said.contains("--rescue"), "{said}");

    // Nothing is lost while `up` refuses: with the original disk, the service continues.
    let _ = std::fs::remove_dir_all(&store);
    std::fs::rename(&aside, &store).expect("nobody took it");
    deployed.up_again();
    assert_eq!(deployed.descriptor(), before);
    clients.answered(ENOUGH).await;

    // Without two disks, too few replicas are left even for a rescue.
    deployed.run(&["down", "kv"]);
    let other = deployed.home.path().join("services/kv/replicas/2/store");
    let other_aside = other.with_file_name("aside");
    for (store, aside) in [(&store, &aside), (&other, &other_aside)] {
        std::fs::rename(store, aside).expect("it was there");
    }
    let said = refused(&deployed, &["--rescue"]);
    assert!(said.contains("Replicas 1 and 2 do not") && said.contains("smrcloud rescue"), "{said}");
    for (store, aside) in [(&store, &aside), (&other, &other_aside)] {
        let _ = std::fs::remove_dir_all(store);
        std::fs::rename(aside, store).expect("nobody took it");
    }
    deployed.up_again();
    clients.answered(ENOUGH).await;

    // All replicas stopped in order, so the others know everything that the lost one did.
    deployed.run(&["down", "kv"]);
    std::fs::remove_dir_all(&store).expect("it is there");
    let rescued = deployed.run(&["up", &deployed.description(), "--detach", "--no-supervisor", "--rescue"]);
    let said = String::from_utf8_lossy(&rescued.stdout).into_owned();
    assert!(
        rescued.status.success() && said.contains("continuing without commands that only 1 may know"),
        "{said}"
    );
    assert_eq!(deployed.descriptor(), before);
    clients.answered(ENOUGH).await;
    clients.judge().await;
}
