//! Tentative and idle slots.

use smr_state::{Stream, StreamOptions, TIMER_COMMAND_BYTES_MAX, Table};

use super::*;
use crate::host::tentative::SlotMode::{self, Final, Idle, Tentative};

/// `take KEY` waits for `add KEY NUMBER`. A `?` stands for a number that may differ between replicas.
struct Stock {
    state: State,
    rows: Table<String, u64>,
    /// Only an atomic application has it.
    events: Option<Stream<String>>,
    local: u8,
}

impl Application for Stock {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let text = str::from_utf8(command).unwrap().replace('?', &self.local.to_string());
        let words: Vec<&str> = text.split(' ').collect();
        let rest = |from: usize| words[from..].join(" ").into_bytes();
        match words[..] {
            ["add", key, number] => {
                let mut entry = self.rows.lock(key).await;
                *entry = Some(entry.unwrap_or(0) + number.parse::<u64>().unwrap());
                entry.notify_all().await;
            }
            ["take", key] => {
                let mut entry = self.rows.lock(key).await;
                while entry.is_none() {
                    entry = entry.wait().await;
                }
                return entry.take().unwrap().to_string().into();
            }
            ["after", ms, ..] => ctx.after(ms.parse().unwrap(), rest(2)).await.unwrap(),
            ["listed", ms] => {
                ctx.after(ms.parse().unwrap(), vec![b'x'; TIMER_COMMAND_BYTES_MAX + 1]).await.unwrap();
            }
            ["set", name, ..] => ctx.set_timer(name, 2, rest(2)).await.unwrap(),
            ["spawn", ..] => ctx.spawn(rest(1)).await.unwrap(),
            ["emit", event] => self.events.iter().for_each(|events| events.append(&event.to_owned())),
            _ => return rest(0),
        }
        Vec::new()
    }

    fn atomic(&self) -> bool {
        self.events.is_some()
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

fn stock(is_atomic: bool, local: u8) -> Stock {
    let mut state = State::new();
    let events = is_atomic.then(|| state.stream("events", StreamOptions::new().readable()));
    Stock { rows: state.table_in_stripes("rows", 2), events, state, local }
}

fn bench(is_atomic: bool, local: u8) -> Bench {
    Bench::of(stock(is_atomic, local), HostConfig::new(preset::auto()))
}

pub(super) fn under(mode: SlotMode) -> SlotRules {
    let mut rules = SlotRules::default();
    rules.supervision.mode = mode;
    rules
}

impl Bench {
    /// The first command expires after three slots.
    fn give(&self, slot: u64, mode: SlotMode, commands: &[&str]) {
        let mut work = SlotWork { timers: mode != Idle, rules: under(mode), ..work(slot, commands) };
        work.rules.deadlines.insert(0, work.time.plus_ms(3));
        self.host.execute(work).unwrap();
    }

    pub(super) fn end(&mut self, slot: u64, commands: &[&str]) -> SlotEnd {
        self.give(slot, Tentative, commands);
        let event = self.run().pop().unwrap();
        assert_eq!(slot_of(&event), slot);
        end_of(&event).unwrap()
    }

    fn state(&mut self, slot: u64) -> Vec<Chunk> {
        self.host.checkpoint(Slot(slot), Strategy::Rolling).unwrap();
        taken(self.run().last().unwrap()).1
    }
}

const MIXED: [&str; 11] = [
    "take x",
    "take a",
    "take b",
    "add a 1",
    "after 2 add b 2",
    "take a",
    "set t spawn add a 3",
    "spawn add c 1",
    "emit e",
    "take y",
    "after 1 take z",
];

/// Passes these slots at once, and returns all that replicas compare.
fn compared(bench: &mut Bench, slots: Range<u64>, workers: Option<&Workers>) -> Vec<impl PartialEq + use<>> {
    let mode = |slot| match slot % 7 {
        1 => Final,
        2 | 5 => Idle,
        _ => Tentative,
    };
    for slot in slots.clone() {
        bench.give(slot, mode(slot), if mode(slot) == Idle { &[] } else { &MIXED });
    }
    if workers.is_none() {
        bench.executor.run(bench.host.scheduler());
    }
    let of = |slot| {
        let event = bench.events.recv_timeout(Duration::from_secs(20)).unwrap();
        let end = end_of(&event);
        assert_eq!((slot_of(&event), end.is_some()), (slot, mode(slot) == Tentative));
        (event, end.map(|end| (end.chunks(), end.changes, end.hashes)))
    };
    slots.map(of).collect()
}

#[test]
fn a_host_that_restores_an_end_continues_like_one_that_was_idle() {
    for (name, is_atomic) in preset::NAMES.into_iter().flat_map(|name| [(name, false), (name, true)]) {
        let config = HostConfig::new(preset::by_name(name, 4).unwrap());
        let [mut idle, mut ahead, mut new] = [1, 2, 3]
            .map(|seed| Bench { executor: Seeded::new(seed), ..Bench::of(stock(is_atomic, 0), config) });
        assert!(compared(&mut idle, 1..5, None) == compared(&mut ahead, 1..5, None), "{name}");
        let (_kept, end) = (idle.end(5, &MIXED), ahead.end(5, &MIXED));
        for slot in 6..9 {
            idle.give(slot, Idle, &[]);
            ahead.end(slot, &MIXED);
        }
        let state = idle.state(8);
        for bench in [&mut new, &mut ahead] {
            bench.host.restore(Slot(8), end.chunks().unwrap());
            assert_eq!(bench.state(8), state, "{name}");
        }
        let (kept, _) = HostState::read(&state).unwrap();
        assert!(kept.waiting().count() > 3 && kept.timers().count() > 1 && kept.parked_timers().count() > 0);
        let workers = Workers::start(new.host.scheduler(), NonZeroUsize::new(3).unwrap()).unwrap();
        let expected = compared(&mut idle, 9..19, None);
        assert!(compared(&mut ahead, 9..19, None) == expected, "{name}");
        assert!(compared(&mut new, 9..19, Some(&workers)) == expected, "{name}");
    }
}

#[test]
fn a_random_effect_changes_the_digest_and_the_hash_of_its_root_alone() {
    let all = ["add ? 1", "add k ?", "after ? x", "after 1 ?", "listed ?", "set ? x", "spawn add k ?"];
    let cases = all.into_iter().flat_map(|command| [(command, false), (command, true)]);
    for (command, is_atomic) in cases.chain([("emit ?", true)]) {
        let [one, other] =
            [1, 2].map(|local| bench(is_atomic, local).end(1, &["add a 1", command, "take b"]));
        assert_ne!(one.changes, other.changes, "{command}");
        assert_eq!([0, 1, 2].map(|at| one.hashes[at] == other.hashes[at]), [true, false, true], "{command}");
        assert_eq!(one.hashes[1].reply, other.hashes[1].reply);
    }
    for (command, changes) in [("say ?", false), ("take ?", true)] {
        let [one, other] = [1, 2].map(|local| bench(true, local).end(1, &[command]));
        assert_eq!(one.changes != other.changes, changes);
        assert_ne!(one.hashes[0].reply, other.hashes[0].reply);
    }
}

#[test]
fn a_root_is_named_with_the_entries_of_what_it_spawned() {
    let mut bench = bench(true, 0);
    bench.end(1, &["after 1 say", &format!("after 1 spawn add {} 1", "k".repeat(99))]);
    let end = bench.end(2, &["take a"]);
    let (root, entries) = end.root(2).unwrap();
    assert_eq!((&*root.call.verb, root.place.path), ("spawn", vec![1]));
    assert_eq!((entries, end.root(3)), (vec![("rows".to_owned(), vec![b'k'; 64])], None));
    let (waiting, _) = end.root(0).unwrap();
    assert_eq!(bench.host.observe().root_of(&Place { path: vec![0, 1], ..waiting.place }), Some(waiting));
}

#[test]
fn a_waiting_command_reruns_only_after_a_checkpoint_where_the_log_can_stop_it() {
    for is_atomic in [false, true] {
        let mut bench = bench(is_atomic, 0);
        let (root, _) = bench.end(1, &["say", "take a", "take b"]).root(1).unwrap();
        assert_eq!(bench.end(2, &["say"]).hashes.len(), 1);
        bench.state(2);
        bench.give(3, Idle, &[]);
        let rules = SlotRules { stops: vec![root.place], ..under(Tentative) };
        bench.host.execute(SlotWork { rules, ..work(4, &[]) }).unwrap();
        let late =
            LateOutcome { slot: Slot(1), position: 1, outcome: CommandOutcome::Fault(CommandFault::Endless) };
        let events = bench.run();
        assert_eq!(end_of(&events[1]).unwrap().hashes.len(), 2);
        assert_eq!(plain(events), [executed(3, vec![], vec![]), executed(4, vec![], vec![late])]);
    }
}

#[test]
fn a_waiting_command_of_a_paused_verb_does_not_run_when_it_is_woken() {
    for is_atomic in [false, true] {
        let mut bench = bench(is_atomic, 0);
        bench.end(1, &["take a"]);
        let mut rules = under(Tentative);
        let scope = smr_state::call::Scope { verb: "take".into(), caller: None, command: None };
        rules.supervision.paused = vec![(scope, smr_wire::Timestamp(u64::MAX))];
        bench.host.execute(SlotWork { rules, ..work(2, &["add a 1"]) }).unwrap();
        let [HostEvent::Executed(SlotResult { late, .. })] = &bench.run()[..] else { panic!() };
        assert_eq!(late[0].outcome, CommandOutcome::Fault(CommandFault::ReadsOnly));
    }
}

#[test]
fn an_end_has_no_own_snapshot() {
    let mut bench = Bench::new(HostConfig::new(preset::auto()));
    assert_eq!(bench.end(1, &["move 0 1 1"]).chunks(), None);
}

#[test]
fn the_pages_of_an_end_are_still_checked_against_other_types() {
    let chunks = bench(false, 0).end(1, &["add a 1"]).chunks().unwrap();
    let mut state = State::new();
    let _rows: Table<String, u8> = state.table_in_stripes("rows", 2);
    assert!(state.restore(HostState::read(&chunks).unwrap().1).is_err());
}

#[test]
fn a_host_that_is_dropped_within_a_slot_frees_its_state() {
    let (sink, events) = collect();
    let host = Host::new(stock(false, 0), HostConfig::new(preset::rounds(8, 1)), sink).unwrap();
    let application = Arc::downgrade(&host.0.application);
    let mut bench = Bench { host: Box::new(host), events, executor: Seeded::new(1) };
    bench.give(1, Final, &["spawn spawn add a 1"]);
    assert_eq!(bench.run(), [], "its tasks wait for their round to fill");
    drop(bench);
    assert_eq!(application.strong_count(), 0);
}
