//! `calibrate` on this machine.

use std::fs;
use std::path::Path;
use std::process::{Output, Stdio};

use rustix::process::Signal;
use serde_json::Value;

use crate::processes::deployed::{Deployed, PAXOS, PBFT, signal};
use crate::processes::{example, until_by};

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("a directory");
    entries.map(|entry| entry.expect("an entry").file_name().to_string_lossy().into_owned()).collect()
}

/// The processes whose arguments name a file in `dir`.
fn processes_in(dir: &Path) -> usize {
    let is_in = |pid: &String| {
        let arguments = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&arguments).contains(dir.to_str().expect("text"))
    };
    names(Path::new("/proc")).into_iter().filter(is_in).count()
}

fn json(output: &Output) -> Value {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[tokio::test]
async fn an_interrupted_calibration_leaves_no_process_and_no_file() {
    let deployed = Deployed::described(PAXOS).without_engine();
    let home = deployed.home.path();
    let mut command = deployed.command(&["calibrate", &deployed.description()]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("it runs");
    until_by(&mut child, "it has started replicas", || processes_in(home) > 3).await;
    signal(child.id(), Signal::INT);
    let ended = child.wait_with_output().expect("an end");
    assert_eq!(String::from_utf8_lossy(&ended.stderr), "error: interrupted; nothing was stored\n");
    assert_eq!((names(home), processes_in(home)), (vec!["kv.toml".to_owned()], 0));
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn a_damaged_calibration_stops_a_plan_and_an_unreachable_place_is_named() {
    let deployed = Deployed::described(PAXOS).without_engine();
    let (home, description) = (deployed.home.path(), deployed.description());
    deployed
        .describe_also(&format!("[[place]]\nname = \"oslo\"\ndocker = \"unix://{}/none\"\n", home.display()));
    let file = home.join("kv.calibration.json");
    fs::write(&file, "{").expect("a file");
    for (verb, reason) in [("plan", "is no valid calibration"), ("calibrate", "the place `oslo`")] {
        let ended = deployed.run(&[verb, &description]);
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.code() == Some(1) && said.contains(reason), "{said}");
    }
    assert_eq!((names(home).len(), fs::read_to_string(file).expect("text").as_str()), (2, "{"));
}

#[test]
#[ignore = "starts real processes; .ci/run runs it"]
fn a_plan_has_the_cost_that_up_has_measured() {
    let deployed = Deployed::described(PAXOS).without_engine();
    let (file, program) =
        (deployed.description(), format!("program = {:?}\nfuzz = 'required'", example("wallets")));
    fs::write(&file, fs::read_to_string(&file).expect("text").replace("builtin = \"kv\"", &program))
        .expect("a file");
    let source = || json(&deployed.run(&["plan", &file, "--json"]))["prediction"]["cost"]["source"].clone();
    assert!(source().is_null());
    deployed.up_again();
    assert_eq!(source(), "fuzzing");

    let typo = format!("{file}.txt");
    fs::write(&typo, "depsoit ann 1").expect("a file");
    let refused = deployed.run(&["plan", &file, "--commands", &typo, "--setup", &typo]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("the setup command"), "{refused:?}");
}

/// Prints the predicted and the measured rates.
#[test]
#[ignore = "measures for a minute on a quiet machine; .ci/full runs it"]
fn extended_predicted_throughput_is_near_a_bench_that_follows_the_calibration() {
    let ratios = [PAXOS, PBFT].map(|kind| {
        let deployed = Deployed::described(kind.on_disk());
        let calibration = json(&deployed.run(&["calibrate", &deployed.description(), "--json"]));
        let plan = json(&deployed.run(&["plan", &deployed.description(), "--json"]));
        let date = calibration["date"].as_str().expect("a date");
        assert_eq!(plan["prediction"]["measured"][0], format!("processors and disks, on {date}"));
        let predicted = plan["prediction"]["throughput_per_s"]["expected"].as_f64().expect("a prediction");
        deployed.up_again();
        let commands = deployed.home.path().join("commands");
        fs::write(&commands, "put bench-{client} {pass}\n").expect("a file");
        let mut bench = deployed.command(&["bench", "kv", "--clients=256", "--connections=16", "--json"]);
        let bench = json(&bench.arg("--commands").arg(commands).output().expect("it runs"));
        let measured = bench["operations_per_second"].as_f64().expect("a rate");
        println!("| `{}` | {predicted:.0} | {measured:.0} | {:.2} |", kind.protocol, predicted / measured);
        predicted / measured
    });
    assert!(ratios.iter().all(|ratio| (1.0 / 1.5..=1.5).contains(ratio)), "{ratios:?}");
}
