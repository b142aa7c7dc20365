//! A state of many times the cache, on replicas that restart and on a disk that fails.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::process::Signal;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS, signal};
use crate::processes::until;

const KEYS: usize = 200;

/// With 60 kB each, more than a start reads.
const LONG_VALUES: usize = 1150;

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
    assert!(log.contains("cannot read the page at byte"), "{log}");
    signal(deployed.pid(0), Signal::KILL);
    write_and_read(&deployed, 2, 2).await;
}

/// For each key, the chunk files with its long value, and an offset in that value.
fn copies_of_values(store: &Path) -> io::Result<BTreeMap<usize, BTreeMap<PathBuf, u64>>> {
    let mut copies = BTreeMap::<_, BTreeMap<_, _>>::new();
    for entry in fs::read_dir(store)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(b"ck-") {
            let (file, mut bytes) = (fs::File::open(entry.path())?, [0; 20]);
            for offset in (0..entry.metadata()?.len() - 20).step_by(25_000) {
                file.read_exact_at(&mut bytes, offset)?;
                if let [_, key, again, ..] = Vec::from_iter(String::from_utf8_lossy(&bytes).split(';'))[..]
                    && let (true, Ok(key)) = (key == again, key.parse())
                {
                    copies.entry(key).or_default().insert(entry.path(), offset + 10);
                }
            }
        }
    }
    Ok(copies)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes 70 MB; .ci/run runs it"]
async fn a_large_state_stays_on_disk_at_a_start_and_bad_pages_on_all_replicas_end_none() {
    let deployed = Deployed::described(PAXOS.on_disk());
    let value = |key: usize| format!("{key:04};").repeat(12_000);
    let restart = || {
        assert!(deployed.run(&["down", "kv"]).status.success());
        deployed.up_again();
    };
    deployed.up_again();
    let writer = client(&deployed.descriptor(), 60_000);
    for key in 0..LONG_VALUES {
        let answer = writer.call(format!("put k{key} {}", value(key)).into_bytes()).await.expect("an answer");
        assert_eq!(String::from_utf8_lossy(&answer.outcome), "ok");
    }
    // Each stop takes a checkpoint. So both chains get all values.
    for round in 0..2 {
        restart();
        assert!(deployed.run(&["call", "kv", "put", "round", &round.to_string()]).status.success());
    }
    assert!(deployed.run(&["down", "kv"]).status.success());
    let dir = |replica| deployed.home.path().join(format!("services/kv/replicas/{replica}"));
    for replica in 0..3 {
        let copies = copies_of_values(&dir(replica).join("store")).unwrap();
        assert!(copies.len() == LONG_VALUES && copies.values().all(|files| files.len() == 2), "{copies:?}");
        for (key, files) in copies {
            let (path, offset) = files.into_iter().nth(key % 2).unwrap();
            fs::File::options().write(true).open(path).unwrap().write_all_at(b"rot", offset).unwrap();
        }
    }
    deployed.up_again();
    let (reader, before) = (client(&deployed.descriptor(), 60_000), [0, 1, 2].map(|at| deployed.pid(at)));
    for key in (0..LONG_VALUES).step_by(5) {
        let answer = reader.call(format!("get k{key}").into_bytes()).await.expect("an answer");
        assert!(answer.outcome.ends_with(value(key).as_bytes()), "key {key}");
    }
    assert_eq!([0, 1, 2].map(|at| deployed.pid(at)), before);
    let logs =
        [0, 1, 2].map(|replica| fs::read_to_string(dir(replica).join("replica.log")).unwrap()).concat();
    assert!(logs.contains("from the other checkpoint") && !logs.contains("using the previous one"), "{logs}");
}
