//! A state of many times the cache, on replicas that restart and on a disk that fails.

use std::fs;
use std::os::unix::fs::FileExt;

use rustix::process::Signal;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS, signal};
use crate::processes::until;

const KEYS: usize = 200;

fn value(key: usize, round: usize) -> String {
    format!("{round}:{key:04};").repeat(400)
}

/// Writes one key in `step`, and then reads all of them. Each other one has the value of round 0.
async fn write_and_read(deployed: &Deployed, round: usize, step: usize) {
    let client = client(&deployed.descriptor(), 60_000);
    for key in (0..KEYS).step_by(step) {
        client.call(format!("put k{key} {}", value(key, round)).into_bytes()).await.expect("an answer");
    }
    for key in 0..KEYS {
        let answer = client.call(format!("get k{key}").into_bytes()).await.expect("an answer");
        let expected = value(key, if key.is_multiple_of(step) { round } else { 0 });
        assert!(String::from_utf8_lossy(&answer.outcome).contains(&expected), "key {key} in round {round}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes some seconds; .ci/run runs it"]
async fn evicted_pages_outlast_a_restart_and_a_replica_that_cannot_read_them_gets_them_from_its_peers() {
    let deployed = Deployed::described(PAXOS.on_disk());
    deployed.describe_also("[settings]\ncache_bytes = '32 KiB'\ncheckpoint_slots = 32");
    deployed.up_again();
    write_and_read(&deployed, 0, 1).await;
    assert!(deployed.run(&["down", "kv"]).status.success());
    // With a supervisor, which starts the damaged replica again.
    assert!(deployed.run(&["up", &deployed.description(), "--detach"]).status.success());
    until("all have restored the state", || deployed.is_healthy(|_| true)).await;

    let (before, store) = (deployed.pid(2), deployed.home.path().join("services/kv/replicas/2/store"));
    for file in fs::read_dir(store).unwrap().map(Result::unwrap) {
        if file.file_name().as_encoded_bytes().starts_with(b"ck-")
            && let Ok(file) = fs::File::options().write(true).open(file.path())
        {
            let half = file.metadata().unwrap().len() / 2;
            file.write_all_at(&vec![b'x'; usize::try_from(half).unwrap()], half / 2).unwrap();
        }
    }
    write_and_read(&deployed, 1, 2).await;
    let has_returned = |status: &serde_json::Value| status["replicas"][2]["pid"] != before;
    until("it has returned", || deployed.is_healthy(has_returned)).await;
    let log = fs::read_to_string(deployed.home.path().join("services/kv/replicas/2/replica.log")).unwrap();
    assert!(log.contains("does not match its digest"), "{log}");
    signal(deployed.pid(0), Signal::KILL);
    write_and_read(&deployed, 2, 2).await;
}
