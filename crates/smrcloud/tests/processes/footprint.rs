//! Measures the memory of replicas against the rule in `docs/operating/capacity.md`.
//!
//! `SMRCLOUD_STATE_MB` and `SMRCLOUD_VALUE_BYTES` choose another state.

use std::time::{Duration, Instant};

use smr_client::Client;
use tokio::task::JoinSet;

use crate::processes::clients::client;
use crate::processes::deployed::{Deployed, PAXOS, peak_kib, resident_kib};
use crate::processes::until;

const CLIENTS: u64 = 4;

/// Commands in flight, of all clients together.
const CALLERS: u64 = 256;

/// What the rule allows beside a small state.
const BESIDES_MB: u64 = 400;

const RETURNED_WITHIN: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "loads 500 MB into real replicas; .ci/full runs it"]
async fn extended_a_replica_keeps_the_rule_for_its_memory_and_returns_most_of_it_after_deletes() {
    let setting = |name, usual| std::env::var(name).map_or(usual, |text| text.parse().expect("a number"));
    let (state_mb, value_bytes) = (setting("SMRCLOUD_STATE_MB", 500), setting("SMRCLOUD_VALUE_BYTES", 1000));
    let records = state_mb * 1_000_000 / value_bytes;
    let value = move |letter: &str| letter.repeat(usize::try_from(value_bytes).expect("a short value"));
    let deployed = Deployed::up(PAXOS.on_disk());
    let pids = [0, 1, 2].map(|replica| deployed.pid(replica));
    let most_mb = |kib: fn(u32) -> u64| pids.map(kib).into_iter().max().expect("replicas") * 1024 / 1_000_000;
    let began = Instant::now();
    let show = |phase: &str| {
        let (now, peak, seconds) = (most_mb(resident_kib), most_mb(peak_kib), began.elapsed().as_secs());
        println!("{seconds:4} s  {phase}: {now} MB, at most {peak} MB");
    };
    let clients: Vec<Client> = (0..CLIENTS).map(|_| client(&deployed.descriptor(), 150_000)).collect();

    call_all(&clients, records, move |record| format!("put {} {}", key(record), value("a"))).await;
    show("loaded");
    call_all(&clients, records, move |number| match key(scrambled(number) % records) {
        key if number % 2 == 0 => format!("get {key}"),
        key => format!("put {key} {}", value("b")),
    })
    .await;
    show("read and overwritten");
    call_all(&clients, records, |record| format!("delete {}", key(record))).await;
    show("deleted");
    let (deleted, peak_mb) = (Instant::now(), most_mb(peak_kib));
    let is_returned = || most_mb(resident_kib) < peak_mb / 4;
    until("a minute", || is_returned() || deleted.elapsed() > RETURNED_WITHIN).await;
    show("after that");
    assert!(peak_mb <= (3 * state_mb).max(state_mb + BESIDES_MB), "{peak_mb} MB");
    assert!(most_mb(resident_kib) < peak_mb / 2, "most of it stays");
}

/// Keys arrive in no order, so that each checkpoint changes pages all over the state.
fn key(record: u64) -> String {
    format!("{:016x}", scrambled(record))
}

fn scrambled(number: u64) -> u64 {
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed ^ (mixed >> 32)).wrapping_mul(0xbf58_476d_1ce4_e5b9).rotate_left(32)
}

async fn call_all(clients: &[Client], count: u64, command: impl Fn(u64) -> String + Copy + Send + 'static) {
    let mut callers = JoinSet::new();
    for (first, client) in (0..CALLERS).zip(clients.iter().cloned().cycle()) {
        callers.spawn(async move {
            for number in (0..).map(|round| first + round * CALLERS).take_while(|number| *number < count) {
                let answer = client.call(command(number).into_bytes()).await.expect("an answer").outcome;
                assert!(!answer.starts_with(b"error") && answer != b"(none)", "command {number}");
            }
        });
    }
    callers.join_all().await;
}
