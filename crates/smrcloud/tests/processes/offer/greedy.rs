//! A customer whose program takes all that it can get, beside one that is under load.

use std::time::{Duration, Instant};

use serde_json::Value;
use smr_crypto::Digest;

use super::scene::Scene;
use crate::processes::languages::confined::Group;
use crate::processes::languages::sdk::PYTHON;
use crate::processes::project::Project;
use crate::processes::until;

#[tokio::test]
#[ignore = "needs root, bubblewrap and Python; .ci/full runs it"]
async fn extended_a_greedy_customer_stays_within_its_quota_and_another_one_loses_no_call() {
    let mut project = Project::new();
    project.path.insert(1, PYTHON.built("venv/bin"));
    let (scene, _server) = Scene::start(project, "");
    scene.customer("ann", "");
    scene.customer("eve", "--cores 0.9 --memory 900MiB --state 16MiB");
    scene.project.write(
        "greedy.py",
        &include_str!("greedy.py").replace("WORD_DIGEST", &Digest::plain(&[b"sesame"]).to_string()),
    );
    let application = "name = 'greedy'\n[application]\ncommand = ['python3', 'greedy.py']";
    scene.project.write(
        "greedy.toml",
        &format!("{application}\n[wish]\nfaults = 1\n[settings]\nstate_bytes_max = '16 MiB'"),
    );
    scene.run("eve", "up greedy.toml --cores 0.3 --memory 300MiB");
    let status = scene
        .project
        .run("SMRCLOUD_HOME=../first smrcloud status --json $(ls ../first/services | grep service-)");
    let status: Value = serde_json::from_str(&status).expect("JSON");
    let groups =
        [0, 1, 2].map(|replica| Group::of(status["replicas"][replica]["pid"].as_u64().expect("a process")));
    scene.kv("ann", "kv", "faults = 1");
    let load = scene.load("ann", "kv", None);

    let began = Instant::now();
    let is_full = || {
        scene
            .project
            .write("commands.txt", &format!("store {}-{{client}}-{{pass}}\n", began.elapsed().as_millis()));
        scene
            .project
            .output(&scene.line("eve", "bench greedy --commands commands.txt --clients 8 --seconds 2"));
        String::from_utf8_lossy(&scene.project.output(&scene.line("eve", "call greedy store last")).stderr)
            .contains("the state exceeds")
    };
    until("the table is full", is_full).await;
    until("the size is reported", || {
        scene.json("eve", "status greedy")["status"]["state_bytes"].as_u64() > Some(16 << 20)
    })
    .await;
    println!("the state has {} bytes", scene.json("eve", "status greedy")["status"]["state_bytes"]);

    let used = || groups.iter().map(|group| group.used().expect("a counter")).sum::<Duration>();
    let (before, began) = (used(), Instant::now());
    scene.run("eve", "call greedy misbehave sesame");
    until("20 s of processor time", || used() - before > Duration::from_secs(20)).await;
    let cores = (used() - before).as_secs_f64() / began.elapsed().as_secs_f64();
    let peak_mib: u64 = groups.iter().map(|group| group.peak_mib().expect("a counter")).sum();
    let log_bytes: u64 = scene
        .project
        .run("cat ../first/services/service-*/replicas/*/replica.log | wc -c")
        .parse()
        .expect("a number");
    println!(
        "{cores:.3} cores, {peak_mib} MiB, {log_bytes} bytes of logs; {} calls of the other customer",
        load.finish()
    );
    assert!(cores <= 1.1 * 0.9 && (800..=990).contains(&peak_mib) && log_bytes < 1 << 20);
    let counted = || scene.json("eve", "usage")["customers"][0]["used_core_seconds"].as_f64();
    until("the usage has that time", || counted() > Some(20.0)).await;
}
