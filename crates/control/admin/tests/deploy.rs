//! Tests a service of real processes, from `deploy` to `remove`.

use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;

use libtest_mimic::Trial;
use smr_consensus::profile::Profile;
use smr_machines::process::Processes;
use smr_machines::{Ending, Handle, Lifetime};
use smr_node::serve::GENESIS_FILE;
use smr_orchestrator::{Progress, RemoveError, Verdict, deploy, health, remove};
use smr_plan::{Blueprint, Description, Durability, Facts, FaultModel};
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, Losses};
use smr_records::record_store::RecordStore;
use smr_records::service::Home;
use smr_replica::Genesis;
use smr_wire::ReplicaId;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::common::{DEADLINE, call, trials};

pub(crate) fn trials() -> Vec<Trial> {
    trials![
        a_service_comes_up_serves_survives_a_kill_and_goes_down,
        a_service_that_is_out_of_sight_is_neither_called_stopped_nor_erased_while_it_runs,
        the_timers_of_a_closed_service_wait_until_it_opens,
        a_deployment_that_fails_says_why_and_leaves_nothing_running,
        replicas_of_a_deployment_whose_directory_vanishes_are_stopped,
        replicas_end_with_their_parent_and_their_lost_service_does_not_continue,
    ]
}

fn blueprint(application: &str) -> Blueprint {
    let text = format!(
        "name = \"kv\"\n[application]\n{application}\n[wish]\nfaults = 1\nagainst = \"byzantine\"\n\
         durability = \"memory\"\n[access]\nclients = \"all\"\n"
    );
    let description = Description::parse(&text, "test.toml", &["kv", "bank"]).unwrap();
    let pbft = Profile {
        name: "pbft",
        model: FaultModel::Byzantine,
        per_fault: 3,
        faults_max: 21,
        strength: "it is there",
        source: "",
    };
    smr_plan::plan(&description, &Facts { protocols: vec![pbft], cores: 2, ..Facts::default() }).unwrap()
}

fn place() -> (TempDir, Home, DeployOptions) {
    let dir = tempfile::tempdir().unwrap();
    let home = Home::at(dir.path().join("home"));
    let options = DeployOptions::new(std::env::current_exe().unwrap(), PathBuf::from("/"));
    // Replicas end with this process, even if a test fails.
    (dir, home, DeployOptions { timeout: DEADLINE, lifetime: Lifetime::WithParent, ..options })
}

