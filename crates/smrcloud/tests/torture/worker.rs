//! A client process. Each seat sends one command after the other and writes a journal. A client with an
//! unknown outcome is replaced by a new one with another key and session.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};
use smr_client::{Client, Config, Failure};
use smr_crypto::IdentityKey;
use smr_sim::history::{Ask, Op, Record};
use smr_sim::rng::Rng;
use smr_wire::Descriptor;

use crate::torture::journal::Journal;

/// Number of keys for random writes. There are few, so that clients conflict.
const KEYS: u64 = 3;

/// A key whose value is only increased, by one from a value that was read.
pub(crate) const COUNTER: &str = "counter";

/// The reply for a missing key.
const NONE: &str = "(none)";

/// Times in a thousand that a client asks again for an unknown outcome, instead of giving up.
const AGAIN_PER_MILLE: u64 = 500;

/// The parameters of a client process.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Orders {
    pub(crate) descriptor: Descriptor,
    pub(crate) journal: PathBuf,
    /// Prefix of its values, unique among all processes.
    pub(crate) name: String,
    pub(crate) seats: usize,
    pub(crate) seed: u64,
}

/// Works until standard input ends, which the parent closes by intent or by its end.
pub(crate) fn work(orders: &Orders) {
    let stop = Arc::new(AtomicBool::new(false));
    let flag = stop.clone();
    std::thread::spawn(move || {
        // An error ends the input, too.
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        flag.store(true, Ordering::Relaxed);
    });
    let journal = Arc::new(Journal::create(&orders.journal));
    let mut rng = Rng::new(orders.seed);
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let seats: Vec<_> = (0..orders.seats)
            .map(|place| {
                let name = format!("{}s{place}", orders.name);
                let seat = LocalReplica { place, name, rng: rng.fork(), asked: 0, seen: BTreeMap::new() };
                tokio::spawn(seat.work(orders.descriptor.clone(), journal.clone(), stop.clone()))
            })
            .collect();
        for seat in seats {
            seat.await.expect("a client");
        }
    });
}

enum End {
    Answered(String),
    /// The outcome is unknown: the command may have been executed, or may still be.
    Open,
    /// The command was never sent, for this reason.
    NeverSent(String),
}

/// A sequence of clients, one at a time.
struct LocalReplica {
    place: usize,
    name: String,
    rng: Rng,
    asked: u64,
    /// The last known value of each key. `None` for a missing key.
    seen: BTreeMap<String, Option<String>>,
}

impl LocalReplica {
    async fn work(mut self, descriptor: Descriptor, journal: Arc<Journal>, stop: Arc<AtomicBool>) {
        let mut client = self.client(&descriptor);
        while !stop.load(Ordering::Relaxed) {
            self.asked += 1;
            let ask = self.draw();
            let record = Record { client: self.place, ask, asked_us: 0, answer: None };
            let command = record.command();
            journal.asks(self.place, self.asked, &String::from_utf8_lossy(&command));
            match self.settle(&client, command).await {
                End::Answered(outcome) => {
                    journal.learns(self.place, self.asked, &outcome);
                    self.hear(&record.ask, &outcome);
                }
                End::NeverSent(why) => journal.never_sent(self.place, self.asked, &why),
                End::Open => client = self.client(&descriptor),
            }
        }
    }

    fn client(&mut self, descriptor: &Descriptor) -> Client {
        let key = IdentityKey::from_seed(&self.rng.bytes32());
        let config = Config {
            deadline_ms: self.rng.within(2_000, 6_000),
            silence_ms: 2_000,
            connect_ms: 3_000,
            avoid_max_ms: 5_000,
            ..Config::default()
        };
        Client::connect(descriptor.clone(), key, config).expect("a valid descriptor")
    }

    /// Sends a command and returns its outcome.
    async fn settle(&mut self, client: &Client, command: Vec<u8>) -> End {
        let line = |text: &str| text.replace('\n', " ");
        let mut was_sent = false;
        let mut result = client.call(command).await;
        loop {
            match result {
                Ok(certified) => return End::Answered(line(&String::from_utf8_lossy(&certified.outcome))),
                Err(Failure::Fault(fault)) => return End::Answered(line(&format!("fault: {fault}"))),
                Err(Failure::Unknown(unknown)) if self.rng.chance(AGAIN_PER_MILLE) => {
                    was_sent = true;
                    result = client.ask_again(*unknown).await;
                }
                Err(failure @ Failure::Strangers { .. }) => panic!("{failure}"),
                Err(failure) if was_sent || failure.may_have_executed() => return End::Open,
                Err(failure) => return End::NeverSent(line(&format!("{failure}; {:?}", client.stats()))),
            }
        }
    }

    fn draw(&mut self) -> Ask {
        let own = format!("{}n{}", self.name, self.asked);
        let key = format!("k{}", self.rng.within(1, KEYS));
        let op = match self.rng.within(0, 9) {
            0..=2 => Op::Get,
            3..=4 => Op::Put(own),
            5 => Op::Delete,
            6..=7 => match self.seen.get(&key) {
                Some(seen) => Op::Cas(seen.clone(), own),
                None => Op::Cas(None, own),
            },
            _ => return self.count(),
        };
        Ask::Kv(key, op)
    }

    fn count(&self) -> Ask {
        let next = |seen: &Option<String>| {
            let count = seen.as_ref().map_or(Ok(0), |text| text.parse::<u64>()).ok()?;
            Some(Op::Cas(seen.clone(), (count + 1).to_string()))
        };
        Ask::Kv(COUNTER.to_string(), self.seen.get(COUNTER).and_then(next).unwrap_or(Op::Get))
    }

    fn hear(&mut self, ask: &Ask, outcome: &str) {
        let Ask::Kv(key, op) = ask else { return };
        let value = |text: &str| (text != NONE).then(|| text.to_string());
        let seen = match (op, outcome) {
            (Op::Get, text) => value(text),
            (Op::Put(new) | Op::Cas(_, new), "ok") => Some(new.clone()),
            (Op::Delete, _) => None,
            (_, text) => match text.strip_prefix("differs ") {
                Some(text) => value(text),
                None => return,
            },
        };
        // All values here are single words. Faulty replicas made up any other value, which the check of the
        // journal will detect.
        if seen.as_ref().is_none_or(|text| !text.contains(' ')) {
            self.seen.insert(key.clone(), seen);
        }
    }
}
