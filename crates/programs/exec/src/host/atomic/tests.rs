//! Atomic commands under a host, with all schedulers and seeded orders of polls.

mod room;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use smr_crypto::{Digest, PublicKey};
use smr_scheduler::{Config, Seeded, Workers, preset};
use smr_state::{Chunk, Counter, Place, Section, Sequence, State, Table, VALUE_BYTES_MAX};
use smr_wire::{ClientId, Slot, Timestamp};

use crate::host::tests::marked;
use crate::host::timers::TIMERS_BYTES_MAX;
use crate::host::{Measured, Meter, SlotRules};
use crate::{
    AnyHost, Application, CommandFault, CommandOutcome, Context, Host, HostCommand, HostConfig, HostEvent,
    SlotResult, SlotWork, Strategy,
};

/// Executes each command as a script: operations with `;` between them, whose results form the reply.
struct Scripts {
    state: State,
    numbers: Table<u64, u64>,
    texts: Table<u64, String>,
    turns: Counter,
    ids: Sequence,
    attempts: AtomicU64,
}

impl Scripts {
    fn new() -> Scripts {
        let mut state = State::new();
        let (numbers, texts) = (state.table_in_stripes("numbers", 2), state.table_in_stripes("texts", 1));
        let (turns, ids) = (state.counter("turns"), state.sequence("ids"));
        Scripts { numbers, texts, turns, ids, state, attempts: AtomicU64::new(0) }
    }

    async fn perform(&self, ctx: &Context, words: &[&str]) -> Result<String, &'static str> {
        let (table, number) = (&self.numbers, |at: usize| words[at].parse::<u64>().unwrap());
        let rest = |at: usize| words[at..].join(" ").replace(',', ";").into_bytes();
        match words[0] {
            "get" | "read" => return Ok(table.get(&number(1)).await.unwrap_or(0).to_string()),
            "add" => {
                let old = table.get(&number(1)).await.unwrap_or(0);
                table.insert(&number(1), &old.wrapping_add(number(2))).await;
            }
            "put" => table.insert(&number(1), &number(2)).await,
            "drop" => return Ok(table.remove(&number(1)).await.to_string()),
            "swap" => table.lock_each([&number(1), &number(2)]).await.swap(0, 1),
            "scan" | "list" => {
                let entries: Vec<_> = table.range(number(1)..number(2)).await.iter().collect();
                return Ok(format!("{entries:?}"));
            }
            "size" => return Ok(table.view().await.load().entries.to_string()),
            "load" => {
                let load = table.lock_all().await.load();
                assert_eq!(load, table.view().await.load());
                return Ok(load.entries.to_string());
            }
            #[expect(clippy::disallowed_methods, reason = "the time only limits the test")]
            "fill" => {
                let (mut whole, start) = (table.lock_all().await, Instant::now());
                while whole.load().entries < number(1) {
                    assert!(start.elapsed() < Duration::from_secs(30), "each load counts all writes again");
                    whole.insert(&whole.load().entries, &0);
                }
            }
            "shift" => {
                let mut whole = table.lock_all().await;
                let first = whole.iter().next();
                if let Some((key, value)) = first {
                    whole.remove(&key);
                    whole.insert(&(key + 1), &value);
                }
            }
            "text" => self.texts.insert(&number(1), &"x".repeat(words[2].parse().unwrap())).await,
            "turn" => return Ok(self.turns.add(1).await.unwrap().to_string()),
            "draw" => return Ok(self.ids.next().await.to_string()),
            "await" => drop(table.lock(&number(1)).await.wait_while(Option::is_none).await),
            "until" => {
                let entry = table.lock(&number(1)).await;
                return Ok(entry.wait_while_until(Option::is_none, Timestamp(number(2))).await.1.to_string());
            }
            "notify" => table.notify_all(&number(1)).await,
            "twice" => drop((table.lock(&number(1)).await, table.lock(&number(1)).await)),
            "after" => ctx.after(1, rest(1)).await.unwrap(),
            "spawn" => ctx.spawn(rest(1)).await.unwrap(),
            "random" => return Ok(ctx.rng().next_u64().to_string()),
            "echo" => return Ok("x".repeat(words[1].parse().unwrap())),
            "long" => return Ok("x".repeat(2 << 20)),
            "refuse" => return Err("error: refused"),
            _ => std::panic::resume_unwind(Box::new(())),
        }
        Ok(String::new())
    }
}

