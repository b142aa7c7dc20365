//! Services whose application is written with an SDK.

mod comparison;
pub(super) mod confined;
mod containers;
mod corrections;
mod erasure;
mod export;
mod import;
mod reads;
mod rehearsal;
mod releases;
pub(crate) mod sdk;
mod service;
mod staged;
mod surroundings;
mod trial;
mod typed;

use rustix::process::Signal;
use smr_client::{Client, Failure};
use smr_machines::process::Processes;
use smr_orchestrator::health;
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use tokio::task::JoinSet;

use crate::processes::deployed::{MINBFT, PAXOS, PBFT, signal};
use crate::processes::{DEADLINE, until};
use sdk::{GO, JAVA, PYTHON, TYPESCRIPT, clinic, clinic_with};
use service::{Counting, Service, call};

/// In the order of their bytes. UTF-16 would order the last two the other way.
const SLOTS: [&str; 4] = ["mon-9", "mär-10", "ｍ-11", "🩺-12"];

/// A patient books `slot`, another one waits for it and gets it.
async fn visit(client: Client, slot: String) {
    let ask = |verb: &str, name: &str| {
        let (client, command) = (&client, format!("{verb} {slot} {name}"));
        async move { call(client, &command).await }
    };
    assert_eq!(ask("book", "Zoë").await, "error: no such slot");
    assert_eq!(ask("create", "Müller<&>").await, "ok");
    assert_eq!(ask("book", "Zoë").await, "ok");
    let others = async {
        assert_eq!(ask("book", "Bob").await, "taken");
        assert_eq!(ask("cancel", "Bob").await, "error: not booked by this patient");
        assert_eq!(ask("cancel", "Zoë").await, "ok");
    };
    assert_eq!(tokio::join!(ask("queue", "李🙂"), others).0, "booked with Müller<&>");
}

/// Visits all slots of a week at once.
async fn week(service: &Service, week: u8) {
    let slots = SLOTS.map(|slot| format!("{week}-{slot}"));
    JoinSet::from_iter(slots.clone().map(|slot| visit(service.client(), slot))).join_all().await;
    let list = service.call("list").await;
    assert!(list.ends_with(&slots.map(|slot| format!("{slot} Müller<&> 李🙂\n")).concat()), "{list}");
}

/// Waits until all replicas have a stable checkpoint of all commands so far.
async fn checkpoint(service: &Service) {
    let slot = service.client().call("list".into()).await.expect("a reply").slot;
    service.succeeds("backup kv kv.backup");
    let dir = Home::at(service.path("")).service(&smr_plan::ServiceName::new("kv").expect("a name"));
    let (record, provider) = (dir.record().expect("a file").expect("a record"), Processes::default());
    let is_stable = async || {
        let replicas = health(&dir, &record, &provider, DEADLINE).await.expect("its health").replicas;
        replicas.iter().all(|replica| replica.status().is_some_and(|status| status.stable >= slot))
    };
    tokio::time::timeout(DEADLINE, async { while !is_stable().await {} }).await.expect("a checkpoint");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python, Go, Java and Node.js; .ci/run runs it"]
async fn four_languages_have_one_state_and_outvote_a_mistake_in_one() {
    let python = PYTHON.built("venv/bin/python");
    let [go, java, node] = [&GO, &JAVA, &TYPESCRIPT].map(|sdk| sdk.built("clinic"));
    let commands = format!("commands = [[{python:?}, 'clinic.py'], [{go:?}], [{java:?}], [{node:?}]]");
    let service = Service::described(PBFT, &commands);
    service.write("clinic.py", &clinic());
    // A supervisor would replace the replica with the mistake.
    service.up_again();
    assert_eq!([service.call("create 0 Lee").await, service.call("book 0 Ann").await], ["ok"; 2]);
    let meanwhile = async {
        week(&service, 1).await;
        checkpoint(&service).await;
        assert_eq!(service.call("cancel 0 Ann").await, "ok");
    };
    assert_eq!(tokio::join!(service.call("queue 0 Bob"), meanwhile).0, "booked with Lee");
    week(&service, 2).await;
    // A replica heals if the digest of its state is not that of the stable checkpoint.
    for replica in service.agrees().await {
        assert!(replica["heals"] == 0 && replica["trouble"].is_null(), "{replica}");
    }

    service.write("clinic.py", &clinic_with("return \"taken\"", "pass"));
    service.up_again();
    week(&service, 3).await;
    service.succeeds("backup kv kv.backup");
    until("the mistake is noticed", || service.status()["replicas"][0]["heals"].as_u64() > Some(0)).await;
}

/// Kills at all replicas at once, so that no other replica hides a loss.
async fn survives_kills(service: &Service, command: &'static str) {
    service.succeeds("up kv.toml --detach");
    let counting = Counting::start(service, command);
    let all = || 0..service.kind.replicas;
    let applications = || Vec::from_iter(all().flat_map(|replica| service.applications(replica)));
    let replicas = || Vec::from_iter(all().map(|replica| service.pid(replica)));
    let both = || [applications(), replicas()].concat();
    counting.continues().await;
    service.succeeds("backup kv kv.backup");
    for victims in [&applications as &dyn Fn() -> Vec<u32>, &replicas, &both] {
        until("all run", || service.is_healthy(|_| applications().len() == all().len())).await;
        let before = applications();
        victims().into_iter().for_each(|pid| signal(pid, Signal::KILL));
        counting.continues().await;
        until("no old process is left", || applications().iter().all(|pid| !before.contains(pid))).await;
    }
    counting.judge().await;
    service.agrees().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Go; .ci/run runs it"]
async fn killed_applications_and_replicas_lose_no_acknowledged_command() {
    let stub = GO.built("stub");
    let service = Service::described(PBFT, &format!("command = [{stub:?}]\ntransport = 'tcp'"));
    survives_kills(&service, "count 1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Python; .ci/run runs it"]
async fn drill_an_application_with_its_own_memory_loses_nothing_either() {
    let stub = PYTHON.built("stub");
    survives_kills(&Service::described(PAXOS, &format!("command = [{stub:?}, 'memory']")), "add 1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Node.js; .ci/run runs it"]
async fn drill_a_command_that_fails_differs_exits_or_hangs_costs_only_its_reply() {
    let stub = TYPESCRIPT.built("stub");
    let service = Service::described(MINBFT, &format!("command = [{stub:?}]"));
    service.succeeds("up kv.toml --detach");
    let counting = Counting::start(&service, "count 1");
    for command in ["fail key", "pid", "exit", "spin"] {
        let reply = service.client().call(command.into()).await;
        assert!(matches!(reply, Err(Failure::Fault(_))), "{command}: {reply:?}");
        counting.continues().await;
    }
    counting.judge().await;
    assert_eq!(service.call("append key !").await, "before!");
    service.agrees().await;
}
