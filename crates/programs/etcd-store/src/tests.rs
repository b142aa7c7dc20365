//! What etcd cannot be asked for: timers, sweeps and restores. `crates/smrcloud/tests/etcd` compares the
//! rest.

mod auth;
mod bundles;
mod large;
mod leases;
mod stale;
mod transfer;
mod upkeep;

use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};

use borsh::BorshDeserialize;
use smr_crypto::{Digest, PublicKey};
use smr_exec::host::timers::{TimerAction, TimerChange};
use smr_exec::host::{
    AnyHost, CommandOutcome, Host, HostCommand, HostConfig, HostEvent, SlotResult, SlotRules, SlotWork,
    Strategy,
};
use smr_scheduler::{Seeded, preset};
use smr_wire::Slot;

use super::*;

struct Store {
    host: Host<Etcd>,
    events: Receiver<HostEvent>,
    slot: Slot,
    time: Timestamp,
    rules: SlotRules,
    has_timers: bool,
    /// Of the last operation of the host.
    polls: std::cell::Cell<u64>,
}

impl Store {
    fn new() -> Store {
        Store::of(Etcd::default())
    }

    fn of(etcd: Etcd) -> Store {
        let (sender, events) = channel();
        let sink = Arc::new(move |event| sender.send(event).unwrap());
        let host = Host::new(etcd, HostConfig::new(preset::sequential()), sink).unwrap();
        Store {
            host,
            events,
            slot: Slot(0),
            time: Timestamp(1_000_000),
            rules: SlotRules::default(),
            has_timers: true,
            polls: 0.into(),
        }
    }

    fn run(&self) -> HostEvent {
        self.polls.set(Seeded::new(1).run(self.host.scheduler()));
        self.events.try_recv().unwrap()
    }

    fn execute(&mut self, command: Vec<u8>) -> Vec<u8> {
        self.slot = self.slot.plus(1);
        let commands = vec![HostCommand { caller: ClientId(PublicKey([7; 32])), command }];
        let (slot, time, seed, rules) = (self.slot, self.time, Digest::default(), self.rules.clone());
        self.host
            .execute(SlotWork { slot, time, seed, commands, timers: self.has_timers, fill: true, rules })
            .unwrap();
        let HostEvent::Executed(SlotResult { mut outcomes, .. }) = self.run() else { panic!("not executed") };
        let Some(Some(CommandOutcome::Answer(reply))) = outcomes.pop() else { panic!("a fault") };
        reply
    }

    #[expect(clippy::needless_pass_by_value, reason = "callers make the command for it")]
    fn call<T: BorshDeserialize>(&mut self, command: Command) -> Result<T, Refusal> {
        let reply: Reply = borsh::from_slice(&self.execute(command.encode())).unwrap();
        reply.result.map(|result| borsh::from_slice(&result).unwrap())
    }

    fn write(&mut self, op: Op) {
        self.call::<Executed>(Command::Txn(vec![op])).unwrap();
    }

    fn keys(&mut self, revision: i64) -> Result<Vec<String>, Refusal> {
        let listing: Listing = self.call(Command::Range(Range { revision, ..range("", "\0") }))?;
        Ok(listing.entries.items.into_iter().map(|entry| String::from_utf8(entry.key).unwrap()).collect())
    }

    /// Lets time pass with a slot for each tick.
    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 250 {
            self.jump(250);
        }
    }

    fn jump(&mut self, ms: u64) {
        self.time = self.time.plus_ms(ms);
        self.execute(Command::Revision.encode());
    }

    /// Grants a lease of 10 s for the key `k`.
    fn leased(margin_ms: u32) -> Store {
        let mut store = Store::new();
        store.call::<Terms>(Command::Grant(Terms { id: 7, ttl_s: 10, margin_ms })).unwrap();
        store.write(put("k", 1, 7));
        store
    }

    fn lasts(&mut self, ms: u64) {
        self.pass(ms - 250);
        assert_eq!(self.keys(0).unwrap(), ["k"]);
        self.pass(250);
        assert_eq!(self.keys(0), Ok(Vec::new()));
    }
}

