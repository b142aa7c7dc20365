//! Backups of a service that answers clients meanwhile, and services that are made of them.

mod originals;

use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use smr_client::Client;
use smr_recovery::restore::Backup;
use smr_wire::Descriptor;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, Kind, MINBFT, PAXOS, PBFT};
use crate::processes::until;

const CLIENTS: usize = 4;

const TIMEOUT_MS: u64 = 60_000;

/// Clients that count. Each writes every number first to `a` and then to `b`, so each state that a client can
/// see has b <= a <= b + 1.
struct Counting {
    acknowledged: Arc<[AtomicU64; CLIENTS]>,
    stop: Arc<AtomicBool>,
    tasks: Vec<tokio::task::JoinHandle<()>>,
}

impl Counting {
    fn start(descriptor: &Descriptor) -> Counting {
        let (acknowledged, stop) = (Arc::<[AtomicU64; CLIENTS]>::default(), Arc::<AtomicBool>::default());
        let count = |number: usize| {
            let (client, acknowledged) = (client(descriptor, TIMEOUT_MS), acknowledged.clone());
            let stop = stop.clone();
            tokio::spawn(async move {
                for value in 1u64.. {
                    if stop.load(Ordering::Relaxed) {
                        return;
                    }
                    for key in ["a", "b"] {
                        let put = format!("put {key}{number} {value}");
                        client.call(put.into_bytes()).await.expect("an answer");
                    }
                    acknowledged[number].store(value, Ordering::Relaxed);
                }
            })
        };
        let tasks = (0..CLIENTS).map(count).collect();
        Counting { acknowledged, stop, tasks }
    }

    fn acknowledged(&self) -> Vec<u64> {
        self.acknowledged.iter().map(|count| count.load(Ordering::Relaxed)).collect()
    }

    async fn end(self) {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.expect("a client");
        }
    }
}

/// A backup made under load, with what the clients knew before it began.
struct Made {
    file: PathBuf,
    passphrase: PathBuf,
    before: Vec<u64>,
    after: Vec<u64>,
}

/// Everything that a command printed, in one line.
fn said(output: &Output) -> String {
    let text = [&output.stderr, &output.stdout].map(|bytes| String::from_utf8_lossy(bytes));
    text.iter().flat_map(|text| text.split_whitespace()).collect::<Vec<_>>().join(" ")
}

async fn back_up(service: &Deployed, options: &[&str]) -> Made {
    let (file, passphrase) = (service.home.path().join("kv.backup"), service.home.path().join("passphrase"));
    fs::write(&passphrase, "correct horse\r\n").expect("a file");
    fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).expect("an own file");
    let clients = Counting::start(&service.descriptor());
    until("all clients count", || clients.acknowledged().iter().all(|count| *count > 2)).await;
    let before = clients.acknowledged();
    let mut command = service.command(&["backup", "kv", path(&file)]);
    command.args(options);
    if !options.is_empty() {
        command.args(["--passphrase-file", path(&passphrase)]);
    }
    let made = tokio::task::spawn_blocking(move || command.output().expect("the program runs"));
    let made = made.await.expect("no panic");
    assert!(made.status.success(), "{}", said(&made));
    let reached = clients.acknowledged();
    until("the service continues", || clients.acknowledged() > reached).await;
    let shared = clients.acknowledged.clone();
    clients.end().await;
    let after = shared.iter().map(|count| count.load(Ordering::Relaxed)).collect();
    assert_eq!(fs::metadata(&file).expect("a file").permissions().mode() & 0o777, 0o600);
    Made { file, passphrase, before, after }
}

fn path(path: &Path) -> &str {
    path.to_str().expect("text")
}

async fn number(client: &Client, key: &str) -> u64 {
    let answer = client.call(format!("get {key}").into_bytes()).await.expect("an answer").outcome;
    let text = String::from_utf8(answer).expect("text");
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    digits.parse().unwrap_or_else(|_| panic!("{text}"))
}

/// The state is one that a client could have seen, and has everything that was acknowledged before the
/// backup began.
async fn judge(made: &Made, descriptor: &Descriptor) {
    let client = client(descriptor, TIMEOUT_MS);
    for (index, (before, after)) in made.before.iter().zip(&made.after).enumerate() {
        let (a, b) =
            (number(&client, &format!("a{index}")).await, number(&client, &format!("b{index}")).await);
        assert!(b <= a && a <= b + 1, "a = {a}, b = {b}");
        assert!((*before..=*after).contains(&b), "{b} is not within {before}..={after}");
    }
}

