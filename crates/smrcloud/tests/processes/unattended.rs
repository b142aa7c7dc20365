//! Services that no terminal holds: they come back without a person.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, MINBFT, PAXOS, PBFT, signal};
use crate::processes::until;

/// Commands that must be answered before each step.
const ENOUGH: u64 = 60;

/// The process of the supervisor.
pub(crate) fn supervisor(deployed: &Deployed) -> u32 {
    recorded_supervisor(deployed).expect("a supervisor")
}

fn recorded_supervisor(deployed: &Deployed) -> Option<u32> {
    let record = std::fs::read(deployed.home.path().join("services/kv/service.json")).expect("a record");
    let record: serde_json::Value = serde_json::from_slice(&record).expect("JSON");
    record["watcher"]["pid"].as_u64().map(|pid| u32::try_from(pid).expect("a process's number"))
}

pub(crate) fn is_alive(pid: u32) -> bool {
    let status = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat"));
    status.is_ok_and(|status| !status.contains(") Z "))
}

fn children(parent: u32) -> Vec<u32> {
    let pids = std::fs::read_dir("/proc").expect("Linux").flatten();
    let pids = pids.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let is_child = |pid: &u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        let fields = stat.rsplit_once(')').map(|(_, fields)| fields.split_whitespace());
        fields.and_then(|mut fields| fields.nth(1)).is_some_and(|its| its == parent.to_string())
    };
    pids.filter(is_child).collect()
}

fn detached(deployed: &Deployed, what: &str) {
    let up = deployed.run(&["up", what, "--detach"]);
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_detached_service_restarts_its_replicas_and_down_ends_its_supervisor() {
    let deployed = Deployed::described(PBFT);
    detached(&deployed, &deployed.description());
    let first = supervisor(&deployed);
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;
    for replica in [0, 2] {
        let before = deployed.pid(replica);
        deployed.kill(replica);
        let is_back = |status: &serde_json::Value| status["replicas"][replica]["pid"] != before;
        until("it votes again", || deployed.is_healthy(is_back)).await;
        clients.answered(ENOUGH).await;
    }
    clients.judge().await;

    // The replicas outlive their supervisor, and `up` starts another one for them.
    let replicas = [0, 1, 2, 3].map(|replica| deployed.pid(replica));
    signal(first, Signal::KILL);
    until("it is gone", || !is_alive(first)).await;
    detached(&deployed, "kv");
    let second = supervisor(&deployed);
    assert!(second != first && is_alive(second));
    assert_eq!([0, 1, 2, 3].map(|replica| deployed.pid(replica)), replicas);
    assert!(!deployed.run(&["up", "kv", "--detach"]).status.success(), "nothing is missing");
    assert!(deployed.run(&["down", "kv", "--yes"]).status.success());
    until("the supervisor ends with the service", || !is_alive(second)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_is_back_soon_after_its_machine_restarted() {
    for kind in [PAXOS, MINBFT] {
        let deployed = Deployed::described(kind.on_disk());
        detached(&deployed, &deployed.description());
        assert!(deployed.run(&["call", "kv", "put", "a", "b"]).status.success());
        let printed = deployed.run(&["service", "install", "kv", "--print"]);
        let unit = String::from_utf8(printed.stdout).expect("text");
        let start = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
        let home = format!("Environment=\"SMRCLOUD_HOME={}\"", deployed.home.path().display());
        assert!(unit.lines().any(|line| line == home), "{unit}");

        let all = (0..kind.replicas).map(|replica| deployed.pid(replica)).chain([supervisor(&deployed)]);
        for pid in all.collect::<Vec<_>>().into_iter().rev() {
            signal(pid, Signal::KILL);
        }
        let mut started = Command::new("sh");
        started.args(["-c", &format!("exec {start}")]).env("SMRCLOUD_HOME", deployed.home.path());
        let began = Instant::now();
        let mut started = started.spawn().expect("as systemd starts it");
        until("all replicas serve", || deployed.is_healthy(|_| true)).await;
        println!("{} is back after {:?}", kind.protocol, began.elapsed());
        assert_eq!(deployed.run(&["call", "kv", "get", "a"]).stdout, b"b\n");
        until("it supervises", || recorded_supervisor(&deployed) == Some(started.id())).await;
        // As systemd stops it, or a person.
        if kind.protocol == PAXOS.protocol {
            signal(started.id(), Signal::TERM);
        } else {
            assert!(deployed.run(&["down", "kv"]).status.success());
        }
        assert!(started.wait().expect("it ends").success(), "systemd must not start it again");
        assert_eq!(deployed.status()["group"]["verdict"], "stopped");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_closed_terminal_ends_no_service() {
    let (deployed, mut up) = Deployed::attended(PAXOS).await;
    signal(up.id(), Signal::HUP);
    let before = deployed.pid(1);
    deployed.kill(1);
    until("the replica is restarted", || {
        deployed.is_healthy(|status| status["replicas"][1]["pid"] != before)
    })
    .await;
    signal(up.id(), Signal::TERM);
    assert!(up.wait().expect("it ends").success());
    assert!(!deployed.run(&["call", "kv", "get", "a"]).status.success());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root; .ci/run runs it"]
async fn as_the_first_process_of_a_container_up_leaves_no_zombies() {
    let deployed = Deployed::described(MINBFT.on_disk());
    let apart = ["--pid", "--fork", "--mount-proc", "--kill-child"];
    let tried = Command::new("unshare").args(apart).arg("true").status().expect("util-linux has it");
    assert!(tried.success(), "it takes the right to make namespaces");
    let mut up = Command::new("unshare");
    up.args(apart).args([env!("CARGO_BIN_EXE_smrcloud"), "up", &deployed.description()]);
    let said = std::fs::File::create(deployed.home.path().join("up.log")).expect("a file");
    let mut up = up.env("SMRCLOUD_HOME", deployed.home.path()).stdout(said).spawn().expect("it starts");
    let up_answers = || deployed.run(&["call", "kv", "put", "a", "b"]).status.success();
    super::until_by(&mut up, "it is up", up_answers).await;
    let first = children(up.id())[0];
    for _ in 0..3 {
        // Each replica has a trusted core in a process of its own, which ends after it.
        let replica = *children(first).iter().find(|pid| !children(**pid).is_empty()).expect("a replica");
        signal(replica, Signal::KILL);
        until("another one runs", || {
            let now = children(first);
            !now.contains(&replica) && now.iter().filter(|pid| !children(**pid).is_empty()).count() == 3
        })
        .await;
        until("all vote", || deployed.is_healthy(|_| true)).await;
    }
    let zombies = children(first).into_iter().filter(|pid| !is_alive(*pid)).count();
    assert!(zombies <= 1, "{zombies} processes ended and stay");
    signal(first, Signal::TERM);
    up.wait().expect("it ends");
    assert!(!up_answers(), "it ends as anywhere");
}
