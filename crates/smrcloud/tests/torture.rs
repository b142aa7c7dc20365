//! Real replica processes, client processes, and faults by a seeded plan: kills, stops and cut links. The
//! history of all clients, with unknown outcomes, must be linearizable. The service must resume after every
//! phase.
//!
//! ```text
//!   this process:  plan -> faults -> proxies, signals        client processes: send commands, write journals
//!                  journals -> checker                        replica processes: smrcloud replica
//! ```
//!
//! `SMRCLOUD_TORTURE_SECONDS` and `SMRCLOUD_TORTURE_SEED` set duration and seed. A seed repeats the plan, but
//! not the run, since the timing of processes and packets differs.

mod clients;
mod clock;
mod journal;
mod owner;
mod plan;
mod proxy;
mod run;
mod service;
mod worker;

use std::path::Path;
use std::str::FromStr;
use std::time::{Duration, Instant};

use smr_node::misbehave::Misbehaviour;
use smr_sim::check::kv::check_kv;
use smr_sim::check::linear::NotLinear;

use run::{Run, Settings};

/// Time limit for each step, far above its usual duration on a busy machine.
const DEADLINE: Duration = Duration::from_secs(180);

/// Default duration of the faults. It is enough for several phases of each kind.
const SECONDS: u64 = 20;

const TAIL_LINES: usize = 15;

const POLL: Duration = Duration::from_millis(20);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn through_kills_stops_and_cut_links_clients_see_one_store_and_service_resumes() {
    let settings = Settings {
        seed: setting("SMRCLOUD_TORTURE_SEED").unwrap_or_else(|| u64::from(std::process::id())),
        lasts: Duration::from_secs(setting("SMRCLOUD_TORTURE_SECONDS").unwrap_or(SECONDS)),
        liars: Vec::new(),
    };
    let mut run = Run::start(&settings).await;
    run.torture().await;
    run.finish().await;
}

/// The same faults while one replica lies all the time, which the service must survive. No other replica may
/// be faulty while an answer is due.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_one_faulty_replica_of_four_changes_no_answer_while_links_are_cut() {
    let settings = Settings {
        seed: u64::from(std::process::id()),
        lasts: Duration::from_secs(5),
        liars: vec![(1, Misbehaviour::WrongOutcomes)],
    };
    let mut run = Run::start(&settings).await;
    run.torture().await;
    run.finish().await;
}

/// More faulty replicas than the service survives sign wrong answers. This shows that the checker detects a
/// violation.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn the_checker_detects_wrong_answers_of_three_faulty_replicas_of_four() {
    let settings = Settings {
        seed: 1,
        lasts: Duration::ZERO,
        liars: (0..3).map(|replica| (replica, Misbehaviour::WrongOutcomes)).collect(),
    };
    let mut run = Run::start(&settings).await;
    // Without replica 3, only the faulty ones are left, and they agree on an answer.
    run.stop(3).await;
    let began = Instant::now();
    let why = loop {
        match check_kv(&run.history()) {
            Err(NotLinear::Stuck(stuck)) => break stuck,
            _ => assert!(began.elapsed() < DEADLINE, "the checker has not noticed that all replicas lie"),
        }
        tokio::time::sleep(POLL).await;
    };
    assert!(why.shown.contains("(or not)"), "{why}");
}

/// The entry point of client processes. As a test it does nothing.
#[test]
#[ignore = "other tests start it as a process of its own"]
fn client_entry_point() {
    clients::entry();
}

fn setting<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is {text:?}, which is no number")))
}

/// Waits until `done` returns true.
async fn until(what: &str, mut done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !done() {
        assert!(began.elapsed() < DEADLINE, "{what}: not after {DEADLINE:?}");
        tokio::time::sleep(POLL).await;
    }
}

fn tail(path: &Path) -> String {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| error.to_string());
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}
