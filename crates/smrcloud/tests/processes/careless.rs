//! A program with mistakes, on real processes: each mistake costs its command the reply, and nothing else.

use std::fs::{self, File};
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use smr_client::{Client, Config};
use smr_crypto::IdentityKey;
use tokio::time::timeout;

use crate::processes::deployed::{Deployed, Kind, PAXOS, PBFT};
use crate::processes::until;

/// How long others may wait for a command without end: the stated limit of 5 s, and 3 s.
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// The fuzzer would refuse this program.
fn up_careless(kind: Kind) -> Deployed {
    Deployed::up_example_with(kind, "careless", "fuzz = 'off'")
}

/// Where machines only crash, its replicas would adopt one state by themselves.
fn up_diverging(kind: Kind) -> Deployed {
    Deployed::up_example_with(kind, "diverging", "fuzz = 'off'")
}

fn client(deployed: &Deployed, seed: u8) -> Client {
    let config = Config { deadline_ms: 60_000, ..Config::default() };
    Client::connect(deployed.descriptor(), IdentityKey::from_seed(&[seed; 32]), config).expect("a client")
}

/// Books slots one after the other until `stop`. Returns the longest wait.
async fn book(client: Client, stop: Arc<AtomicBool>, booked: Arc<AtomicU32>) -> Duration {
    let mut longest = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        let number = booked.load(Ordering::Relaxed);
        let began = Instant::now();
        let answer = client.call(format!("book s{number} p{number}").into_bytes()).await;
        longest = longest.max(began.elapsed());
        assert_eq!(answer.expect("others are served").outcome, b"ok");
        booked.store(number + 1, Ordering::Relaxed);
    }
    client.close().await;
    longest
}

