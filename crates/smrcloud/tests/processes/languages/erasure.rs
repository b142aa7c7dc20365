//! A search of all files finds a deleted value before a purge, and not after it.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{Duration, Instant};

use smr_archive::{Access, Archive, Location, Store};
use smr_client::{Failure, IdempotencyKey, KEY_PURGED};

use super::sdk::PYTHON;
use super::service::{Counting, Service, text};
use crate::processes::deployed::{Kind, PAXOS, PBFT};
use crate::processes::until;

const PROGRAM: &str = r#"
from datetime import timedelta
from smrcloud import Application
app = Application("ward", atomic=True)
patients, total = app.table("patients", dict), app.counter("total")
patients.index("by_name", ["name"])
events = app.stream("admissions", str, age_max=timedelta(seconds=1))
@app.command
def admit(ctx, name):
    patients.put(ctx, name, {"name": name})
    events.append(ctx, name)
    ctx.set_timer(name, timedelta(days=1), "discharge", name)
    return name
@app.command
def discharge(ctx, name):
    patients.delete(ctx, name)
    ctx.cancel_timer(name)
@app.command
def fail(ctx, name): raise KeyError(name)
@app.command
def add(ctx): return str(total.add(ctx, 1))
app.run()
"#;

/// It is a key, an indexed field, an event, a timer, a reply and the text of an exception.
const SECRET: &str = "quirinus";

/// The name of a patient who stays.
const OTHER: &str = "walburga";

const PASSPHRASE: &str = "a passphrase for the archive";

const BOUND: Duration = Duration::from_secs(120);

fn ward(kind: Kind) -> Service {
    let service = Service::described(kind, "command = ['.venv/bin/python', 'app.py']");
    symlink(PYTHON.built("venv"), service.path(".venv")).expect("a link");
    service.write("app.py", PROGRAM);
    service
}

/// The files below `path` that contain `word`.
fn search(service: &Service, path: &str, word: &str) -> String {
    let mut grep = Command::new("grep");
    let output = grep.args(["-rlF", word, path]).current_dir(service.path("")).output().expect("grep runs");
    String::from_utf8(output.stdout).expect("text")
}

/// The files of the service, and a new backup, that have the secret.
fn copies(service: &Service) -> String {
    let files = search(service, "services", SECRET);
    service.succeeds("backup kv kv.backup");
    assert_ne!(search(service, "kv.backup", OTHER), "");
    files + &search(service, "kv.backup", SECRET)
}

fn assert_copies(service: &Service, names: &[&str]) {
    let copies = copies(service);
    assert!(names.iter().all(|name| copies.contains(name)), "{copies}");
}

/// Deletes a record that is in a checkpoint. Returns a repeat of the call that has written it.
async fn admit_and_discharge(service: &Service) -> impl AsyncFn() -> Result<(), Failure> + use<> {
    let client = service.client();
    client.call(format!("fail {SECRET}").into()).await.expect_err("it raises");
    let admit = async move || {
        client.call_once(IdempotencyKey::of(b"1"), format!("admit {SECRET}").into()).await.map(drop)
    };
    admit().await.expect("a reply");
    service.call(&format!("admit {OTHER}")).await;
    until("the event expires", || !service.succeeds("inspect kv admissions").contains(SECRET)).await;
    service.call(&format!("discharge {SECRET}")).await;
    assert_copies(service, &["store/log-", "store/ck-", "replica.log", "kv.backup"]);
    admit
}

/// Starts the service with an archive, and with these further lines of its description.
async fn archived(service: &Service, folder: &tempfile::TempDir, lines: &str) -> Archive {
    let (to, file) = (folder.path().join("archive"), folder.path().join("passphrase"));
    smr_os::files::write_atomically(&file, PASSPHRASE.as_bytes(), smr_os::files::Secrecy::Secret)
        .expect("a file");
    fs::create_dir(&to).expect("a folder");
    service.describe_also(&format!("[backups]\nto = {to:?}\npassphrase_file = {file:?}\n{lines}"));
    service.succeeds("up kv.toml --detach");
    let location = Location::from(to).of_service("kv", service.descriptor().service);
    let open = || Archive::open(Store::open(&location, &Access::default())?, PASSPHRASE);
    until("the first base", || open().and_then(|it| it.bases()).is_ok_and(|bases| !bases.is_empty())).await;
    open().expect("an archive")
}

fn has(bytes: &[u8], word: &str) -> bool {
    String::from_utf8_lossy(bytes).contains(word)
}

