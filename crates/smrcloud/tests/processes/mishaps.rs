//! Mistakes and interruptions by users, which must not harm a service.

use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::processes::addresses::take;
use crate::processes::deployed::{Deployed, PAXOS, PBFT, signal};
use crate::processes::until;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_interrupted_up_ends_only_the_replicas_that_it_started() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let address = deployed.descriptor().endpoints[1].clone();
    let others = (deployed.pid(0), deployed.pid(2));
    deployed.kill(1);
    until("it is gone", || deployed.status()["replicas"][1]["state"] == "down").await;
    let taken = take(&address).await;
    let mut up = deployed.command(&["up", &deployed.description()]);
    let mut up = up.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program runs");
    let log = deployed.home.path().join("services/kv/replicas/1/replica.log");
    let waits = || std::fs::read_to_string(&log).expect("a log").contains("its address is in use");
    super::until_by(&mut up, "the replica wants its port", waits).await;
    let started = deployed.pid(1);
    signal(up.id(), Signal::INT);
    assert!(!up.wait().expect("a child").success());
    drop(taken);
    assert_eq!(deployed.status()["replicas"][1]["state"], "down", "{started} was started for nothing");
    assert_eq!((deployed.pid(0), deployed.pid(2)), others);
    let called = deployed.run(&["call", "kv", "put", "greeting", "hello"]);
    assert!(called.status.success(), "two of three keep serving");
    deployed.up_again();
    until("it is healthy", || deployed.is_healthy(|_| true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_record_that_is_gone_for_a_moment_ends_nothing() {
    let (deployed, mut up) = Deployed::attended(PAXOS.on_disk()).await;
    let pids = [0, 1, 2].map(|replica| deployed.pid(replica));
    let record = deployed.home.path().join("services/kv/service.json");
    let aside = record.with_extension("aside");
    std::fs::rename(&record, &aside).expect("it is there");
    let log = deployed.home.path().join("up.log");
    let says = || std::fs::read_to_string(&log).expect("a log").contains("service.json is missing");
    until("it is missed", says).await;
    std::fs::rename(&aside, &record).expect("it is there");
    assert_eq!([0, 1, 2].map(|replica| deployed.pid(replica)), pids);
    deployed.kill(1);
    let is_back = |status: &serde_json::Value| status["replicas"][1]["restarts"] == 1;
    until("it is looked after as before", || deployed.is_healthy(is_back)).await;
    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_supervisor_ends_with_its_service_though_another_command_starts_that_again_at_once() {
    let (deployed, mut up) = Deployed::attended(PAXOS.on_disk()).await;
    deployed.run(&["down", "kv"]);
    deployed.up_again();
    until("the end of the supervisor", || up.try_wait().expect("a child").is_some()).await;
    until("the new replicas, which it must not take along", || deployed.is_healthy(|_| true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_copy_of_a_service_that_is_taken_down_leaves_the_service_alone() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let pids = [0, 1, 2].map(|replica| deployed.pid(replica));
    let copy = smr_records::privacy::private_temporary().tempdir().expect("a directory");
    let source = deployed.home.path().join("services");
    let copied = Command::new("cp").arg("-a").arg(source).arg(copy.path()).status().expect("cp runs");
    assert!(copied.success());
    let there = |arguments: &[&str]| {
        let output = deployed.command(arguments).env("SMRCLOUD_HOME", copy.path()).output().expect("it runs");
        let said = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(said).expect("text"))
    };
    let (done, said) = there(&["down", "kv"]);
    assert!(done && said.contains("replicas ended: 0"), "{said}");
    until("it is healthy", || deployed.is_healthy(|_| true)).await;
    assert_eq!([0, 1, 2].map(|replica| deployed.pid(replica)), pids);
    let description = deployed.description();
    let (done, said) = there(&["up", "--detach", "--no-supervisor", &description]);
    assert!(!done && said.contains("is a copy of a service that runs"), "{said}");
    let (done, said) = there(&["rescue", "kv", "--yes"]);
    assert!(!done && said.contains("is a copy of a service that runs"), "{said}");
    // The copies must never run beside the originals, not even while one of those is down.
    deployed.kill(1);
    assert!(!there(&["up", "--detach", "--no-supervisor", &description]).0);
    deployed.up_again();
    until("it is healthy", || deployed.is_healthy(|_| true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn down_ends_a_service_that_was_moved_and_not_the_one_that_came_in_its_place() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let moved = smr_records::privacy::private_temporary()
        .tempdir_in(deployed.home.path().parent().expect("a place"))
        .expect("a directory");
    let old = [0, 1, 2].map(|replica| deployed.pid(replica));
    std::fs::rename(deployed.home.path().join("services"), moved.path().join("services"))
        .expect("it is moved");
    deployed.up_again();
    // Some replicas may have noticed their missing stores and ended already.
    let down = deployed.command(&["down", "kv"]).env("SMRCLOUD_HOME", moved.path()).status();
    assert!(down.expect("it runs").success());
    // An ended process has no command line, though its id may remain for a while.
    let runs = |pid: &u32| std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty());
    assert!(!old.iter().any(runs), "{old:?}");
    until("it is healthy", || deployed.is_healthy(|_| true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_answer_that_cannot_be_written_is_known_before_the_command_is_sent_or_reported_as_such() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let put = |value: &str, out: &str| {
        let called = deployed.run(&["call", "kv", "--out", out, "put", "k", value]);
        (called.status.code(), String::from_utf8(called.stderr).expect("text"))
    };
    let holds = || String::from_utf8(deployed.run(&["call", "kv", "get", "k"]).stdout).expect("text");
    let nowhere = deployed.home.path().join("nowhere/answer").display().to_string();
    let (code, said) = put("first", &nowhere);
    assert!(code == Some(1) && said.contains("nothing was sent"), "{said}");
    assert!(!holds().contains("first"));
    let (code, said) = put("second", "/dev/full");
    assert!(code == Some(5) && said.contains("the command was executed"), "{said}");
    assert!(holds().contains("second"));
    let answer = deployed.home.path().join("answer");
    std::fs::write(&answer, "what was there before, and longer").expect("it is written");
    assert_eq!(put("third", &answer.display().to_string()).0, Some(0));
    assert_eq!(std::fs::read(&answer).expect("an answer"), b"ok");
}

#[test]
#[ignore = "starts real replicas; .ci/run runs it"]
fn an_interrupted_call_reports_an_unknown_outcome_and_neither_it_nor_a_backup_leaves_a_file() {
    // `--proof` needs a service that gives proofs.
    let deployed = Deployed::up(PBFT.on_disk());
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("file").display().to_string();
    let is_empty = || dir.path().read_dir().expect("a directory").next().is_none();
    let interrupt = |command: &[&str], which: Signal| {
        let mut child = deployed.command(command).stderr(Stdio::piped()).spawn().expect("the program runs");
        // Without a pause, so that the signal comes right after the file.
        while is_empty() {
            assert_eq!(child.try_wait().expect("a child"), None, "{command:?} has ended without a file");
        }
        signal(child.id(), which);
        let output = child.wait_with_output().expect("a child");
        let said = String::from_utf8(output.stderr).expect("text");
        assert!(said.contains("interrupted") && is_empty(), "{command:?}, {}: {said}", output.status);
        output.status.code()
    };
    let signal_two = |which| [1, 2].into_iter().for_each(|replica| signal(deployed.pid(replica), which));
    signal_two(Signal::STOP);
    for which in [Signal::INT, Signal::TERM, Signal::HUP] {
        assert_eq!(interrupt(&["call", "kv", "--out", &file, "put", "k", "v"], which), Some(3));
        assert_eq!(interrupt(&["backup", "kv", &file], which), Some(1));
    }
    // Nothing is sent while a pipe has no reader.
    let pipe = deployed.home.path().join("pipe").display().to_string();
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo runs").success());
    let unsent = ["call", "kv", "--out", &file, "--proof", &pipe, "put", "k", "v"];
    assert_eq!(interrupt(&unsent, Signal::INT), Some(1));
    signal_two(Signal::CONT);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_old_copy_of_a_store_does_not_undo_later_commands() {
    let deployed = Deployed::up(PAXOS.on_disk());
    let place = |replica: usize| deployed.home.path().join("services/kv/replicas").join(replica.to_string());
    let aside = deployed.home.path().join("aside");
    let put = |value: &str| {
        let called = deployed.run(&["call", "kv", "put", "allergy", value]);
        assert!(called.status.success(), "{}", String::from_utf8_lossy(&called.stderr));
    };
    let copy = |from: &Path, to: &Path| {
        assert!(Command::new("cp").arg("-a").arg(from).arg(to).status().expect("cp runs").success());
    };
    put("unknown");
    // Replica 2 misses the last value, replica 1 loses it with its disk, and replica 0 is unavailable.
    deployed.kill(2);
    copy(&place(1), &aside);
    put("penicillin");
    deployed.run(&["down", "kv"]);
    std::fs::remove_dir_all(place(1)).expect("it is there");
    copy(&aside, &place(1));
    let third = deployed.home.path().join("third");
    std::fs::rename(place(0), &third).expect("it is there");
    let refuses = || {
        let up = deployed.try_up();
        let said = String::from_utf8(up.stderr).expect("text");
        assert!(!up.status.success() && said.contains("the store of replica 1 was copied"), "{said}");
    };
    refuses();
    std::fs::rename(&third, place(0)).expect("it is there");
    refuses();
    // The advice of `up`: the other replicas have the value.
    std::fs::remove_dir_all(place(1).join("store")).expect("it is there");
    deployed.up_again();
    until("the one with the copy is let in", || deployed.is_healthy(|_| true)).await;
    let held = deployed.run(&["call", "kv", "get", "allergy"]).stdout;
    assert!(String::from_utf8(held).expect("text").contains("penicillin"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn up_continues_from_moved_stores_only_if_the_user_trusts_them() {
    let deployed = Deployed::up(PAXOS.on_disk());
    assert!(deployed.run(&["call", "kv", "put", "greeting", "hello"]).status.success());
    let replicas = deployed.home.path().join("services/kv/replicas");
    let move_by_copying = |place: &Path| {
        let aside = deployed.home.path().join("aside");
        std::fs::rename(place, &aside).expect("it is there");
        assert!(Command::new("cp").arg("-a").arg(&aside).arg(place).status().expect("cp runs").success());
        std::fs::remove_dir_all(&aside).expect("it is there");
    };
    deployed.run(&["down", "kv"]);
    (0..2).for_each(|replica| move_by_copying(&replicas.join(replica.to_string())));
    assert!(!deployed.try_up().status.success(), "two may lack something that the third does not know");
    let trusted =
        deployed.run(&["up", &deployed.description(), "--detach", "--no-supervisor", "--trust-copies"]);
    assert!(trusted.status.success(), "{}", String::from_utf8_lossy(&trusted.stderr));
    deployed.run(&["down", "kv"]);
    deployed.up_again();
    deployed.run(&["down", "kv"]);
    move_by_copying(&replicas);
    assert!(!deployed.try_up().status.success(), "all may lack something");
    let up = deployed.run(&["up", "kv", "--detach", "--no-supervisor", "--trust-copies"]);
    let said = String::from_utf8(up.stdout).expect("text");
    assert!(up.status.success() && said.contains("continuing from copies"), "{said}");
    let held = deployed.run(&["call", "kv", "get", "greeting"]).stdout;
    assert!(String::from_utf8(held).expect("text").contains("hello"));
}
