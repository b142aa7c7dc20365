use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::OnceLock;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use smr_crypto::PublicKey;
use smr_uds::{Fault, Seeded, Workers, preset};

use super::*;
use crate::builtin;
use crate::state::{Cut, Section};

/// A ledger with one lock for each of four accounts. `pay FROM AMOUNT` waits for a sufficient balance; other
/// commands spawn or delay further ones, or fail.
#[derive(Default)]
struct Ledger([smr_uds::Mutex<i64>; 4], [smr_uds::Condvar; 4]);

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
        let account = |account: &smr_uds::Mutex<i64>| account.at_rest(|value| value.to_le_bytes()).unwrap();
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

    fn kv() -> Bench {
        let (sink, events) = collect();
        let config = HostConfig::new(preset::sequential());
        Bench {
            host: builtin::find("kv").unwrap().start(config, sink).unwrap(),
            events,
            executor: Seeded::new(3),
        }
    }

    fn run(&mut self) -> Vec<HostEvent> {
        self.executor.run(self.host.scheduler());
        self.events.try_iter().collect()
    }

    fn replies(&mut self, slot: u64, commands: &[&str]) -> Vec<String> {
        self.host.execute(work(slot, commands)).unwrap();
        let mut events = self.run();
        let Some(HostEvent::Executed { outcomes, .. }) = events.pop() else { panic!("not executed") };
        outcomes.into_iter().map(|outcome| outcome.map_or("waits".to_owned(), text)).collect()
    }
}

fn collect() -> (EventSink, Receiver<HostEvent>) {
    let (sender, events) = channel();
    let sender = Mutex::new(sender);
    (Arc::new(move |event| sender.lock().unwrap().send(event).unwrap()), events)
}

fn executed(slot: u64, outcomes: Vec<Option<CommandOutcome>>, late: Vec<LateOutcome>) -> HostEvent {
    HostEvent::Executed { slot: Slot(slot), outcomes, late, results: vec![] }
}

/// The events without the hashes of results.
fn plain(mut events: Vec<HostEvent>) -> Vec<HostEvent> {
    for event in &mut events {
        if let HostEvent::Executed { results, .. } = event {
            results.clear();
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
        rulings: Rulings::default(),
    }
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
    let (_, application) = Kept::read(&chunks).unwrap();
    let value = |bytes: &[u8]| i64::from_le_bytes(bytes.try_into().unwrap());
    let values: Vec<i64> = application[0].bytes().chunks(8).map(value).collect();
    (slot.0, values.try_into().unwrap())
}

fn nothing() -> Vec<Chunk> {
    let kept = Kept::new(0, Vec::new(), &Timers::new());
    [kept.chunks(), vec![Chunk::new(vec![0; 32])]].concat()
}

fn slot_of(event: &HostEvent) -> u64 {
    let HostEvent::Executed { slot, .. } = event else { panic!("{event:?} is no execution") };
    slot.0
}

#[test]
fn the_key_value_store_answers_through_the_host() {
    let mut bench = Bench::kv();
    assert_eq!(bench.replies(1, &["put k v w", "get k"]), ["ok", "v w"]);
    assert_eq!(bench.replies(2, &["cas k \"v w\" x", "scan \"\" 10", "size"]), ["ok", "k x\n", "1"]);
    assert!(bench.replies(3, &["help"])[0].starts_with("get KEY"));
}

#[test]
fn slots_are_reported_in_order_and_empty_ones_too() {
    let mut bench = Bench::sequential();
    for slot in 1..=6 {
        let commands: &[&str] = if slot % 2 == 0 { &[] } else { &["move 0 1 5", "audit"] };
        bench.host.execute(work(slot, commands)).unwrap();
    }
    let events = bench.run();
    assert_eq!(events.iter().map(slot_of).collect::<Vec<_>>(), [1, 2, 3, 4, 5, 6]);
    assert_eq!(events[1], executed(2, vec![], vec![]));
}

#[test]
fn an_empty_slot_is_reported_without_a_poll() {
    let bench = Bench::sequential();
    bench.host.execute(work(1, &[])).unwrap();
    assert_eq!(bench.events.try_iter().count(), 1);
}

#[test]
fn gaps_and_repetitions_of_slots_are_refused() {
    let bench = Bench::sequential();
    let refused = Err(HostError::NotNext { slot: Slot(2), expected: Slot(1) });
    assert_eq!(bench.host.execute(work(2, &[])), refused);
    bench.host.execute(work(1, &[])).unwrap();
    assert!(bench.host.execute(work(1, &[])).is_err());
    assert_eq!(
        bench.host.checkpoint(Slot(2), Strategy::Quiescent),
        Err(HostError::NotLast { slot: Slot(2), last: Slot(1) })
    );
}

#[test]
fn failures_of_the_application_become_outcomes_and_later_commands_go_on() {
    let config = HostConfig { reply_bytes_max: 10, ..HostConfig::new(preset::sequential()) };
    let mut bench = Bench::new(config);
    bench.host.execute(work(1, &["nonsense", "wait", "long 10", "long 11", "audit"])).unwrap();
    let too_long = CommandFault::ReplyTooLong { bytes: 11, bytes_max: 10 };
    let outcomes = vec![
        CommandOutcome::Fault(Fault::Panicked.into()),
        CommandOutcome::Fault(Fault::ForeignAwait.into()),
        CommandOutcome::Answer(vec![b'x'; 10]),
        CommandOutcome::Fault(too_long),
        CommandOutcome::Answer(b"0".to_vec()),
    ];
    let outcomes = outcomes.into_iter().map(Some).collect();
    assert_eq!(plain(bench.run()), [executed(1, outcomes, vec![])]);
}

#[test]
fn replies_that_are_too_large_together_give_way_to_small_ones_and_the_commands_have_had_their_effect() {
    let config = HostConfig { slot_reply_bytes_max: 1000, ..HostConfig::new(preset::sequential()) };
    let mut bench = Bench::new(config);
    assert_eq!(bench.replies(1, &["pay 1 5"]), ["waits"]);
    let commands = ["long 600", "move 0 1 5", "long 500", "long 400", "long 600", "long 10"];
    bench.host.execute(work(2, &commands)).unwrap();
    let events = bench.run();
    let [HostEvent::Executed { outcomes, late, .. }] = &events[..] else { panic!("{events:?}") };
    let lengths = outcomes.iter().map(|outcome| match outcome {
        Some(CommandOutcome::Answer(reply)) => Some(reply.len()),
        Some(CommandOutcome::Fault(CommandFault::CrowdedOut)) => None,
        other => panic!("{other:?}"),
    });
    assert_eq!(lengths.collect::<Vec<_>>(), [None, Some(1), Some(500), Some(400), None, Some(10)]);
    assert_eq!(late[0].outcome, CommandOutcome::Answer(b"0 at 1002".to_vec()));
    assert_eq!(bench.replies(3, &["pay 1 5", "long 1000"])[1].len(), 1000, "each slot has room of its own");
    // A late reply counts in the slot in which its command was woken.
    bench.host.execute(work(4, &["move 0 1 5", "long 999"])).unwrap();
    let events = bench.run();
    let [HostEvent::Executed { outcomes, late, .. }] = &events[..] else { panic!("{events:?}") };
    assert_eq!(outcomes[1], Some(CommandOutcome::Fault(CommandFault::CrowdedOut)));
    assert_eq!(late.len(), 1);
}

#[test]
fn the_context_tells_time_caller_and_a_chance_of_its_own() {
    let mut bench = Bench::sequential();
    let replies = bench.replies(1, &["time", "caller", "chance", "chance"]);
    assert_eq!(replies[0], "1001");
    assert_eq!(replies[1], "07".repeat(32));
    assert_ne!(replies[2], replies[3]);
    assert_eq!(Bench::sequential().replies(1, &["time", "caller", "chance", "chance"]), replies);
}

#[test]
fn a_snapshot_holds_all_earlier_slots_and_no_later_one() {
    let mut bench = Bench::new(HostConfig::new(preset::rounds(3, 1)));
    bench.host.execute(work(1, &["move 0 1 5", "move 0 2 5"])).unwrap();
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    bench.host.execute(SlotWork { fill: true, ..work(2, &["move 0 3 5"]) }).unwrap();
    let events = bench.run();
    assert_eq!(slot_of(&events[0]), 1);
    assert_eq!(accounts(&events[1]), (1, [-10, 5, 5, 0]));
    assert_eq!(slot_of(&events[2]), 2);
}

#[test]
fn a_restored_host_goes_on_like_the_one_that_gave_the_snapshot() {
    let mut first = Bench::kv();
    first.replies(1, &["put a 1", "put \"b c\" 2"]);
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[0]);
    let mut second = Bench::kv();
    second.host.restore(Slot(1), chunks);
    assert_eq!(second.run(), [HostEvent::Restored { slot: Slot(1), result: Ok(()) }]);
    let more = ["scan \"\" 9", "delete a", "put d"];
    assert_eq!(second.replies(2, &more), first.replies(2, &more));
    first.host.checkpoint(Slot(2), Strategy::Quiescent).unwrap();
    second.host.checkpoint(Slot(2), Strategy::Quiescent).unwrap();
    assert_eq!(first.run(), second.run());
}

