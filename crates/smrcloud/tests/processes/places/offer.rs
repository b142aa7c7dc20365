//! Several servers of an offer, whose replicas run at `ssh` places.

mod fleet;
mod machines;
mod web;

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::processes::deployed::signal;
use crate::processes::offer::scene::Scene;
use crate::processes::until;
use fleet::{Fleet, PLACES};

/// Longer than a lease, and than every timeout of a connection.
const FROZEN_FOR: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_another_server_finishes_the_work_of_a_lost_or_frozen_leader() {
    let (fleet, project) = Fleet::start(2);
    let (mut scene, first) = Scene::start(project, "--places places.toml");
    let again =
        scene.project.output("smrcloud serve --listen 127.0.0.1:0 --dir ../other --places places.toml");
    assert!(String::from_utf8_lossy(&again.stderr).contains("--join"));
    let second = scene.serve("second", "--join ../first/offer.key");
    let token = scene.customer("ann", "");
    scene.kv("ann", "kv", "survives = ['zone']");
    assert_eq!(scene.load("ann", "kv", Some(1000)).finish(), 1000);
    let (before, load) = (fleet.agents(), scene.load("ann", "kv", None));

    let replacing = replacement(&scene, &token, 1).await;
    signal(first.running.id(), Signal::KILL);
    scene.project.run("rm -r ../first");
    let killed = Instant::now();
    assert_eq!(scene.ended(&token, &replacing).await["error"], Value::Null);
    println!("the second server has finished the replacement after {:.0?}", killed.elapsed());

    let _third = scene.serve("third", "--join ../second/offer.key");
    scene.log_in("ann", &token);
    let replacing = replacement(&scene, &token, 2).await;
    signal(second.running.id(), Signal::STOP);
    let frozen = Instant::now();
    assert_eq!(scene.ended(&token, &replacing).await["error"], Value::Null);
    until("a minute", || frozen.elapsed() > FROZEN_FOR).await;
    let pids_before = fleet.pids();
    signal(second.running.id(), Signal::CONT);
    let health = || scene.project.output(&format!("curl -s --noproxy '*' {}/v1/health", second.url)).stdout;
    until("the thawed server follows", || health() == br#"{"leads":false}"#).await;
    scene.run("ann", "backup kv kv.backup");
    assert_eq!((fleet.pids(), fleet.agents()), (pids_before, before));

    let used = scene.json("ann", "status kv")["status"]["replicas"][0]["place"]
        .as_str()
        .expect("a place")
        .to_owned();
    scene.run("provider", &format!("places --drain {used}"));
    assert_eq!(fleet.agents()[PLACES.iter().position(|place| *place == used).expect("it")], "");
    let calls = load.finish();
    until("the usage has each command once", || scene.commands("ann", "kv") == json!(1000 + calls)).await;
    assert_eq!(scene.json("ann", "status kv")["status"]["verdict"], "healthy");
    assert!(scene.run("ann", "logs kv").contains("replica"));
    println!("{calls} calls meanwhile\n{}", scene.run("provider", "places"));
    scene.run("ann", "down kv --erase");
    assert!(!fleet.agents().concat().contains("service-"));
}

/// Begins to replace a replica, and waits for the first step.
async fn replacement(scene: &Scene, token: &str, replica: u16) -> Value {
    let operation =
        scene.ask(token, "POST /v1/services/kv/replace", &format!("-d '{{\"replicas\":[{replica}]}}'")).body;
    let ask = || scene.ask(token, &format!("GET /v1/operations/{}", operation["id"]), "").body;
    until("the first step", || ask()["progress"][0].is_string()).await;
    println!("interrupted at {}", ask()["progress"]);
    assert_eq!(ask()["phase"], "running");
    operation
}
