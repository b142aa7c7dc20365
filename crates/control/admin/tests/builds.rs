//! Tests services whose replicas run several builds of one program. The files of builds differ in their last
//! bytes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use libtest_mimic::Trial;
use smr_client::Config;
use smr_client::connect::Client;
use smr_crypto::{Digest, IdentityKey};
use smr_node::NodeStatus;
use smr_node::program::digest;
use smr_orchestrator::{Deployed, Diagnosis, ReplicaHealth, health};
use smr_records::record_store::RecordStore;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::common::clinic::{Site, blueprint};
use crate::common::{DEADLINE, call, trials};

const FOUR: &str = "programs = [\"a\", \"b\", \"c\", \"d\"]";

const TWO: &str = "programs = [\"a\", \"b\"]";

/// So many that commands come at the first moment after a change.
const CLIENTS: u8 = 8;

const POLL: Duration = Duration::from_millis(50);

pub(crate) fn trials() -> Vec<Trial> {
    trials![a_build_with_a_mistake_is_outvoted_and_named, all_builds_change_together_while_clients_call,]
}

impl Site {
    fn digest(&self, name: &str) -> Digest {
        digest(&self.dir.path().join(name)).unwrap()
    }

    async fn look(&self) -> Diagnosis {
        let service = self.home.service(&self.blueprint.name);
        let record = service.record().unwrap().unwrap();
        health(&service, &record, &self.provider, DEADLINE).await.unwrap()
    }

    /// Waits until each replica runs the build with this name, and the log names exactly these.
    async fn runs(&self, names: [&str; 4]) {
        let (own, began) = (names.map(|name| self.digest(name)), Instant::now());
        let named: BTreeSet<Digest> = own.into();
        loop {
            let replicas = self.look().await.replicas;
            let status = || replicas.iter().filter_map(ReplicaHealth::status);
            let running: Vec<Digest> = status().filter_map(|report| report.program).collect();
            let last = |report: &NodeStatus| {
                report.programs.last().map(|last| last.builds.iter().copied().collect())
            };
            let is_named = status().all(|report| last(report).as_ref() == Some(&named));
            if running == own && is_named {
                return;
            }
            assert!(began.elapsed() < DEADLINE, "{running:?} run, not {own:?}");
            sleep(POLL).await;
        }
    }
}

async fn a_build_with_a_mistake_is_outvoted_and_named() {
    let site = Site::new("byzantine", FOUR);
    for (name, version) in [("a", "a1"), ("b", "b1"), ("c", "c1"), ("d", "d0")] {
        site.build(name, version);
    }
    let deployed = site.up().await;
    site.runs(["a", "b", "c", "d"]).await;
    let began = Instant::now();
    for place in 0.. {
        assert_eq!(call(&deployed, &format!("1 {place}")).await, "booked");
        let advice = site.look().await.advice.join("\n");
        if advice.contains("Replica 3") && advice.contains("The build `d` may have a mistake") {
            break;
        }
        assert!(began.elapsed() < DEADLINE, "{advice}");
    }
    site.kill(1).await;
    site.up().await;
    site.runs(["a", "b", "c", "d"]).await;
    site.down().await;
}

/// Calls the service without a pause. A call may fail while the program changes, but no answer may be wrong.
async fn load(deployed: Deployed, number: u8, answered: Arc<AtomicUsize>) {
    for place in 0.. {
        let key = IdentityKey::from_seed(&[100 + number; 32]);
        let client = Client::connect(deployed.descriptor.clone(), key, Config::default()).unwrap();
        if let Ok(reply) = client.call(format!("2 load-{number}-{place}").into_bytes()).await {
            assert!([&b"booked"[..], b"refused"].contains(&&*reply.outcome), "{:?}", reply.outcome);
            answered.fetch_add(1, Relaxed);
        }
        client.close().await;
    }
}

async fn all_builds_change_together_while_clients_call() {
    let mut site = Site::new("byzantine", TWO);
    site.build("a", "a1");
    site.build("b", "b1");
    let deployed = site.up().await;
    site.runs(["a", "b", "a", "b"]).await;
    let answered = Arc::new(AtomicUsize::new(0));
    let mut load = JoinSet::new();
    for number in 0..CLIENTS {
        load.spawn(self::load(deployed.clone(), number, answered.clone()));
    }
    for (application, built, running) in [
        (TWO, &[("a", "a2"), ("b", "b2")][..], ["a", "b", "a", "b"]),
        ("program = \"a\"", &[], ["a"; 4]),
        // One build stays, and the others need its state.
        (FOUR, &[("c", "c2"), ("d", "d2")], ["a", "b", "c", "d"]),
    ] {
        built.iter().for_each(|(name, version)| site.build(name, version));
        site.blueprint = blueprint("byzantine", application);
        assert_eq!(site.up().await.unchanged, None, "{application}");
        site.runs(running).await;
        assert_eq!(call(&deployed, "2 a").await, "booked");
        let (before, began) = (answered.load(Relaxed), Instant::now());
        while answered.load(Relaxed) == before {
            assert!(began.elapsed() < DEADLINE && load.try_join_next().is_none());
            sleep(POLL).await;
        }
    }
    // All builds have to read the state.
    site.build("c", "R");
    let unchanged = site.up().await.unchanged.unwrap();
    assert!(unchanged.contains("c: it cannot read the state"), "{unchanged}");
    drop(load);
    site.down().await;
}