#[test]
fn after_a_failed_restore_nothing_is_executed_until_one_succeeds() {
    let mut bench = Bench::sequential();
    bench.host.restore(Slot(9), vec![Chunk::new(vec![1, 2, 3])]);
    assert!(matches!(&bench.run()[..], [HostEvent::Restored { result: Err(_), .. }]));
    assert_eq!(bench.host.execute(work(10, &[])), Err(HostError::NoState));
    assert_eq!(bench.host.checkpoint(Slot(9), Strategy::Quiescent), Err(HostError::NoState));
    bench.host.restore(Slot(20), nothing());
    assert_eq!(bench.run(), [HostEvent::Restored { slot: Slot(20), result: Ok(()) }]);
    assert_eq!(bench.replies(21, &["audit"]), ["0"]);
}

#[test]
fn a_restore_drops_earlier_slots() {
    let mut bench = Bench::new(HostConfig::new(preset::rounds(2, 1)));
    bench.host.execute(work(1, &["move 0 1 5"; 50])).unwrap();
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    bench.host.restore(Slot(5), nothing());
    bench.host.execute(work(6, &["audit", "move 2 3 1"])).unwrap();
    bench.host.checkpoint(Slot(6), Strategy::Quiescent).unwrap();
    let events = bench.run();
    assert_eq!(events[0], HostEvent::Restored { slot: Slot(5), result: Ok(()) });
    assert_eq!(slot_of(&events[1]), 6);
    assert_eq!(accounts(&events[2]), (6, [0, 0, -1, 1]));
    assert_eq!(events.len(), 3);
}

/// Restores another state of its host while a snapshot is taken.
#[derive(Default)]
struct Overtaken(OnceLock<Weak<Host<Overtaken>>>);

