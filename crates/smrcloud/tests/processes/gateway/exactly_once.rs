//! Idempotency keys across gateways and their restarts.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use super::*;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_repeat_gets_the_proof_that_its_first_call_did_not_ask_for() {
    const PAY: Headers = &[("idempotency-key", "pay")];
    let deployed = bank(PBFT).await;
    let (_process, gateway) = start(&deployed);
    let waits = tokio::spawn(gateway.ask(PAY, "pay ann bob 7"));
    gateway.reports("calls", 1).await;
    let proven = |key, command| gateway.call(key, json!({"command": command, "proof": true}));
    let deposits = async {
        assert_eq!(gateway.ask(KEY, "deposit ann 5").await, "5");
        let (_, ended) = proven(KEY, "deposit ann 5").await;
        assert!(proves(&deployed, &ended["proof"], b"5").unwrap(), "{ended}");
        assert_eq!(gateway.ask(&[], "deposit ann 100").await, "105");
    };
    let (one, other, ()) = tokio::join!(proven(PAY, "pay ann bob 7"), proven(PAY, "pay ann bob 7"), deposits);
    for (_, joined) in [one, other] {
        assert!(proves(&deployed, &joined["proof"], b"ok").unwrap(), "{joined}");
    }
    assert_eq!(waits.await.unwrap(), "ok");
    assert_eq!(gateway.ask(&[], "balance ann").await, "98");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn keys_hold_at_the_next_gateway_also_for_a_command_that_waits_and_right_after_a_receipt() {
    const PAY: Headers = &[("idempotency-key", "pay")];
    let deployed = bank(PBFT).await;
    let (process, first) = start(&deployed);
    let waits = tokio::spawn(async move { first.try_once("pay", "pay ann bob 7").await });
    first.reports("calls", 1).await;
    assert_eq!(first.ask(KEY, "deposit ann 5").await, "5");
    drop(process);
    assert_eq!(waits.await.unwrap(), None);

    let (_process, second) = start(&deployed);
    assert_eq!(second.ask(KEY, "deposit ann 6").await, "422 key_reused");
    let (_, again) = second.call(KEY, json!({"command": "deposit ann 5", "proof": true})).await;
    assert!(proves(&deployed, &again["proof"], b"5").unwrap(), "{again}");
    let joins = tokio::spawn(second.ask(PAY, "pay ann bob 7"));
    second.reports("calls", 1).await;
    assert_eq!(second.ask(&[], "deposit ann 100").await, "105");
    assert_eq!(joins.await.unwrap(), "ok");
    assert_eq!(second.ask(&[], "balance ann").await, "98");

    let (_process, third) = start(&deployed);
    let mut receipt = String::new();
    for number in 0..40 {
        let body = r#"{"command": "deposit bob 1"}"#;
        let headers = format!("\r\nIdempotency-Key: {number}\r\nIdempotency-Receipt: {receipt}\r\n");
        let response = third.raw(&(head_of_call(body.len()).replacen("\r\n", &headers, 1) + body), 0).await;
        receipt =
            response.lines().find_map(|line| line.strip_prefix("idempotency-receipt: ")).unwrap().into();
    }
    third.reports("keys_bytes", 1024 + "47".len() as u64).await;
    third.reports("calls", 0).await;
    assert_eq!(third.ask(&[("idempotency-key", "30")], "deposit bob 1").await, "38");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "starts real processes; .ci/run runs it"]
