//! Timers with and without names, and their pages.

use std::error::Error;

use smr_state::{SOUND_WITHIN_CUTS, TIMER_COMMAND_BYTES_MAX, Table, state_bytes};

use super::*;
use crate::host::timers::DUE_MAX;

/// Executes operations with `;` between them. `ring WORD` appends to a log.
struct Alarms {
    state: State,
    log: Table<(u64, u64), String>,
    is_atomic: bool,
}

impl Alarms {
    async fn perform(&self, ctx: &Context, words: &[&str]) -> Result<String, Box<dyn Error + Send + Sync>> {
        let ring = |word: &str| format!("ring {word}").into_bytes();
        match *words {
            ["set", name, ms, word] => ctx.set_timer(name, ms.parse()?, ring(word)).await?,
            ["set", name, bytes] => ctx.set_timer(name, 1, vec![b' '; bytes.parse()?]).await?,
            ["after", ms, word] => ctx.after(ms.parse()?, ring(word)).await?,
            ["after", bytes] => ctx.after(1, vec![b' '; bytes.parse()?]).await?,
            ["cancel", name] => return Ok(ctx.cancel_timer(name).await?.to_string()),
            ["list", prefix] => {
                let timers = ctx.timers(prefix).await?;
                return Ok(timers.iter().map(|timer| format!("{}@{}", timer.name, timer.due.0)).collect());
            }
            ["ring", word] => {
                let mut log = self.log.lock_all().await;
                let last = log.prefix(&(0_u64,)).next_back().map_or(0, |((_, last), _)| last);
                log.insert(&(0_u64, last + 1), &word.to_owned());
            }
            ["log"] => return Ok(self.log.prefix(&(0_u64,)).await.iter().map(|(_, word)| word).collect()),
            ["turn"] => smr_scheduler::yield_now().await,
            _ => return Err("refused".into()),
        }
        Ok(String::new())
    }
}