impl Application for Overtaken {
    async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
        Vec::new()
    }

    fn cut(&self) -> Cut {
        let host = self.0.get().and_then(Weak::upgrade).unwrap();
        host.restore(Slot(5), nothing());
        Cut::of_snapshot(Vec::new())
    }

    fn restore(&self, _: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

#[test]
fn a_restore_may_overtake_a_state_that_is_being_taken() {
    for strategy in [Strategy::Rolling, Strategy::Quiescent] {
        let (sink, events) = collect();
        let config = HostConfig::new(preset::sequential());
        let host = Arc::new(Host::new(Overtaken::default(), config, sink).unwrap());
        host.application().0.set(Arc::downgrade(&host)).unwrap();
        host.execute(work(1, &[])).unwrap();
        host.checkpoint(Slot(1), strategy).unwrap();
        Seeded::new(1).run(host.scheduler());
        let events: Vec<HostEvent> = events.try_iter().collect();
        assert!(matches!(events[1..], [HostEvent::Restored { slot: Slot(5), result: Ok(()) }]), "{events:?}");
    }
}

#[test]
fn a_full_line_refuses_and_takes_again_later() {
    let mut bench = Bench::new(HostConfig { queue_slots_max: 2, ..HostConfig::new(preset::sequential()) });
    bench.host.execute(work(1, &["audit"])).unwrap();
    bench.host.execute(work(2, &["audit"])).unwrap();
    let refused = Err(HostError::QueueFull { queue_slots_max: 2 });
    assert_eq!(bench.host.execute(work(3, &["audit"])), refused);
    assert_eq!(bench.run().len(), 2);
    assert_eq!(bench.replies(3, &["audit"]), ["0"]);
}

#[test]
fn more_commands_than_may_run_wait_in_line() {
    let config = HostConfig { commands_max: 4, ..HostConfig::new(preset::rounds(4, 2)) };
    let mut bench = Bench::new(config);
    for slot in 1..=10 {
        bench.host.execute(work(slot, &["move 0 1 1"; 7])).unwrap();
    }
    bench.host.checkpoint(Slot(10), Strategy::Quiescent).unwrap();
    let events = bench.run();
    assert_eq!(events[..10].iter().map(slot_of).collect::<Vec<_>>(), (1..=10).collect::<Vec<_>>());
    assert_eq!(accounts(&events[10]), (10, [-70, 70, 0, 0]));
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let refused =
        |config| Host::new(Ledger::default(), config, collect().0).err().map(|error| error.to_string());
    let config = HostConfig::new(preset::rounds(4, 1));
    let few = refused(HostConfig { commands_max: 3, ..config });
    assert_eq!(few.unwrap(), "commands_max is 3, but must be between 4 and 1048576");
    assert!(refused(HostConfig { queue_slots_max: 0, ..config }).is_some());
    assert!(refused(HostConfig::new(preset::rounds(0, 1))).is_some());
}

#[test]
fn a_waiting_command_delays_no_other_and_answers_in_the_block_of_the_slot_that_wakes_it() {
    for scheduler in [preset::sequential(), preset::rounds(3, 2), preset::mat()] {
        let mut bench = Bench::new(HostConfig::new(scheduler));
        let filled = |slot, commands: &[&str]| SlotWork { fill: true, ..work(slot, commands) };
        bench.host.execute(filled(1, &["audit", "pay 1 5", "audit"])).unwrap();
        let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
        let outcomes = vec![answer("0"), None, answer("0")];
        assert_eq!(plain(bench.run()), [executed(1, outcomes, vec![])], "{scheduler:?}");
        bench.host.execute(filled(2, &["move 0 1 4"])).unwrap();
        assert_eq!(bench.run().len(), 1);
        bench.host.execute(filled(3, &["move 0 1 4"])).unwrap();
        let late = LateOutcome {
            slot: Slot(1),
            position: 1,
            outcome: CommandOutcome::Answer(b"3 at 1003".to_vec()),
        };
        let outcomes = vec![answer("8")];
        assert_eq!(plain(bench.run()), [executed(3, outcomes, vec![late])]);
    }
}

#[test]
fn a_command_that_has_written_may_not_wait_nor_may_a_spawned_one() {
    let mut bench = Bench::sequential();
    bench.host.execute(work(1, &["spawn pay 2 1", "spawn move 0 2 1", "pay 2 1"])).unwrap();
    let events = bench.run();
    let HostEvent::Executed { outcomes, late, .. } = &events[0] else { panic!("{events:?}") };
    assert!(late.is_empty());
    let outcome = CommandOutcome::Answer(b"0 at 1001".to_vec());
    assert_eq!(outcomes[2].as_ref(), Some(&outcome), "the spawned `pay` ended with a fault and took nothing");
}

#[test]
fn timed_commands_begin_in_the_first_slot_that_says_so_once_their_time_has_come() {
    let mut bench = Bench::sequential();
    let timers = |slot| SlotWork { timers: true, ..work(slot, &["audit", "pay 3 0"]) };
    assert_eq!(bench.host.due(), None);
    assert_eq!(bench.replies(1, &["after 2 move 0 3 5", "after 3 move 0 3 1"]), ["ok", "ok"]);
    assert_eq!(bench.host.due(), Some(Timestamp(1003)));
    bench.host.execute(timers(2)).unwrap();
    assert_eq!(bench.replies(3, &["pay 3 0"]), ["0 at 1003"], "it is due, but slot 3 has no timers");
    bench.host.execute(timers(4)).unwrap();
    bench.run();
    assert_eq!(bench.replies(5, &["pay 3 0"]), ["6 at 1005"]);
    assert_eq!(bench.host.due(), None);
}

#[test]
fn a_snapshot_contains_waiting_and_delayed_commands() {
    let mut first = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    let slot = ["pay 1 5", "after 5 move 0 2 7", "pay 2 6", "audit"];
    first.host.execute(work(1, &slot)).unwrap();
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[1]);
    let mut second = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    second.host.restore(Slot(1), chunks);
    second.run();
    let rest = |bench: &mut Bench| {
        bench.host.execute(work(2, &["move 0 1 6"])).unwrap();
        bench.host.execute(SlotWork { timers: true, ..work(9, &[]) }).unwrap_err();
        for slot in 3..9 {
            bench.host.execute(SlotWork { timers: true, fill: true, ..work(slot, &["audit"]) }).unwrap();
        }
        bench.host.checkpoint(Slot(8), Strategy::Quiescent).unwrap();
        bench.run()
    };
    let events = rest(&mut first);
    assert_eq!(rest(&mut second), events);
    let late = |event: &HostEvent| matches!(event, HostEvent::Executed { late, .. } if !late.is_empty());
    assert_eq!(events.iter().filter(|event| late(event)).count(), 2, "{events:?}");
    assert_eq!(accounts(events.last().unwrap()), (8, [-13, 1, 1, 0]));
}