async fn a_repeat_in_either_spelling_runs_only_if_a_restore_has_lost_its_write() {
    const QUOTED: Headers = &[("idempotency-key", r#""one""#)];
    let deployed = Deployed::up(PAXOS.on_disk());
    let (_process, gateway) = start(&deployed);
    let [backup, phrase] =
        ["backup", "phrase"].map(|name| deployed.home.path().join(name).display().to_string());
    fs::write(&phrase, "correct horse battery staple").unwrap();
    fs::set_permissions(&phrase, Permissions::from_mode(0o600)).unwrap();
    let run = |words: &[&str]| assert!(deployed.run(words).status.success(), "{words:?}");
    run(&["backup", "kv", &backup, "--with-keys", "--passphrase-file", &phrase]);

    assert_eq!(gateway.ask(QUOTED, "cas k (none) 1").await, "ok");
    assert_eq!(gateway.ask(KEY, "cas k (none) 1").await, "ok");
    let (_other_process, other) = start_with(&deployed, &["--keys-for", "1d"]);
    assert_eq!(other.ask(QUOTED, "cas k (none) 1").await, "ok");

    // This call is sent before and after the restore, in a session that the backup lacks.
    let pids = [0, 1, 2].map(|replica| deployed.pid(replica));
    let signal_all = |which| pids.into_iter().for_each(|pid| signal(pid, which));
    signal_all(Signal::STOP);
    let outlasts = tokio::spawn(other.ask(&[("idempotency-key", "late")], "cas late (none) 1"));
    other.reports("calls", 1).await;
    signal_all(Signal::KILL);
    run(&["down", "kv", "--erase"]);
    run(&["restore", &backup, "--passphrase-file", &phrase]);
    let gateways = Mutex::new(vec![gateway]);
    assert_eq!(outlasts.await.unwrap(), "ok");
    assert_eq!(until_answered(&gateways, 0, 0, "get k").await, "(none)");
    assert_eq!(gateway.ask(KEY, "cas k (none) 1").await, "ok");
    assert_eq!(gateway.ask(&[], "get k").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "kills gateways during 10,000 calls; .ci/full runs it"]
async fn extended_calls_that_are_repeated_at_another_gateway_execute_once_while_gateways_are_killed() {
    const CALLS: u64 = 10_000;
    const CALLS_PER_KILL: u64 = 500;
    let deployed = bank(PAXOS).await;
    let (mut processes, gateways): (Vec<_>, Vec<_>) = (0..2).map(|_| start(&deployed)).unzip();
    let (gateways, next) = (Arc::new(Mutex::new(gateways)), Arc::new(AtomicU64::new(0)));
    let caller = |_| {
        let (gateways, next) = (gateways.clone(), next.clone());
        async move {
            let mut balances = Vec::new();
            while let call @ ..CALLS = next.fetch_add(1, Relaxed) {
                let at = |gateway| deposit(&gateways, gateway, call);
                // Every other repeat comes while the call is in progress.
                let (one, other) =
                    if call % 2 == 0 { tokio::join!(at(0), at(1)) } else { (at(1).await, at(0).await) };
                assert_eq!(one, other, "call {call}");
                balances.push(one);
            }
            balances
        }
    };
    let callers: JoinSet<_> = (0..32).map(caller).collect();
    for (kill, victim) in (1..CALLS / CALLS_PER_KILL).zip([0, 1].into_iter().cycle()) {
        until("the next kill is due", || next.load(Relaxed) >= kill * CALLS_PER_KILL).await;
        processes[victim].0.kill().unwrap();
        let (process, gateway) = start(&deployed);
        (processes[victim], gateways.lock().unwrap()[victim]) = (process, gateway);
    }
    let mut balances = callers.join_all().await.concat();
    balances.sort_unstable();
    assert!(balances.into_iter().eq(1..=CALLS), "each deposit has a balance of its own");
    let gateway = gateways.lock().unwrap()[0];
    assert_eq!(gateway.ask(&[], "balance ann").await, CALLS.to_string());
}

/// Deposits 1, and returns the balance.
async fn deposit(gateways: &Mutex<Vec<Gateway>>, index: usize, call: u64) -> u64 {
    let reply = until_answered(gateways, index, call, "deposit ann 1").await;
    reply.parse().unwrap_or_else(|_| panic!("call {call}: {reply}"))
}

/// Repeats a command at one gateway and its successors until it has a reply.
pub(super) async fn until_answered(
    gateways: &Mutex<Vec<Gateway>>,
    index: usize,
    call: u64,
    command: &str,
) -> String {
    let answered = async {
        loop {
            let gateway = gateways.lock().expect("no panic under it")[index];
            match gateway.try_once(&call.to_string(), command).await.as_deref() {
                None | Some("503 busy" | "504 unknown" | "504 expired") => tokio::time::sleep(POLL).await,
                Some(reply) => break reply.to_owned(),
            }
        }
    };
    tokio::time::timeout(4 * DEADLINE, answered).await.expect("an answer in time")
}

impl Gateway {
    /// As [`Gateway::ask`]. `None` if the connection fails.
    async fn try_once(self, key: &str, command: &str) -> Option<String> {
        let stream = TokioIo::new(TcpStream::connect(self.0).await.ok()?);
        let (mut sender, connection) = http1::handshake(stream).await.ok()?;
        tokio::spawn(connection);
        let head = Request::post("/v1/call").header("idempotency-key", key);
        let headers = &[("host", "localhost"), ("content-type", "application/json")];
        let body = json!({"command": command, "deadline_ms": DEADLINE.as_millis()}).to_string();
        let response = sender.send_request(request(head, headers, body)).await.ok()?;
        let status = response.status().as_u16();
        Some(brief((status, serde_json::from_slice(&response.collect().await.ok()?.to_bytes()).ok()?)))
    }
}
