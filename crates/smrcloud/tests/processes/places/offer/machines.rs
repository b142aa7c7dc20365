//! An offer looks after its machines without a person.

use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::Value;

use super::fleet::{AGENTS, Fleet, PLACES};
use crate::processes::deployed::signal;
use crate::processes::offer::scene::{Load, Scene};
use crate::processes::places::shell;
use crate::processes::until;

const FIRST: &str = "--places places.toml --grace 30s";
const SECOND: &str = "--join ../first/offer.key --grace 30s";
const GRACE: Duration = Duration::from_secs(30);

const RECOVERY: Duration = Duration::from_secs(180);

const WISH: &str = "survives = ['zone']";

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_all_services_leave_a_dead_machine_which_is_cleaned_when_it_returns() {
    let (mut fleet, project) = Fleet::start(8);
    let (mut scene, _first) = Scene::start(project, FIRST);
    let _second = scene.serve("second", SECOND);
    let running = ["a", "b", "c", "d", "e", "f"];
    running.iter().for_each(|name| scene.kv("provider", name, WISH));
    stopped_kv(&scene, "idle");
    let of_ledger = machines(&scene, "ledger");
    let victim =
        machines(&scene, "idle").into_iter().find(|it| of_ledger.contains(it)).expect("they overlap");
    let (loads, place) =
        (running.map(|name| scene.load("provider", name, None)), || get(&scene, "places")[victim].take());
    println!("{}", scene.run("provider", "places"));

    fleet.power_off(victim);
    let died = Instant::now();
    let note = |what: &str| println!("{what} after {:.0?}", died.elapsed());
    until("the machine is sick", || place()["health"] == "sick").await;
    note("sick");
    scene.kv("provider", "new", WISH);
    note("a new service runs");
    until("the machine is dead", || place()["health"] == "dead").await;
    note("dead");
    assert!(died.elapsed() > GRACE);
    until("the machine is empty", || place()["reserved"]["replicas"] == 0).await;
    for name in running.into_iter().chain(["new", "ledger"]) {
        until(name, || get(&scene, &format!("services/{name}"))["status"]["tolerates"] == 1).await;
    }
    until("the stopped service rests again", || rests(&scene, "idle")).await;
    note("all tolerate a failure");
    assert!(died.elapsed() < GRACE + RECOVERY);
    println!("{:?} calls\n{}", loads.map(Load::finish), scene.run("provider", "places"));

    // A later member may have the name of a leftover, but has another key.
    let namesake = fleet.agents()[victim].lines().next().expect("the ledger's").to_owned();
    shell(&fleet.hosts[victim], &format!("head -c 32 /dev/urandom >{AGENTS}/{namesake}/agent.seed"));
    fleet.power_on(victim);
    let returned = Instant::now();
    until("the machine is clean", || fleet.agents()[victim].trim() == namesake).await;
    println!("cleaned {:.0?} after its return", returned.elapsed());
    scene.run("provider", "up idle");
    assert!(scene.run("provider", "call idle get key").contains("kept"));
    assert_eq!((&place()["health"], fleet.agents()[victim].trim()), (&"healthy".into(), &*namesake));
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_a_server_that_is_cut_off_from_all_machines_destroys_nothing() {
    let (fleet, project) = Fleet::start(8);
    let (mut scene, _first) = Scene::start(project, FIRST);
    scene.kv("provider", "kv", WISH);
    stopped_kv(&scene, "idle");
    let before = (fleet.agents(), fleet.pids(), get(&scene, "operations"));
    let all = |scene: &Scene, field: &str, value: Value| {
        get(scene, "places").as_array().is_some_and(|places| places.iter().all(|it| it[field] == value))
    };

    // Without its logins, the leader still reaches the ledger, and keeps its lease.
    scene.project.run("mv key key.aside");
    until("moves are held", || all(&scene, "held", true.into())).await;
    beyond_the_grace_period().await;
    assert!(
        all(&scene, "health", "sick".into()) && scene.run("provider", "places").contains("Moves are held")
    );
    scene.project.run("mv key.aside key");

    let (other, first) = (fleet.network.host("other"), std::mem::take(&mut scene.urls));
    other.enter();
    let _second = scene.serve("second", SECOND);
    let load = scene.load("provider", "kv", None);
    fleet.user.cut();
    until("the second server leads", || get(&scene, "health")["leads"] == true).await;
    beyond_the_grace_period().await;
    fleet.user.heal();
    fleet.user.enter();
    scene.urls = first;
    until("the first server is back", || all(&scene, "health", "healthy".into())).await;
    println!("{} calls meanwhile", load.finish());
    assert_eq!((fleet.agents(), fleet.pids(), get(&scene, "operations")), before);
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_an_erased_service_leaves_nothing_after_an_interrupted_move_and_rescue() {
    let (mut fleet, project) = Fleet::start(8);
    let (mut scene, first) = Scene::start(project, FIRST);
    let (second, token) = (scene.serve("second", SECOND), scene.provider.clone());
    stopped_kv(&scene, "idle");
    let count = |fleet: &Fleet| fleet.agents().concat().matches("service-").count();

    let of_ledger = machines(&scene, "ledger");
    let drained =
        machines(&scene, "idle").into_iter().find(|it| !of_ledger.contains(it)).expect("the emptiest");
    scene.ask(&token, &format!("PUT /v1/places/{}", PLACES[drained]), r#"-d '{"drained":true}'"#);
    until("a successor starts", || count(&fleet) > 3).await;
    signal(first.running.id(), Signal::KILL);
    until("the service has moved", || rests(&scene, "idle") && !machines(&scene, "idle").contains(&drained))
        .await;

    let _first = scene.serve("first", "--grace 30s");
    let rescue =
        scene.ask(&token, "POST /v1/services/idle/rescue", r#"-d '{"confirm":true,"without":[0,1]}'"#).body;
    until("a rescued replica starts", || count(&fleet) > 3).await;
    signal(second.running.id(), Signal::KILL);
    assert_eq!(scene.ended(&token, &rescue).await["error"], Value::Null);
    assert!(scene.run("provider", "call idle get key").contains("kept"));
    println!("{:#?}", fleet.agents());

    let away = machines(&scene, "idle")[0];
    fleet.power_off(away);
    scene.run("provider", "down idle --erase");
    fleet.power_on(away);
    let _second = scene.serve("second", "--grace 30s");
    until("the machines are clean", || count(&fleet) == 0).await;
    let files = || scene.project.output("find ../first ../second -name '*service-0*'").stdout;
    until("the servers are clean", || files().is_empty()).await;

    shell(&fleet.hosts[drained], "mount -t tmpfs -o size=1m none ~");
    until("a full disk is noticed", || {
        get(&scene, "places")[drained]["trouble"] == "its disk has less than 256 MiB free"
    })
    .await;
}

#[tokio::test]
#[ignore = "needs root, bubblewrap and sshd; .ci/full runs it"]
async fn extended_the_ledger_gives_up_a_drained_fourth_zone_and_takes_it_again() {
    let (fleet, project) = Fleet::start(8);
    let (scene, _first) = Scene::start(project, FIRST);
    let group = || {
        let status = get(&scene, "services/ledger")["status"].take();
        (status["verdict"] == "healthy")
            .then(|| (status["protocol"].clone(), machines(&scene, "ledger").len()))
    };
    until("the ledger survives an intruder", || group() == Some(("pbft".into(), 4))).await;
    let used = machines(&scene, "ledger");
    let spare = (0..PLACES.len()).find(|it| !used.contains(it)).expect("one of five");
    scene.run("provider", &format!("places --drain {}", PLACES[spare]));
    let drained =
        scene.project.output(&scene.line("provider", &format!("places --drain {}", PLACES[used[0]])));
    let said = String::from_utf8_lossy(&drained.stderr);
    assert!(drained.status.success() && said.contains("survives no intruder"), "{said}");
    until("it has three replicas", || group() == Some(("paxos".into(), 3))).await;
    assert_eq!(fleet.agents()[used[0]], "");
    scene.run("provider", &format!("places --open {}", PLACES[spare]));
    until("it has four again", || group() == Some(("pbft".into(), 4))).await;
}

fn get(scene: &Scene, path: &str) -> Value {
    scene.ask(&scene.provider, &format!("GET /v1/{path}"), "").body
}

fn stopped_kv(scene: &Scene, name: &str) {
    scene.kv("provider", name, WISH);
    scene.run("provider", &format!("call {name} put key kept"));
    scene.run("provider", &format!("down {name}"));
}

/// Whether a service is stopped, and has no open operation.
fn rests(scene: &Scene, name: &str) -> bool {
    let is_it = |it: &Value| it["name"] == name && it["state"] == "stopped" && it["operation"].is_null();
    get(scene, "services").as_array().is_some_and(|all| all.iter().any(is_it))
}

fn machines(scene: &Scene, name: &str) -> Vec<usize> {
    let replicas = get(scene, &format!("services/{name}"))["status"]["replicas"].take();
    let machine = |replica: &Value| PLACES.iter().position(|place| replica["place"] == *place);
    replicas.as_array().expect("a status").iter().filter_map(machine).collect()
}

/// The time in which a wrong move would begin.
async fn beyond_the_grace_period() {
    let began = Instant::now();
    until("the grace period has passed", || began.elapsed() > GRACE * 3 / 2).await;
}
