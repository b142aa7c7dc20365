//! Services that lose more replicas than they survive: what `rescue` reports about them, and what continues.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

use rustix::process::Signal;
use serde_json::Value;
use smr_consensus::checkpoint::{Checkpoint, CheckpointCertificate};
use smr_node::Identity;
use smr_node::backup::Restored;
use smr_node::survivor::Survivor;
use smr_replica::system::SystemState;
use smr_replica::{Genesis, Snapshot};
use smr_state::Section;
use smr_wire::{ReplicaId, Slot};

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, Kind, MINBFT, PAXOS, PBFT, signal};
use crate::processes::until;

/// Commands that must be answered before the losses, and again afterwards.
const ENOUGH: u64 = 60;

fn text(output: &std::process::Output) -> String {
    let text = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    text.iter().flat_map(|text| text.split_whitespace()).collect::<Vec<_>>().join(" ")
}

fn succeeds(deployed: &Deployed, arguments: &[&str]) -> String {
    let output = deployed.run(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", text(&output));
    text(&output)
}

fn replica(deployed: &Deployed, replica: usize) -> PathBuf {
    deployed.home.path().join("services/kv/replicas").join(replica.to_string())
}

/// Kills all replicas at once, as a power cut does.
async fn kill_all(deployed: &Deployed) {
    let status = deployed.status();
    let replicas = status["replicas"].as_array().expect("a list");
    let pids: Vec<u64> = replicas.iter().filter_map(|replica| replica["pid"].as_u64()).collect();
    pids.iter().for_each(|pid| signal(u32::try_from(*pid).expect("a process"), Signal::KILL));
    until("all are gone", || deployed.status()["group"]["up"] == 0).await;
}

fn destroy(deployed: &Deployed, replicas: &[usize]) {
    replicas.iter().for_each(|number| fs::remove_dir_all(replica(deployed, *number)).expect("it is there"));
}

fn report(deployed: &Deployed) -> Value {
    let output = deployed.run(&["rescue", "kv", "--json"]);
    assert!(output.status.success(), "{}", text(&output));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

/// Presses Ctrl-C when `rescue` asks for the name of the service. script(1) provides the terminal.
async fn interrupt_at_the_question(deployed: &Deployed) {
    let screen = deployed.home.path().join("screen");
    let shows = |text| fs::read_to_string(&screen).expect("text").contains(text);
    let mut script = Command::new("script");
    script.args(["-qec", concat!("exec '", env!("CARGO_BIN_EXE_smrcloud"), "' rescue kv"), "/dev/null"]);
    script.env("SMRCLOUD_HOME", deployed.home.path()).stdin(Stdio::piped());
    let mut script =
        script.stdout(File::create(&screen).expect("a file")).spawn().expect("util-linux has it");
    super::until_by(&mut script, "the question", || shows("Type the name")).await;
    script.stdin.as_mut().expect("a pipe").write_all(b"\x03").expect("it reads");
    until("its end", || script.try_wait().expect("a child").is_some()).await;
    assert!(script.wait().expect("a child").code() == Some(1) && shows("nothing was changed"));
}

/// A service on disk whose clients got answers until its replicas were killed.
async fn killed(kind: Kind) -> (Deployed, Clients) {
    let deployed = Deployed::up(kind.on_disk());
    // The replicas then have other decryption keys than the genesis names.
    succeeds(&deployed, &["refresh", "kv"]);
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;
    kill_all(&deployed).await;
    (deployed, clients)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_service_that_lost_two_of_four_replicas_continues_under_its_key_without_a_lost_answer() {
    let (deployed, clients) = killed(PBFT).await;
    let before = deployed.descriptor();
    let lost = [0, 2].map(|number| {
        let lost = deployed.home.path().join(format!("lost-{number}"));
        fs::rename(replica(&deployed, number), &lost).expect("it is there");
        lost
    });
    let found = report(&deployed);
    assert_eq!(
        (&found["lost"], &found["key"]),
        (&serde_json::json!([0, 2]), &Value::from("kept")),
        "{found}"
    );
    assert_eq!((&found["may_lack_commands"], &found["obstacle"]), (&Value::from(false), &Value::Null));
    let said = succeeds(&deployed, &["rescue", "kv"]);
    assert!(
        said.contains("No acknowledged command is lost") && said.contains("Nothing was changed"),
        "{said}"
    );
    interrupt_at_the_question(&deployed).await;
    assert_eq!(report(&deployed), found, "it changes nothing");

    succeeds(&deployed, &["rescue", "kv", "--yes"]);
    assert_eq!(deployed.descriptor().service_key, before.service_key);
    // The lost replicas return with the old configuration. They cannot continue it, nor disturb the others.
    let mut returned = lost.map(|dir| {
        let arguments = ["replica", "--dir", path(&dir), "--listen", "127.0.0.1:0", "--die-with-parent"];
        deployed
            .command(&arguments)
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("the program runs")
    });
    clients.answered(ENOUGH).await;
    until("all replicas work", || deployed.is_healthy(|status| status["group"]["n"] == 4)).await;
    clients.judge().await;
    for old in &mut returned {
        old.kill().and_then(|()| old.wait()).expect("an own process");
    }
    // That waits until all members have new shares of the key.
    succeeds(&deployed, &["replace", "kv", "1"]);
    // The new members return from their disks.
    succeeds(&deployed, &["down", "kv"]);
    deployed.up_again();
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn replicas_whose_keys_come_from_an_old_backup_get_new_shares_in_a_rescue() {
    let deployed = Deployed::up(PBFT.on_disk());
    let seed = |number| replica(&deployed, number).join("decryption.seed");
    let backup = [0, 2].map(|number| (number, fs::read(seed(number)).expect("a seed")));
    succeeds(&deployed, &["refresh", "kv"]);
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    let key = deployed.descriptor().service_key;
    kill_all(&deployed).await;
    for (number, old) in backup {
        fs::remove_dir_all(replica(&deployed, number).join("store")).expect("it is there");
        fs::write(seed(number), old).expect("an own file");
    }
    succeeds(&deployed, &["rescue", "kv", "--yes"]);
    assert_eq!(deployed.descriptor().service_key, key);
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_that_lost_three_of_four_replicas_continues_under_a_new_key_with_a_signed_statement() {
    let deployed = Deployed::up(PBFT.on_disk());
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    until("all have it", || deployed.is_healthy(is_alike)).await;
    kill_all(&deployed).await;
    let before = deployed.home.path().join("before.json");
    fs::write(&before, deployed.run(&["descriptor", "kv"]).stdout).expect("a file");
    let old = deployed.descriptor();
    destroy(&deployed, &[0, 1, 3]);
    let found = report(&deployed);
    assert_eq!((&found["may_lack_commands"], &found["key"]), (&Value::from(true), &Value::from("new")));
    let said = succeeds(&deployed, &["rescue", "kv"]);
    assert!(said.contains("Acknowledged commands may be missing"), "{said}");

    let output = deployed.run(&["rescue", "kv", "--yes", "--json"]);
    assert!(output.status.success(), "{}", text(&output));
    let rescued: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_ne!(deployed.descriptor().service_key, old.service_key);
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
    let statement = rescued["statement"].as_str().expect("a file");
    let checked = succeeds(&deployed, &["rescue", path(&before), "--check", statement]);
    assert!(checked.contains(&deployed.descriptor().service_key.to_string()), "{checked}");
    let forged = deployed.home.path().join("forged.json");
    let text = fs::read_to_string(statement).expect("a statement");
    fs::write(&forged, text.replace("left, and a signature", "left, but a signature")).expect("a file");
    let refused = deployed.run(&["rescue", path(&before), "--check", path(&forged)]);
    assert_eq!(refused.status.code(), Some(4), "{refused:?}");
    let aside = rescued["aside"].as_str().expect("a directory");
    assert!(PathBuf::from(aside).join("before/replicas/2/store").exists(), "nothing is deleted");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_killed_rescue_is_finished_by_the_same_command_under_either_key() {
    let deployed = Deployed::up(PBFT.on_disk());
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    succeeds(&deployed, &["down", "kv"]);
    let (key, rescued) = (deployed.descriptor().service_key, deployed.home.path().join("rescued/kv"));

    let rescue = ["rescue", "kv", "--yes", "--without", "0", "2"];
    deployed.kill_recovery(&rescue, |_| true);
    deployed.kill_recovery(&rescue, |record| record["replicas"][3]["restarts"] == 1);
    assert!(succeeds(&deployed, &rescue).contains("has lost 2 of 4"));
    assert_eq!(deployed.descriptor().service_key, key);
    assert!(rescued.join("1/before/replicas/1/store").exists() && !rescued.join("2").exists());
    succeeds(&deployed, &["call", "kv", "put", "later", "between"]);
    succeeds(&deployed, &["down", "kv"]);

    let rescue = [&rescue[..], &["--new-key"]].concat();
    deployed.kill_recovery(&rescue, |record| record["replicas"][1].is_object());
    assert!(text(&deployed.try_up()).contains("was interrupted"));
    succeeds(&deployed, &rescue);
    assert_ne!(deployed.descriptor().service_key, key);
    assert!(["before/admin.key", "succession.json"].iter().all(|file| rescued.join("3").join(file).exists()));
    assert_eq!(
        ["known", "later"].map(|it| deployed.run(&["call", "kv", "get", it]).stdout).concat(),
        b"before\nbetween\n"
    );
}

/// Two of three replicas lose their stores, but not their keys. `up` refuses to continue, and names a rescue.
async fn continues_with_one_store(kind: Kind) {
    let deployed = Deployed::up(kind.on_disk());
    let before = deployed.descriptor();
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    until("all have it", || deployed.is_healthy(is_alike)).await;
    kill_all(&deployed).await;
    [1, 2].iter().for_each(|number| {
        fs::remove_dir_all(replica(&deployed, *number).join("store")).expect("it is there");
    });
    let refused = deployed.try_up();
    assert!(!refused.status.success() && text(&refused).contains("rescue"), "{}", text(&refused));
    succeeds(&deployed, &["rescue", "kv", "--yes"]);
    assert_eq!(deployed.descriptor().service_key, before.service_key);
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
    until("all replicas work", || deployed.is_healthy(|status| status["group"]["n"] == 3)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn paxos_continues_under_its_key_with_the_store_of_one_replica_and_the_keys_of_all() {
    continues_with_one_store(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn minbft_continues_under_its_key_with_the_store_of_one_replica_and_the_keys_of_all() {
    continues_with_one_store(MINBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_corrupted_log_is_named_and_the_other_survivor_fills_its_gap() {
    let deployed = Deployed::up(PBFT.on_disk());
    for number in 0..20 {
        succeeds(&deployed, &["call", "kv", "put", &format!("key{number}"), "before"]);
    }
    until("all have it", || deployed.is_healthy(is_alike)).await;
    kill_all(&deployed).await;
    destroy(&deployed, &[0, 2]);
    corrupt(&replica(&deployed, 1).join("store"), b"key10");
    let found = report(&deployed);
    assert_eq!(found["lost"], serde_json::json!([0, 1, 2]), "{found}");
    let damages = found["replicas"]["1"]["damages"].to_string();
    assert!(damages.contains("is destroyed"), "{damages}");
    assert_eq!((&found["obstacle"], &found["state"]["gap"]), (&Value::Null, &Value::Null), "{found}");
    // Replica 1 still has its keys.
    assert_eq!(found["key"], "kept", "{found}");

    // Alone, it says where its knowledge ends.
    let alone = deployed.run(&["rescue", "kv", "--json", "--without", "3"]);
    let alone: Value = serde_json::from_slice(&alone.stdout).expect("JSON");
    let decided = |report: &Value| report["state"]["decided"].as_u64().expect("a slot");
    assert!(decided(&alone) < decided(&found) && alone["state"]["gap"].is_u64(), "{alone}");

    succeeds(&deployed, &["rescue", "kv", "--yes"]);
    for number in 0..20 {
        let get = ["call", "kv", "get", &format!("key{number}")];
        assert_eq!(deployed.run(&get).stdout, b"before\n", "key{number}");
    }
}

/// Flips a bit in each record with this text.
fn corrupt(store: &Path, text: &[u8]) {
    let files = fs::read_dir(store).expect("a store").map(|file| file.expect("a file").path());
    for log in files.filter(|path| path.display().to_string().contains("log-")) {
        let mut bytes = fs::read(&log).expect("a file");
        let found = bytes.windows(text.len()).enumerate().filter(|(_, found)| *found == text);
        let found: Vec<usize> = found.map(|(at, _)| at).collect();
        found.into_iter().for_each(|at| bytes[at] ^= 1);
        fs::write(&log, bytes).expect("a file");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn contradicting_certificates_are_reported_and_a_person_chooses() {
    let deployed = Deployed::up(PBFT.on_disk());
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    // This waits for a checkpoint.
    succeeds(&deployed, &["backup", "kv", path(&deployed.home.path().join("kv.backup"))]);
    until("all have it", || newest(&deployed, 1).is_some() && newest(&deployed, 1) == newest(&deployed, 3))
        .await;
    succeeds(&deployed, &["down", "kv"]);
    plant(&deployed, 1);
    destroy(&deployed, &[0, 2]);
    let found = report(&deployed);
    let conflict = &found["conflicts"][0];
    assert_eq!(
        (&conflict["about"], &conflict["sides"][0][1]),
        (&Value::from("states"), &Value::Null),
        "{found}"
    );
    assert_eq!(found["result"], Value::Null, "{found}");
    let refused = deployed.run(&["rescue", "kv", "--yes"]);
    let said = text(&refused);
    assert!(!refused.status.success() && said.contains("CONFLICT") && said.contains("--without"), "{said}");

    succeeds(&deployed, &["rescue", "kv", "--without", "1", "--yes"]);
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn the_log_above_the_last_checkpoint_can_be_given_up() {
    let deployed = Deployed::up(PAXOS.on_disk());
    succeeds(&deployed, &["call", "kv", "put", "known", "before"]);
    succeeds(&deployed, &["backup", "kv", path(&deployed.home.path().join("kv.backup"))]);
    until("all have it", || (0..3).all(|number| newest(&deployed, number).is_some())).await;
    succeeds(&deployed, &["call", "kv", "put", "later", "before"]);
    kill_all(&deployed).await;
    destroy(&deployed, &[1, 2]);
    let all = report(&deployed);
    assert!(all["result"]["slot"].as_u64() > all["state"]["certified"]["slot"].as_u64(), "{all}");
    let rescued = deployed.run(&["rescue", "kv", "--from-checkpoint", "--yes", "--json"]);
    let rescued: Value = serde_json::from_slice(&rescued.stdout).expect("JSON");
    assert_eq!(rescued["report"]["result"]["slot"], all["state"]["certified"]["slot"], "{rescued}");
    assert_eq!(deployed.run(&["call", "kv", "get", "known"]).stdout, b"before\n");
}

/// Gives a replica another state after the same slot, certified by the keys of three members.
fn plant(deployed: &Deployed, liar: usize) {
    let (dir, me) = (replica(deployed, liar), ReplicaId::at(liar));
    let genesis = Genesis::read(fs::read(dir.join("genesis.bin")).expect("a genesis")).expect("a genesis");
    let survivor = Survivor::read(&dir, &genesis, me).expect("a store");
    let slot = survivor.slots().next().expect("a checkpoint");
    let (_, state) = survivor.state(slot).expect("a state");
    let (system, application) = state.read().expect("a state");
    let system = SystemState { time: system.time.plus_ms(1), ..system };
    let snapshot = Snapshot::new(&system, Section::of_all(&application));
    let checkpoint = Checkpoint { slot, digest: snapshot.digest() };
    let statement = checkpoint.statement(&genesis.group());
    let identity = |number: usize| Identity::create_or_open(&replica(deployed, number)).expect("its keys");
    let votes =
        (0..3).map(|number| (ReplicaId::at(number), identity(number).identity().sign(&statement))).collect();
    fs::remove_dir_all(dir.join("store")).expect("it is there");
    let certificate = CheckpointCertificate { checkpoint, votes };
    let planted = Restored { genesis, certificate, snapshot: Arc::new(snapshot), system };
    planted.continue_replica(&dir, me, &identity(liar)).expect("a store");
}

/// The last checkpoint on the disk of a replica.
fn newest(deployed: &Deployed, number: usize) -> Option<Slot> {
    let dir = replica(deployed, number);
    let genesis = Genesis::read(fs::read(dir.join("genesis.bin")).ok()?).ok()?;
    Survivor::read(&dir, &genesis, ReplicaId::at(number)).ok()?.slots().next()
}

/// Whether all replicas have executed the same slots.
fn is_alike(status: &Value) -> bool {
    let replicas = status["replicas"].as_array().expect("a list");
    replicas.windows(2).all(|pair| pair[0]["digest"] == pair[1]["digest"])
}

fn path(path: &Path) -> &str {
    path.to_str().expect("text")
}
