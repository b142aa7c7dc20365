//! Measures what a large state costs a whole service of four replicas (`pbft`) in this process.
//!
//! `cargo bench -p smr-node --bench states`; a number after `--` sets the size in megabytes instead of 1024,
//! and `checkpoints` or `transfer` selects one part. It shows:
//!
//! - the throughput of a few clients with one command in progress each, and the longest time without an
//!   answer: without checkpoints, and with one every 64 slots, `quiescent` and `rolling`;
//! - how long a replica without state takes to catch up, beside the time to hash as many bytes on one
//!   processor core;
//! - the throughput of the other replicas meanwhile, beside their undisturbed throughput.
#![allow(clippy::unwrap_used, reason = "a bench that cannot continue ends, as a test does")]

#[path = "../tests/common/mod.rs"]
mod common;

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use common::{Service, call};
use rustix::time::{ClockId, clock_gettime};
use smr_client::connect::Client;
use smr_consensus::ProtocolName;
use smr_crypto::Digest;
use smr_exec::{Application, Context, Strategy};
use smr_node::{Applications, Node, NodePhase};
use smr_state::{State, Table};

/// Replicas that run from the start.
const PRESENT: &[usize] = &[0, 1, 2];

/// Size of a value in bytes. It is so large that each page contains one entry.
const VALUE: usize = 3 << 10;

/// Values that one `fill` command writes.
const FILLED: u64 = 2048;

const CLIENTS: u8 = 8;

/// Slots between two checkpoints in the first part.
const OFTEN: u64 = 64;

/// Slots between two checkpoints during a transfer.
const USUAL: u64 = 512;

const MEASURED: Duration = Duration::from_secs(8);

/// Values by number; a `fill` command writes many of them.
struct Store {
    state: State,
    values: Table<u64, Vec<u8>>,
}

impl Default for Store {
    fn default() -> Store {
        let mut state = State::new();
        let values = state.table_in_stripes("values", 64);
        Store { state, values }
    }
}

impl Application for Store {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = std::str::from_utf8(command).unwrap();
        let (verb, number) = text.split_once(' ').unwrap();
        let number: u64 = number.parse().unwrap();
        let count = if verb == "fill" { FILLED } else { 1 };
        for number in number..number + count {
            let value: Vec<u8> =
                (0..VALUE as u64 / 8).flat_map(|at| (number * 31 + at).to_le_bytes()).collect();
            self.values.insert(&number, &value).await;
        }
        b"ok".to_vec()
    }

    fn atomic(&self) -> bool {
        false
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// Starts three replicas, and writes `fills` times [`FILLED`] values. Also returns the parts of the fourth
/// replica.
async fn filled(
    strategy: Strategy,
    checkpoint_slots: u64,
    fills: u64,
) -> (Service, smr_node::Parts, Vec<Client>) {
    let applications = Applications::of("store", Store::default);
    let shape = |genesis: &mut smr_replica::FirstConfiguration| {
        genesis.application = "store".to_owned();
        genesis.config.checkpoints = strategy;
        genesis.config.checkpoint_slots = checkpoint_slots;
    };
    let bend = |parts: &mut smr_node::Parts| parts.workers = NonZeroUsize::new(2).unwrap();
    let (service, mut late) =
        Service::begun(ProtocolName::Pbft, &applications, shape, bend, PRESENT.len()).await;
    let clients = service.clients(PRESENT, CLIENTS).await;
    for fill in 0..fills {
        assert_eq!(call(&clients[0], &format!("fill {}", fill * FILLED)).await, "ok");
    }
    // The filled state must be in a checkpoint before the measurement, unless checkpoints are switched off.
    let filled = service.wait("the status", PRESENT, |_| true).await[0].executed;
    while checkpoint_slots <= USUAL && service.wait("the status", PRESENT, |_| true).await[0].stable < filled
    {
        assert_eq!(call(&clients[0], "put 0").await, "ok");
    }
    (service, late.pop().unwrap(), clients)
}

/// Observations of the clients.
struct Seen {
    per_second: f64,
    /// The longest time in which no client got an answer.
    gap: Duration,
    /// The longest time for one answer.
    longest: Duration,
}

/// Lets all clients write until `end`. Each chooses its values at random.
async fn load(clients: &[Client], values: u64, end: impl Future<Output = ()>) -> Seen {
    let stop = Arc::new(AtomicBool::new(false));
    let began = Instant::now();
    let one = |(number, client): (u64, Client), stop: Arc<AtomicBool>| async move {
        let (mut calls, mut draw) = (Vec::new(), number);
        while !stop.load(Ordering::Relaxed) {
            draw = draw.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let began = Instant::now();
            assert_eq!(call(&client, &format!("put {}", (draw >> 33) % values)).await, "ok");
            calls.push((Instant::now(), began.elapsed()));
        }
        calls
    };
    let numbered = (1..).zip(clients.iter().cloned());
    let loads: Vec<_> = numbered.map(|client| tokio::spawn(one(client, stop.clone()))).collect();
    end.await;
    stop.store(true, Ordering::Relaxed);
    let mut calls = Vec::new();
    for load in loads {
        calls.extend(load.await.unwrap());
    }
    calls.sort_unstable();
    let gaps = calls.windows(2).map(|pair| pair[1].0 - pair[0].0);
    Seen {
        per_second: calls.len() as f64 / began.elapsed().as_secs_f64(),
        gap: gaps.max().unwrap_or_default(),
        longest: calls.iter().map(|(_, took)| *took).max().unwrap_or_default(),
    }
}

async fn checkpoints(fills: u64) {
    println!("checkpoints         commands/s   longest gap   longest answer   checkpoints");
    let rare = smr_consensus::Config::default().log_slots_max / 2;
    let cases = [
        ("hardly any", Strategy::Rolling, rare),
        ("quiescent", Strategy::Quiescent, OFTEN),
        ("rolling", Strategy::Rolling, OFTEN),
    ];
    for (name, strategy, slots) in cases {
        let (service, _late, clients) = filled(strategy, slots, fills).await;
        let before = service.wait("the status", PRESENT, |_| true).await;
        let seen = load(&clients, fills * FILLED, tokio::time::sleep(MEASURED)).await;
        let after = service.wait("the status", PRESENT, |_| true).await;
        let stable = (after[0].stable.0 - before[0].stable.0) / slots;
        println!(
            "{name:<18} {:>11.0} {:>13.1?} {:>16.1?} {stable:>13}",
            seen.per_second, seen.gap, seen.longest
        );
        service.stop().await;
    }
}

/// Results for a replica that starts without state.
struct Fetched {
    /// Time until it had caught up.
    took: Duration,
    /// Processor time of all four replicas meanwhile, summed over all processor cores.
    worked: Duration,
    /// Throughput of the service before, during and after the transfer.
    per_second: [f64; 3],
}

fn processor_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::try_from(time).unwrap()
}