#[test]
fn a_restore_drops_waiting_commands() {
    let mut bench = Bench::new(HostConfig::new(preset::rounds(2, 1)));
    bench.host.execute(SlotWork { fill: true, ..work(1, &["pay 1 5", "pay 2 5", "pay 3 5"]) }).unwrap();
    bench.run();
    bench.host.restore(Slot(5), nothing());
    let move_all = ["move 0 1 9", "move 0 2 9", "move 0 3 9", "audit"];
    bench.host.execute(SlotWork { fill: true, ..work(6, &move_all) }).unwrap();
    bench.host.checkpoint(Slot(6), Strategy::Quiescent).unwrap();
    let events = bench.run();
    assert!(matches!(&events[1], HostEvent::Executed { late, .. } if late.is_empty()), "{events:?}");
    assert_eq!(accounts(&events[2]), (6, [-27, 9, 9, 9]));
    let mut other = Bench::new(HostConfig::new(preset::rounds(2, 1)));
    other.host.restore(Slot(5), nothing());
    other.host.execute(SlotWork { fill: true, ..work(6, &move_all) }).unwrap();
    other.host.checkpoint(Slot(6), Strategy::Quiescent).unwrap();
    assert_eq!(other.run(), events, "dropped commands leave no trace in the lock grants");
}

/// A slot whose commands take locks in many orders. Some slots take no locks, and some commands fail.
fn busy(slot: u64) -> SlotWork {
    let moved = [format!("move {} {} {slot}", slot % 4, (slot + 1) % 4), format!("move {} 0 1", slot % 3)];
    let (pay, spawn) = (format!("pay {} {}", slot % 4, slot % 7), format!("spawn move {} 2 3", slot % 2));
    let after = format!("after {} move 3 {} 1", slot % 5, slot % 3);
    let commands =
        [&moved[0], "chance", &pay, &moved[1], "nonsense", &spawn, "audit", &after, &moved[0], &pay];
    if slot.is_multiple_of(10) {
        // These commands may end before others have left the scheduler.
        return work(slot, &["time", "chance"][..usize::try_from(slot / 10 % 2).unwrap() + 1]);
    }
    let first = usize::try_from(slot % 4).unwrap();
    let commands = &commands[first..first + usize::try_from(slot % 7).unwrap().min(6)];
    SlotWork { timers: slot.is_multiple_of(3), fill: slot.is_multiple_of(4), ..work(slot, commands) }
}

/// The events of the slots up to 40, with a checkpoint after every tenth, starting from `state`. Without
/// `workers`, an odd seed polls the scheduler at random moments, an even one only at the end.
fn events_of(
    scheduler: smr_uds::Config,
    workers: Option<usize>,
    seed: u64,
    state: Option<(u64, Vec<Chunk>)>,
) -> Vec<HostEvent> {
    let (sink, events) = collect();
    let host = Host::new(Ledger::default(), HostConfig::new(scheduler), sink).unwrap();
    let workers =
        workers.map(|count| Workers::start(host.scheduler(), NonZeroUsize::new(count).unwrap()).unwrap());
    let mut executor = Seeded::new(seed);
    let mut chance = Context::new(
        ClientId(PublicKey([0; 32])),
        Timestamp(0),
        crate::Place { slot: Slot(seed), position: 0, path: Vec::new(), history: Digest::default() },
    )
    .rng();
    let mut next = 1;
    if let Some((slot, chunks)) = state {
        host.restore(Slot(slot), chunks);
        next = slot + 1;
    }
    let count = usize::try_from((41 - next) + (41 - next) / 10).unwrap() + usize::from(next > 1);
    for slot in next..=40 {
        let mut poll = || {
            if workers.is_none() && seed % 2 == 1 && chance.below(2) == 0 {
                executor.run(host.scheduler());
            }
        };
        host.execute(busy(slot)).unwrap();
        poll();
        if slot.is_multiple_of(10) {
            host.checkpoint(Slot(slot), Strategy::Quiescent).unwrap();
            poll();
        }
    }
    if workers.is_none() {
        executor.run(host.scheduler());
    }
    let all: Vec<HostEvent> =
        (0..count).map(|_| events.recv_timeout(Duration::from_secs(20)).expect("the run hangs")).collect();
    drop(workers);
    assert_eq!(events.try_iter().count(), 0);
    all
}

#[test]
fn outcomes_and_snapshots_are_equal_on_any_number_of_threads_and_in_any_order_of_polls() {
    for name in preset::NAMES {
        let scheduler = preset::by_name(name, 3).unwrap();
        let expected = events_of(scheduler, None, 0, None);
        for seed in 1..40 {
            assert_eq!(events_of(scheduler, None, seed, None), expected, "{scheduler:?}, seed {seed}");
        }
        for workers in [1, 4] {
            assert_eq!(events_of(scheduler, Some(workers), 0, None), expected, "{scheduler:?}");
        }
    }
}

#[test]
fn a_replica_that_begins_at_a_snapshot_goes_on_like_the_others() {
    for name in preset::NAMES {
        let scheduler = preset::by_name(name, 4).unwrap();
        let others = events_of(scheduler, None, 0, None);
        for (at, event) in others.iter().enumerate() {
            if !matches!(event, HostEvent::Checkpointed { .. }) {
                continue;
            }
            let (slot, chunks) = taken(event);
            for seed in 0..10 {
                let own = events_of(scheduler, None, seed, Some((slot.0, chunks.clone())));
                assert_eq!(own[0], HostEvent::Restored { slot, result: Ok(()) });
                assert_eq!(own[1..], others[at + 1..], "{scheduler:?}, after slot {slot}, seed {seed}");
            }
        }
    }
}