fn range(key: &str, end: &str) -> Range {
    Range { span: Span { key: key.into(), end: end.into() }, revision: 0, limit: u64::MAX, has_values: true }
}

fn put(key: &str, bytes: usize, lease: i64) -> Op {
    Op::Put(Put { key: key.into(), value: Some(vec![1; bytes]), lease: Some(lease), lists_previous: false })
}

#[test]
fn a_lease_lasts_its_time_and_margin_from_the_last_renewal_and_leaves_no_timer() {
    let mut store = Store::leased(0);
    store.pass(6000);
    store.call::<Terms>(Command::Renew { id: 7, margin_ms: 4000 }).unwrap();
    store.lasts(14_000);
    store.pass(1000);
    assert_eq!(store.host.observe().due(), None);
}

#[test]
fn the_first_outage_renews_a_lease_and_later_ones_only_stop_its_clock() {
    let mut store = Store::leased(0);
    store.pass(9000);
    store.jump(30_000);
    store.pass(2000);
    store.jump(30_000);
    store.lasts(7000);
}

#[test]
fn a_lease_ends_after_the_time_is_set_back() {
    let (mut store, by_ms) = (Store::leased(0), 900_000);
    store.pass(6000);
    store.time.0 -= by_ms;
    store
        .rules
        .timers
        .changes
        .push(TimerChange { action: TimerAction::SetBack { by_ms }, selection: Default::default() });
    store.jump(0);
    store.rules.timers.changes.clear();
    store.lasts(4500);
}

#[test]
fn a_new_lease_restarts_timers_that_have_not_moved_back_with_the_time() {
    let mut store = Store::leased(0);
    store.pass(6000);
    store.time.0 -= 900_000;
    store.call::<Terms>(Command::Grant(Terms { id: 8, ttl_s: 10, margin_ms: 0 })).unwrap();
    store.lasts(4000);
}

#[test]
fn a_primary_that_hurries_the_time_by_twice_the_skew_ends_no_lease_early() {
    for step_ms in [250, 1000, 4000] {
        let mut store = Store::leased(4000);
        (0..2 * SKEW_MAX_MS / step_ms).for_each(|_| store.jump(step_ms));
        store.pass(9750);
        assert_eq!(store.keys(0).unwrap(), ["k"], "{step_ms}");
    }
}

#[test]
fn a_compaction_lets_a_reader_finish_and_then_frees_all_that_it_hides() {
    let (mut store, mut fresh) = (Store::new(), Store::new());
    for part in ["x1", "x2", "x3"] {
        let puts = (0..2000).map(|n| put(&format!("{part}{n}"), 1, 0));
        store.call::<Executed>(Command::Txn(puts.collect())).unwrap();
    }
    store.write(put("k", 3 * PART_BYTES, 0));
    store.write(Op::Delete(range("x", "y")));
    for store in [&mut store, &mut fresh] {
        store.write(put("k", 1, 0));
        store.write(put("l", 1, 0));
    }
    store.call::<()>(Command::Compact(8)).unwrap();
    let rest = Command::Rest { range: range("k", ""), at: Point::before(6) };
    assert_eq!(store.keys(7), Err(Refusal::Compacted));
    assert_eq!(store.call::<Listing>(rest.clone()).unwrap().entries.items[0].parts, 3);
    store.pass(12_000);
    assert_eq!(store.call::<Listing>(rest), Err(Refusal::Compacted));
    assert_eq!(store.keys(8).unwrap(), ["k", "l"]);
    // The entry of `k` still names its previous change.
    assert_eq!(store.call::<u64>(Command::Size), fresh.call(Command::Size).map(|bytes: u64| bytes + 12));
}

#[test]
fn a_deletion_at_the_compacted_revision_frees_its_value_and_stays_for_watchers() {
    let mut store = Store::new();
    store.write(put("k", 3 * PART_BYTES, 0));
    store.write(Op::Delete(range("k", "")));
    store.call::<()>(Command::Compact(3)).unwrap();
    store.pass(11_000);
    assert!(store.call::<u64>(Command::Size).unwrap() < 100);
    assert_eq!(store.call::<Changes>(Command::Changes(Point::before(3))).unwrap().events[0].entry.key, b"k");
}