async fn a_service_comes_up_serves_survives_a_kill_and_goes_down() {
    let (_dir, home, options) = place();
    let (mut blueprint, provider) = (blueprint("builtin = \"kv\""), Processes::default());
    blueprint.window_slots = Some(128);
    let mut steps = Vec::new();
    let deployed =
        deploy(&home, &blueprint, &options, &provider, |step| steps.push(step), pending()).await.unwrap();
    assert!(matches!(steps.first(), Some(Progress::Prepared { .. })), "{steps:?}");
    assert!(matches!(steps.last(), Some(Progress::Agreed { needed: 2, replicas: 2.. })), "{steps:?}");
    assert_eq!(steps.iter().filter(|step| matches!(step, Progress::Listening { .. })).count(), 4);
    assert_eq!(call(&deployed, "put a one").await, "ok");

    let again = deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap_err();
    assert!(matches!(again, DeployError::Running { alive: 4, of: 4, .. }), "{again}");
    let (bank, may_run) =
        (self::blueprint("builtin = \"bank\""), DeployOptions { may_run: true, ..options.clone() });
    let other = smr_orchestrator::apply::apply(&home, &bank, &may_run, &provider, false, |_| {}, pending());
    assert!(matches!(Box::pin(other).await, Err(DeployError::Fixed { .. })));

    let service = home.service(&blueprint.name);
    let record = service.record().unwrap().unwrap();
    assert_eq!(record.descriptor.as_ref(), Some(&deployed.descriptor));
    let genesis = Genesis::read(std::fs::read(service.replica(0).join(GENESIS_FILE)).unwrap()).unwrap();
    let consensus = &genesis.config.consensus;
    assert_eq!((consensus.window_slots, consensus.backlog_slots_max), (128, 128));
    let before = health(&service, &record, &provider, DEADLINE).await.unwrap();
    assert_eq!(before.summary, "4 of 4 up, tolerates 1 more lying or crashed replica");

    let victim = record.replicas[2].handle.clone();
    provider.end(&victim).unwrap();
    let began = Instant::now();
    while provider.is_alive(&victim) {
        assert!(began.elapsed() < DEADLINE);
        sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(call(&deployed, "get a").await, "one");
    let after = health(&service, &record, &provider, DEADLINE).await.unwrap();
    assert_eq!((after.verdict, after.up), (Verdict::Degraded, 3));

    let removed = remove(&home, &blueprint.name, &provider, DEADLINE, false, Losses::Refused).await.unwrap();
    assert_eq!(removed.endings, [Ending::Asked, Ending::Asked, Ending::Gone, Ending::Asked]);
    assert!(home.services().unwrap().is_empty());
    let gone = remove(&home, &blueprint.name, &provider, DEADLINE, false, Losses::Refused).await.unwrap_err();
    assert!(matches!(gone, RemoveError::Unknown { .. }), "{gone}");
}

async fn a_service_that_is_out_of_sight_is_neither_called_stopped_nor_erased_while_it_runs() {
    let (_dir, home, options) = place();
    let (blueprint, provider) = (blueprint("builtin = \"kv\""), Processes::default());
    deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap();
    // The view of another container that shares the home directory.
    let (name, service) = (&blueprint.name, home.service(&blueprint.name));
    let mut record = service.record().unwrap().unwrap();
    for replica in &mut record.replicas {
        let Handle::Process { boot, .. } = &mut replica.handle else { panic!("not here") };
        "another".clone_into(boot);
    }
    service.keep(&record).unwrap();
    let elsewhere = Processes::default();
    let verdict = async || health(&service, &record, &elsewhere, DEADLINE).await.unwrap().verdict;
    assert_eq!(verdict().await, Verdict::Healthy);
    let erased = remove(&home, name, &elsewhere, DEADLINE, true, Losses::Refused).await.unwrap_err();
    assert!(
        matches!(&erased, RemoveError::RunsElsewhere { replicas, .. } if replicas.len() == 4),
        "{erased}"
    );

    // Replicas in memory of earlier versions hold no lock.
    let lock = service.replica(3).join("lock");
    std::fs::rename(&lock, lock.with_extension("aside")).unwrap();
    assert_eq!(verdict().await, Verdict::Healthy);
    let stopped = remove(&home, name, &elsewhere, DEADLINE, false, Losses::Refused).await.unwrap_err();
    assert!(matches!(stopped, RemoveError::OutOfReach { replica: ReplicaId(3), .. }), "{stopped}");
    assert_eq!(verdict().await, Verdict::Healthy, "nothing was changed");
    std::fs::rename(lock.with_extension("aside"), &lock).unwrap();

    let removed = remove(&home, name, &elsewhere, DEADLINE, false, Losses::Refused).await.unwrap();
    assert_eq!(removed.endings, [Ending::Asked; 4]);
    assert!(home.services().unwrap().is_empty());
}

async fn the_timers_of_a_closed_service_wait_until_it_opens() {
    let (_dir, home, options) = place();
    let provider = Processes::default();
    let mut blueprint = blueprint("builtin = \"bank\"");
    blueprint.durability = Durability::Disk;
    let deployed = deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap();
    assert_eq!(call(&deployed, &format!("{}total", "after 500 ".repeat(200))).await, "ok");
    let service = home.service(&blueprint.name);
    for is_closed in [true, false] {
        remove(&home, &blueprint.name, &provider, DEADLINE, false, Losses::Refused).await.unwrap();
        let options = DeployOptions { is_closed, ..options.clone() };
        deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap();
        let (record, began) = (service.record().unwrap().unwrap(), Instant::now());
        let mut first_slot = None;
        loop {
            let replica = health(&service, &record, &provider, DEADLINE).await.unwrap().replicas.remove(0);
            let slot = replica.status().map_or(0, |status| status.executed.0);
            let have_run = slot > *first_slot.get_or_insert(slot) + 10 && replica.vitals.timer_delay_ms < 500;
            if (is_closed && replica.vitals.timer_delay_ms > 1500) || (!is_closed && have_run) {
                break;
            }
            assert!(began.elapsed() < DEADLINE, "closed: {is_closed}");
            sleep(Duration::from_millis(50)).await;
        }
    }
    remove(&home, &blueprint.name, &provider, DEADLINE, false, Losses::Refused).await.unwrap();
}

async fn a_deployment_that_fails_says_why_and_leaves_nothing_running() {
    let (_dir, home, options) = place();
    let provider = Processes::default();
    let none = blueprint("program = \"no/such/program\"");
    let error = deploy(&home, &none, &options, &provider, |_| {}, pending()).await.unwrap_err();
    assert!(matches!(error, DeployError::NotAnApplication { .. }), "{error}");
    assert!(error.to_string().contains("no such file"), "{error}");

    let blueprint = blueprint("builtin = \"kv\"");
    let mut wrong = options;
    wrong.machine.binary = PathBuf::from("/bin/false");
    let mut started = 0;
    let count = |step| started += usize::from(matches!(step, Progress::Started { .. }));
    let error = deploy(&home, &blueprint, &wrong, &provider, count, pending()).await.unwrap_err();
    assert_eq!(started, 4);
    assert!(error.to_string().contains("ended by itself"), "{error}");
    assert!(error.to_string().contains("Nothing is left running"), "{error}");
    assert!(home.services().unwrap().is_empty());
}

async fn replicas_of_a_deployment_whose_directory_vanishes_are_stopped() {
    let (dir, home, options) = place();
    let (blueprint, provider) = (blueprint("builtin = \"kv\""), Processes::default());
    let (service, mut handles) = (home.service(&blueprint.name), Vec::new());
    let vanish = |step| {
        if matches!(step, Progress::Listening { replica: 3, .. }) {
            let record = service.record().unwrap().unwrap();
            handles.extend(record.replicas.into_iter().map(|replica| replica.handle));
            std::fs::rename(service.path(), dir.path().join("aside")).unwrap();
        }
    };
    deploy(&home, &blueprint, &options, &provider, vanish, pending()).await.unwrap_err();
    assert_eq!(handles.len(), 4);
    assert!(!handles.iter().any(|handle| provider.is_alive(handle)));
}

async fn replicas_end_with_their_parent_and_their_lost_service_does_not_continue() {
    let (_dir, home, options) = place();
    let (blueprint, provider) = (blueprint("builtin = \"kv\""), Processes::default());
    deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap();
    let record = home.service(&blueprint.name).record().unwrap().unwrap();
    let handles: Vec<Handle> = record.replicas.into_iter().map(|replica| replica.handle).collect();
    drop(provider);
    let provider = Processes::default();
    let began = Instant::now();
    while handles.iter().any(|handle| provider.is_alive(handle)) {
        assert!(began.elapsed() < DEADLINE, "a replica outlives its parent");
        sleep(Duration::from_millis(5)).await;
    }
    let stale = deploy(&home, &blueprint, &options, &provider, |_| {}, pending()).await.unwrap_err();
    assert!(stale.to_string().contains("smrcloud down kv"), "{stale}");
    remove(&home, &blueprint.name, &provider, DEADLINE, false, Losses::Refused).await.unwrap();
}