#[test]
fn a_host_that_is_dropped_drops_its_application() {
    let bench = Bench::sequential();
    bench.host.execute(work(1, &["audit"])).unwrap();
    drop(bench.host);
    // The host owns the only sender, so the channel closes with it.
    assert!(bench.events.recv().is_err());
}

#[test]
fn a_command_that_waits_at_a_snapshot_answers_in_a_slot_that_arrives_during_the_suspension() {
    let waiting: Arc<Mutex<Option<Weak<Host<Ledger>>>>> = Arc::default();
    let (sender, events) = channel();
    let (sender, host_of_sink) = (Mutex::new(sender), waiting.clone());
    // In production too, the next slot may arrive while the snapshot is reported.
    let sink: EventSink = Arc::new(move |event| {
        if let HostEvent::Checkpointed { .. } = &event {
            let host = host_of_sink.lock().unwrap().as_ref().unwrap().upgrade().unwrap();
            host.execute(work(2, &[])).unwrap();
        }
        sender.lock().unwrap().send(event).unwrap();
    });
    let host = Arc::new(Host::new(Ledger::default(), HostConfig::new(preset::sequential()), sink).unwrap());
    *waiting.lock().unwrap() = Some(Arc::downgrade(&host));
    host.execute(work(1, &["pay 1 5"])).unwrap();
    host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    Seeded::new(1).run(host.scheduler());
    host.execute(work(3, &["move 0 1 6"])).unwrap();
    Seeded::new(1).run(host.scheduler());
    let events: Vec<HostEvent> = events.try_iter().collect();
    assert_eq!(events.len(), 4, "{events:?}");
    assert!(matches!(&events[3], HostEvent::Executed { late, .. } if late.len() == 1), "{events:?}");
}

#[test]
fn fill_markers_after_a_snapshot_have_the_same_effect_on_running_and_restored_hosts() {
    for name in preset::NAMES {
        let config = HostConfig::new(preset::by_name(name, 3).unwrap());
        let fill = |slot, commands: &[&str]| SlotWork { fill: true, ..work(slot, commands) };
        let mut first = Bench::new(config);
        first.host.execute(fill(1, &["pay 1 5"])).unwrap();
        first.run();
        first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
        let (_, chunks) = taken(&first.run()[0]);
        let mut second = Bench::new(config);
        second.host.restore(Slot(1), chunks);
        second.run();
        let rest = |bench: &mut Bench| {
            bench.host.execute(fill(2, &[])).unwrap();
            let mut events = bench.run();
            assert_eq!(events.len(), 1, "{name}: the marker lets the restarted command reach its wait");
            bench.host.execute(work(3, &["move 0 1 6", "move 1 2 3"])).unwrap();
            bench.host.execute(fill(4, &[])).unwrap();
            bench.host.checkpoint(Slot(4), Strategy::Quiescent).unwrap();
            events.extend(bench.run());
            events
        };
        assert_eq!(rest(&mut first), rest(&mut second), "{name}");
    }
}

#[test]
fn more_timers_than_begin_in_one_slot_begin_in_the_next() {
    let mut bench = Bench::new(HostConfig::new(preset::mat()));
    for slot in 1..=6 {
        bench.replies(slot, &vec!["after 1 move 0 1 1"; 100]);
    }
    for slot in 10..13 {
        bench.host.execute(SlotWork { timers: true, ..work(slot - 3, &[]) }).unwrap();
    }
    bench.run();
    assert_eq!(bench.replies(10, &["pay 1 0"]), ["600 at 1010"]);
    assert_eq!(bench.host.due(), None);
}

/// An application whose instances differ, and whose command `loop` takes a lock for ever.
struct Unequal {
    state: crate::state::State,
    entries: crate::state::Table<String, u64>,
    number: u64,
}

impl Unequal {
    fn new(number: u64) -> Unequal {
        let mut state = crate::state::State::new();
        let entries = state.table("entries");
        Unequal { state, entries, number }
    }
}

impl Application for Unequal {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let text = str::from_utf8(command).unwrap();
        match text.split(' ').collect::<Vec<_>>()[..] {
            ["differ", key] => self.entries.insert(key, &self.number).await,
            ["set", key] => self.entries.insert(key, &5).await,
            ["get", key] => return format!("{:?}", self.entries.get(key).await).into_bytes(),
            ["loop"] => loop {
                self.entries.lock("a").await;
            },
            _ => {}
        }
        b"ok".to_vec()
    }

    fn state(&self) -> Option<&crate::state::State> {
        Some(&self.state)
    }
}

fn unequal(number: u64) -> Bench {
    Bench::of(Unequal::new(number), HostConfig::new(preset::rounds(2, 1)))
}

fn place(slot: u64, position: u32) -> Place {
    Place { slot: Slot(slot), position, path: vec![], history: work(slot, &[]).seed }
}

fn results(event: &HostEvent) -> &[u64] {
    let HostEvent::Executed { results, .. } = event else { panic!("{event:?}") };
    results
}

