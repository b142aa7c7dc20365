//! More clients than a replica has open files or sessions for.

use std::process::Stdio;

use tokio::task::JoinSet;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS};
use crate::processes::until;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn many_clients_take_no_files_that_the_replicas_need() {
    let deployed = Deployed::up_with_files(PAXOS.on_disk(), 64);
    let descriptor = deployed.descriptor();
    let mut calls = JoinSet::new();
    for number in 0..200 {
        let client = client(&descriptor, 30_000);
        calls.spawn(async move {
            let answer = client.call(format!("put k{number} v").into_bytes()).await;
            (client, answer)
        });
    }
    // Each client keeps its connection until all are answered.
    let answered = calls.join_all().await;
    let failed: Vec<_> = answered.iter().filter_map(|(_, answer)| answer.as_ref().err()).collect();
    assert!(failed.is_empty(), "{} of 200 failed, the first so: {}", failed.len(), failed[0]);
    assert!(deployed.is_healthy(|_| true));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn no_call_loses_its_session_to_another_one_if_there_are_too_many() {
    const ROOM: usize = 16;
    let deployed = Deployed::up_with_sessions(PAXOS, ROOM).await;
    // Idle clients take all sessions.
    let descriptor = deployed.descriptor();
    let idle: Vec<_> = (0..ROOM).map(|_| client(&descriptor, 30_000)).collect();
    for client in &idle {
        client.call(b"put k v".to_vec()).await.expect("there is room");
    }
    until("one of them gives way", || deployed.run(&["call", "kv", "get", "k"]).status.success()).await;
    let call = |_| {
        let mut call = deployed.command(&["call", "kv", "get", "k"]);
        call.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("the program runs")
    };
    let calls: Vec<_> = (0..2 * ROOM).map(call).collect();
    let ended = calls.into_iter().map(|call| call.wait_with_output().expect("it ends"));
    let (answered, failed): (Vec<_>, Vec<_>) = ended.partition(|ended| ended.status.success());
    let said: Vec<_> = failed.iter().map(|failed| String::from_utf8_lossy(&failed.stderr)).collect();
    assert!(said.iter().all(|said| said.contains("no room for another session now")), "{said:?}");
    assert!(answered.len() >= ROOM, "only {} were answered: {said:?}", answered.len());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_import_waits_until_a_session_gives_way() {
    let deployed = Deployed::up_with_sessions(PAXOS, 16).await;
    let rows = deployed.home.path().join("rows.jsonl");
    std::fs::write(&rows, r#"{"key": "imported", "value": "yes"}"#).expect("a file");
    let descriptor = deployed.descriptor();
    let idle: Vec<_> = (0..16).map(|_| client(&descriptor, 30_000)).collect();
    for client in &idle {
        client.call(b"put k v".to_vec()).await.expect("there is room");
    }
    let import =
        deployed.run(&["import", "kv", rows.to_str().expect("text"), "--table", "entries", "--replace"]);
    // Only the service can say this, and only in a session.
    let said = String::from_utf8_lossy(&import.stderr);
    assert!(said.contains("only an atomic program with declared commands takes imports"), "{said}");
}