async fn make_mistakes(kind: Kind, times: u32) {
    let deployed = up_careless(kind);
    let (stop, booked) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
    let load = tokio::spawn(book(client(&deployed, 1), stop.clone(), booked.clone()));
    let careless = client(&deployed, 2);
    let call = async |command: String| match careless.call(command.into_bytes()).await {
        Ok(certified) => String::from_utf8(certified.outcome).expect("text"),
        Err(failure) => failure.to_string(),
    };
    // Time without a core does not count. So only a sleeping command has a bound by the clock.
    for time in 0..times {
        for command in ["pid", "poison x", "scatter", "sleep"] {
            let reply = call(command.into()).await;
            assert!(reply.contains("has had no effect"), "{command}: {reply}");
            if time > 0 {
                assert!(call(command.into()).await.contains("in quarantine"), "{command}");
                let verb = command.split(' ').next().expect("a verb");
                assert!(deployed.run(&["resume", "kv", verb]).status.success());
            }
        }
        assert_eq!(call("who x".into()).await, "free");
    }
    stop.store(true, Ordering::Relaxed);
    let longest = load.await.expect("no booking failed");
    println!("{}: {} bookings, the longest took {longest:?}", kind.protocol, booked.load(Ordering::Relaxed));
    assert!(longest < PAUSE_MAX, "{longest:?}");
    until("all replicas agree", || deployed.is_healthy(|_| true)).await;
    let said = String::from_utf8(deployed.run(&["status", "kv"]).stdout).expect("text");
    assert!(said.contains("\nscheduler auto; the program is atomic\n"), "{said}");
    let advice = deployed.status()["group"]["advice"].to_string();
    for part in ["`sleep` in slot", "`poison` in slot", "slots/x"] {
        assert!(advice.contains(part), "{part}: {advice}");
    }
    careless.close().await;

    // Nothing of it runs again after a restart, and everything else is there.
    assert!(deployed.run(&["down", "kv"]).status.success());
    deployed.up_again();
    let careless = client(&deployed, 3);
    for number in 0..booked.load(Ordering::Relaxed) {
        let who = careless.call(format!("who s{number}").into_bytes()).await.expect("an answer").outcome;
        assert_eq!(who, format!("p{number}").into_bytes());
    }
    careless.close().await;
    let is_calm =
        |status: &serde_json::Value| !status["group"]["advice"].to_string().contains("still computes");
    until("no command without end is left", || deployed.is_healthy(is_calm)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_mistakes_of_a_program_cost_only_the_commands_that_make_them() {
    make_mistakes(PBFT.on_disk(), 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_group_that_only_crashes_undoes_mistakes_as_well() {
    make_mistakes(PAXOS.on_disk(), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_panic_is_logged_with_its_verb_and_the_caller_is_sent_there() {
    let deployed = up_careless(PAXOS);
    // The space makes `call` ask first whether the program declares its commands.
    let booked = deployed.run(&["call", "kv", "book", "mon Ann"]);
    assert_eq!(booked.stdout, b"ok\n");
    let said = String::from_utf8(deployed.run(&["call", "kv", "panic"]).stderr).expect("text");
    assert!(said.contains("it panicked") && said.contains("`smrcloud logs kv`"), "{said}");
    until("the log has the panic", || {
        let log = String::from_utf8(deployed.run(&["logs", "kv", "0"]).stdout).expect("text");
        log.contains("a command failed verb=panic slot=") && log.contains("| no doctor is in")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_different_states_fail_the_check_and_the_advised_rescue_brings_checkpoints_back() {
    let deployed = up_diverging(PBFT.on_disk());
    let succeeds = |words: &[&str]| {
        let output = deployed.run(words);
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    succeeds(&["call", "kv", "scatter"]);
    succeeds(&["call", "kv", "book", "mon", "Ann"]);
    until("a risk", || deployed.status()["group"]["risks"][0]["kind"] == "states_differ").await;
    assert_eq!(deployed.run(&["status", "kv", "--check"]).status.code(), Some(11));
    succeeds(&["down", "kv"]);
    succeeds(&["rescue", "kv", "--accept-replay", "--yes"]);
    assert_eq!(succeeds(&["call", "kv", "who", "mon"]), b"Ann\n");
    // It needs a new checkpoint.
    succeeds(&["inspect", "kv"]);
    for cure in [&["rescue", "kv", "--stalled"][..], &["rescue", "kv", "--adopt", "1"]] {
        succeeds(&["call", "kv", "scatter"]);
        assert!(!deployed.run(cure).status.success(), "it needs consent");
        succeeds(&[cure, &["--yes"]].concat());
        succeeds(&["inspect", "kv"]);
        assert_eq!(succeeds(&["call", "kv", "who", "mon"]), b"Ann\n");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_stalled_service_in_memory_continues_under_a_new_key() {
    let deployed = up_diverging(PBFT);
    let said = |line: &str| deployed.run(&Vec::from_iter(line.split(' ')));
    let succeeds = |line: &str| {
        let output = said(line);
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    // The first log begins with a checkpoint, and the second one with the initial state of the new service.
    succeeds("call kv book mon Ann");
    succeeds("inspect kv");
    for day in ["tue", "wed"] {
        let before = deployed.descriptor().service_key;
        succeeds("call kv scatter");
        succeeds(&format!("call kv book {day} Ann"));
        assert!(!said("rescue kv --stalled").status.success(), "it needs consent");
        // A file in the place of its draft fails the dump of one replica.
        let obstacle = deployed.home.path().join("services/kv/replicas/3/dump");
        fs::write(&obstacle, "").expect("a file");
        assert!(!said("rescue kv --stalled --yes").status.success());
        assert!(deployed.status()["group"]["advice"].to_string().contains("A rescue has begun"));
        fs::remove_file(obstacle).expect("it is there");
        if day == "wed" {
            succeeds("down kv");
            assert!(String::from_utf8_lossy(&deployed.try_up().stderr).contains("--stalled"));
        }
        succeeds("rescue kv --stalled --yes");
        assert_ne!(deployed.descriptor().service_key, before);
    }
    for day in ["mon", "tue", "wed"] {
        assert_eq!(succeeds(&format!("call kv who {day}")), b"Ann\n");
    }
    succeeds("inspect kv");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_release_onto_different_states_names_the_adoption_that_lets_it_pass() {
    let deployed = up_diverging(PBFT.on_disk());
    assert!(deployed.run(&["call", "kv", "scatter"]).status.success());
    let (first, next) = (super::example("diverging"), deployed.description() + ".next");
    fs::copy(&first, &next).expect("a copy");
    File::options().append(true).open(&next).and_then(|mut it| it.write_all(b"2")).expect("another build");
    let text = fs::read_to_string(deployed.description()).expect("a description");
    fs::write(deployed.description(), text.replace(&first.display().to_string(), &next))
        .expect("a description");
    let refused = deployed.try_up();
    let said = String::from_utf8_lossy(&refused.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        !refused.status.success() && said.contains("common state. `smrcloud rescue kv --adopt"),
        "{said}"
    );
    assert!(deployed.run(&["rescue", "kv", "--adopt", "0", "--yes"]).status.success());
    deployed.up_again();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes a minute; .ci/full runs it"]
async fn extended_brake_on_a_full_log() {
    let deployed = up_diverging(PBFT.on_disk());
    let (client, mut booked) = (client(&deployed, 1), 0);
    client.call(b"scatter".to_vec()).await.expect("its reply is equal");
    let book = |number: u32| timeout(PAUSE_MAX, client.call(format!("book s{number} Ann").into_bytes()));
    while let Ok(Ok(_)) = book(booked).await {
        booked += 1;
        assert!(booked < 5000, "the log does not fill");
    }
    assert!(booked > 1000, "the service stops after {booked} slots");
    for order in [
        "pause kv scatter",
        "pause kv who",
        "resume kv who",
        "timers kv cancel --verb book",
        "rescue kv --adopt 0 --yes",
    ] {
        let began = Instant::now();
        let output = deployed.run(&Vec::from_iter(order.split(' ')));
        assert!(output.status.success(), "{order}: {}", String::from_utf8_lossy(&output.stderr));
        println!("{order}: {:?}", began.elapsed());
    }
    assert_eq!(deployed.run(&["call", "kv", "who", &format!("s{}", booked - 1)]).stdout, b"Ann\n");
    assert!(String::from_utf8_lossy(&deployed.run(&["call", "kv", "scatter"]).stderr).contains("paused"));
}
