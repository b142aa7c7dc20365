//! Replicas end for different reasons under a supervisor. `status` shows the reason, and the supervisor only
//! restarts replicas that a restart can cure.

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, PAXOS};
use crate::processes::until;

const CLIENTS: usize = 4;

/// Commands that must be answered between two failures.
const ENOUGH: u64 = 40;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn status_shows_why_a_replica_ended_and_up_restarts_it_only_if_that_helps() {
    let (deployed, mut up) = Deployed::attended(PAXOS.on_disk()).await;
    let clients = Clients::start(deployed.descriptor(), CLIENTS);
    clients.answered(ENOUGH).await;

    deployed.kill(1);
    let is_back = |status: &serde_json::Value| status["replicas"][1]["restarts"] == 1;
    until("it is back", || deployed.is_healthy(is_back)).await;
    let ended = &deployed.status()["replicas"][1]["ended"];
    assert_eq!((&ended["cause"], &ended["signal"]), (&"killed".into(), &9.into()), "{ended}");

    // The genesis is overwritten while the replica runs, which reads it at its next start.
    clients.answered(ENOUGH).await;
    let genesis = deployed.home.path().join("services/kv/replicas/1/genesis.bin");
    std::fs::write(genesis, "noise").expect("it is written");
    deployed.kill(1);
    let cause = |replica: usize| deployed.status()["replicas"][replica]["ended"]["cause"].clone();
    until("its genesis is refused", || cause(1) == "unfit").await;

    let starts = |replica: usize| deployed.status()["replicas"][replica]["restarts"].clone();
    let before = starts(1);
    for round in 1..=2 {
        deployed.kill(2);
        until("another one is back", || {
            let status = deployed.status();
            status["group"]["up"] == 2 && status["replicas"][2]["restarts"] == round
        })
        .await;
    }
    assert_eq!((starts(1), cause(1)), (before, "unfit".into()), "the supervisor does not restart it");
    let said = String::from_utf8(deployed.run(&["status", "kv"]).stdout).expect("text");
    assert!(said.contains("Replica 1 is not started again: it cannot run as it is"), "{said}");
    clients.answered(ENOUGH).await;
    clients.judge().await;

    deployed.run(&["down", "kv"]);
    assert!(up.wait().expect("a child").success(), "it ends with the service");
    assert_eq!(cause(0), "told");
}
