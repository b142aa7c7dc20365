//! The archiver of a supervisor, while processes and the store fail.

use std::fs;
use std::path::Path;
use std::process::Output;

use rustix::process::Signal;
use serde_json::{Value, json};
use smr_os::files::write_new_secret;

use super::s3_server::S3Server;
use crate::processes::deployed::{Deployed, Kind, MINBFT, PAXOS, PBFT, signal};
use crate::processes::unattended::{is_alive, supervisor};
use crate::processes::until;

fn described(kind: Kind, lines: &str) -> Deployed {
    let deployed = Deployed::described(kind);
    write_new_secret(&deployed.home.path().join("phrase"), b"open sesame\n").expect("a file");
    deployed.describe_also(&format!("[backups]\npassphrase_file = 'phrase'\n{lines}\n"));
    deployed
}

fn errors(output: &Output) -> String {
    Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ")
}

/// Runs in the home.
fn run(deployed: &Deployed, line: &str) -> Value {
    let mut command = deployed.command(&Vec::from_iter(line.split(' ').chain(["--json"])));
    let output = command.current_dir(&deployed.home).output().expect("the program runs");
    assert!(output.status.success(), "{line}: {}", errors(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Returns the status of the archive, once it has all that was acknowledged so far.
async fn archived(deployed: &Deployed) -> Value {
    let began = std::time::Instant::now();
    until("the archive has caught up", || {
        let waited_ms = began.elapsed().as_millis();
        deployed.status()["archive"]["lag_ms"].as_u64().is_some_and(|ms| u128::from(ms) < waited_ms)
    })
    .await;
    deployed.status()["archive"].take()
}

fn archiver(deployed: &Deployed) -> u32 {
    fs::read_to_string(deployed.home.path().join("locks/kv.archive")).expect("a lock").parse().expect("a pid")
}

/// Erases the service, restores it with these `words`, and returns its number of keys.
async fn restored_size(deployed: &Deployed, words: &str) -> String {
    let last = archiver(deployed);
    assert_eq!(run(deployed, "down kv --erase")["archive_lags"], Value::Null);
    until("the archiver exits", || !is_alive(last)).await;
    run(deployed, &format!("restore {words} --passphrase-file phrase"));
    String::from_utf8_lossy(&deployed.run(&["call", "kv", "size"]).stdout).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas and an S3 server; .ci/run runs it"]
async fn a_bucket_gets_every_command_with_credentials_that_only_the_first_up_had() {
    let server = S3Server::start();
    let section = server.section("a");
    let deployed = described(PAXOS.on_disk(), section.split("credentials_file").next().expect("a part"));
    let up = |secret| {
        let mut up = deployed.command(&["up", &deployed.description(), "--detach"]);
        up.env("AWS_ACCESS_KEY_ID", "tester").env("AWS_SECRET_ACCESS_KEY", secret).output().expect("it runs")
    };
    let (refused, secret) = (up("wrong"), "secret-of-the-store");
    assert!(!refused.status.success() && errors(&refused).contains("check the credentials"), "{refused:?}");
    assert!(up(secret).status.success());
    let record = deployed.home.path().join("services/kv/service.json");
    for file in [format!("/proc/{}/environ", deployed.pid(0)).into(), record] {
        assert!(!fs::read_to_string(&file).expect("text").contains(secret), "{}", file.display());
    }
    let first = archived(&deployed).await;

    signal(server.process.id(), Signal::STOP);
    run(&deployed, "call kv put while frozen");
    let killed = [supervisor(&deployed), archiver(&deployed)];
    killed.into_iter().for_each(|pid| signal(pid, Signal::KILL));
    until("both have exited", || !killed.into_iter().any(is_alive)).await;
    run(&deployed, "up kv --detach");
    signal(server.process.id(), Signal::CONT);
    assert_eq!(archived(&deployed).await["base"]["slot"], first["base"]["slot"], "there was no gap");

    run(&deployed, "call kv put last word");
    let (endpoint, file) = (server.endpoint(), server.credentials_file());
    let words = format!("s3://archives/a --endpoint {endpoint} --credentials-file {}", file.display());
    assert_eq!(restored_size(&deployed, &words).await, "2");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/full runs it"]
async fn extended_the_log_has_no_gap_through_a_replacement_a_stop_and_another_protocol() {
    let deployed = described(PBFT.on_disk(), "to = 'store'");
    let description = deployed.description();
    run(&deployed, &format!("up {description} --detach"));
    let other = described(MINBFT.on_disk(), "to = 'store'");
    fs::copy(other.description(), &description).expect("a file");
    for (key, line) in ["replace kv 1", &format!("apply {description} --yes")].into_iter().enumerate() {
        let base = archived(&deployed).await["base"]["slot"].take();
        if key == 0 {
            assert_eq!(run(&deployed, "down kv")["archive_lags"], Value::Null);
            run(&deployed, "up kv --detach");
        }
        run(&deployed, line);
        until("a base of the new members", || deployed.status()["archive"]["base"]["slot"] != base).await;
        run(&deployed, &format!("call kv put {key} value"));
    }
    archived(&deployed).await;
    let spans = run(&deployed, "archive kv --verify")["spans"].take();
    assert_eq!(spans.as_array().map(Vec::len), Some(1), "{spans}");
    assert_eq!(restored_size(&deployed, "./store").await, "2");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/full runs it"]
async fn extended_an_archive_recovers_from_damage_and_from_the_loss_of_its_folder() {
    let deployed = described(PAXOS, "to = 'store'\nkeep_for = '4 s'\nevery = '10 s'");
    run(&deployed, &format!("up {} --detach", deployed.description()));
    run(&deployed, "call kv put first value");
    let first = archived(&deployed).await;
    let folder = Path::new(first["location"].as_str().expect("a folder"));
    for pack in fs::read_dir(folder.join("packs")).expect("packs").flatten() {
        fs::write(pack.path(), "rot").expect("a file");
    }
    let field = |name: &str| deployed.status()["archive"][name].take();
    until("the check finds the damage", || field("damage") != json!([])).await;
    until("the damage has expired", || field("damage") == json!([])).await;

    let store = deployed.home.path().join("store");
    fs::rename(&store, store.with_extension("lost")).expect("a folder");
    fs::write(&store, "no folder").expect("a file");
    run(&deployed, "call kv put second value");
    until("a failure", || field("failure").is_string()).await;
    fs::remove_file(&store).expect("a file");
    until("a new base", || field("failure").is_null() && folder.join("bases").exists()).await;
    run(&deployed, "archive kv --verify");
    assert_eq!(restored_size(&deployed, "./store").await, "2");
}