impl Application for Scripts {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        self.attempts.fetch_add(1, Ordering::Relaxed);
        let mut reply = Vec::new();
        for operation in str::from_utf8(command).unwrap().split(';') {
            match self.perform(ctx, &operation.split_whitespace().collect::<Vec<_>>()).await {
                Ok(result) => reply.push(result),
                Err(refusal) => return refusal.into(),
            }
        }
        reply.join(" ").trim().into()
    }

    fn atomic(&self) -> bool {
        true
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        command.starts_with(b"read") || command.starts_with(b"list")
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

struct Bench {
    host: Host<Scripts>,
    events: Receiver<HostEvent>,
    /// `None` if worker threads poll the tasks.
    order: Option<Seeded>,
    slot: Slot,
    rules: SlotRules,
}

impl Bench {
    fn new(scheduler: Config, seed: u64) -> Bench {
        Bench::with(HostConfig::new(scheduler), seed)
    }

    fn with(config: HostConfig, seed: u64) -> Bench {
        let (sender, events) = channel();
        let sink = Arc::new(move |event| sender.send(event).unwrap());
        let host = Host::new(Scripts::new(), config, sink).unwrap();
        Bench { host, events, order: Some(Seeded::new(seed)), slot: Slot(0), rules: SlotRules::default() }
    }

    fn event(&mut self) -> HostEvent {
        let Some(order) = &mut self.order else {
            return self.events.recv_timeout(Duration::from_secs(60)).expect("the slot ends");
        };
        order.run(self.host.scheduler());
        self.events.try_recv().expect("the slot ends")
    }

    /// Executes a slot at the time of its number. Returns its replies, and those of commands that waited.
    fn slot(&mut self, commands: &[impl AsRef<str>]) -> Vec<String> {
        self.slot = self.slot.next();
        let caller = ClientId(PublicKey([0; 32]));
        let commands =
            commands.iter().map(|text| HostCommand { caller, command: text.as_ref().into() }).collect();
        let (slot, time, seed, rules) =
            (self.slot, Timestamp(self.slot.0), Digest::default(), self.rules.clone());
        self.host.execute(SlotWork { slot, time, seed, commands, timers: true, fill: true, rules }).unwrap();
        let HostEvent::Executed(SlotResult { outcomes, late, .. }) = self.event() else { panic!("no slot") };
        let text = |outcome| match outcome {
            None => "waits".to_owned(),
            Some(CommandOutcome::Answer(reply)) => String::from_utf8(reply).unwrap(),
            Some(CommandOutcome::Fault(CommandFault::Task(fault))) => format!("{fault:?}"),
            Some(CommandOutcome::Fault(fault)) => format!("{fault:?}"),
        };
        outcomes.into_iter().chain(late.into_iter().map(|late| Some(late.outcome))).map(text).collect()
    }

    fn checkpoint(&mut self) -> Vec<Chunk> {
        self.host.checkpoint(self.slot, Strategy::Quiescent).unwrap();
        let HostEvent::Checkpointed { state, .. } = self.event() else { panic!("no checkpoint") };
        Section::flat(&state.sections().unwrap())
    }

    fn restore(&mut self, slot: Slot, chunks: Vec<Chunk>) {
        self.slot = slot;
        self.host.restore(slot, chunks);
        assert_eq!(self.event(), HostEvent::Restored { slot, result: Ok(()) });
    }

    fn attempts(&self) -> u64 {
        self.host.application().attempts.load(Ordering::Relaxed)
    }
}

fn side_by_side() -> Bench {
    Bench::new(preset::auto(), 1)
}

fn schedulers() -> impl Iterator<Item = Config> {
    let named = preset::NAMES.into_iter().map(|name| preset::by_name(name, 3).unwrap());
    let yielding = Config { primaries: 8, tasks_max: 8, ..preset::auto() };
    named.chain([
        preset::auto(),
        preset::rounds(32, 1),
        yielding,
        Config { tasks_max: 4, ..preset::rounds(4, 1) },
    ])
}

/// Commands with many conflicts. Each that commits names its place in the serial order last.
fn contended(seed: u64, count: usize) -> Vec<String> {
    let place = Place { slot: Slot(seed), position: 0, path: Vec::new(), history: Digest::default() };
    let mut rng = Context::new(ClientId(PublicKey([0; 32])), Timestamp(0), place).rng();
    let operation = |rng: &mut crate::Rng| {
        let (key, value) = (rng.below(8), rng.below(1000));
        match rng.below(24) {
            0..6 => format!("add {key} {value}"),
            6..9 => format!("get {key}"),
            9..11 => format!("put {key} {value}"),
            11..13 => format!("drop {key}"),
            13..15 => format!("swap {key} {}", (key + 1 + value % 7) % 8),
            15..18 => format!("scan {key} {}", key + value % 4),
            18..21 => format!("text {value} {}", 3 * value),
            21 => ["size", "shift"][usize::from(value % 2 == 0)].to_owned(),
            22 => "refuse".to_owned(),
            _ => "panic".to_owned(),
        }
    };
    let command = |_| (0..=rng.below(3)).map(|_| operation(&mut rng) + ";").collect::<String>() + "turn";
    (0..count).map(command).collect()
}

#[test]
fn all_schedulers_give_the_replies_of_a_serial_order_and_no_deadlock() {
    let mut repeats = 0;
    for (seed, scheduler) in (0..).zip(schedulers().flat_map(|scheduler| [scheduler; 12])) {
        let (mut bench, commands) = (Bench::new(scheduler, seed), contended(seed, 32));
        let mut serial = BTreeMap::new();
        for (command, reply) in commands.iter().zip(bench.slot(&commands)) {
            if command.contains("refuse") || command.contains("panic") {
                assert!(["error: refused", "Panicked"].contains(&reply.as_str()), "{command}: {reply}");
            } else {
                let turn: u64 = reply.rsplit(' ').next().unwrap().parse().expect(&reply);
                assert!(serial.insert(turn, (command, reply)).is_none(), "two commands have turn {turn}");
            }
        }
        let mut alone = Bench::new(preset::sequential(), 0);
        for (command, reply) in serial.into_values() {
            assert_eq!(alone.slot(&[command]), [reply], "{command} under {scheduler:?}, seed {seed}");
        }
        repeats += bench.attempts() - 32;
        assert_eq!(bench.slot(&["list 0 99"]), alone.slot(&["list 0 99"]));
    }
    assert!(repeats > 100, "only {repeats} deadlocks");
}

#[test]
fn replicas_with_other_timings_and_restores_have_equal_replies_and_checkpoints() {
    for (number, scheduler) in (0..).zip(schedulers()) {
        let mut benches = [1, 2, 3].map(|seed| Bench::new(scheduler, seed));
        let _workers = Workers::start(benches[2].host.scheduler(), NonZeroUsize::new(3).unwrap()).unwrap();
        benches[2].order = None;
        for slot in 0..8 {
            let mut commands = contended(100 * number + slot, 24);
            let (key, other) = (20 + slot % 3, 20 + (slot + 1) % 3);
            commands.insert(1, format!("add 1 1; await {key}; drop {key}; add 2 1; turn"));
            commands.insert(5, format!("until {other} {}; add 3 1; turn", slot + 2));
            commands.insert(9, format!("add 2 1; put {other} 1; notify {other}; add 1 1; turn"));
            commands.insert(13, "spawn add 4 1, add 3 1; add 3 1; after add 5 1, random; add 4 1".to_owned());
            commands.splice(3..3, ["read 1; read 2", "list 0 5; read 7", "read 2; read 1"].map(String::from));
            commands.iter_mut().skip(1).step_by(5).for_each(|command| command.insert_str(0, "draw;"));
            // These share no lock, but their order decides where pages are split.
            commands.extend((0..12).map(|key| format!("text {} {}", 1000 + 8 * key + slot, 300 + 150 * key)));
            let [first, second, third] = benches.each_mut().map(|bench| bench.slot(&commands));
            assert!(!first.contains(&"Deadlock".to_owned()), "{scheduler:?}");
            assert!(first == second && first == third, "slot {slot} under {scheduler:?}");
            if slot % 2 == 1 {
                let [first, second, third] = benches.each_mut().map(Bench::checkpoint);
                assert!(first == second && first == third, "slot {slot} under {scheduler:?}");
                benches[1] = Bench::new(scheduler, 10 + slot);
                benches[1].restore(Slot(slot + 1), first);
            }
        }
    }
}

#[test]
fn a_command_that_fails_leaves_no_write_timer_further_command_or_notification() {
    let too_long = format!("text 1 {VALUE_BYTES_MAX}");
    let long_reply =
        "error: the reply has 2097152 bytes, but at most 1048576 are allowed; the command has had no effect";
    let ends = [
        ("refuse", "error: refused"),
        ("panic", "Panicked"),
        (&too_long, "Panicked"),
        ("twice 9", "Panicked"),
    ];
    for (end, reply) in ends.into_iter().chain([("long", long_reply)]) {
        let mut bench = side_by_side();
        assert_eq!(bench.slot(&["await 1"]), ["waits"]);
        assert_eq!(bench.slot(&[format!("put 1 1; notify 1; after put 2 1; spawn put 3 1; {end}")]), [reply]);
        assert_eq!((bench.attempts(), bench.host.observe().due()), (2, None));
        assert_eq!(bench.slot(&["size"]), ["0"]);
    }
}

#[test]
fn a_limit_that_the_commit_meets_leaves_no_effect() {
    let mut bench = Bench::new(Config { spawned_max: 2, ..preset::auto() }, 1);
    assert_eq!(bench.slot(&["put 1 1; spawn put 2 1; spawn put 3 1; spawn put 4 1"]), ["TooManySpawned"]);
    assert_eq!(bench.slot(&["size"]), ["0"]);
    let long = format!("after {}", "x".repeat(TIMERS_BYTES_MAX / 16));
    let mut commands = vec![long.clone(); 15];
    commands.push(format!("spawn put 2 1; put 1 1; after put 3 1; {long}; {long}"));
    let mut bench = Bench::new(preset::sequential(), 1);
    let refusal = "error: too many commands wait for their time; the command has had no effect";
    assert_eq!(bench.slot(&commands).last().unwrap(), refusal);
    assert_eq!(bench.host.application().numbers.view_at_rest().load().entries, 0);
}

#[test]
fn a_command_that_is_declared_to_only_read_cannot_write() {
    let mut bench = side_by_side();
    assert!(bench.slot(&["read 1; put 1 1"])[0].starts_with("error: the command is declared to only read"));
    assert_eq!(bench.slot(&["size"]), ["0"]);
}

#[test]
fn a_sequence_causes_no_deadlock_and_gives_no_number_twice() {
    let mut bench = side_by_side();
    assert_eq!(bench.slot(&["draw; add 1 1", "add 1 1; draw"]), ["1", "2"]);
    assert_eq!(bench.attempts(), 2);
    assert_eq!(bench.slot(&["draw; refuse"]), ["error: refused"]);
    assert_eq!(bench.slot(&["read 1; draw; refuse"]), ["Panicked"]);
    let mut restored = side_by_side();
    restored.restore(bench.slot, bench.checkpoint());
    assert_eq!(restored.slot(&["draw; draw"]), ["4 5"]);
}

#[test]
fn increments_without_a_lock_all_count_and_are_not_repeated() {
    let mut bench = side_by_side();
    bench.slot(&["add 1 1"; 48]);
    assert_eq!((bench.attempts(), bench.slot(&["get 1"])), (48, vec!["48".to_owned()]));
}

#[test]
fn the_youngest_command_of_a_deadlock_runs_again_with_the_same_random_numbers() {
    let commands = ["add 1 1; add 2 1; turn", "random; add 2 1; add 1 1; turn"];
    let mut bench = side_by_side();
    assert_eq!(bench.slot(&commands), Bench::new(preset::sequential(), 1).slot(&commands));
    assert_eq!(bench.attempts(), 3);
}

#[test]
fn a_meter_gets_each_command_with_its_repeats() {
    #[derive(Debug, Default)]
    struct Notes(AtomicU64, std::sync::Mutex<Vec<(String, u32, u64)>>);
    impl Meter for Notes {
        fn now_us(&self) -> u64 {
            self.0.fetch_add(1, Ordering::Relaxed)
        }
        fn ended(&self, command: Measured<'_>) {
            self.1.lock().unwrap().push((command.word.to_owned(), command.repeats, command.took_us));
        }
    }
    let (mut bench, notes) = (side_by_side(), Arc::new(Notes::default()));
    bench.host.observe().measure(notes.clone());
    bench.slot(&["add 1 1; add 2 1", "put 2 1; add 1 1"]);
    let notes = notes.1.lock().unwrap();
    assert!(
        matches!(&notes[..], [(add, 0, 1..=4), (put, 1, 1..=4)] if add == "add" && put == "put"),
        "{notes:?}"
    );
}

#[test]
fn the_table_for_which_commands_wait_is_named() {
    let mut bench = Bench::new(preset::rounds(4, 1), 1);
    let caller = ClientId(PublicKey([0; 32]));
    let commands =
        ["text 1 1; get 1", "text 1 1", "text 1 1"].map(|text| HostCommand { caller, command: text.into() });
    let (slot, time, seed, rules) = (Slot(1), Timestamp(1), Digest::default(), SlotRules::default());
    // Without a fill marker, the round stays open after the first turns.
    let work = SlotWork { slot, time, seed, commands: commands.into(), timers: false, fill: false, rules };
    bench.host.execute(work).unwrap();
    bench.order.as_mut().unwrap().run(bench.host.scheduler());
    assert_eq!(bench.host.observe().contention(), [("texts".into(), 2)]);
}

#[test]
fn commands_that_all_collide_run_again_only_once() {
    let commands: Vec<String> = (0..100).map(|key| format!("put {key} 1; size")).collect();
    let mut bench = side_by_side();
    let sizes: Vec<String> = (1..=100).map(|size| size.to_string()).collect();
    assert_eq!((bench.slot(&commands), bench.attempts()), (sizes, 199));
}

#[test]
fn a_slot_ends_although_blocked_and_spawned_commands_take_all_room() {
    let hot = "add 1 1, add 2 1, add 3 1";
    let kinds = [format!("spawn {hot}"), hot.replace(',', ";"), "add 3 1; add 2 1; size".to_owned()];
    for blocked in [smr_scheduler::Blocked::YieldsPlace, smr_scheduler::Blocked::KeepsPlace] {
        for (seed, period) in (0..).zip([1, 2, 3, 5, 9, 17, 40]) {
            let scheduler = Config { primaries: 8, tasks_max: 16, blocked, ..preset::auto() };
            let mut bench = Bench::with(HostConfig { commands_max: 16, ..HostConfig::new(scheduler) }, seed);
            let commands: Vec<_> =
                (0..300).map(|at| &kinds[if at % period == 0 { 0 } else { 1 + at % 2 }]).collect();
            bench.slot(&commands);
            assert_eq!(bench.slot(&["get 3"]), ["300"], "{blocked:?}, {period}");
        }
    }
}

/// The first command has more turns, so the second one commits first unless it has to wait.
#[test]
fn commands_wait_for_each_other_only_where_their_keys_conflict() {
    let overtakes = |first: &str, second: &str| {
        let replies = side_by_side()
            .slot(&[format!("{first}; get 90; get 91; get 92; turn"), format!("{second}; turn")]);
        replies[0].ends_with('2')
    };
    assert!((2..40).all(|key| overtakes("put 1 1", &format!("put {key} 1"))));
    assert!(
        overtakes("scan 2 5", "put 5 1")
            && overtakes("scan 2 5", "put 1 1")
            && overtakes("scan 2 5", "scan 5 9")
    );
    assert!(
        !overtakes("scan 2 5", "put 2 1")
            && !overtakes("scan 2 5", "scan 4 9")
            && !overtakes("get 4", "scan 2 5")
    );
    assert!(!overtakes("get 1", "get 1") && !overtakes("size", "put 77 1"));
}

#[test]
fn commands_that_only_read_share_their_locks() {
    let mut bench = side_by_side();
    bench.slot(&["read 1; read 2", "read 2; read 1", "list 0 9; read 20", "read 20; list 0 9"]);
    assert_eq!(bench.attempts(), 4);
}

#[test]
fn a_command_sees_its_own_writes_in_ranges_and_sizes() {
    let mut bench = side_by_side();
    bench.slot(&["put 1 1; put 3 3; put 5 5; put 9 9"]);
    let reply = bench.slot(&["put 0 7; drop 1; put 3 4; put 4 4; drop 6; put 8 8; scan 0 8; size"]);
    assert_eq!(reply, ["true   false  [(0, 7), (3, 4), (4, 4), (5, 5)] 6"]);
}

#[test]
fn a_wait_undoes_the_command_and_frees_its_locks_and_only_its_key_wakes_it() {
    let mut bench = side_by_side();
    assert_eq!(bench.slot(&["add 7 1; await 1; get 7", "get 7"]), ["waits", "0"]);
    let others: Vec<String> = (2..40).map(|key| format!("notify {key}")).collect();
    bench.slot(&others);
    assert_eq!(bench.attempts(), 2 + 38);
    assert_eq!(bench.slot(&["notify 1; put 1 1"]), ["", "1"]);
    assert_eq!(bench.slot(&["add 7 1; until 2 5; get 7"]), ["waits"]);
    assert_eq!(bench.slot(&[""; 0]), ["true 2"]);
}

#[test]
fn a_command_that_reads_a_marked_entry_has_no_effect() {
    let mut bench = side_by_side();
    bench.restore(Slot(1), marked("numbers", 2, &1_u64.to_be_bytes()));
    assert_eq!(bench.slot(&["put 3 1; get 1", "get 3"]), ["ReadsDiffering", "0"]);
}

#[test]
#[should_panic(expected = "an atomic application must keep its state in containers")]
fn an_atomic_application_with_its_own_snapshot_is_refused() {
    struct Own;
    impl Application for Own {
        async fn execute(&self, _: &Context, _: &[u8]) -> Vec<u8> {
            Vec::new()
        }
        fn atomic(&self) -> bool {
            true
        }
    }
    drop(Host::new(Own, HostConfig::new(preset::mat()), Arc::new(drop)));
}

#[test]
fn the_load_of_a_locked_table_follows_its_writes_without_counting_them_again() {
    let mut bench = side_by_side();
    bench.slot(&["put 0 1; put 1 1"]);
    let script = "drop 0; load; put 0 2; put 2 2; put 2 3; load; drop 1; drop 2; put 2 4; drop 3; load; load";
    let reply = bench.slot(&[script]).remove(0);
    assert_eq!(reply.split(' ').filter_map(|word| word.parse().ok()).collect::<Vec<u64>>(), [1, 3, 2, 2]);
    assert_eq!(side_by_side().slot(&["fill 100000; load"]), ["100000"]);
}
