//! The application and the builders that the tests of the host share.

mod collections;
mod deadlines;
mod declared;
mod determinism;
mod held_timers;
mod import;
mod indexes;
mod migrations;
mod reads;
mod rules;
mod slots;
mod snapshot_reads;
mod snapshots;
mod tentative;
mod timers;
mod visitors;
mod waits;

use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use smr_crypto::{Digest, PublicKey};
use smr_scheduler::{Fault, Seeded, Workers, preset};
use smr_state::{Cut, Section};
use smr_wire::ClientId;
use smr_wire::web::{Identity, Visitor};

use super::*;

/// A ledger with one lock for each of four accounts. `pay FROM AMOUNT` waits for a sufficient balance; other
/// commands spawn or delay further ones, or fail.
#[derive(Default)]
struct Ledger([smr_scheduler::Mutex<i64>; 4], [smr_scheduler::Condvar; 4]);

impl Application for Ledger {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let text = std::str::from_utf8(command).unwrap();
        let words: Vec<&str> = text.split(' ').collect();
        match words[..] {
            ["move", from, to, amount] => {
                let (from, to): (usize, usize) = (from.parse().unwrap(), to.parse().unwrap());
                let amount: i64 = amount.parse().unwrap();
                *self.0[from].lock().await -= amount;
                let (index, mut to) = (to, self.0[to].lock().await);
                *to += amount;
                self.1[index].notify_all().await;
                to.to_string().into_bytes()
            }
            ["pay", from, amount] => {
                let (from, amount): (usize, i64) = (from.parse().unwrap(), amount.parse().unwrap());
                let mut account = self.0[from].lock().await;
                while *account < amount {
                    account = self.1[from].wait(account).await;
                }
                *account -= amount;
                format!("{} at {}", *account, ctx.now()).into_bytes()
            }
            ["spawn", ..] => {
                ctx.spawn(text.as_bytes()["spawn ".len()..].to_vec()).await.unwrap();
                b"ok".to_vec()
            }
            ["after", ms, ..] => {
                let command = text.as_bytes()["after ".len() + ms.len() + 1..].to_vec();
                ctx.after(ms.parse().unwrap(), command).await.unwrap();
                b"ok".to_vec()
            }
            ["audit"] => {
                let mut all = Vec::new();
                for account in &self.0 {
                    all.push(account.lock().await);
                }
                all.iter().map(|account| **account).sum::<i64>().to_string().into_bytes()
            }
            ["chance"] => ctx.rng().next_u64().to_string().into_bytes(),
            ["time"] => ctx.now().to_string().into_bytes(),
            ["caller"] => ctx.caller().to_string().into_bytes(),
            ["long", bytes] => vec![b'x'; bytes.parse().unwrap()],
            ["wait"] => std::future::pending().await,
            _ => panic!("on purpose"),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        let account =
            |account: &smr_scheduler::Mutex<i64>| account.at_rest(|value| value.to_le_bytes()).unwrap();
        self.0.iter().flat_map(account).collect()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        if snapshot.len() != 32 {
            return Err(RestoreError::new("four accounts are 32 bytes"));
        }
        for (account, bytes) in self.0.iter().zip(snapshot.chunks(8)) {
            account.at_rest(|value| *value = i64::from_le_bytes(bytes.try_into().unwrap())).unwrap();
        }
        Ok(())
    }
}

/// A host with a seeded executor, and its events.
struct Bench {
    host: Box<dyn AnyHost>,
    events: Receiver<HostEvent>,
    executor: Seeded,
}

impl Bench {
    fn new(config: HostConfig) -> Bench {
        Bench::of(Ledger::default(), config)
    }

    fn of(application: impl Application, config: HostConfig) -> Bench {
        let (sink, events) = collect();
        let host = Box::new(Host::new(application, config, sink).unwrap());
        Bench { host, events, executor: Seeded::new(3) }
    }

    fn sequential() -> Bench {
        Bench::new(HostConfig::new(preset::sequential()))
    }

    fn run(&mut self) -> Vec<HostEvent> {
        self.executor.run(self.host.scheduler());
        self.events.try_iter().collect()
    }

