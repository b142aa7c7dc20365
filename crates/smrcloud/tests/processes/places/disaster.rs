//! An offer loses its servers and its ledger. The provider types the commands of the manual.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use super::{Ssh, keygen, shell};
use crate::hosts::{Host, Network};
use crate::processes::archive::s3_server::S3Server;
use crate::processes::deployed::signal;
use crate::processes::offer::archives::{name_store, until_archived};
use crate::processes::offer::scene::{Scene, Server};
use crate::processes::project::Project;
use crate::processes::until;

const MANUAL: &str = include_str!("../../../../../docs/offer/disaster.md");

const PLACES: [&str; 5] = ["m0", "m1", "m2", "m3", "m4"];

const AGENTS: &str = "~/.local/state/smrcloud/agents";

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_an_offer_returns_from_its_folder_and_its_key() {
    let (machines, project) = Machines::start();
    machines.list(&project, &[0, 1, 2]);
    project.run("mkdir backups");
    let (mut scene, first) = Scene::start(project, &flags("serve --places"));
    scene.project.run("cp -p ../first/offer.key .");
    let token = scene.customer("ann", "--services 9 --cores 9 --memory 9GiB");
    for (name, wish) in [("shop", "survives = ['zone']"), ("idle", "faults = 0"), ("erased", "faults = 0")] {
        scene.kv("ann", name, wish);
        scene.run("ann", &format!("call {name} put a kept"));
    }
    let backup = scene.json("ann", "backup idle idle.backup")["id"].clone();
    scene.run("ann", "down idle");
    scene.run("ann", "tokens add last --role view");
    let change = scene.ask(&token, "GET /v1/audit", "").body[0]["id"].as_u64().expect("an id");
    until("a backup", || {
        scene.project.output(&format!("ls backups/*/ledger-{change:013}-*")).status.success()
    })
    .await;
    let restore = format!("{} --listen 127.0.0.1:0 --dir ../second", typed("--restore"));
    let refusal =
        |scene: &Scene| String::from_utf8_lossy(&scene.project.output(&restore).stderr).into_owned();
    assert!(refusal(&scene).contains("answers"));

    // The folder misses these changes.
    scene.project.run("mv backups unmounted");
    scene.run("ann", "replace shop 1");
    scene.run("ann", "down erased --erase");
    scene.kv("ann", "late", "faults = 0");
    let load = scene.load("ann", "shop", None);
    kill(&mut scene, first);
    scene
        .project
        .run("rm -r ../first; mv unmounted backups; echo cut >$(echo backups/*)/ledger-0000000009999-1");
    for host in &machines.hosts[..3] {
        shell(
            host,
            &format!(
                "{}; for it in ~/smrcloud-ledger-*; do flock $it/lock rm -r $it; done",
                typed("for agent")
            ),
        );
    }

    let began = Instant::now();
    machines.list(&scene.project, &[0, 1, 2, 3]);
    let interrupted = scene.project.start(&restore);
    until("a first replica", || {
        shell(&machines.hosts[3], &format!("ls {AGENTS} || true")).contains("ledger")
    })
    .await;
    signal(interrupted.id(), Signal::KILL);
    drop(interrupted);
    let _second = scene.serve("second", &flags("--restore"));
    scene.log_in("ann", &token);
    until("the service is healthy", || scene.json("ann", "status shop")["group"]["verdict"] == "healthy")
        .await;
    println!("the offer is back after {:.0?}\n{}", began.elapsed(), scene.run("provider", "audit"));
    assert!(began.elapsed() < Duration::from_secs(600));

    let audit = scene.ask(&scene.provider, "GET /v1/audit", "").body.to_string();
    assert!(
        audit.contains("ann/erased has no files")
            && audit.contains("is not in the ledger")
            && !audit.contains("ann/shop")
    );
    assert_eq!(scene.json("provider", "status ledger")["group"]["protocol"], "pbft");
    for command in
        ["refresh shop", "up idle", "down erased --erase", &format!("restore {backup} --name copy")]
    {
        scene.run("ann", command);
    }
    assert_eq!(
        ["shop", "idle", "copy"].map(|name| scene.run("ann", &format!("call {name} get a"))),
        ["kept"; 3]
    );
    assert!(load.finish() > 0);
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_a_ledger_leaves_lost_machines_and_grows_with_a_fourth_zone() {
    let (mut machines, project) = Machines::start();
    machines.list(&project, &[0, 1, 2]);
    let (mut scene, first) = Scene::start(project, "--places places.toml");
    let token = scene.customer("ann", "");
    scene.kv("ann", "shop", "faults = 0");
    scene.run("ann", "call shop put a kept");
    kill(&mut scene, first);
    [1, 2].into_iter().for_each(|lost| machines.daemons[lost].end(&machines.hosts[lost]));
    machines.list(&scene.project, &[0, 3, 4]);
    scene.project.run(&format!("DIR=../first; {}; {}", typed("down ledger"), typed("rescue ledger")));
    let rescued = scene.serve("first", "--places places.toml");
    scene.log_in("ann", &token);
    assert_eq!(scene.run("ann", "call shop get a"), "kept");
    assert!(scene.json("ann", "backup shop shop.backup")["id"].as_u64() > Some(1 << 40));

    kill(&mut scene, rescued);
    machines.daemons[1].start_again(&machines.hosts[1], &scene.project.file("key"));
    machines.list(&scene.project, &[0, 1, 3, 4]);
    let _grown = scene.serve("first", "--places places.toml");
    assert!(scene.run("provider", "status ledger").contains("intruder"));
    until("the ledger has grown", || {
        let status = &scene.json("provider", "status ledger")["status"];
        status["protocol"] == "pbft" && status["verdict"] == "healthy" && status["risks"].is_null()
    })
    .await;
    scene.run("provider", "customers set bob");
}

#[tokio::test]
#[ignore = "needs root, bubblewrap, sshd and weed; .ci/full runs it"]
async fn extended_an_offer_and_its_services_return_from_a_bucket_and_its_passphrase() {
    let (mut machines, project) = Machines::start();
    let store = S3Server::start();
    name_store(&project, &store.section("offer"));
    machines.list(&project, &[0, 1, 2]);
    let (mut scene, first) = Scene::start(project, &flags("archive.toml --places"));
    let token = scene.customer("ann", "");
    scene.kv("ann", "shop", "faults = 1\nagainst = 'crash'");
    scene.kv("ann", "idle", "faults = 0");
    let key = |scene: &Scene| {
        scene.json("ann", "descriptor shop")["service_key"].as_str().expect("a key").to_owned()
    };
    let before = key(&scene);

    // Only the ledger names the store to this server.
    scene.urls.clear();
    let second = scene.serve("second", "--join ../first/offer.key");
    drop(first);
    scene.log_in("ann", &token);
    until_archived(&scene).await;
    for command in ["call idle put a kept", "down idle", "call shop put a kept"] {
        scene.run("ann", command);
    }
    until_archived(&scene).await;
    kill(&mut scene, second);
    for lost in 0..3 {
        machines.daemons[lost].end(&machines.hosts[lost]);
        machines.hosts[lost].end_processes();
    }
    scene.project.run("rm -r ../first ../second");

    machines.list(&scene.project, &[3, 4]);
    let fresh = scene.project.output(&format!("{} --listen 127.0.0.1:0", typed("archive.toml --places")));
    assert!(String::from_utf8_lossy(&fresh.stderr).contains("--restore"));
    let (began, _third) = (Instant::now(), scene.serve("third", &flags("archive.toml --restore")));
    scene.log_in("ann", &token);
    let operations = || scene.json("ann", "operations").to_string();
    until("the restores have ended", || {
        operations().contains("restore") && !operations().contains("running")
    })
    .await;
    println!("all is back after {:.0?}\n{}", began.elapsed(), scene.run("provider", "audit"));
    assert!(!operations().contains("failed"), "{}", operations());
    assert_eq!(scene.json("ann", "status idle")["service"]["state"], "stopped");
    scene.run("ann", "up idle");
    assert_eq!(["shop", "idle"].map(|name| scene.run("ann", &format!("call {name} get a"))), ["kept"; 2]);
    assert_eq!(key(&scene), before);
    until_archived(&scene).await;
}

struct Machines {
    daemons: [Ssh; 5],
    hosts: [Host; 5],
    _network: (Host, Network),
}

impl Machines {
    /// The commands of the project run on a further host.
    fn start() -> (Machines, Project) {
        let (network, mut project) = (Network::new(), Project::new());
        let (user, hosts, key) =
            (network.host("user"), PLACES.map(|name| network.host(name)), project.file("key"));
        keygen(&key);
        let daemons = hosts.each_ref().map(|host| Ssh::start(host, &key));
        user.enter();
        let options = "-F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null";
        project.write("ssh", &format!("#!/bin/sh\nexec /usr/bin/ssh {options} -i {key:?} \"$@\""));
        fs::set_permissions(project.file("ssh"), Permissions::from_mode(0o755)).expect("a mode");
        project.path.insert(0, project.file(""));
        (Machines { daemons, hosts, _network: (user, network) }, project)
    }

    fn list(&self, project: &Project, machines: &[usize]) {
        let place = |&it: &usize| {
            format!("[[place]]\nname = '{}'\nssh = 'root@{}'\n", PLACES[it], self.hosts[it].addresses()[0])
        };
        project.write("places.toml", &machines.iter().map(place).collect::<String>());
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        self.hosts.iter().for_each(Host::end_processes);
    }
}

fn kill(scene: &mut Scene, Server { running, .. }: Server) {
    signal(running.id(), Signal::KILL);
    scene.urls.clear();
}

/// The first command of the manual with these words.
fn typed(words: &str) -> String {
    let mut commands = MANUAL.split("```").skip(1).step_by(2).flat_map(str::lines);
    commands.find(|line| line.contains(words)).expect("the manual has it").replace("/mnt/", "")
}

fn flags(words: &str) -> String {
    typed(words).replace("smrcloud serve ", "")
}