async fn continues_under_its_key(kind: Kind) {
    let old = Deployed::up(kind.on_disk());
    let made = back_up(&old, &["--with-keys"]).await;
    let descriptor = old.descriptor();
    let again = old.run(&[
        "restore",
        path(&made.file),
        "--name",
        "twin",
        "--take-over",
        "--passphrase-file",
        path(&made.passphrase),
    ]);
    assert!(!again.status.success() && said(&again).contains("runs here as `kv`"), "{}", said(&again));
    let new = Deployed::described(kind.on_disk());
    if kind.protocol == PBFT.protocol {
        // No key of the backup is left, besides that of the service.
        for change in [&["rejuvenate", "kv"][..], &["administrator", "rekey", "kv"]] {
            let changed = old.run(change);
            assert!(changed.status.success(), "{}", said(&changed));
        }
    }
    let take_over = ["restore", path(&made.file), "--take-over", "--passphrase-file", path(&made.passphrase)];
    let beside = new.run(&take_over);
    assert!(!beside.status.success() && said(&beside).contains("still runs"), "{}", said(&beside));
    assert!(old.run(&["down", "kv"]).status.success());

    let wrong = new.home.path().join("wrong");
    fs::write(&wrong, "wrong").expect("a file");
    fs::set_permissions(&wrong, fs::Permissions::from_mode(0o600)).expect("an own file");
    let refused = new.run(&["restore", path(&made.file), "--passphrase-file", path(&wrong)]);
    assert!(
        !refused.status.success() && said(&refused).contains("the passphrase is wrong"),
        "{}",
        said(&refused)
    );
    let restored = new.run(&take_over);
    assert!(restored.status.success(), "{}", said(&restored));
    assert!(said(&restored).contains("Never start the old one again"), "{}", said(&restored));
    assert_eq!(new.descriptor().service_key, descriptor.service_key);
    judge(&made, &descriptor).await;
    until("it is healthy", || new.is_healthy(|_| true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_restored_service_of_pbft_answers_clients_that_know_the_old_one() {
    continues_under_its_key(PBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_restored_service_of_paxos_answers_clients_that_know_the_old_one() {
    continues_under_its_key(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_restored_service_with_trusted_cores_answers_clients_that_know_the_old_one() {
    continues_under_its_key(MINBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_service_in_memory_is_restored_under_a_new_key_also_if_a_replica_is_down() {
    let old = Deployed::up(PBFT);
    let useless = old.run(&["backup", "kv", "kv.backup", "--with-keys", "--passphrase-file", "/dev/null"]);
    assert!(!useless.status.success(), "{}", said(&useless));
    assert!(old.run(&["pause", "kv", "other"]).status.success());
    old.kill(3);
    let made = back_up(&old, &[]).await;
    let new = Deployed::described(PBFT);
    let restored = new.run(&["restore", path(&made.file)]);
    assert!(restored.status.success(), "{}", said(&restored));
    assert!(said(&restored).contains("clients need the new descriptor"), "{}", said(&restored));
    assert!(said(&restored).contains("is paused in the backup"), "{}", said(&restored));
    assert_ne!(new.descriptor().service_key, old.descriptor().service_key);
    judge(&made, &new.descriptor()).await;
    // A replica that starts again begins with the same state.
    new.kill(2);
    until("it is healthy", || new.is_healthy(|status| status["replicas"][2]["restarts"] == 1)).await;
    // A later member lacks the file with that state.
    let replaced = new.run(&["replace", "kv", "1"]);
    assert!(replaced.status.success(), "{}", said(&replaced));
    judge(&made, &new.descriptor()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_back_up_that_was_changed_or_cut_off_is_refused() {
    let service = Deployed::up(PAXOS);
    let made = back_up(&service, &[]).await;
    let whole = fs::read(&made.file).expect("a file");
    let is_refused = |bytes: &[u8]| Backup::read(&made.file, bytes).is_err();
    assert!(!is_refused(&whole) && is_refused(&[&whole[..], b"\n"].concat()));
    let step = whole.len() / 200 + 1;
    for at in (0..64).chain((64..whole.len()).step_by(step)).chain(whole.len() - 33..whole.len()) {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        assert!(is_refused(&bytes), "byte {at} of {}", whole.len());
        assert!(is_refused(&whole[..at]), "cut off at {at}");
    }
    let other = service.run(&["restore", &service.description()]);
    assert!(said(&other).contains("is no backup"), "{}", said(&other));
    let taken = service.run(&["backup", "kv", &service.description()]);
    assert!(said(&taken).contains("exists and is no backup"), "{}", said(&taken));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_a_killed_restore_is_finished_by_the_same_command_under_either_key() {
    let service = Deployed::up(PAXOS.on_disk());
    let made = back_up(&service, &["--with-keys"]).await;
    let old_key = ["restore", path(&made.file), "--passphrase-file", path(&made.passphrase)];
    let new_key = ["restore", path(&made.file), "--new-key", "--passphrase-file", path(&made.passphrase)];
    for restore in [&old_key[..], &new_key] {
        assert!(service.run(&["down", "kv", "--erase"]).status.success());
        service.kill_recovery(restore, |record| record["replicas"][1]["core"].is_string());
        if restore == old_key {
            assert!(said(&service.run(&new_key)).contains("may have answered clients"));
        }
        let repeated = service.run(restore);
        assert!(repeated.status.success(), "{}", said(&repeated));
        judge(&made, &service.descriptor()).await;
        assert!(said(&service.run(restore)).contains("here already"));
    }
}

/// Writes a script that calls its application `name`, and runs `replica` as its replicas.
fn write_program(service: &Deployed, name: &str, replica: &str) -> PathBuf {
    let file = service.home.path().join(name);
    let declared = smr_node::atomicity::Declared::PLAIN.answer(name);
    let script = format!(
        "#!/bin/sh\n[ \"$2\" = --atomic ] && exec echo '{declared}'\n[ \"$1\" = name ] && exec echo {name}\n\
         exec '{replica}' \"$@\"\n"
    );
    fs::write(&file, script).expect("a file");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o700)).expect("an own file");
    file
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn a_backup_passes_through_pipes_and_a_program_that_cannot_read_it_is_named_at_once() {
    let service = Deployed::described(PAXOS.on_disk());
    let [kv, bank] =
        ["kv", "bank"].map(|builtin| write_program(&service, builtin, env!("CARGO_BIN_EXE_smrcloud")));
    let (broken, passphrase) =
        (write_program(&service, "broken", "false"), service.home.path().join("passphrase"));
    smr_os::files::write_new_secret(&passphrase, b"words").expect("a file");
    let with_keys = ["--passphrase-file", path(&passphrase)];
    let description = "name = 'kv'\n[application]\nprogram = 'kv'\n[wish]\nfaults = 0\nagainst = 'crash'\n";
    fs::write(service.description(), description).expect("a file");
    service.up_again();
    assert!(service.run(&["call", "kv", "put", "a", "1"]).status.success());
    let made = service.run(&[&["backup", "kv", "-", "--json", "--with-keys"], &with_keys[..]].concat());
    let result: serde_json::Value = serde_json::from_slice(&made.stderr).expect("JSON");
    assert_eq!((made.status.code(), &result["bytes"]), (Some(0), &made.stdout.len().into()));
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let unread = service.command(&["backup", "kv", "/dev/stdout"]).stdout(writer).output().expect("it runs");
    assert!(unread.status.code() == Some(1) && said(&unread).contains("Broken pipe"), "{}", said(&unread));
    assert!(service.run(&["down", "kv", "--erase"]).status.success());

    let restore = |program: Option<&Path>, keys: &[&str]| {
        let mut command = service.command(&["restore", "-"]);
        command.args(program.into_iter().flat_map(|program| ["--program", path(program)]));
        let command = command.args(keys).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut restore = command.spawn().expect("the program runs");
        restore.stdin.take().expect("a pipe").write_all(&made.stdout).expect("it reads all");
        restore.wait_with_output().expect("it ends")
    };
    let wrong = restore(Some(&bank), &[&["--new-key"], &with_keys[..]].concat());
    assert!(!wrong.status.success() && said(&wrong).contains("cannot read the state"), "{}", said(&wrong));
    let ended = restore(Some(&broken), &with_keys);
    assert!(!ended.status.success() && said(&ended).contains("exit code 1"), "{}", said(&ended));
    fs::remove_file(kv).expect("it is there");
    let right = restore(None, &with_keys);
    assert!(right.status.success(), "{}", said(&right));
    assert_eq!(service.run(&["call", "kv", "get", "a", "--out", "-"]).stdout, b"1");
}
