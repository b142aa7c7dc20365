//! Calls that give up. The service does not execute their commands later, whatever happened in between.

use smr_client::{Client, Failure};

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, Kind, MINBFT, PAXOS, PBFT, signal};
use crate::processes::until;
use rustix::process::Signal;

/// A `bank` whose clients may send deadlines, with money on no account.
pub(crate) async fn bank(kind: Kind) -> Deployed {
    let deployed = Deployed::described(kind);
    let text = std::fs::read_to_string(deployed.description()).expect("a description");
    std::fs::write(deployed.description(), text.replace("\"kv\"\n[wish]", "\"bank\"\n[wish]"))
        .expect("a file");
    deployed.up_again();
    for name in ["ann", "bob"] {
        assert!(deployed.run(&["call", "kv", "open", name]).status.success());
    }
    deployed
}

async fn ask(client: &Client, command: &str) -> String {
    let answer = client.call(command.into()).await.expect("it is answered");
    String::from_utf8(answer.outcome).expect("text")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_payment_that_was_given_up_is_not_made_when_the_money_comes() {
    let deployed = bank(MINBFT).await;
    let pay = deployed.run(&["call", "kv", "--json", "--timeout", "2", "pay", "ann", "bob", "5"]);
    let reported: serde_json::Value = serde_json::from_slice(&pay.stderr).expect("JSON");
    assert_eq!((pay.status.code(), &reported["reason"]), (Some(1), &"expired".into()), "{reported}");
    let client = client(&deployed.descriptor(), 30_000);
    assert_eq!(ask(&client, "deposit ann 9").await, "9");
    assert_eq!(ask(&client, "balance ann").await, "9");
    assert_eq!(ask(&client, "pay ann bob 5").await, "ok", "a payment in time is made");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn a_payment_that_was_given_up_is_not_made_though_all_replicas_were_killed_in_between() {
    let deployed = bank(PBFT.on_disk()).await;
    let slot = || deployed.status()["replicas"][0]["slot"].as_u64().expect("a slot");
    let hasty = client(&deployed.descriptor(), 5_000);
    assert_eq!(ask(&hasty, "total").await, "2 0");
    let before = slot();
    let pay = tokio::spawn(async move { hasty.call(b"pay ann bob 5".to_vec()).await });
    until("the payment waits", || slot() > before).await;
    let replicas: Vec<u32> = (0..deployed.kind.replicas).map(|replica| deployed.pid(replica)).collect();
    replicas.into_iter().for_each(|pid| signal(pid, Signal::KILL));
    let failure = pay.await.expect("it ends").expect_err("no replica is left");
    assert!(matches!(failure, Failure::Unknown(_)), "{failure}");
    assert!(failure.to_string().ends_with("s from now, it has run or never will"), "{failure}");
    deployed.up_again();
    let client = client(&deployed.descriptor(), 30_000);
    assert_eq!(ask(&client, "deposit ann 9").await, "9");
    assert_eq!(ask(&client, "balance ann").await, "9");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real replicas; .ci/run runs it"]
async fn more_waiting_commands_than_all_contacts_have_room_for_keep_out_no_other() {
    const WAITING: usize = 150;
    let deployed = bank(PAXOS).await;
    let (other, mut payments) = (client(&deployed.descriptor(), 30_000), tokio::task::JoinSet::new());
    let payers: Vec<Client> = (0..5).map(|_| client(&deployed.descriptor(), 300_000)).collect();
    for payer in payers.into_iter().cycle().take(WAITING) {
        payments.spawn(async move { ask(&payer, "pay ann bob 1").await });
        // So each payment is a request of its own.
        assert_eq!(ask(&other, "balance bob").await, "0");
    }
    ask(&other, &format!("deposit ann {WAITING}")).await;
    assert_eq!(payments.join_all().await, ["ok"; WAITING]);
}
