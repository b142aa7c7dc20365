//! `bench` ends in time though replicas are stopped during the run, and reports the missing facts.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::processes::deployed::{Deployed, Kind, PAXOS, PBFT, signal};

/// Enough records for several slots, but few enough to load quickly.
const WORKLOAD: &str =
    "recordcount=20\noperationcount=1000000\nreadproportion=0.5\nupdateproportion=0.5\nfieldcount=1\n";

/// Duration of the measurement.
const SECONDS: &str = "4";

/// A running benchmark.
struct Bench {
    child: Child,
    stdout: BufReader<ChildStdout>,
}

struct Ended {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

impl Bench {
    /// Starts a benchmark and waits until it has loaded its records.
    fn measuring(deployed: &Deployed, length: &[&str]) -> Bench {
        let workload = deployed.home.path().join("workload");
        std::fs::write(&workload, WORKLOAD).expect("a workload");
        let workload = workload.display().to_string();
        let mut command = deployed.command(&["bench", "kv", "--workload", &workload, "--clients", "4"]);
        command.args(length);
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program runs");
        let mut stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        let mut line = String::new();
        while !line.starts_with("loaded 20 records") {
            line.clear();
            assert!(stdout.read_line(&mut line).expect("text") > 0, "it ended before it measured");
        }
        Bench { child, stdout }
    }

    fn end(mut self) -> Ended {
        let mut stdout = String::new();
        self.stdout.read_to_string(&mut stdout).expect("text");
        let output = self.child.wait_with_output().expect("an end");
        Ended { code: output.status.code(), stdout, stderr: String::from_utf8(output.stderr).expect("text") }
    }
}

/// Stops the last `stopped` replicas during the measurement of a benchmark.
async fn ended_without(deployed: &Deployed, stopped: usize) -> Ended {
    let replicas = deployed.kind.replicas;
    let pids: Vec<u32> = (replicas - stopped..replicas).map(|replica| deployed.pid(replica)).collect();
    let bench = Bench::measuring(deployed, &["--seconds", SECONDS]);
    for pid in &pids {
        signal(*pid, Signal::STOP);
    }
    let began = Instant::now();
    let ended = bench.end();
    let by_themselves = Duration::from_millis(smr_client::Config::default().deadline_ms);
    let took = began.elapsed();
    assert!(took < by_themselves, "{took:?}: it waits until calls are given up\n{}", ended.stdout);
    ended
}

async fn ends_without_one(kind: Kind) {
    let deployed = Deployed::up(kind);
    let Ended { code, stdout, stderr } = ended_without(&deployed, 1).await;
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert!(stdout.contains("every reply verified: yes\n"), "{stdout}");
    let (asked, all) = (kind.replicas - 1, kind.replicas);
    assert!(stdout.contains(&format!("in {asked} of {all} replicas (one did not say)")), "{stdout}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_bench_of_paxos_ends_in_time_while_one_replica_stands_still() {
    ends_without_one(PAXOS).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_bench_of_pbft_ends_in_time_while_one_replica_stands_still() {
    ends_without_one(PBFT).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn bench_of_a_service_that_stops_ends_in_time_and_says_so() {
    let deployed = Deployed::up(PAXOS);
    let Ended { code, stdout, stderr } = ended_without(&deployed, 2).await;
    assert_eq!(code, Some(1), "not done, but nothing was wrong: {stdout}{stderr}");
    assert!(!stdout.contains("every reply verified: yes\n") && !stdout.contains("NO"), "{stdout}");
    assert!(stderr.contains("smrcloud status kv"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn drill_bench_of_a_service_whose_replicas_are_all_killed_ends_before_its_calls_are_given_up() {
    let deployed = Deployed::up(PAXOS);
    let pids: Vec<u32> = (0..3).map(|replica| deployed.pid(replica)).collect();
    let bench = Bench::measuring(&deployed, &[]);
    pids.iter().for_each(|pid| signal(*pid, Signal::KILL));
    let began = Instant::now();
    let Ended { code, stderr, .. } = bench.end();
    assert!(began.elapsed() < Duration::from_millis(smr_client::Config::default().deadline_ms), "{stderr}");
    assert_eq!(code, Some(1), "{stderr}");
    assert!(stderr.contains("no client was answered for"), "{stderr}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn bench_without_loaded_records_ends_with_advice_and_counts_no_wrong_answer() {
    let deployed = Deployed::up(PAXOS);
    let workload = deployed.home.path().join("workload");
    std::fs::write(&workload, WORKLOAD).expect("a workload");
    let workload = workload.display().to_string();
    let output = deployed.run(&["bench", "kv", "--workload", &workload, "--no-load"]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("without --no-load they are loaded first"), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn bench_sends_the_commands_of_a_file_and_counts_each_verb() {
    let deployed = Deployed::up(PAXOS);
    let file = deployed.home.path().join("load.txt").display().to_string();
    std::fs::write(&file, "# Own keys.\r\nput k{client} c{client}\r\n\r\nunknown\r\n").expect("a file");
    let output =
        deployed.run(&["bench", "kv", "--commands", &file, "--clients", "2", "--seconds", "1", "--json"]);
    assert!(output.status.success(), "{output:?}");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let (put, unknown) = (&report["verbs"][0], &report["verbs"][1]);
    assert!(put["verb"] == "put" && put["refusals"] == 0 && put["p99_ms"].as_f64() > Some(0.0), "{report}");
    assert!(unknown["refusals"] == unknown["operations"] && unknown["refusals"] != 0, "{report}");
    assert!(report["refusals"] == unknown["refusals"] && report["faults"] == 0, "{report}");
    assert_eq!(deployed.run(&["call", "kv", "get", "k1"]).stdout.trim_ascii(), b"c1");
}
