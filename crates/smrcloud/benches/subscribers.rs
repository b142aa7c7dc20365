//! What the subscribers of a gateway cost the writers of a service under `paxos`, in pairs of rounds without
//! and with them. The replicas run this program, too.

#[path = "../../smr/examples/bookings.rs"]
mod bookings;

use std::collections::HashMap;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::Value;
use smr::client::Client;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

const ROUND: Duration = Duration::from_secs(4);
const PAIRS: usize = 5;

/// Of the subscribers, each one of so many notes when its events arrive.
const SAMPLE: usize = 250;

static SEATS: AtomicU64 = AtomicU64::new(0);

/// The gateway's address, and the runtime of its subscribers.
struct Callers {
    address: String,
    runtime: tokio::runtime::Handle,
}

struct Round {
    per_second: f64,
    slots_per_command: f64,
    latency_ms: f64,
    /// From the reply to a writer until its event reaches a subscriber. Infinite if the gateway has ended a
    /// sampled subscription.
    delay_ms: f64,
    /// The subscriptions that the gateway has ended. They make the other figures look better.
    ended: usize,
}

fn main() -> ExitCode {
    if !std::env::args().any(|word| word == "--bench") {
        return bookings::main();
    }
    let allowed = sched_getaffinity(None).expect("the cores of this thread");
    let cores = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)));
    println!("All on the same cores");
    measure(&cores, &cores);
    if cores.len() > 1 {
        println!("The gateway and its subscribers on cores of their own");
        let (of_gateway, of_service) = cores.split_at(cores.len() / 2);
        measure(of_service, of_gateway);
    }
    ExitCode::SUCCESS
}

fn measure(service_cores: &[usize], gateway_cores: &[usize]) {
    confine(service_cores);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("threads");
    let home = smr_records::privacy::private_temporary().tempdir().expect("a directory");
    let (home, program) = (home.path(), std::env::current_exe().expect("this program"));
    let wish = "wish = { faults = 1, against = 'crash' }\nprotocol.name = 'paxos'\naccess.clients = 'all'";
    let description = format!("name = 'seats'\napplication.program = '{}'\n{wish}", program.display());
    std::fs::write(home.join("seats.toml"), description).expect("a file");
    assert!(smrcloud(home, "up seats.toml --detach").output().expect("it starts").status.success());
    let descriptor = smrcloud(home, "descriptor seats").output().expect("it starts").stdout;
    std::fs::write(home.join("seats.json"), descriptor).expect("a file");
    confine(gateway_cores);
    let mut command = smrcloud(home, "gateway seats --listen 127.0.0.1:0 --json");
    let (mut gateway, mut line) = (command.stdout(Stdio::piped()).spawn().expect("it starts"), String::new());
    BufReader::new(gateway.stdout.as_mut().expect("a pipe")).read_line(&mut line).expect("a line");
    let ready: Value = line.parse().expect("JSON");
    // Subscribers are other programs, so the tasks of the writers do not queue behind theirs.
    let readers = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let readers = readers.expect("a thread");
    let address = ready["listen"].as_str().expect("an address").to_owned();
    let callers = Callers { address, runtime: readers.handle().clone() };
    confine(service_cores);
    runtime.block_on(async {
        let client = smr::client::connect(home.join("seats.json")).expect("a descriptor");
        for (writers, subscribers) in [(1, 1), (1, 1000), (4, 1000), (64, 1000)] {
            compare(&client, &callers, writers, subscribers).await;
        }
    });
    gateway.kill().and_then(|()| gateway.wait()).expect("it ends");
    smrcloud(home, "down seats --erase").output().expect("it starts");
}

/// The threads and processes that this thread starts inherit its cores.
fn confine(cores: &[usize]) {
    let mut set = CpuSet::new();
    for core in cores {
        set.set(*core);
    }
    sched_setaffinity(None, &set).expect("they are allowed");
}

fn smrcloud(home: &Path, words: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_smrcloud"));
    command.args(words.split(' ')).current_dir(home).env("SMRCLOUD_HOME", home);
    command
}

