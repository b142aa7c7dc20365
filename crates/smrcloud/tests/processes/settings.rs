//! Settings change while a service runs under load.

use serde_json::{Value, json};
use smr_client::{Client, Config};
use smr_crypto::IdentityKey;

use crate::processes::clients::Clients;
use crate::processes::deployed::{Deployed, Kind, MENCIUS, PAXOS, PBFT};
use crate::processes::until;

/// Commands that must be answered before each step.
const ENOUGH: u64 = 60;

fn each(status: &Value, field: &str) -> Vec<Value> {
    status["replicas"].as_array().expect("replicas").iter().map(|replica| replica[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn another_timeout_applies_without_a_restart_and_after_one() {
    let deployed = Deployed::up(PBFT.on_disk());
    let plain = std::fs::read_to_string(deployed.description()).expect("a description");
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;
    let before = deployed.status();
    assert_eq!(each(&before, "settings"), vec![json!({}); 4]);

    deployed.describe_also("[settings]\npatience_ms = 800\ntransfer_ms = 1000\n");
    deployed.up_again();
    let slower = vec![json!({ "patience_ms": 800 }); 4];
    let after = deployed.status();
    assert_eq!(each(&after, "settings"), slower, "1000 ms is the service's own");
    assert_eq!(each(&after, "pid"), each(&before, "pid"));
    clients.answered(ENOUGH).await;

    // The replica itself has kept them, and a description without the section changes nothing.
    deployed.kill(1);
    until("it is gone", || deployed.status()["replicas"][1]["state"] == "down").await;
    let kept = deployed.home.path().join("services/kv/replicas/1/settings.json");
    assert!(std::fs::read_to_string(kept).expect("it is configured").contains("\"patience_ms\":800"));
    std::fs::write(deployed.description(), &plain).expect("a description");
    deployed.up_again();
    clients.answered(ENOUGH).await;
    until("it is back", || each(&deployed.status(), "settings") == slower).await;

    deployed.describe_also("[settings]\n");
    deployed.up_again();
    let last = deployed.status();
    assert_eq!(each(&last, "settings"), vec![json!({}); 4]);
    assert_eq!(last["replicas"][0]["pid"], before["replicas"][0]["pid"]);
    clients.judge().await;
}

/// Changes the longest command and back, and checks that the others continue meanwhile.
async fn change_what_all_agree_on(kind: Kind) -> (Deployed, Clients) {
    let deployed = Deployed::up(kind);
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;
    let large = "x".repeat(3000);
    let puts = || deployed.run(&["call", "kv", "put", "large", &large]).status.success();
    assert!(puts());
    let before = deployed.status();
    let all = |settings: Value| vec![settings; kind.replicas];
    for (section, settings) in [
        ("command_bytes_max = 2000\n", json!({ "command_bytes_max": 2000 })),
        ("", json!({})),
        (
            "command_bytes_max = 2000\npatience_ms = 800\n",
            json!({ "command_bytes_max": 2000, "patience_ms": 800 }),
        ),
    ] {
        let plain = std::fs::read_to_string(deployed.description()).expect("a description");
        deployed.describe_also(&format!("[settings]\n{section}"));
        deployed.up_again();
        assert_eq!(puts(), section.is_empty(), "{section}: they are in force when `up` returns");
        until("all replicas report them", || each(&deployed.status(), "settings") == all(settings.clone()))
            .await;
        clients.answered(ENOUGH).await;
        std::fs::write(deployed.description(), plain).expect("a description");
    }
    let after = deployed.status();
    assert_eq!(each(&after, "pid"), each(&before, "pid"));
    assert!(after["replicas"][0]["generation"].as_u64() > before["replicas"][0]["generation"].as_u64());
    (deployed, clients)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_agreed_setting_changes_on_all_replicas_and_outlasts_their_processes() {
    let (deployed, clients) = change_what_all_agree_on(PBFT.on_disk()).await;
    (0..4).for_each(|replica| deployed.kill(replica));
    // This description has no [settings], so all stay.
    deployed.up_again();
    clients.answered(ENOUGH).await;
    let asked = vec![json!({ "command_bytes_max": 2000, "patience_ms": 800 }); 4];
    until("all have returned", || each(&deployed.status(), "settings") == asked).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn an_agreed_setting_changes_where_the_state_is_in_memory_and_where_replicas_take_turns() {
    let (_deployed, clients) = change_what_all_agree_on(MENCIUS).await;
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_state_beyond_its_limit_takes_writes_again_after_a_delete() {
    let deployed = Deployed::described(PAXOS.on_disk());
    deployed.describe_also("[settings]\nstate_bytes_max = \"10 KiB\"\n");
    deployed.up_again();
    let call = |command: &str| deployed.run(&["--json", "call", "kv", command]);
    assert!(call(&format!("put large {}", "x".repeat(20_000))).status.success());
    let is_full = || deployed.status()["state"]["bytes"].as_u64() > Some(10 << 10);
    until("a checkpoint shows the size", is_full).await;
    let refused = call("put small x");
    let said = String::from_utf8_lossy(&[refused.stdout, refused.stderr].concat()).into_owned();
    assert!(refused.status.code() == Some(1) && said.contains("state_full"), "{said}");
    let advice = deployed.status()["group"]["advice"].to_string();
    assert!(advice.contains("The state exceeds its limit"), "{advice}");
    assert!(deployed.status()["group"]["summary"].to_string().contains("the state is full"));
    assert!(call("get large").status.success() && call("delete large").status.success());
    until("it takes writes", || call("put small x").status.success()).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn another_scheduler_and_other_checkpoints_take_over_while_the_service_runs_and_stay_after_a_restart() {
    let deployed = Deployed::up(PBFT.on_disk());
    let clients = Clients::start(deployed.descriptor(), 4);
    clients.answered(ENOUGH).await;
    let before = deployed.status();
    let all = |preset: &str| vec![json!(preset); 4];
    assert_eq!(each(&before, "scheduler"), all("mat"));
    assert_eq!(each(&before, "checkpoints"), all("rolling"));
    let text = std::fs::read_to_string(deployed.description()).expect("a description");
    let text = text.replace("[wish]", "[wish]\ncheckpoints = \"quiescent\"");
    std::fs::write(deployed.description(), text).expect("a description");
    deployed.describe_also("[scheduler]\npreset = \"sequential\"\n");
    deployed.up_again();
    until("all replicas use it", || each(&deployed.status(), "scheduler") == all("sequential")).await;
    assert_eq!(each(&deployed.status(), "checkpoints"), all("quiescent"));
    assert_eq!(each(&deployed.status(), "pid"), each(&before, "pid"));
    clients.answered(ENOUGH).await;
    (0..4).for_each(|replica| deployed.kill(replica));
    deployed.up_again();
    clients.answered(ENOUGH).await;
    assert_eq!(each(&deployed.status(), "scheduler"), all("sequential"));
    assert_eq!(each(&deployed.status(), "checkpoints"), all("quiescent"));
    clients.judge().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn the_sessions_of_a_client_are_chosen_at_creation_and_stay() {
    let deployed = Deployed::described(PAXOS.on_disk());
    deployed.describe_also("[settings]\nclient_sessions_max = 40\n");
    deployed.up_again();
    let genesis = std::fs::read(deployed.home.path().join("services/kv/replicas/0/genesis.bin"));
    let genesis = smr_replica::Genesis::read(genesis.expect("a file")).expect("a genesis");
    assert_eq!(genesis.config.client_sessions_max, 40);
    let descriptor = deployed.descriptor();
    let connect =
        |_| Client::connect(descriptor.clone(), IdentityKey::from_seed(&[7; 32]), Config::default());
    for client in &Vec::from_iter((0..40).map(connect)) {
        client.as_ref().expect("a client").call(b"put a 1".to_vec()).await.expect("a session");
    }

    assert!(deployed.run(&["down", "kv"]).status.success());
    deployed.up_again();
    let text = std::fs::read_to_string(deployed.description()).expect("a description");
    std::fs::write(deployed.description(), text.replace("= 40", "= 41")).expect("a description");
    for output in [deployed.try_up(), deployed.run(&["apply", &deployed.description()])] {
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains("client_sessions_max is 40, not 41"), "{said}");
    }
}
