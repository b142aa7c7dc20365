//! Backups of a running replica that are put back after all replicas were killed. The replica must not vote
//! with one, because later votes are missing.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::processes::deployed::{Deployed, PAXOS};
use crate::processes::until;

/// Puts the backup `$0` back as `$1`, each time with the script.
async fn is_refused_after(scripts: &[&str]) {
    let deployed = Deployed::up(PAXOS.on_disk());
    let (backup, place) =
        (deployed.home.path().join("backup"), deployed.home.path().join("services/kv/replicas/1"));
    let succeeds = |script: &str| {
        let ran = Command::new("sh").args(["-ec", script]).args([&backup, &place]).status();
        ran.expect("a shell").success()
    };
    let run = |script: &str| assert!(succeeds(script), "{script}");
    let put = |value: &str| assert!(deployed.run(&["call", "kv", "put", "allergy", value]).status.success());
    let mut accepted = Vec::new();
    for (number, script) in scripts.iter().enumerate() {
        until("it is healthy", || deployed.is_healthy(|_| true)).await;
        put("unknown");
        // From here on, each command needs a vote of replica 1.
        deployed.kill(2);
        // A replica that lags may rename a file meanwhile.
        until("a copy", || succeeds("rm -rf \"$0\" && cp -a \"$1\" \"$0\"")).await;
        // rsync takes files for equal whose size and second of modification are.
        let copied = SystemTime::now();
        until("the next second", || copied.elapsed().is_ok_and(|past| past > Duration::from_secs(1))).await;
        let value = format!("penicillin {number}");
        put(&value);
        [0, 1].into_iter().for_each(|replica| deployed.kill(replica));
        until("all are down", || deployed.status()["group"]["up"] == 0).await;
        run(script);
        let up = deployed.try_up();
        let said = String::from_utf8(up.stderr).expect("text");
        if up.status.success() || !said.contains("the store of replica 1 was copied") {
            accepted.push(format!("{script}: {said}"));
        }
        // The advice of `up`.
        run("rm -r \"$1/store\"");
        deployed.up_again();
        let held = deployed.run(&["call", "kv", "get", "allergy"]).stdout;
        assert!(String::from_utf8(held).expect("text").contains(&value), "{script}");
    }
    assert!(accepted.is_empty(), "{accepted:#?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_does_not_vote_with_a_backup_that_cp_or_tar_put_back() {
    is_refused_after(&[
        "rm -r \"$1\"; cp -a \"$0\" \"$1\"",
        "cp -a \"$0/.\" \"$1\"",
        "cp -r \"$0/.\" \"$1\"",
        "rm -r \"$1\"/*; tar -C \"$0\" -cf - . | tar -C \"$1\" -xf -",
        "tar -C \"$0\" -cf - . | tar -C \"$1\" -xf -",
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs rsync; .ci/run runs it"]
async fn drill_a_replica_does_not_vote_with_a_backup_that_rsync_put_back() {
    is_refused_after(&[
        "rsync -a \"$0/\" \"$1\"",
        "rsync -a --delete \"$0/\" \"$1\"",
        "rsync -a --checksum \"$0/\" \"$1\"",
        "rsync -a --inplace \"$0/\" \"$1\"",
        "rsync -a --inplace --checksum --delete \"$0/\" \"$1\"",
    ])
    .await;
}

/// With `--trust-copies`, `up` takes the old store for the present one, as it takes that of a virtual machine
/// that was set back.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_replica_whose_disk_was_set_back_notices_it_and_is_readmitted() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let (backup, place) =
        (deployed.home.path().join("backup"), deployed.home.path().join("services/kv/replicas/1"));
    let copy = |from: &Path, to: &Path| {
        assert!(Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs").success());
    };
    let down = || assert!(deployed.run(&["down", "kv"]).status.success());
    down();
    copy(&place, &backup);
    deployed.up_again();
    // The next checkpoint needs the vote of replica 1.
    deployed.kill(2);
    assert!(deployed.run(&["call", "kv", "put", "allergy", "penicillin"]).status.success());
    down();
    std::fs::remove_dir_all(&place).expect("it is there");
    copy(&backup, &place);
    let up = deployed.run(&["up", &deployed.description(), "--detach", "--no-supervisor", "--trust-copies"]);
    assert!(up.status.success(), "{}", String::from_utf8_lossy(&up.stderr));
    until("it ends and says why", || {
        let replica = &deployed.status()["replicas"][1];
        let words = replica["ended"]["words"].as_str();
        replica["state"] == "down" && words.is_some_and(|words| words.contains("was set back"))
    })
    .await;
    deployed.up_again();
    until("it votes again", || deployed.is_healthy(|status| status["replicas"][1]["generation"] == 1)).await;
    let held = deployed.run(&["call", "kv", "get", "allergy"]).stdout;
    assert!(String::from_utf8(held).expect("text").contains("penicillin"));
}