#[test]
fn results_show_which_command_wrote_differently_and_a_correction_makes_states_equal() {
    let mut benches = [1, 2].map(unequal);
    let first = work(1, &["set a", "differ b", "differ c", "differ d"]);
    let second = SlotWork { fill: true, ..work(2, &["set d"]) };
    let events = benches.each_mut().map(|bench| {
        bench.host.execute(first.clone()).unwrap();
        bench.host.execute(second.clone()).unwrap();
        bench.run()
    });
    let [one, other] = events.each_ref().map(|events| results(&events[0]));
    let equal: Vec<bool> = one.iter().zip(other).map(|(one, other)| one == other).collect();
    assert_eq!(equal, [true, false, false, false]);
    let result = benches[0].host.result(Slot(1), &WhichCommand::Nth(1)).unwrap();
    assert_eq!((result.place, result.word.as_str()), (place(1, 1), "differ"));
    assert_eq!(&*result.writes[0].table, "entries");

    let correction = |position, key: &str, value: Option<u64>| Correction {
        block: Slot(1),
        place: place(1, position),
        table: "entries".into(),
        key: key.into(),
        value: value.map(|value| Some(borsh::to_vec(&value).unwrap())),
    };
    let corrections = vec![correction(1, "b", Some(9)), correction(2, "c", None), correction(3, "d", None)];
    let rulings = Rulings { corrections, ..Rulings::default() };
    let third = SlotWork { fill: true, rulings, ..work(3, &["get b", "get c", "get d"]) };
    let states = benches.each_mut().map(|bench| {
        bench.host.execute(third.clone()).unwrap();
        let HostEvent::Executed { outcomes, .. } = bench.run().remove(0) else { panic!("not executed") };
        let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
        let unreadable = Some(CommandOutcome::Fault(CommandFault::ReadsDiffering));
        assert_eq!(outcomes, [answer("Some(9)"), unreadable, answer("Some(5)")]);
        // A write makes the entry readable.
        bench.host.execute(SlotWork { fill: true, ..work(4, &["set c"]) }).unwrap();
        bench.host.execute(SlotWork { fill: true, ..work(5, &["get c"]) }).unwrap();
        assert!(matches!(&bench.run()[1], HostEvent::Executed { outcomes, .. } if *outcomes == [answer("Some(5)")]));
        bench.host.checkpoint(Slot(5), Strategy::Quiescent).unwrap();
        bench.run()
    });
    assert_eq!(states[0], states[1]);
}

#[test]
fn a_command_that_never_ends_does_not_begin_once_the_log_has_settled_it() {
    let mut bench = unequal(1);
    let rulings = Rulings { stops: vec![place(1, 0)], ..Rulings::default() };
    bench.host.execute(SlotWork { fill: true, rulings, ..work(1, &["set a", "set b"]) }).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let endless = Some(CommandOutcome::Fault(CommandFault::Endless));
    assert_eq!(plain(bench.run()), [executed(1, vec![endless, answer("ok")], vec![])]);
    bench.host.execute(SlotWork { fill: true, ..work(2, &["get a", "get b"]) }).unwrap();
    assert_eq!(plain(bench.run()), [executed(2, vec![answer("None"), answer("Some(5)")], vec![])]);
}

#[test]
fn a_loop_around_a_lock_ends_from_version_3_on() {
    let mut bench = unequal(1);
    let rulings = Rulings { deadlines: Some(BTreeMap::new()), ..Rulings::default() };
    bench.host.execute(SlotWork { fill: true, rulings, ..work(1, &["loop", "set b"]) }).unwrap();
    let endless = Some(CommandOutcome::Fault(CommandFault::Endless));
    let answer = Some(CommandOutcome::Answer(b"ok".to_vec()));
    assert_eq!(plain(bench.run()), [executed(1, vec![endless, answer], vec![])]);
}

/// Notes the rule for numbers that each command sees at its end.
struct NotesNumbers(Ledger, Arc<Mutex<Vec<JsonNumbers>>>);

impl Application for NotesNumbers {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let reply = self.0.execute(ctx, command).await;
        self.1.lock().unwrap().push(ctx.json_numbers());
        reply
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.snapshot()
    }

    fn restore(&self, snapshot: &[u8]) -> Result<(), RestoreError> {
        self.0.restore(snapshot)
    }
}

#[test]
fn woken_delayed_and_spawned_commands_store_numbers_by_the_rule_of_their_block() {
    let seen = Arc::default();
    let application = NotesNumbers(Ledger::default(), Arc::clone(&seen));
    let mut bench = Bench::of(application, HostConfig::new(preset::sequential()));
    bench.host.execute(work(1, &["pay 1 5", "after 1 time", "spawn time"])).unwrap();
    let second = SlotWork { timers: true, ..work(2, &["move 0 1 5", "spawn time"]) };
    bench.host.execute_under(second, SlotRules::new(JsonNumbers::Exact)).unwrap();
    bench.run();
    let count = |rule| seen.lock().unwrap().iter().filter(|seen| **seen == rule).count();
    assert_eq!([JsonNumbers::Rounded, JsonNumbers::Exact].map(count), [3, 5]);
}

/// Executes slots whose commands know their times.
fn timed(bench: &mut Bench, work: SlotWork, deadline: Option<u64>) -> Vec<HostEvent> {
    let deadlines = deadline.into_iter().map(|deadline| (0, Timestamp(deadline))).collect();
    let rulings = Rulings { deadlines: Some(deadlines), ..Rulings::default() };
    bench.host.execute(SlotWork { timers: true, rulings, ..work }).unwrap();
    bench.run()
}

fn late_outcomes(events: &[HostEvent]) -> Vec<CommandOutcome> {
    let late = events.iter().flat_map(|event| match event {
        HostEvent::Executed { late, .. } => late.clone(),
        _ => Vec::new(),
    });
    late.map(|late| late.outcome).collect()
}

const EXPIRED: CommandOutcome = CommandOutcome::Fault(CommandFault::Expired);