async fn fetched(fills: u64, clients_work: bool) -> Fetched {
    let applications = Applications::of("store", Store::default);
    let (mut service, late, clients) = filled(Strategy::Rolling, USUAL, fills).await;
    // After this, the replicas have deleted the log of the filled state, so the fourth replica has to fetch a
    // snapshot.
    let undisturbed = || load(&clients, fills * FILLED, tokio::time::sleep(MEASURED));
    let before = undisturbed().await;
    let first = service.wait("the status", PRESENT, |_| true).await[0].stable;
    let began = Instant::now();
    service.nodes.push(Some(Node::start(late, &applications).unwrap()));
    let in_step = async {
        loop {
            let status = service.nodes[3].as_ref().unwrap().status().await.unwrap();
            let is_fetched = status.executed >= first;
            assert!(is_fetched || status.executed.0 == 0, "it executes what it should fetch");
            if status.phase == NodePhase::Ready && is_fetched {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let worked = processor_time();
    let meanwhile = load(if clients_work { &clients } else { &[] }, fills * FILLED, in_step).await;
    let took = began.elapsed();
    let worked = processor_time() - worked;
    let after = undisturbed().await;
    service.stop().await;
    Fetched { took, worked, per_second: [before, meanwhile, after].map(|seen| seen.per_second) }
}

async fn transfer(fills: u64) {
    let bytes = vec![7; VALUE + 64];
    let hashing = Instant::now();
    for _ in 0..fills * FILLED {
        std::hint::black_box(Digest::of_bulk(b"A BENCHMARK OF TRANSFERS", std::hint::black_box(&bytes)));
    }
    let megabytes = (fills * FILLED * VALUE as u64) as f64 / 1e6;
    println!(
        "\n{megabytes:.0} MB: to hash as much takes {:.1} s on one core",
        hashing.elapsed().as_secs_f64()
    );
    for clients_work in [false, true] {
        let Fetched { took, worked, per_second: [before, meanwhile, after] } =
            fetched(fills, clients_work).await;
        let took = took.as_secs_f64();
        print!(
            "from three others: {took:.1} s, {:.0} MB/s, {:.1} s of processor time",
            megabytes / took,
            worked.as_secs_f64()
        );
        if clients_work {
            print!(
                ", while they answer {meanwhile:.0} commands/s; {before:.0} before, {after:.0} with all four"
            );
        }
        println!();
    }
}

// Two threads for each replica, as with separate processes.
#[tokio::main(worker_threads = 8)]
async fn main() {
    let megabytes = std::env::args().filter_map(|word| word.parse::<u64>().ok()).next_back().unwrap_or(1024);
    let fills = (megabytes << 20).div_ceil(FILLED * VALUE as u64);
    let only = |part: &str| std::env::args().any(|word| word == part);
    if !only("transfer") {
        checkpoints(fills).await;
    }
    if !only("checkpoints") {
        transfer(fills).await;
    }
}
