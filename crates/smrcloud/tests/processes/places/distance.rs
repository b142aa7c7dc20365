//! Measurements of real services over delayed links.

mod continents;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use smr_consensus::ProtocolName;
use smr_predict::latency::{Answering, Group, Pace};

use self::continents::{Caller, Continents, one_way_ms};
use crate::hosts::images::python_root;
use crate::processes::languages::sdk::{PYTHON, clinic};
use crate::processes::until;

const REGIONS: [&str; 4] = ["frankfurt", "virginia", "tokyo", "sydney"];

const WRITE: &str = "put key value";

/// The description has about the load of 24 clients that wait for each answer.
async fn kv(against: &str, regions: &[&str]) -> Continents {
    let wish = format!("faults = 1\nagainst = '{against}'\nclients_in = ['frankfurt']\nload = '150/s'\n");
    Continents::up(&format!("name = 'kv'\n[application]\nbuiltin = 'kv'\n[wish]\n{wish}"), regions).await
}

#[tokio::test]
#[ignore = "needs root, Docker, sshd, Python and a quiet machine; .ci/full runs it"]
async fn extended_over_three_continents_the_median_is_as_predicted() {
    let service = kv("crash", &REGIONS[..3]).await;
    let predicted_ms = service.plan["prediction"]["latency_ms"]["expected"].as_f64().expect("a prediction");
    let commands = service.file("commands.txt", "put key{client} value{pass}\n");
    let bench = service.json(&["bench", "kv", "--commands", &commands, "--clients", "24", "--seconds", "15"]);
    let measured_ms = bench["p50_ms"].as_f64().expect("a median");
    let (protocol, per_s, ratio) =
        (&service.plan["protocol"], &bench["operations_per_second"], predicted_ms / measured_ms);
    println!(
        "{protocol}, {per_s}/s: predicted {predicted_ms:.0} ms, measured {measured_ms:.0} ms, {ratio:.2}"
    );
    assert!((1.0 / 1.5..=1.5).contains(&ratio));
}

/// The callers take turns, so that none waits for a free slot.
#[tokio::test]
#[ignore = "needs root, Docker, sshd, Python and a quiet machine; .ci/full runs it"]
async fn extended_each_caller_in_frankfurt_finds_its_quickest_contact_also_after_a_restart() {
    let service = kv("crash", &REGIONS[..3]).await;
    let (user, mut callers, mut longest_ms) = (&service.site.user, Vec::new(), 0.0_f64);
    for number in 0..6 {
        let caller = if number < 3 { service.client(user, number) } else { service.gateway(user) };
        let times_ms = caller.times_ms(WRITE, 44).await;
        let (first_ms, later_ms) = times_ms.split_at(4);
        longest_ms = longest_ms.max(report(&format!("caller {number}, after {first_ms:.0?}"), later_ms).1);
        callers.push(caller);
    }

    let contact = || service.replica("place", &json!("frankfurt"))["pid"].as_i64().filter(|pid| *pid > 0);
    let killed = contact().expect("a process");
    let pid = i32::try_from(killed).ok().and_then(Pid::from_raw).expect("a process id");
    kill_process(pid, Signal::KILL).expect("it runs");
    let restart = Instant::now();
    write_until(&callers, restart + Duration::from_secs(5)).await;
    until("the contact runs again", || contact().is_some_and(|pid| pid != killed)).await;
    write_until(&callers, restart + Duration::from_secs(30)).await;
    for (number, caller) in callers.iter().enumerate() {
        let times_ms = caller.times_ms(WRITE, 20).await;
        longest_ms = longest_ms.max(report(&format!("caller {number}, after the restart"), &times_ms).1);
    }
    assert!(longest_ms <= 110.0, "{longest_ms:.1} ms");
}

/// The table `[application]` of the clinic, with a copy of Python, since the hosts hide the home directory.
fn clinic_in(folder: &Path) -> String {
    let archive = folder.join("python.tar");
    let bin = python_root(&PYTHON.built("venv"), &archive);
    let unpacked = Command::new("tar").arg("-xf").arg(archive).current_dir(folder).status();
    assert!(unpacked.expect("`tar` runs").success());
    fs::write(folder.join("clinic.py"), clinic()).expect("a file");
    let root = folder.display();
    format!(
        "[application]\ncommand = ['{root}{bin}/python3', '{root}/clinic.py']\n\
         env = {{ PYTHONPATH = '{root}/packages', LD_LIBRARY_PATH = '{root}{bin}/../lib' }}\n"
    )
}