impl Application for Alarms {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        for operation in str::from_utf8(command).unwrap().split(';') {
            match self.perform(ctx, &operation.split(' ').collect::<Vec<_>>()).await {
                Ok(result) => reply.extend(Some(result).filter(|result| !result.is_empty())),
                Err(why) => return format!("error: {why}").into(),
            }
        }
        reply.join(" ").into()
    }

    fn atomic(&self) -> bool {
        self.is_atomic
    }

    fn only_reads(&self, command: &[u8]) -> bool {
        command.starts_with(b"list")
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// A host whose slots have their number as their time, and start the due timers.
struct Clocked {
    bench: Bench,
    slot: u64,
}

impl Clocked {
    fn new(is_atomic: bool, scheduler: smr_scheduler::Config) -> Clocked {
        let mut state = State::new();
        let alarms = Alarms { log: state.table("log"), state, is_atomic };
        Clocked::of(Bench::of(alarms, HostConfig::new(scheduler)))
    }

    fn of(bench: Bench) -> Clocked {
        Clocked { bench, slot: 0 }
    }

    fn give(&mut self, commands: &[&str]) {
        self.slot += 1;
        let time = Timestamp(self.slot);
        let work = SlotWork { time, timers: true, fill: true, ..work(self.slot, commands) };
        self.bench.host.execute(work).unwrap();
    }

    fn replies(&mut self) -> Vec<String> {
        let outcomes = |event| match event {
            HostEvent::Executed(SlotResult { outcomes, .. }) => outcomes,
            other => panic!("{other:?}"),
        };
        self.bench.run().into_iter().flat_map(outcomes).flatten().map(text).collect()
    }

    fn call(&mut self, command: &str) -> String {
        self.give(&[command]);
        self.replies().remove(0)
    }

    /// The log, after all timers have started.
    fn log(&mut self) -> String {
        while self.bench.host.observe().due().is_some() {
            self.call("turn");
        }
        self.call("log")
    }

    fn snapshot(&mut self) -> Taken {
        self.bench.host.checkpoint(Slot(self.slot), Strategy::Rolling).unwrap();
        let Some(HostEvent::Checkpointed { state, .. }) = self.bench.run().pop() else { panic!("no state") };
        state
    }

    fn chunks(&mut self) -> Vec<Chunk> {
        Section::flat(&self.snapshot().sections().unwrap())
    }

    fn restore(&mut self, slot: u64, chunks: Vec<Chunk>) {
        self.slot = slot;
        self.bench.host.restore(Slot(slot), chunks);
        assert_eq!(self.bench.run(), [HostEvent::Restored { slot: Slot(slot), result: Ok(()) }]);
    }
}

fn both_kinds() -> [Clocked; 2] {
    [false, true].map(|is_atomic| Clocked::new(is_atomic, preset::sequential()))
}

#[test]
fn a_timer_is_replaced_cancelled_and_listed_by_its_name() {
    for mut host in both_kinds() {
        assert_eq!(
            host.call("set a/1 9 x;set a/2 8 y;set a/4 7 z;set b 9 b;after 8 u;list a/"),
            "a/1@10a/2@9a/4@8"
        );
        let changes = "set a/1 5 w;cancel a/2;cancel a/2;set a/3 9 v;set a/0 1 t;cancel a/0;list a/";
        assert_eq!(host.call(changes), "true false true a/1@7a/3@11a/4@8");
        assert_eq!(host.call("list "), "a/1@7a/3@11a/4@8b@10");
        assert_eq!(host.log(), "wzubv");
        assert_eq!(host.call("cancel b;list "), "false");
    }
}

#[test]
fn an_atomic_command_that_is_refused_or_only_reads_changes_no_timer() {
    let [_, mut host] = both_kinds();
    host.call("set a 9 a;set b 9 b");
    assert_eq!(host.call("set a 1 x;cancel b;set c 1 c;refuse"), "error: refused");
    for change in ["set a 1 x", "cancel a"] {
        assert!(host.call(&format!("list a;{change}")).starts_with("error: the command is declared to only"));
    }
    assert_eq!(host.log(), "ab");
}

#[test]
fn a_name_and_a_command_have_limits_and_a_long_command_without_a_name_still_runs() {
    for mut host in both_kinds() {
        let (name, most) = ("n".repeat(1024), TIMER_COMMAND_BYTES_MAX);
        assert_eq!(host.call(&format!("set {name} {most};after {};after {most}", most + 1)), "");
        let chunks = host.chunks();
        assert_eq!(HostState::read(&chunks).unwrap().0.timers().count(), 3);
        host.restore(1, chunks);
        assert!(host.call(&format!("set {name}n 1 x")).starts_with("error: the name of a timer has 1025"));
        assert!(host.call("cancel ").starts_with("error: the name of a timer has 0"));
        assert!(host.call(&format!("set a {}", most + 1)).starts_with("error: the command of a timer has"));
        assert_eq!(host.bench.host.observe().due(), None);
    }
}

#[test]
fn a_timer_that_an_atomic_command_has_cancelled_never_starts() {
    let mut cancelled = 0;
    let schedulers = preset::NAMES.into_iter().map(|name| preset::by_name(name, 3).unwrap());
    for (scheduler, turns) in
        schedulers.chain([preset::auto()]).flat_map(|one| [0, 1, 9].map(|turns| (one, turns)))
    {
        let mut host = Clocked::new(true, scheduler);
        host.call("set a 2 a");
        // The next slot is open before the command commits.
        let cancel = format!("{}cancel a{}", "turn;".repeat(turns), ";turn".repeat(20));
        let work = SlotWork { time: Timestamp(2), ..work(2, &[&cancel]) };
        host.bench.host.execute(work).unwrap();
        host.slot = 2;
        host.give(&[]);
        host.give(&[]);
        let was_there = host.replies() == ["true"];
        assert_eq!(host.log(), if was_there { "" } else { "a" }, "{scheduler:?}");
        cancelled += u32::from(was_there);
    }
    assert!(cancelled > 0);
}

#[test]
fn replicas_with_other_timings_and_restores_have_equal_timers() {
    for is_atomic in [false, true] {
        let mut hosts = [1, 2].map(|_| Clocked::new(is_atomic, preset::auto()));
        for slot in 1..=12_u64 {
            let command = |at: u64| {
                let (one, other, word) = ((at * 7 + slot) % 23, (at * 5) % 23, "x".repeat(300));
                format!(
                    "cancel {other};set {one} {} {word};after {} {at};turn;list {}",
                    at % 5,
                    at % 3,
                    at % 3
                )
            };
            let commands: Vec<String> = (0..20).map(command).collect();
            hosts[1].bench.executor = Seeded::new(slot);
            let [first, second] = hosts.each_mut().map(|host| {
                host.give(&commands.iter().map(String::as_str).collect::<Vec<_>>());
                (host.replies(), host.chunks())
            });
            assert!(first == second, "slot {slot}");
            hosts[1] = Clocked::new(is_atomic, preset::auto());
            hosts[1].restore(slot, first.1);
        }
    }
}

/// The application has its own snapshot.
#[test]
fn many_timers_count_as_state_and_a_checkpoint_writes_only_their_changed_pages() {
    const MANY: usize = 1 << 14;
    let mut host = Clocked::of(Bench::sequential());
    host.give(&vec!["after 9 move 0 1 1"; MANY + 1]);
    assert!(host.replies().iter().all(|reply| reply == "ok"));
    let before = host.snapshot();
    let (bytes, before) = (before.state_bytes(), Section::flat(&before.sections().unwrap()));
    assert!(bytes > 100 * MANY as u64 && bytes == state_bytes(&before), "{bytes}");
    host.call("after 5 time");
    let after = host.chunks();
    let new = after.iter().filter(|chunk| !before.iter().any(|old| old.is(chunk))).count();
    assert!(after.len() > 400 && new <= 4, "{new} of {} chunks", after.len());
    host.restore(2, after);
    (0..8 + MANY / DUE_MAX).for_each(|_| drop(host.call("time")));
    assert_eq!((host.call("move 0 1 0"), host.bench.host.observe().due()), ((MANY + 1).to_string(), None));
    assert_eq!(host.snapshot().state_bytes(), 32);
}

#[test]
fn timers_count_as_growth() {
    let [mut host, _] = both_kinds();
    let empty = host.snapshot().state_bytes();
    host.call("set a 9 a");
    let growth = host.bench.host.observe().growth().unwrap();
    assert_eq!(host.snapshot().state_bytes().checked_signed_diff(empty), Some(growth));
    host.call("cancel a");
    assert!(growth > 0 && host.bench.host.observe().growth() == Some(-growth));
}

#[test]
fn a_flipped_bit_in_a_page_of_timers_is_found() {
    let mut host = Clocked::of(Bench::sequential());
    host.call("after 9 time");
    let mut chunks = host.chunks();
    // A bit of the command, so that the page stays well formed.
    chunks[1] = chunks[1].flipped(8 * (chunks[1].bytes().len() - 5));
    host.restore(1, chunks);
    assert!((0..SOUND_WITHIN_CUTS).any(|_| host.snapshot().sections().is_err()));
}
