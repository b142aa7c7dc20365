//! Timers that cannot run, and the budget of those that can.

use smr_state::call::{Call, Scope};
use smr_state::{Counter, Stream, StreamOptions, TIMER_COMMAND_BYTES_MAX, Table};
use smr_wire::stream::{ConsumerVerb, Cursor, Lease, Request, Start, Verb};

use super::*;
use crate::application::declared::{Origin, raised};
use crate::host::tentative::ParkedTimer;
use crate::host::timers::{TimerAction, TimerChange, TimerSelection, TimerStateKind};

/// Each command that reaches its end counts. `set NAME`, `after` and `spawn` start the rest of their words.
struct Jobs {
    state: State,
    done: Counter,
    rows: Table<String, u64>,
    /// Has room for 10 events. Only an atomic application has it.
    events: Option<Stream<u8>>,
}

impl Application for Jobs {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let words: Vec<&str> = str::from_utf8(command).unwrap().split(' ').collect();
        let rest = |from: usize| words[from..].join(" ").into_bytes();
        match words[..] {
            ["set", name, ..] => ctx.set_timer(name, 1, rest(2)).await.unwrap(),
            ["after", ..] => ctx.after(1, rest(1)).await.unwrap(),
            ["spawn", ..] => ctx.spawn(rest(1)).await.unwrap(),
            ["cancel", name] => return ctx.cancel_timer(name).await.unwrap().to_string().into(),
            ["done"] => return self.done.get().await.to_string().into(),
            ["refuse" | "unknown"] => return b"error: no".into(),
            ["raise", ..] => return raised("KeyError").unwrap(),
            ["panic"] => std::panic::resume_unwind(Box::new(())),
            ["wait"] => drop(self.rows.lock("key").await.wait().await),
            ["again", name] => {
                ctx.set_timer(name, 900, b"count".into()).await.unwrap();
                return raised("KeyError").unwrap();
            }
            _ => {
                match words[..] {
                    ["emit", count] => {
                        (0..count.parse().unwrap()).for_each(|_| self.events.as_ref().unwrap().append(&7));
                    }
                    ["put", key] => self.rows.insert(key, &1).await,
                    _ => {}
                }
                self.done.add(1).await.unwrap();
            }
        }
        Vec::new()
    }

    fn check_command(&self, command: &[u8], _: Origin) -> Result<(), String> {
        if command == b"unknown" { Err("no such verb".into()) } else { Ok(()) }
    }

    fn frees_space(&self, command: &[u8]) -> bool {
        command == b"free"
    }

    fn atomic(&self) -> bool {
        self.events.is_some()
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// Two hosts with different timings, which must agree. The second one restores each checkpoint of the first.
struct Pair {
    hosts: [Bench; 2],
    slot: u64,
    rules: SlotRules,
    ahead_ms: u64,
    chunks: Vec<Chunk>,
}

impl Pair {
    fn new(is_atomic: bool, scheduler: smr_scheduler::Config) -> Pair {
        let hosts = [1, 2].map(|seed| {
            let (mut state, options) = (State::new(), StreamOptions::new().readable().until_acknowledged());
            let events = is_atomic.then(|| state.stream("events", options.bytes_max(1024)));
            let jobs = Jobs { done: state.counter("done"), rows: state.table("rows"), events, state };
            Bench { executor: Seeded::new(seed), ..Bench::of(jobs, HostConfig::new(scheduler)) }
        });
        Pair { hosts, slot: 0, rules: SlotRules::default(), ahead_ms: 0, chunks: Vec::new() }
    }

    /// Returns the last reply. Only a slot without commands starts timers.
    fn slot(&mut self, commands: &[impl AsRef<[u8]>]) -> Vec<u8> {
        self.slot += 1;
        let mut work = work(self.slot, &vec![""; commands.len()]);
        work.commands.iter_mut().zip(commands).for_each(|(own, given)| own.command = given.as_ref().into());
        work.time = work.time.plus_ms(self.ahead_ms);
        (work.timers, work.fill) = (commands.is_empty(), true);
        work.rules = self.rules.clone();
        let [first, second] = self.hosts.each_mut().map(|bench| {
            bench.host.execute(work.clone()).unwrap();
            bench.host.checkpoint(work.slot, Strategy::Quiescent).unwrap();
            let events = bench.run();
            (events[0].clone(), taken(&events[1]).1, bench.host.observe().timers())
        });
        assert!(first == second, "slot {}", self.slot);
        self.chunks = first.1;
        self.hosts[1].host.restore(work.slot, self.chunks.clone());
        self.hosts[1].run();
        let HostEvent::Executed(SlotResult { mut outcomes, .. }) = first.0 else { panic!("not executed") };
        if let Some(Some(CommandOutcome::Answer(reply))) = outcomes.pop() { reply } else { Vec::new() }
    }

    /// Starts the due timers. Returns the number of commands that have reached their end.
    fn tick(&mut self) -> u64 {
        self.slot(&[""; 0]);
        self.rules.timers.changes.clear();
        String::from_utf8(self.slot(&["done"])).unwrap().parse().unwrap()
    }

    fn order(&mut self, action: TimerAction, selection: TimerSelection) -> u64 {
        self.rules.timers.changes.push(TimerChange { action, selection });
        self.tick()
    }

    fn timers(&self) -> Vec<String> {
        let line = |it: smr_state::Timer| {
            format!("{}/{}: {}", it.name, it.verb(), it.state.reason().unwrap_or_default())
        };
        HostState::read(&self.chunks).unwrap().0.all_timers().map(line).collect()
    }

    fn is_idle(&self) -> bool {
        self.hosts[0].host.observe().due().is_none()
    }

    fn acknowledge(&mut self, through: usize) {
        let mut ask = |verb| Answer::of(&self.slot(&[Request { stream: "events".into(), verb }.command()]));
        let own = |verb| Verb::Consumer("worker".into(), verb);
        let Answer::Lease(Lease { epoch, cursor }) =
            ask(own(ConsumerVerb::Claim { worker: 1, lease_ms: 9000 }))
        else {
            panic!("no lease")
        };
        let Answer::Page(page) = ask(Verb::Read(Start::After(cursor))) else { panic!("no page") };
        let cursor = page.records[..through].iter().fold(cursor, Cursor::then);
        assert_eq!(
            ask(own(ConsumerVerb::Acknowledge { worker: 1, epoch, cursor, aside: None })),
            Answer::Done
        );
    }
}

fn verb(verb: &str) -> TimerSelection {
    TimerSelection { verbs: vec![verb.into()], ..TimerSelection::default() }
}

fn scope(verb: &str) -> Scope {
    Scope { verb: verb.into(), caller: None, command: None }
}

fn digest(command: &str) -> Option<Digest> {
    Some(Call::of(ClientId(PublicKey([7; 32])), command.as_bytes()).command)
}

#[test]
fn paused_timers_wait_until_their_scope_is_gone_or_its_time_has_passed() {
    let mut pair = Pair::new(true, preset::auto());
    pair.slot(&["set a put a", "set b put b", "set c put c", "after other", "set d count"]);
    pair.rules.supervision.paused = vec![(scope("put"), Timestamp(5000)), (scope("other"), Timestamp(1006))];
    assert_eq!((pair.tick(), pair.hosts[0].host.observe().due()), (1, Some(Timestamp(1006))));
    assert!(pair.hosts[1].host.observe().due().unwrap() <= Timestamp(1006), "after a restore");
    let summary = pair.hosts[0].host.observe().timers();
    assert_eq!((summary.waiting, summary.parked, summary.due), (4, 0, None));
    assert!(pair.timers().contains(&"a/put: its verb is paused".to_owned()));
    assert_eq!([pair.tick(), pair.tick()], [1, 2]);
    assert_eq!(pair.slot(&["cancel c"]), b"true");
    pair.rules.supervision.paused[0].0.command = digest("put a");
    assert_eq!((pair.tick(), pair.hosts[0].host.observe().due()), (3, Some(Timestamp(5000))));
    pair.rules.supervision.paused.clear();
    assert_eq!((pair.tick(), pair.is_idle()), (4, true));
}

#[test]
fn many_timers_are_paused_in_batches_and_use_no_budget() {
    let mut pair = Pair::new(false, preset::sequential());
    pair.slot(&["after put a"; 2100]);
    pair.slot(&["after count"]);
    (pair.rules.supervision.paused, pair.rules.timers.budget) = (vec![(scope("put"), Timestamp(5000))], 1);
    assert_eq!([pair.tick(), pair.tick()], [0, 1]);
    assert_eq!(
        (pair.hosts[0].host.observe().timers().waiting, pair.hosts[0].host.observe().due()),
        (2100, Some(Timestamp(5000)))
    );
}

#[test]
fn a_culprit_is_parked_also_if_its_quarantine_pauses_earlier_timers() {
    for (paused, command, done) in
        [("", None, 3), ("", digest("put x"), 3), ("put", digest("put x"), 1), ("", digest("put y"), 4)]
    {
        let mut pair = Pair::new(true, preset::auto());
        pair.slot(&["set a put x", "set b put x", "set c put x", "set d count"]);
        pair.rules.supervision.parked =
            vec![ParkedTimer { index: 1, command, reason: Some("it hung".into()) }];
        pair.rules.supervision.paused = vec![(scope(paused), Timestamp(5000))];
        assert_eq!(pair.tick(), done);
        assert_eq!(pair.timers().contains(&"b/put: it hung".to_owned()), done < 4);
    }
}

#[test]
fn a_timer_without_a_proven_mistake_is_postponed_and_not_parked() {
    let mut pair = Pair::new(true, preset::auto());
    pair.slot(&["set a put x"]);
    pair.rules.supervision.parked = vec![ParkedTimer { index: 0, command: None, reason: None }];
    assert_eq!(pair.tick(), 0);
    let host = &pair.hosts[0].host;
    assert!(host.observe().timers().parked == 0 && host.observe().due() >= Some(Timestamp(60_000)));
}

#[test]
fn a_timer_that_meets_a_full_stream_waits_for_room_and_delays_no_other() {
    let mut pair = Pair::new(true, preset::auto());
    pair.slot(&["emit 10"]);
    pair.slot(&[
        "spawn emit 1",
        "after emit 1",
        "set a emit 1",
        "set b emit 1",
        "set c count",
        "set d emit 11",
    ]);
    assert_eq!(pair.tick(), 2);
    let summary = pair.hosts[0].host.observe().timers();
    assert_eq!((summary.waiting, summary.parked, pair.is_idle()), (4, 1, true));
    assert_eq!(summary.first_waiting.unwrap().reason, "the stream `events` is full");
    assert_eq!(pair.slot(&["cancel b"]), b"true");
    for (through, done) in [(2, 4), (9, 5)] {
        pair.acknowledge(through);
        assert!(!pair.is_idle());
        assert_eq!((pair.tick(), pair.is_idle()), (done, true));
    }
}

#[test]
fn a_timer_that_may_grow_a_full_state_waits_for_room() {
    for (is_atomic, done) in [(true, 3), (false, 2)] {
        let mut pair = Pair::new(is_atomic, preset::auto());
        pair.slot(&["count", "after put a", "after count", "after free"]);
        pair.rules.timers.is_state_full = true;
        assert_eq!((pair.tick(), pair.tick(), pair.is_idle()), (done, done, true));
        pair.rules.timers.is_state_full = false;
        pair.slot(&["done"]);
        assert_eq!((pair.is_idle(), pair.tick(), pair.timers().len()), (false, 4, 0));
    }
}

#[test]
fn a_timer_or_spawned_command_with_a_fault_is_parked_with_its_reason() {
    let schedulers = preset::NAMES.map(|name| preset::by_name(name, 3).unwrap());
    for scheduler in schedulers.into_iter().chain([preset::auto()]) {
        for mut pair in [false, true].map(|is_atomic| Pair::new(is_atomic, scheduler)) {
            pair.slot(&[
                "spawn panic",
                "after count",
                "after refuse",
                "after raise",
                "set a unknown",
                "set b wait",
            ]);
            pair.rules.stops.push(Place {
                slot: Slot(2),
                position: u32::MAX,
                path: vec![0],
                history: work(2, &[]).seed,
            });
            assert_eq!((pair.tick(), pair.is_idle()), (0, true));
            let expected = [
                "/panic: it panicked",
                "/count: it computed without end, and was stopped",
                "/raise: it raised KeyError",
                "a/unknown: the program does not take its verb or its arguments",
                &format!("b/wait: {}", Fault::WaitAfterWrite),
            ];
            assert_eq!(pair.timers(), expected);
            assert_eq!(HostState::read(&pair.chunks).unwrap().0.timers().count(), 0);
            assert_eq!(
                (pair.order(TimerAction::Retry, TimerSelection::default()), pair.timers().len()),
                (1, 4)
            );
        }
    }
}

#[test]
fn a_failed_timer_does_not_replace_the_one_that_has_taken_its_name() {
    let mut pair = Pair::new(false, preset::auto());
    pair.slot(&["set a again a"]);
    pair.tick();
    assert_eq!(pair.timers(), ["/again: it raised KeyError", "a/count: "]);
    pair.order(TimerAction::Park, verb("count"));
    assert_eq!(pair.order(TimerAction::Retry, verb("count")), 0, "it keeps its time");
    assert_eq!(pair.hosts[0].host.observe().due(), Some(Timestamp(1902)));
}

/// Sets a timer that is too long for a page.
fn listed_count() -> String {
    format!("after count {}", "x".repeat(TIMER_COMMAND_BYTES_MAX))
}

#[test]
fn timers_of_the_list_are_parked_and_cancelled_like_others() {
    let mut pair = Pair::new(true, preset::auto());
    let long = format!("raise {}", "x".repeat(2 * TIMER_COMMAND_BYTES_MAX));
    pair.slot(&[listed_count(), format!("after {long}")]);
    pair.slot(&["set a/1 count", "set a/2 count", "set b count"]);
    assert_eq!(pair.order(TimerAction::Park, verb("count")), 0);
    assert!(HostState::read(&pair.chunks).unwrap().0.parked_timers().any(|it| it.command == long.as_bytes()));
    pair.order(TimerAction::Cancel, verb("raise"));
    pair.order(TimerAction::Cancel, TimerSelection { prefix: "a/".into(), ..TimerSelection::default() });
    assert_eq!(pair.order(TimerAction::Retry, TimerSelection { name: Some("b".into()), ..verb("count") }), 1);
    assert_eq!(pair.order(TimerAction::Retry, verb("count")), 2);
    assert_eq!(HostState::read(&pair.chunks).unwrap().0.pages.page_bytes(), 0);
}

#[test]
fn timers_for_which_the_scheduler_has_no_room_start_later() {
    let mut pair = Pair::new(true, smr_scheduler::Config { spawned_max: 2, ..preset::sequential() });
    pair.slot(&["after count"; 5]);
    assert_eq!([(); 3].map(|()| pair.tick()), [2, 4, 5]);
}

#[test]
fn timers_keep_within_the_budget_and_each_verb_begins_slowly() {
    let mut pair = Pair::new(true, preset::auto());
    pair.slot(&[["after quick"; 50], ["after slow"; 50]].concat());
    pair.rules.timers.budget = 20;
    assert_eq!([(); 6].map(|()| pair.tick()), [4, 12, 28, 48, 54, 62]);
}

#[test]
fn a_large_change_takes_several_slots_in_which_no_timer_starts() {
    let mut pair = Pair::new(true, preset::auto());
    let long = format!("after count {}", "x".repeat(32 << 10));
    pair.slot(&vec![long; 80]);
    pair.slot(&["after other"]);
    assert_eq!(pair.order(TimerAction::Cancel, verb("count")), 0);
    assert_eq!((pair.timers().len(), pair.hosts[0].host.observe().timers().swept), (49, Some(32)));
    assert_eq!(pair.hosts[1].host.observe().due(), Some(Timestamp(0)));
    // It waits for the first one, which leaves it nothing to park.
    assert_eq!(pair.order(TimerAction::Park, verb("count")), 0);
    assert_eq!((pair.tick(), pair.timers().len(), pair.is_idle()), (1, 0, true));
}

#[test]
fn a_change_does_not_cancel_the_timers_that_a_later_one_parks() {
    let mut pair = Pair::new(true, preset::auto());
    pair.slot(&[listed_count()]);
    let selection = TimerSelection { states: vec![TimerStateKind::Parked], ..TimerSelection::default() };
    pair.rules.timers.changes.push(TimerChange { action: TimerAction::Cancel, selection });
    assert_eq!(pair.order(TimerAction::Park, verb("count")), 0);
    assert_eq!(pair.timers(), ["/count: the administrator parked it"]);
}

#[test]
fn nothing_waits_for_a_wrong_time_once_it_is_set_back() {
    let (mut pair, by_ms) = (Pair::new(true, preset::auto()), 1 << 35);
    let claim = |pair: &mut Pair, worker| {
        let verb = Verb::Consumer("worker".into(), ConsumerVerb::Claim { worker, lease_ms: 9000 });
        Answer::of(&pair.slot(&[Request { stream: "events".into(), verb }.command()]))
    };
    let waiting = |pair: &Pair| HostState::read(&pair.chunks).unwrap().0.waiting().count();
    pair.ahead_ms = by_ms;
    pair.slot(&["set a count", "after count", "wait"]);
    claim(&mut pair, 1);
    assert_eq!(waiting(&pair), 1);
    pair.ahead_ms = 0;
    assert_eq!(pair.order(TimerAction::SetBack { by_ms }, TimerSelection::default()), 2);
    assert_eq!(claim(&mut pair, 2), Answer::Refused(smr_wire::stream::StreamError::Held { for_ms: 8997 }));
    assert_eq!((waiting(&pair), pair.is_idle()), (0, true));
}