#[test]
fn a_refused_transaction_writes_nothing_and_an_abandoned_upload_goes() {
    let mut store = Store::new();
    let txn = Command::Txn(vec![put("a", 1, 0), put("b", 1, 9)]);
    assert_eq!(store.call::<Executed>(txn), Err(Refusal::LeaseNotFound));
    for (count, refusal) in [(2, Refusal::Malformed), (STEPS_MAX + 1, Refusal::TooLarge)] {
        assert_eq!(store.call::<Executed>(Command::Txn(vec![put("a", 1, 0); count])), Err(refusal));
    }
    for id in [1, 2] {
        for (index, piece) in (0..).zip(Command::Txn(vec![put("c", 100, 0)]).encode().chunks(50)) {
            store.call::<()>(Command::Upload { id, index, bytes: piece.to_vec() }).unwrap();
        }
    }
    assert_eq!(store.keys(0), Ok(Vec::new()));
    store.call::<Executed>(Command::Join { id: 1 }).unwrap();
    store.jump(60_000);
    assert_eq!(store.call::<Executed>(Command::Join { id: 2 }), Err(Refusal::Malformed));
    assert_eq!(store.keys(0).unwrap(), ["c"]);
    assert!(store.execute(b"put a b".to_vec()).starts_with(b"error: "));
}

#[test]
fn after_a_loss_the_keys_and_leases_stay_and_all_earlier_revisions_are_compacted() {
    let mut store = Store::leased(0);
    store.host.checkpoint(store.slot, Strategy::Quiescent).unwrap();
    let HostEvent::Checkpointed { state, .. } = store.run() else { panic!("no checkpoint") };
    let chunks =
        after_loss(&Section::flat(&state.sections().unwrap()), Timestamp(1_767_275_600_000)).unwrap();
    let chunks = after_loss(&chunks, Timestamp(1_767_275_600_001)).unwrap();
    store.host.restore(store.slot, chunks);
    assert!(matches!(store.run(), HostEvent::Restored { result: Ok(()), .. }));
    assert_eq!(store.keys(5_000_000_100).unwrap(), ["k"]);
    assert_eq!(store.keys(5_000_000_099), Err(Refusal::Compacted));
    assert_eq!(store.call::<Changes>(Command::Changes(Point::before(3))), Err(Refusal::Compacted));
    store.lasts(10_000);
}

#[test]
fn an_import_closes_the_store_until_it_ends_above_its_source() {
    let mut store = Store::new();
    let entry =
        Entry { key: "k".into(), modified: Point::before(40), version: 3, lease: 7, ..Entry::default() };
    assert_eq!(store.call::<()>(Command::Import(vec![entry.clone()])), Err(Refusal::Malformed));
    store.call::<()>(Command::BeginImport).unwrap();
    store.call::<()>(Command::Import(vec![entry])).unwrap();
    assert_eq!(store.keys(0), Err(Refusal::Importing));
    let leases = vec![Terms { id: 7, ttl_s: 5, margin_ms: 0 }];
    store.call::<()>(Command::EndImport { revision: 50, leases }).unwrap();
    assert_eq!((store.keys(50), store.keys(52)), (Err(Refusal::Compacted), Err(Refusal::FutureRevision)));
    assert_eq!(store.call::<()>(Command::BeginImport), Err(Refusal::Used));
    store.lasts(5000);
}

#[test]
fn the_operations_of_a_deletion_do_not_grow_with_its_leased_keys() {
    let polls = |keys: u32| {
        let mut store = Store::leased(0);
        (0..keys).for_each(|key| store.write(put(&key.to_string(), 1, 7)));
        store.write(Op::Delete(range("", "\0")));
        store.polls.get()
    };
    assert_eq!(polls(5), polls(50));
}
