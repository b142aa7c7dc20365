//! Measures a server with many idle services.

use std::fs;
use std::time::{Duration, Instant};

use super::scene::Scene;
use crate::processes::project::Project;
use crate::processes::until;

/// The period over which the processor time of the server is measured.
const PERIOD: Duration = Duration::from_secs(20);

/// Prints its figures.
#[tokio::test]
#[ignore = "needs root, bubblewrap and 10 GB of disk; .ci/full runs it"]
async fn extended_fifty_idle_services_fit_on_one_machine() {
    let (scene, server) = Scene::start(Project::new(), "");
    let token = scene.customer("ann", "--services 50 --cores 75 --memory 75GiB --state 4GiB");
    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", server.running.id())).expect("a process");
    let ticks = || read("stat").split(' ').skip(13).take(2).flat_map(str::parse::<u64>).sum::<u64>();
    for count in 1..=50 {
        scene.kv("ann", &format!("kv{count}"), "faults = 1");
        if ![5, 25, 50].contains(&count) {
            continue;
        }
        let list = || scene.ask(&token, "GET /v1/services", "").body;
        let healthy =
            || list().as_array().into_iter().flatten().filter(|it| it["verdict"] == "healthy").count();
        until("all are healthy", || healthy() == count).await;
        let (before, began, mut slowest) = (ticks(), Instant::now(), Duration::ZERO);
        while began.elapsed() < PERIOD {
            let asked = Instant::now();
            assert_eq!(healthy(), count);
            slowest = slowest.max(asked.elapsed());
            tokio::time::sleep(PERIOD / 10).await;
        }
        let cores = (ticks() - before) as f64 / 100.0 / began.elapsed().as_secs_f64();
        let memory = read("status").lines().find(|line| line.starts_with("RssAnon")).map(str::to_owned);
        println!(
            "{count} services: the slowest list took {slowest:.0?}; {cores:.3} cores; {}",
            memory.expect("memory")
        );
    }
}
