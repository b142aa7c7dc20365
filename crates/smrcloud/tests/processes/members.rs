//! Members change while a service runs under load. The clients keep their first descriptor.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::Stdio;

use rustix::process::Signal;
use serde_json::Value;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, MENCIUS, PAXOS, PBFT, signal};
use crate::processes::until;

/// Commands that must be answered before each step.
const ENOUGH: u64 = 60;

fn describe(deployed: &Deployed, before: &str, now: &str) {
    let text = fs::read_to_string(deployed.description()).expect("a description");
    assert!(text.contains(before), "{text}");
    fs::write(deployed.description(), text.replace(before, now)).expect("a description");
}

fn succeeds(deployed: &Deployed, arguments: &[&str]) {
    let output = deployed.run(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Whether all replicas work, and there are this many.
fn has(deployed: &Deployed, replicas: usize) -> bool {
    deployed.is_healthy(|status| {
        status["group"]["n"] == replicas
            && status["replicas"].as_array().is_some_and(|all| all.len() == replicas)
    })
}

/// The lowest number of a configuration that a replica is in.
fn configuration(deployed: &Deployed) -> u64 {
    let status = deployed.status();
    let each = status["replicas"].as_array().expect("replicas").iter();
    each.filter_map(|replica| replica["generation"].as_u64()).min().expect("one answers")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_service_grows_replaces_all_its_replicas_and_shrinks_under_load() {
    let deployed = Deployed::up(PBFT.on_disk());
    let (description, key) = (deployed.description(), deployed.descriptor().service_key);
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;

    describe(&deployed, "faults = 1", "faults = 2");
    succeeds(&deployed, &["apply", &description]);
    assert!(has(&deployed, 7), "{}", deployed.status());
    clients.answered(ENOUGH).await;
    // The first descriptor names none of the others.
    succeeds(&deployed, &["replace", "kv", "0", "1", "2", "3"]);
    clients.answered(ENOUGH).await;

    describe(&deployed, "faults = 2", "faults = 1");
    let refused = deployed.run(&["apply", &description]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--yes"));
    succeeds(&deployed, &["apply", &description, "--yes"]);
    assert!(has(&deployed, 4), "{}", deployed.status());
    clients.answered(ENOUGH).await;
    assert_eq!(deployed.descriptor().service_key, key);
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_change_continues_after_its_command_and_a_replica_were_killed() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    describe(&deployed, "faults = 1", "faults = 2");
    let description = deployed.description();
    let mut apply =
        deployed.command(&["apply", &description]).stdout(Stdio::piped()).spawn().expect("it runs");
    let said = BufReader::new(apply.stdout.take().expect("a pipe")).lines().map_while(Result::ok);
    // The plan has the same words, but not at the beginning of a line.
    assert!(said.into_iter().any(|line| line.starts_with("adds 4;")));
    signal(apply.id(), Signal::KILL);
    apply.wait().expect("it has ended");
    deployed.kill(2);
    succeeds(&deployed, &["apply", &description]);
    assert!(has(&deployed, 7), "{}", deployed.status());
    clients.answered(ENOUGH).await;
    clients.judge().await;

    // The new members return from their disks, as the first ones do.
    succeeds(&deployed, &["call", "kv", "put", "a", "b"]);
    succeeds(&deployed, &["down", "kv"]);
    deployed.up_again();
    until("all are back", || has(&deployed, 7)).await;
    assert_eq!(deployed.run(&["call", "kv", "get", "a"]).stdout, b"b\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_service_with_new_members_is_restored_from_a_backup_under_its_key() {
    let deployed = Deployed::up(PBFT.on_disk());
    let key = deployed.descriptor().service_key;
    succeeds(&deployed, &["call", "kv", "put", "a", "b"]);
    succeeds(&deployed, &["replace", "kv", "0", "2"]);
    let in_home = |name: &str| deployed.home.path().join(name).display().to_string();
    let (backup, passphrase) = (in_home("kv.backup"), in_home("passphrase"));
    fs::write(&passphrase, "correct horse battery staple\n").expect("a file");
    fs::set_permissions(&passphrase, Permissions::from_mode(0o600)).expect("an own file");
    succeeds(&deployed, &["backup", "kv", &backup, "--with-keys", "--passphrase-file", &passphrase]);
    succeeds(&deployed, &["down", "kv", "--erase"]);
    succeeds(&deployed, &["restore", &backup, "--passphrase-file", &passphrase]);
    until("all are back", || has(&deployed, 4)).await;
    assert_eq!(deployed.run(&["call", "kv", "get", "a"]).stdout, b"b\n");
    assert_eq!(deployed.descriptor().service_key, key);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_replica_that_lost_its_keys_is_replaced() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    deployed.kill(2);
    let lost = deployed.home.path().join("services/kv/replicas/2");
    fs::remove_dir_all(&lost).expect("it is there");
    let advice = |status: &Value| status["group"]["advice"].to_string().contains("smrcloud replace kv 2");
    until("`status` names the command", || advice(&deployed.status())).await;
    succeeds(&deployed, &["replace", "kv", "2"]);
    assert!(has(&deployed, 4), "{}", deployed.status());
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_refresh_erases_earlier_keys_and_a_member_without_a_share_gets_one_before_another_leaves() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    let dir = |replica: usize| deployed.home.path().join(format!("services/kv/replicas/{replica}"));
    let files =
        || (0..4).flat_map(|replica| ["decryption.seed", "dealing.seed"].map(|name| dir(replica).join(name)));
    let seeds = || files().map(|file| fs::read(file).expect("a seed")).collect::<Vec<_>>();
    let all_have = |epoch: u64| {
        let is_new = |replica: &Value| replica["epoch"] == epoch && replica["old_shares"] == "erased";
        deployed.is_healthy(|status| status["replicas"].as_array().expect("replicas").iter().all(is_new))
    };
    let first = seeds();
    succeeds(&deployed, &["refresh", "kv"]);
    assert!(all_have(2), "{}", deployed.status());
    assert!(seeds().iter().all(|seed| !first.contains(seed)));
    clients.answered(ENOUGH).await;

    // As if its keys were put back from an old backup.
    deployed.kill(0);
    fs::write(dir(0).join("decryption.seed"), &first[0]).expect("an own file");
    deployed.up_again();
    let advice = || deployed.status()["group"]["advice"].to_string();
    until("`status` names the command", || advice().contains("smrcloud refresh kv")).await;
    succeeds(&deployed, &["replace", "kv", "3"]);
    assert!(all_have(5), "one resharing for replica 0, and two for the new member: {}", deployed.status());
    assert_eq!(advice(), "[]");
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_service_continues_with_trusted_cores_and_without_them_again() {
    let deployed = Deployed::up(PBFT.on_disk());
    let (description, key) = (deployed.description(), deployed.descriptor().service_key);
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    let byzantine = "against = \"byzantine\"";
    let hybrid = "against = \"byzantine\"\ntrusted_hardware = \"software\"";
    describe(&deployed, byzantine, hybrid);
    describe(&deployed, "pbft", "ebawa");
    let refused = deployed.run(&["apply", &description]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--yes"));
    succeeds(&deployed, &["apply", &description, "--yes"]);
    assert!(has(&deployed, 3), "{}", deployed.status());
    clients.answered(ENOUGH).await;
    // Its new trusted core is readmitted.
    deployed.kill(1);
    deployed.up_again();
    until("it is back", || has(&deployed, 3)).await;

    describe(&deployed, hybrid, byzantine);
    describe(&deployed, "ebawa", "pbft");
    succeeds(&deployed, &["apply", &description]);
    assert!(has(&deployed, 4) && deployed.status()["group"]["protocol"] == "pbft", "{}", deployed.status());
    // A replica resumes the incarnation of its store, with all its votes.
    let votes_in = configuration(&deployed);
    deployed.kill(0);
    deployed.up_again();
    until("it is back", || has(&deployed, 4)).await;
    assert_eq!(configuration(&deployed), votes_in);
    clients.answered(ENOUGH).await;
    assert_eq!(deployed.descriptor().service_key, key);
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_no_replica_that_clients_believed_stays_when_machines_may_lie() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    let keys = || -> Vec<String> {
        let public = |replica: usize| {
            let path = format!("services/kv/replicas/{replica}/public.json");
            let text = fs::read_to_string(deployed.home.path().join(path)).expect("it was written");
            let public: Value = serde_json::from_str(&text).expect("JSON");
            public["replica"]["channel"].as_str().expect("a key").to_owned()
        };
        (0..3).map(public).collect()
    };
    let before = keys();
    describe(&deployed, "crash", "byzantine");
    describe(&deployed, "paxos", "pbft");
    succeeds(&deployed, &["apply", &deployed.description()]);
    assert!(has(&deployed, 4), "{}", deployed.status());
    assert!(keys().iter().all(|key| !before.contains(key)));
    clients.answered(ENOUGH).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn clients_that_ask_for_signatures_get_them_also_when_machines_only_crash() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    describe(&deployed, "byzantine", "crash");
    describe(&deployed, "pbft", "paxos");
    succeeds(&deployed, &["apply", &deployed.description(), "--yes"]);
    assert!(has(&deployed, 3) && deployed.status()["group"]["protocol"] == "paxos", "{}", deployed.status());
    clients.answered(ENOUGH).await;
    let settled = configuration(&deployed);
    // The supervisor leaves it at that.
    succeeds(&deployed, &["apply", &deployed.description()]);
    clients.answered(ENOUGH).await;
    assert_eq!(configuration(&deployed), settled);
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn the_administrator_gets_another_key_while_the_service_runs() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    let file = deployed.home.path().join("services/kv/admin.key");
    let stolen = fs::read(&file).expect("a key");
    succeeds(&deployed, &["administrator", "rekey", "kv"]);
    let new = fs::read(&file).expect("a key");
    assert_ne!(new, stolen);
    until("all obey the new key", || has(&deployed, 4)).await;
    // A replica that starts again learns it from its disk.
    deployed.run(&["down", "kv"]);
    succeeds(&deployed, &["up", "kv", "--detach"]);
    until("all obey it again", || has(&deployed, 4)).await;
    // The next members know the new key, which signs for them.
    succeeds(&deployed, &["replace", "kv", "1"]);
    clients.answered(ENOUGH).await;
    fs::write(&file, &stolen).expect("it is there");
    let obey = |status: &Value| {
        status["replicas"].as_array().expect("replicas").iter().any(|replica| replica["generation"].is_u64())
    };
    assert!(!obey(&deployed.status()), "replicas obey the old key");
    fs::write(&file, &new).expect("it is there");
    assert!(has(&deployed, 4), "{}", deployed.status());
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn another_protocol_takes_over_and_keeps_the_state_in_memory() {
    let deployed = Deployed::up(MENCIUS);
    let clients = Clients::start(deployed.descriptor(), 2);
    clients.answered(ENOUGH).await;
    let before = configuration(&deployed);
    describe(&deployed, "mencius", "paxos");
    succeeds(&deployed, &["apply", &deployed.description()]);
    assert!(configuration(&deployed) > before && deployed.status()["group"]["protocol"] == "paxos");
    succeeds(&deployed, &["rejuvenate", "kv"]);
    clients.answered(ENOUGH).await;
    clients.judge().await;
}
