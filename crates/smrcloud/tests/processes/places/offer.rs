//! Several servers of an offer, whose replicas run at `ssh` places.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Ssh, keygen, shell};
use crate::hosts::Network;
use crate::processes::deployed::signal;
use crate::processes::offer::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

const PLACES: [&str; 5] = ["berlin", "oslo", "paris", "rome", "vienna"];

/// Longer than a lease, and than every timeout of a connection.
const FROZEN_FOR: Duration = Duration::from_secs(60);

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_another_server_finishes_the_work_of_a_lost_or_frozen_leader() {
    let (network, mut project) = (Network::new(), Project::new());
    let (user, hosts, key) =
        (network.host("user"), PLACES.map(|name| network.host(name)), project.file("key"));
    keygen(&key);
    let _daemons = hosts.each_ref().map(|host| Ssh::start(host, &key));
    user.enter();
    project.write("ssh", &format!("#!/bin/sh\nexec /usr/bin/ssh -F /dev/null -i {key:?} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \"$@\""));
    fs::set_permissions(project.file("ssh"), Permissions::from_mode(0o755)).expect("a mode");
    project.path.insert(0, project.file(""));
    let place = |(name, host): (&&str, &crate::hosts::Host)| {
        format!("[[place]]\nname = '{name}'\nssh = 'root@{}'\ncores = 2\n", host.addresses()[0])
    };
    project.write("places.toml", &PLACES.iter().zip(&hosts).map(place).collect::<String>());
    let (mut scene, first) = Scene::start(project, "--places places.toml");
    let again =
        scene.project.output("smrcloud serve --listen 127.0.0.1:0 --dir ../other --places places.toml");
    assert!(String::from_utf8_lossy(&again.stderr).contains("--join"));
    let second = scene.serve("second", "--join ../first/offer.key");
    let token = scene.customer("ann", "");
    scene.kv("ann", "kv", "survives = ['zone']");
    assert_eq!(scene.load("ann", "kv", Some(1000)).finish(), 1000);
    let agents =
        || Vec::from_iter(hosts.iter().map(|host| shell(host, "ls ~/.local/state/smrcloud/agents || true")));
    let (before, load) = (agents(), scene.load("ann", "kv", None));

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
    let pids = || {
        Vec::from_iter(
            hosts.iter().map(|host| shell(host, "cat ~/.local/state/smrcloud/agents/*/pid || true")),
        )
    };
    let pids_before = pids();
    signal(second.running.id(), Signal::CONT);
    let health = || scene.project.output(&format!("curl -s --noproxy '*' {}/v1/health", second.url)).stdout;
    until("the thawed server follows", || health() == br#"{"leads":false}"#).await;
    scene.run("ann", "backup kv kv.backup");
    assert_eq!((pids(), agents()), (pids_before, before));

    let used = scene.json("ann", "status kv")["status"]["replicas"][0]["place"]
        .as_str()
        .expect("a place")
        .to_owned();
    scene.run("provider", &format!("places --drain {used}"));
    assert_eq!(agents()[PLACES.iter().position(|place| *place == used).expect("it")], "");
    let calls = load.finish();
    until("the usage has each command once", || scene.commands("ann", "kv") == json!(1000 + calls)).await;
    assert_eq!(scene.json("ann", "status kv")["status"]["verdict"], "healthy");
    assert!(scene.run("ann", "logs kv").contains("replica"));
    println!("{calls} calls meanwhile\n{}", scene.run("provider", "places"));
    scene.run("ann", "down kv --erase");
    assert!(!agents().concat().contains("service-"));
    hosts.iter().for_each(crate::hosts::Host::end_processes);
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