async fn compare(client: &Client, gateway: &Callers, writers: usize, subscribers: usize) {
    let mut pairs = Vec::new();
    for _ in 0..PAIRS {
        let without = round(client, gateway, writers, 0).await;
        pairs.push((without, round(client, gateway, writers, subscribers).await));
    }
    let of = |figure: fn(&(Round, Round)) -> f64| median(pairs.iter().map(figure));
    println!(
        "{writers} writers with {:.0} commands/s, and {subscribers} subscribers:",
        of(|it| it.0.per_second)
    );
    println!(
        "  throughput x {:.2}, latency x {:.2}, slots a command x {:.3}, delay {:.1} ms, {} ended",
        of(|(without, with)| with.per_second / without.per_second),
        of(|(without, with)| with.latency_ms / without.latency_ms),
        of(|(without, with)| with.slots_per_command / without.slots_per_command),
        of(|(_, with)| with.delay_ms),
        pairs.iter().map(|(_, with)| with.ended).sum::<usize>(),
    );
}

async fn round(client: &Client, gateway: &Callers, writers: usize, subscribers: usize) -> Round {
    let (mut readers, (sender, mut arrivals)) = (JoinSet::new(), mpsc::unbounded_channel());
    for index in 0..subscribers {
        let events = gateway.runtime.spawn(subscribe(gateway.address.clone())).await.expect("no panic");
        readers.spawn_on(read(events, (index % SAMPLE == 0).then(|| sender.clone())), &gateway.runtime);
    }
    let began = Instant::now();
    let writing: JoinSet<_> = (0..writers).map(|_| write(client.clone(), began + ROUND)).collect();
    let written = writing.join_all().await.concat();
    let (count, seconds) = (written.len() as f64, began.elapsed().as_secs_f64());
    let replies: HashMap<_, _> = written.iter().map(|it| (it.seat, it.answered)).collect();
    let mut delays = Vec::new();
    while delays.len() < written.len() * subscribers.div_ceil(SAMPLE) {
        let Some((seat, arrived)) = arrivals.recv().await.expect("a sender is left") else {
            delays = vec![f64::INFINITY];
            break;
        };
        delays.extend(replies.get(&seat).map(|at| arrived.saturating_duration_since(*at).as_secs_f64()));
    }
    let slots = || written.iter().map(|it| it.slot);
    Round {
        per_second: count / seconds,
        slots_per_command: slots().max().zip(slots().min()).map_or(0, |(max, min)| max - min + 1) as f64
            / count,
        latency_ms: 1e3 * median(written.iter().map(|it| it.took.as_secs_f64())),
        delay_ms: 1e3 * median(delays.into_iter()),
        ended: std::iter::from_fn(|| readers.try_join_next()).count(),
    }
}

#[derive(Clone)]
struct Written {
    seat: u64,
    slot: u64,
    took: Duration,
    answered: Instant,
}

async fn write(client: Client, end: Instant) -> Vec<Written> {
    let mut written = Vec::new();
    while let began = Instant::now()
        && began < end
    {
        let seat = SEATS.fetch_add(1, Relaxed);
        let reply = client.call(format!("book {seat} Ann").into_bytes()).await.expect("an answer");
        written.push(Written { seat, slot: reply.slot.0, took: began.elapsed(), answered: Instant::now() });
    }
    written
}

type Events = tokio::io::BufReader<TcpStream>;

async fn subscribe(gateway: String) -> Events {
    let mut events = Events::with_capacity(64 << 10, TcpStream::connect(gateway).await.expect("it listens"));
    events.write_all(b"GET /v1/streams/booked HTTP/1.0\r\n\r\n").await.expect("it reads");
    let head = events.fill_buf().await.expect("a response");
    assert!(head.starts_with(b"HTTP/1.0 200"), "{}", String::from_utf8_lossy(head));
    events
}

/// Reports each seat with its arrival, and `None` at the end of the subscription.
async fn read(mut events: Events, arrivals: Option<mpsc::UnboundedSender<Option<(u64, Instant)>>>) {
    let Some(arrivals) = arrivals else {
        return drop(tokio::io::copy_buf(&mut events, &mut tokio::io::sink()).await);
    };
    let mut lines = events.lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let seat =
            line.split_once("\"value\":[").and_then(|(_, value)| value.split_once(',')?.0.parse().ok());
        if let Some(seat) = seat {
            let _ = arrivals.send(Some((seat, Instant::now())));
        }
    }
    let _ = arrivals.send(None);
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}
