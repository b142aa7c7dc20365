//! Replicas with host names, and replicas that are found again: after other programs took their ports, after
//! they moved, and after their machine vanished.

use std::net::TcpListener;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use smr_node::NodeStatus;
use smr_transport::dial::{SILENCE_MAX, dial};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS, PBFT, signal};
use crate::processes::scattered::Scattered;
use crate::processes::{DEADLINE, until};

/// Takes the port of a replica that has ended. The system may need a moment to close it.
pub(crate) async fn take(address: &str) -> TcpListener {
    let mut taken = None;
    until("its port is free", || {
        taken = TcpListener::bind(address).ok();
        taken.is_some()
    })
    .await;
    taken.expect("waited for")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_comes_back_where_other_programs_have_two_of_its_ports() {
    let deployed = Deployed::up(PBFT.on_disk());
    assert!(deployed.run(&["call", "kv", "put", "greeting", "hello"]).status.success());
    let before = deployed.descriptor().endpoints;
    deployed.run(&["down", "kv"]);
    let _taken = [take(&before[1]).await, take(&before[3]).await];
    deployed.up_again();
    until("all find each other", || deployed.is_healthy(|_| true)).await;
    let now = deployed.descriptor().endpoints;
    let moved: Vec<usize> = (0..4).filter(|replica| now[*replica] != before[*replica]).collect();
    assert_eq!(moved, [1, 3]);
    let held = deployed.run(&["call", "kv", "get", "greeting"]).stdout;
    assert!(String::from_utf8(held).expect("text").contains("hello"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_that_is_started_again_is_found_at_another_port() {
    let (deployed, mut up) = Deployed::attended(PAXOS.on_disk()).await;
    let address = deployed.descriptor().endpoints[1].clone();
    signal(up.id(), Signal::STOP);
    deployed.kill(1);
    let _taken = take(&address).await;
    signal(up.id(), Signal::CONT);
    let has_moved = |status: &serde_json::Value| status["replicas"][1]["address"] != address.as_str();
    until("it is back", || deployed.is_healthy(has_moved)).await;
    assert_ne!(deployed.descriptor().endpoints[1], address);
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn replicas_with_ipv6_addresses_only_serve_clients() {
    let group = Scattered::start(["[::1]:0"; 3], "[::1]").await;
    let descriptor = group.descriptor().await;
    assert!(descriptor.endpoints.iter().all(|endpoint| endpoint.starts_with("[::1]:")), "{descriptor:?}");
    assert!(client(&descriptor, 60_000).call(b"put a b".to_vec()).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn replicas_that_moved_are_found_by_the_others_and_by_clients_with_an_old_descriptor() {
    let mut group = Scattered::start(["127.0.0.1:0"; 3], "localhost").await;
    let old = group.descriptor().await;
    assert!(old.endpoints.iter().all(|endpoint| endpoint.starts_with("localhost:")), "{old:?}");
    let file = group.dir.path().join("old.json");
    std::fs::write(&file, serde_json::to_vec(&old).expect("plain")).expect("a file");
    let early = client(&old, 60_000);
    assert!(early.call(b"put a b".to_vec()).await.is_ok());
    for moved in [1, 2] {
        group.stop(moved);
        group.begin(moved, "127.0.0.2:0", "127.0.0.2").await;
        group.send_addresses().await;
        group.wait_connected().await;
    }
    let mut call = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    let output = call.arg("call").arg(&file).arg("get a").output().expect("the program runs");
    assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "b", "{output:?}");
    let late = client(&old, 60_000);
    for client in [&early, &late] {
        assert!(client.call(b"get a".to_vec()).await.is_ok());
    }
    // None of the old addresses is left.
    group.stop(0);
    for client in [early, late] {
        assert_eq!(client.call(b"get a".to_vec()).await.expect("it knows the others").outcome, b"b");
    }
}

/// Set for the process that runs a test in a network of its own.
const APART: &str = "SMRCLOUD_TEST_NETWORK";

/// The addresses of three machines, all in one network namespace.
const MACHINES: [&str; 3] = ["10.99.0.1", "10.99.0.2", "10.99.0.3"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and ip; .ci/run runs it"]
async fn a_machine_that_vanishes_is_noticed_within_seconds_and_found_again() {
    if std::env::var_os(APART).is_none() {
        return run_apart(
            "processes::addresses::a_machine_that_vanishes_is_noticed_within_seconds_and_found_again",
        );
    }
    ip(&["link", "set", "lo", "up"]);
    MACHINES.iter().for_each(|machine| ip(&["addr", "add", machine, "dev", "lo"]));
    let group = Scattered::start(MACHINES.map(|machine| format!("{machine}:0")), "").await;
    // Nothing is sent on this connection.
    let listener = tokio::net::TcpListener::bind((MACHINES[2], 0)).await.expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    let keep = async |stream| Ok::<TcpStream, std::io::Error>(stream);
    let mut idle = dial(&address, DEADLINE, keep).await.expect("it listens");
    let _other_end = listener.accept().await.expect("a connection");

    // Packets to and from the machine get lost from now on. No connection is closed.
    ip(&["addr", "del", MACHINES[2], "dev", "lo"]);
    let began = Instant::now();
    let is_noticed = |status: &NodeStatus| !status.peers[1].connected;
    let (ended, ()) = tokio::join!(idle.read_u8(), group.wait_for("the loss is noticed", 0, is_noticed));
    assert!(ended.is_err());
    let took = began.elapsed();
    assert!(took < SILENCE_MAX + Duration::from_secs(4), "noticed only after {took:?}");
    ip(&["addr", "add", MACHINES[2], "dev", "lo"]);
    group.wait_connected().await;
}

/// Runs a test in a process with a network of its own.
fn run_apart(test: &str) {
    let mut again = Command::new("unshare");
    again.arg("--net").arg(std::env::current_exe().expect("this program")).args([
        "--ignored",
        "--exact",
        test,
    ]);
    let output = again.env(APART, "1").output().expect("util-linux has `unshare`");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}{}", String::from_utf8_lossy(&output.stderr));
}

fn ip(arguments: &[&str]) {
    let output = Command::new("ip").args(arguments).output().expect("it was there before");
    assert!(output.status.success(), "ip {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}