/// The objects of the archive, once it has the deletion.
async fn earlier_objects(archive: &Archive) -> Vec<String> {
    let has_deletion =
        |name: &String| archive.read(name).is_ok_and(|it| has(&it, &format!("discharge {SECRET}")));
    let logs = || archive.objects().expect("a list").into_iter().filter(|name| name.contains("log"));
    until("the archive has the deletion", || logs().any(|name| has_deletion(&name))).await;
    archive.objects().expect("a list")
}

/// Waits for a base with the other patient, and searches it and all objects but the `earlier` ones.
async fn assert_clean(archive: &Archive, earlier: &[String]) {
    let newest = || {
        let base = archive.bases().expect("a list").pop().expect("a base");
        archive.sections(&base, |_, _| {}, Vec::from).expect("its chunks").concat().concat()
    };
    until("a new base", || has(&newest(), OTHER)).await;
    assert!(!has(&newest(), SECRET));
    for name in archive.objects().expect("a list").iter().filter(|name| !earlier.contains(name)) {
        assert!(!has(&archive.read(name).expect("an object"), SECRET), "{name}");
    }
}

async fn purges_under_load(kind: Kind) {
    let (folder, service) = (tempfile::tempdir().expect("a directory"), ward(kind));
    let archive = archived(&service, &folder, "").await;
    let repeat = admit_and_discharge(&service).await;
    let (earlier, counting) = (earlier_objects(&archive).await, Counting::start(&service, "add"));
    service.succeeds("purge kv");
    counting.judge().await;
    assert_eq!(copies(&service), "");
    assert_clean(&archive, &earlier).await;
    assert_eq!(repeat().await, Err(Failure::Fault(KEY_PURGED.into())));
    assert!(!service.succeeds("inspect kv patients").contains(SECRET));
}

async fn keeps_the_bound_when_idle(kind: Kind) {
    let (folder, service) = (tempfile::tempdir().expect("a directory"), ward(kind));
    let archive =
        archived(&service, &folder, &format!("[settings]\nerasure_ms = {}\n", BOUND.as_millis())).await;
    let (began, _repeat) = (Instant::now(), admit_and_discharge(&service).await);
    let earlier = earlier_objects(&archive).await;
    for replica in 0..kind.replicas {
        let store = format!("services/kv/replicas/{replica}/store");
        until("no file has it", || search(&service, &store, SECRET).is_empty()).await;
    }
    assert!(began.elapsed() < BOUND);
    assert_eq!(copies(&service), "");
    service.redescribe("[backups]", "[backups]\nevery = '1 min'");
    service.succeeds("up kv.toml --detach");
    assert_clean(&archive, &earlier).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Python; .ci/full runs it"]
async fn extended_a_purge_leaves_no_copy_and_fails_no_call_under_paxos() {
    purges_under_load(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Python; .ci/full runs it"]
async fn extended_a_purge_leaves_no_copy_and_fails_no_call_under_pbft() {
    purges_under_load(PBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Python; .ci/full runs it"]
async fn extended_an_idle_service_keeps_its_bound_under_paxos() {
    keeps_the_bound_when_idle(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs Python; .ci/full runs it"]
async fn extended_an_idle_service_keeps_its_bound_under_pbft() {
    keeps_the_bound_when_idle(PBFT).await;
}

/// `call` closes its session, so the purge waits for no client.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn a_purge_erases_the_initial_state_and_names_a_replica_that_is_down() {
    let service = ward(PAXOS);
    service.up_again();
    for name in [SECRET, OTHER] {
        service.succeeds(&format!("call kv admit {name}"));
    }
    for line in ["backup kv kv.backup", "down kv --erase", "restore kv.backup --new-key", "down kv"] {
        service.succeeds(line);
    }
    // No backup of the restored service replaces that of its original.
    fs::remove_file(service.path("kv.backup")).expect("a backup");
    // Without a supervisor, which would start the replica again.
    service.up_again();
    service.succeeds(&format!("call kv discharge {SECRET}"));
    assert_copies(&service, &["initial.state"]);
    service.kill(2);
    let output = service.run(&["purge", "kv", "--json"]);
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert!(!output.status.success() && report["down"] == serde_json::json!([2]), "{}", text(&output));
    assert_eq!(report["purged"], serde_json::json!([0, 1]));
    let left = copies(&service);
    assert!(!left.is_empty() && left.lines().all(|file| file.contains("replicas/2/")), "{left}");
    service.up_again();
    until("it purges", || service.path("services/kv/replicas/2/purged").exists()).await;
    assert_eq!(copies(&service), "");
}