#[test]
fn a_command_that_waits_at_its_deadline_ends_without_effect() {
    let mut bench = Bench::sequential();
    timed(&mut bench, work(1, &["pay 1 5"]), Some(1004));
    assert_eq!(bench.host.due(), Some(Timestamp(1004)));
    assert_eq!(late_outcomes(&timed(&mut bench, work(2, &[]), None)), []);
    assert_eq!(late_outcomes(&timed(&mut bench, work(3, &[]), None)), []);
    assert_eq!(late_outcomes(&timed(&mut bench, work(4, &[]), None)), [EXPIRED]);
    assert_eq!(bench.host.due(), None);
    assert_eq!(bench.replies(5, &["move 0 1 9", "move 0 1 0"]), ["9", "9"], "nothing was paid");
}

#[test]
fn a_command_that_another_one_wakes_after_its_deadline_does_not_run() {
    let mut bench = Bench::sequential();
    timed(&mut bench, work(1, &["pay 1 5"]), Some(1003));
    let rulings = Rulings { deadlines: Some(Deadlines::new()), ..Rulings::default() };
    let too_late = SlotWork { time: Timestamp(1003), rulings, ..work(2, &["move 0 1 9"]) };
    bench.host.execute(too_late).unwrap();
    assert_eq!(late_outcomes(&bench.run()), [EXPIRED]);
    assert_eq!(bench.replies(3, &["move 0 1 0"]), ["9"]);
}

#[test]
fn deadlines_and_times_of_waiting_commands_survive_checkpoints_and_restores() {
    let mut first = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    timed(&mut first, SlotWork { fill: true, ..work(1, &["pay 1 5", "pay 2 5"]) }, Some(1004));
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[0]);
    let mut second = Bench::new(HostConfig::new(preset::rounds(3, 2)));
    second.host.restore(Slot(1), chunks);
    second.run();
    assert!(second.host.due() <= Some(Timestamp(1004)), "a slot opens for it");
    let rest = |bench: &mut Bench| {
        let mut events = Vec::new();
        for slot in 2..6 {
            events.extend(timed(bench, SlotWork { fill: true, ..work(slot, &[]) }, None));
        }
        bench.host.checkpoint(Slot(5), Strategy::Quiescent).unwrap();
        events.extend(bench.run());
        events
    };
    let events = rest(&mut first);
    assert_eq!(rest(&mut second), events);
    assert_eq!(late_outcomes(&events), [EXPIRED], "the other one still waits");
}

/// Waits for 2 ms, and replies with the time at which it was decided.
struct Patient(smr_uds::Mutex<()>, smr_uds::Condvar);

impl Application for Patient {
    async fn execute(&self, ctx: &Context, _: &[u8]) -> Vec<u8> {
        let (_guard, is_over) = self.1.wait_until(self.0.lock().await, ctx.decided().plus_ms(2).0).await;
        assert!(is_over, "nothing else wakes it");
        format!("{} {}", ctx.decided(), ctx.now()).into_bytes()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&self, _: &[u8]) -> Result<(), RestoreError> {
        Ok(())
    }
}

#[test]
fn a_wait_of_the_application_ends_at_its_limit_also_after_a_restore() {
    let bench = || {
        let (sink, events) = collect();
        let patient = Patient(smr_uds::Mutex::new(()), smr_uds::Condvar::new());
        let host = Host::new(patient, HostConfig::new(preset::sequential()), sink).unwrap();
        Bench { host: Box::new(host), events, executor: Seeded::new(3) }
    };
    let mut first = bench();
    timed(&mut first, work(1, &["wait"]), None);
    assert_eq!(first.host.due(), Some(Timestamp(1003)));
    first.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let (_, chunks) = taken(&first.run()[0]);
    let mut second = bench();
    second.host.restore(Slot(1), chunks);
    second.run();
    for bench in [&mut first, &mut second] {
        assert_eq!(late_outcomes(&timed(bench, work(2, &[]), None)), []);
        assert_eq!(bench.host.due(), Some(Timestamp(1003)));
        let late = late_outcomes(&timed(bench, work(3, &[]), None));
        assert_eq!(late, [CommandOutcome::Answer(b"1001 1003".to_vec())]);
    }
}

#[test]
fn commands_without_times_are_stored_as_before() {
    let place = Place { slot: Slot(1), position: 2, path: vec![3], history: Digest::default() };
    let command = PendingCommand::child(place, ClientId(PublicKey([7; 32])), b"pay".to_vec());
    let kept = Kept::new(5, vec![Arc::new(command)], &Timers::new());
    let bytes = Chunk::split_others(&kept.chunks()).unwrap().0;
    let first_form = [
        &5_u64.to_le_bytes()[..],
        &1_u32.to_le_bytes(),
        &1_u64.to_le_bytes(),
        &2_u32.to_le_bytes(),
        &1_u32.to_le_bytes(),
        &3_u32.to_le_bytes(),
        &[0; 32],
        &[7; 32],
        &3_u32.to_le_bytes(),
        b"pay",
        &0_u32.to_le_bytes(),
    ];
    assert_eq!(bytes[..], first_form.concat());
}

#[test]
fn a_command_that_may_write_does_not_run_for_a_client_that_may_only_read() {
    let mut bench = Bench::kv();
    let rulings = Rulings { readers: [0, 2, 3].into(), ..Rulings::default() };
    let commands = ["put k refused", "put k v", "get k", "delete k", "get k"];
    bench.host.execute(SlotWork { rulings, ..work(1, &commands) }).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let refused = Some(CommandOutcome::Fault(CommandFault::ReadsOnly));
    let outcomes = vec![refused.clone(), answer("ok"), answer("v"), refused, answer("v")];
    assert_eq!(plain(bench.run()), [executed(1, outcomes, vec![])]);
    // By default, an application tells of no command that it only reads.
    let mut bench = Bench::sequential();
    let rulings = Rulings { readers: [0].into(), ..Rulings::default() };
    bench.host.execute(SlotWork { rulings, ..work(1, &["move 0 1 0"]) }).unwrap();
    let refused = vec![Some(CommandOutcome::Fault(CommandFault::ReadsOnly))];
    assert_eq!(plain(bench.run()), [executed(1, refused, vec![])]);
}