/// A confirmed write takes two slots, and so twice the time of `kv`.
#[tokio::test]
#[ignore = "needs root, Docker, sshd, Python and a quiet machine; .ci/full runs it"]
async fn extended_each_gateway_of_a_python_program_finds_its_quickest_contact() {
    let folder = tempfile::tempdir().expect("a directory");
    let application = clinic_in(folder.path());
    let wish = "[wish]\nfaults = 1\nagainst = 'crash'\nclients_in = ['frankfurt']\n";
    let service = Continents::up(&format!("name = 'kv'\n{application}{wish}"), &REGIONS[..3]).await;
    println!("predicted: {} ms", service.plan["prediction"]["latency_ms"]["expected"]);
    for number in 0..6 {
        let (gateway, mut writes_ms, mut reads_ms) = (service.gateway(&service.site.user), vec![], vec![]);
        for slot in 0..15 {
            writes_ms.extend(gateway.times_ms(&format!("create {number}-{slot} doctor"), 1).await);
            reads_ms.extend(gateway.times_ms("list", 1).await);
        }
        report(&format!("gateway {number}, reads"), &reads_ms[2..]);
        assert!(report(&format!("gateway {number}, writes"), &writes_ms[2..]).0 <= 220.0);
    }
}

#[tokio::test]
#[ignore = "needs root, Docker, sshd, Python and a quiet machine; .ci/full runs it"]
async fn extended_the_primary_of_paxos_follows_the_load_to_tokyo() {
    follows_the_load("crash", ProtocolName::Paxos).await;
}

#[tokio::test]
#[ignore = "needs root, Docker, sshd, Python and a quiet machine; .ci/full runs it"]
async fn extended_the_primary_of_pbft_follows_the_load_to_tokyo() {
    follows_the_load("byzantine", ProtocolName::Pbft).await;
}

async fn follows_the_load(against: &str, protocol: ProtocolName) {
    let regions = &REGIONS[..protocol.profile().replicas(1).into()];
    let service = kv(against, regions).await;
    assert_eq!(service.plan["protocol"], protocol.profile().name);
    let median_ms = async |caller: &Caller, what: &str| {
        let times_ms = caller.times_ms(WRITE, 25).await;
        let primary = service.replica("primary", &json!(true));
        report(&format!("{protocol}, {what}, primary in {}", primary["place"]), &times_ms[4..]).0
    };
    median_ms(&service.gateway(&service.site.user), "from Frankfurt").await;

    let (callers, moved) = ([service.gateway(&service.user_in_tokyo)], Instant::now());
    median_ms(&callers[0], "from Tokyo").await;
    write_until(&callers, moved + Duration::from_secs(90)).await;
    let (after_ms, best_ms) =
        (median_ms(&callers[0], "after 90 s").await, best_in_tokyo_ms(protocol, regions));
    println!("the distances of the best primary take {best_ms:.0} ms; ratio {:.2}", after_ms / best_ms);
    assert!(after_ms <= 1.1 * best_ms);
}

/// The least time of a write with any primary, if processors and disks took none.
fn best_in_tokyo_ms(protocol: ProtocolName, regions: &[&str]) -> f64 {
    let pace = Pace { window_slots: 16, load_per_s: 0.0, local_ms: 0.0, answering: Answering::AtOnce };
    let with_primary_ms = |first| {
        let regions = [&regions[first..], &regions[..first]].concat();
        let row = |from: &str| {
            Vec::from_iter(regions.iter().map(|to| if from == *to { 0.0 } else { one_way_ms(from, to) }))
        };
        let delays_ms = regions.iter().map(|from| row(from)).collect();
        Group { protocol: protocol.profile(), faults: 1, delays_ms }.median_ms(&row("tokyo"), &pace).expected
    };
    (0..regions.len()).map(with_primary_ms).fold(f64::INFINITY, f64::min)
}

async fn write_until(callers: &[Caller], end: Instant) {
    for caller in callers.iter().cycle().take_while(|_| Instant::now() < end) {
        caller.times_ms(WRITE, 1).await;
    }
}

/// Prints and returns the median and the longest time.
fn report(what: &str, times_ms: &[f64]) -> (f64, f64) {
    let mut sorted = times_ms.to_vec();
    sorted.sort_by(f64::total_cmp);
    let (median_ms, longest_ms) = (sorted[sorted.len() / 2], sorted[sorted.len() - 1]);
    println!("{what}: median {median_ms:.1} ms, longest {longest_ms:.1} ms");
    (median_ms, longest_ms)
}
