//! Clients that write, read and record a history.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use smr_client::{Client, Config};
use smr_crypto::IdentityKey;
use smr_sim::check::kv::check_kv;
use smr_sim::history::{Ask, Op, Record};
use smr_wire::Descriptor;

use crate::processes::until;

/// Time limit for an answer. It exceeds the pause of a minute before the supervisor restarts a replica that
/// was killed repeatedly.
const TIMEOUT_MS: u64 = 150_000;

/// Pause of a client between two commands. Without it, the clients would take most of the processor time, and
/// what a test waits for would come late.
pub(crate) const PAUSE: Duration = Duration::from_millis(30);

pub(crate) struct Clients {
    shared: Arc<Shared>,
    workers: Vec<tokio::task::JoinHandle<Vec<Record>>>,
}

struct Shared {
    descriptor: Descriptor,
    began: Instant,
    answered: AtomicU64,
    stop: AtomicBool,
}

impl Clients {
    pub(crate) fn start(descriptor: Descriptor, count: usize) -> Clients {
        let (answered, stop) = (AtomicU64::new(0), AtomicBool::new(false));
        let shared = Arc::new(Shared { descriptor, began: Instant::now(), answered, stop });
        let workers = (0..count).map(|index| tokio::spawn(work(index, count, shared.clone()))).collect();
        Clients { shared, workers }
    }

    /// Waits until `more` further commands were answered.
    pub(crate) async fn answered(&self, more: u64) {
        let answered = || self.shared.answered.load(Ordering::Relaxed);
        let mut seen = answered();
        let goal = seen + more;
        // Each wait has its own timeout, since the service may be slow but must not stop.
        while seen < goal {
            until("the service answers", || answered() > seen).await;
            seen = answered();
        }
    }

    /// Stops the clients. Their history must be linearizable, and every command must have an answer.
    pub(crate) async fn judge(self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        let mut history = Vec::new();
        for worker in self.workers {
            history.extend(worker.await.expect("a client"));
        }
        history.sort_by_key(|record| record.asked_us);
        assert!(history.iter().all(|record| record.answer.is_some()), "a command was given up");
        check_kv(&history).unwrap_or_else(|why| panic!("clients saw what cannot be: {why}"));
    }
}

/// A client with a new key.
pub(crate) fn client(descriptor: &Descriptor, deadline_ms: u64) -> Client {
    let seed = smr_transport::tls::system_seed().expect("chance");
    let config = Config { deadline_ms, ..Config::default() };
    Client::connect(descriptor.clone(), IdentityKey::from_seed(&seed), config).expect("a valid descriptor")
}

/// Writes and reads until `stop` is set, and returns its history. About two clients access each key. With
/// more, the linearizability check would have too many orders to try.
async fn work(index: usize, count: usize, shared: Arc<Shared>) -> Vec<Record> {
    let now_us = || u64::try_from(shared.began.elapsed().as_micros()).expect("a short test");
    let client = client(&shared.descriptor, TIMEOUT_MS);
    let mut seen = Vec::new();
    for number in 0usize.. {
        if shared.stop.load(Ordering::Relaxed) {
            break;
        }
        let op = if number % 3 == 2 { Op::Get } else { Op::Put(format!("c{index}n{number}")) };
        let key = format!("k{}", (index + number) % count.div_ceil(2));
        let ask = Ask::Kv(key, op);
        let mut record = Record { client: index, ask, asked_us: now_us(), answer: None };
        if let Ok(certified) = client.call(record.command()).await {
            let answer = String::from_utf8(certified.outcome).expect("text");
            record.answer = Some((now_us(), answer));
            shared.answered.fetch_add(1, Ordering::Relaxed);
        }
        seen.push(record);
        tokio::time::sleep(PAUSE).await;
    }
    seen
}