#[test]
fn beyond_the_limit_only_commands_run_that_read_or_free_space() {
    let mut bench = Bench::kv();
    let rules = SlotRules { over_limit: (1..=5).collect(), ..SlotRules::default() };
    let commands = ["put k v", "put k w", "cas k v w", "get k", "delete k", "get k"];
    bench.host.execute_under(work(1, &commands), rules).unwrap();
    let answer = |text: &str| Some(CommandOutcome::Answer(text.into()));
    let refused = Some(CommandOutcome::Fault(CommandFault::ReadsOnly));
    let outcomes = vec![answer("ok"), refused.clone(), refused, answer("v"), answer("ok"), answer("(none)")];
    assert_eq!(plain(bench.run()), [executed(1, outcomes, vec![])]);
}

#[test]
fn a_state_has_one_size_under_both_strategies_and_in_its_chunks() {
    let put = format!("put k {}", "v".repeat(1000));
    for (mut bench, command) in [(Bench::kv(), put.as_str()), (Bench::sequential(), "move 0 1 1")] {
        bench.replies(1, &[command]);
        let sizes = [Strategy::Rolling, Strategy::Quiescent].map(|strategy| {
            bench.host.checkpoint(Slot(1), strategy).unwrap();
            let Some(HostEvent::Checkpointed { state, .. }) = bench.run().pop() else { panic!("no state") };
            let bytes = state.state_bytes();
            let chunks = crate::state::Section::flat(&state.sections().unwrap());
            assert_eq!(crate::state::state_bytes(&chunks), bytes);
            bytes
        });
        assert!(sizes[0] == sizes[1] && sizes[0] > 0, "{sizes:?}");
    }
}

#[test]
fn growth_counts_from_the_last_snapshot_or_restore() {
    let mut bench = Bench::kv();
    bench.replies(1, &["put k 12345"]);
    assert_eq!(bench.host.growth(), Some(11), "a page with a key of 1 byte and a value of 5");
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    let Some(HostEvent::Checkpointed { state, .. }) = bench.run().pop() else { panic!("no state") };
    bench.replies(2, &["delete k"]);
    assert_eq!(bench.host.growth(), Some(-11));
    bench.host.restore(Slot(1), crate::state::Section::flat(&state.sections().unwrap()));
    bench.run();
    bench.replies(2, &["put k 123"]);
    assert_eq!((bench.host.growth(), Bench::sequential().host.growth()), (Some(-2), None));
}

#[test]
fn reads_at_rest_are_answered_as_in_a_slot_but_only_from_the_named_state() {
    let mut bench = Bench::kv();
    let reads = |bench: &Bench, slot| {
        let answers = bench.host.read_at_rest(Slot(slot), &work(0, &["get a", "get b"]).commands);
        answers.into_iter().map(|answer| String::from_utf8(answer).unwrap()).collect::<Vec<_>>()
    };
    let in_a_slot = bench.replies(1, &["put a 1", "get a", "get b"]);
    assert_eq!(reads(&bench, 1), in_a_slot[1..]);
    assert!(reads(&bench, 0).is_empty() && reads(&bench, 2).is_empty());
    bench.host.execute(work(2, &["put b 2"])).unwrap();
    assert!(reads(&bench, 1).is_empty() && reads(&bench, 2).is_empty(), "a command runs");
    bench.run();
    assert_eq!(reads(&bench, 2), ["1", "2"]);
    let kinds = ["get a", "put a 1", "size", "get"].map(|text| bench.host.reads_at_rest(text.as_bytes()));
    assert_eq!(kinds, [true, false, false, false]);
}

/// Reads a table of lengths, and replies with as many bytes. Decoding the length 0 panics.
struct Shelf(crate::state::State, crate::state::Table<String, Odd>);

#[derive(BorshSerialize)]
struct Odd(u32);

impl BorshDeserialize for Odd {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Odd> {
        let bytes = u32::deserialize_reader(reader)?;
        assert!(bytes > 0, "on purpose");
        Ok(Odd(bytes))
    }
}

impl Application for Shelf {
    async fn execute(&self, _: &Context, command: &[u8]) -> Vec<u8> {
        let bytes = str::from_utf8(command).unwrap();
        self.1.insert(bytes, &Odd(bytes.parse().unwrap())).await;
        Vec::new()
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        command != b"writes"
    }

    fn read_at_rest(&self, command: &[u8]) -> Option<impl FnOnce(ClientId) -> Vec<u8>> {
        let key = str::from_utf8(command).unwrap();
        Some(move |_| vec![0; self.1.get_at_rest(key).unwrap().0 as usize])
    }

    fn state(&self) -> Option<&crate::state::State> {
        Some(&self.0)
    }
}

#[test]
fn reads_at_rest_end_before_a_panic_or_too_many_bytes_and_leave_the_state_usable() {
    let mut state = crate::state::State::new();
    let table = state.table("sizes");
    let config =
        HostConfig { reply_bytes_max: 10, slot_reply_bytes_max: 25, ..HostConfig::new(preset::sequential()) };
    let mut bench = Bench::of(Shelf(state, table), config);
    bench.replies(1, &["0", "10", "11"]);
    let answered = |commands: &[&str]| bench.host.read_at_rest(Slot(1), &work(0, commands).commands).len();
    assert_eq!(answered(&["10", "0", "10"]), 1);
    assert_eq!(answered(&["10", "11", "10"]), 1);
    assert_eq!(answered(&["10", "10", "10"]), 2);
    assert!(!bench.host.reads_at_rest(b"\xff") && !bench.host.reads_at_rest(b"writes"));
    bench.host.checkpoint(Slot(1), Strategy::Quiescent).unwrap();
    assert!(matches!(bench.run()[..], [HostEvent::Checkpointed { .. }]));
}