    fn replies(&mut self, slot: u64, commands: &[&str]) -> Vec<String> {
        self.host.execute(work(slot, commands)).unwrap();
        let mut events = self.run();
        let Some(HostEvent::Executed(SlotResult { outcomes, .. })) = events.pop() else {
            panic!("not executed")
        };
        outcomes.into_iter().map(|outcome| outcome.map_or("waits".to_owned(), text)).collect()
    }
}

fn collect() -> (EventSink, Receiver<HostEvent>) {
    let (sender, events) = channel();
    let sender = Mutex::new(sender);
    (Arc::new(move |event| sender.lock().unwrap().send(event).unwrap()), events)
}

fn end_of(event: &HostEvent) -> Option<SlotEnd> {
    let HostEvent::Executed(result) = event else { panic!("{event:?} is no execution") };
    result.end.clone()
}

fn executed(slot: u64, outcomes: Vec<Option<CommandOutcome>>, late: Vec<LateOutcome>) -> HostEvent {
    HostEvent::Executed(SlotResult {
        slot: Slot(slot),
        outcomes,
        late,
        results: vec![],
        words: vec![],
        end: None,
    })
}

/// The events without their ends and the hashes of results.
fn plain(mut events: Vec<HostEvent>) -> Vec<HostEvent> {
    for event in &mut events {
        if let HostEvent::Executed(SlotResult { results, end, .. }) = event {
            results.clear();
            *end = None;
        }
    }
    events
}

fn work(slot: u64, commands: &[&str]) -> SlotWork {
    let caller = ClientId(PublicKey([7; 32]));
    let commands =
        commands.iter().map(|text| HostCommand { caller, command: text.as_bytes().to_vec() }).collect();
    let (time, seed) = (Timestamp(1000 + slot), Digest::of("TEST", &[]));
    SlotWork {
        slot: Slot(slot),
        time,
        seed,
        commands,
        timers: false,
        fill: false,
        rules: SlotRules::default(),
    }
}

fn of_visitor(command: &[u8]) -> HostCommand {
    HostCommand::of_visitor(&Visitor::new(Identity::ApiKey("till".to_owned())), command)
}

fn text(outcome: CommandOutcome) -> String {
    match outcome {
        CommandOutcome::Answer(bytes) => String::from_utf8(bytes).unwrap(),
        CommandOutcome::Fault(fault) => fault.to_string(),
    }
}

fn taken(event: &HostEvent) -> (Slot, Vec<Chunk>) {
    let HostEvent::Checkpointed { slot, state } = event else { panic!("{event:?} is no checkpoint") };
    (*slot, Section::flat(&state.clone().sections().unwrap()))
}

fn accounts(event: &HostEvent) -> (u64, [i64; 4]) {
    let (slot, chunks) = taken(event);
    let (_, application) = HostState::read(&chunks).unwrap();
    let value = |bytes: &[u8]| i64::from_le_bytes(bytes.try_into().unwrap());
    let values: Vec<i64> = application[0].bytes().chunks(8).map(value).collect();
    (slot.0, values.try_into().unwrap())
}

fn nothing() -> Vec<Chunk> {
    let kept = HostState::new(Vec::new(), &Timers::new(false));
    [kept.header(), vec![Chunk::new(vec![0; 32])]].concat()
}

/// A state whose only entry has the mark of a value on which replicas differed.
pub(crate) fn marked(table: &str, stripes: u32, key: &[u8]) -> Vec<Chunk> {
    let (mut state, key) = (State::new(), key.to_vec());
    let entries = state.table_in_stripes::<Vec<u8>, _>(table, stripes);
    let scheduler = Scheduler::new(preset::sequential()).unwrap();
    let mark = *b"\xffSMRCLOUD: replicas have different values here\xff";
    scheduler.admit(async move { entries.insert(&key, &mark).await }, |_| {}).unwrap();
    Seeded::new(1).run(&scheduler);
    HostState::new(Vec::new(), &Timers::new(false)).before(&Section::flat(&state.cut().sections().unwrap()))
}

fn slot_of(event: &HostEvent) -> u64 {
    let HostEvent::Executed(SlotResult { slot, .. }) = event else { panic!("{event:?} is no execution") };
    slot.0
}
