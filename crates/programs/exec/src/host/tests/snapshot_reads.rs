//! Reads on a snapshot.

use smr_state::{ReadRange, Table};

use super::*;
use crate::host::snapshot_reads::{Abandoned, Ranges, ReadOutcome, ReadPoint, run_here};

struct Rows {
    state: State,
    table: Table<u64, u64>,
    plain: smr_scheduler::Mutex<()>,
}

impl Application for Rows {
    async fn execute(&self, ctx: &Context, command: &[u8]) -> Vec<u8> {
        match command {
            b"put" => self.table.insert(&0_u64, &ctx.place().slot.0).await,
            b"wait" => drop(self.table.lock(&0_u64).await.wait().await),
            b"notify" => self.table.notify_all(&0_u64).await,
            b"spawn" => ctx.spawn(Vec::new()).await.unwrap(),
            b"timers" => drop(ctx.timers("").await.unwrap()),
            b"lock" => drop(self.plain.lock().await),
            b"await" => std::future::pending().await,
            b"long" => return vec![0; 2 << 20],
            b"panic" => panic!("on purpose"),
            _ => {}
        }
        let scanned = self.table.view().await.iter().next().unwrap().1;
        let whole = self.table.lock_all().await.iter().next().unwrap().1;
        format!("{} {scanned} {whole}", self.table.get(&0_u64).await.unwrap()).into()
    }

    fn atomic(&self) -> bool {
        true
    }

    fn state(&self) -> Option<&State> {
        Some(&self.state)
    }
}

/// A host after two writes, and the end of the first one.
fn written() -> (Bench, SlotEnd) {
    let mut state = State::new();
    let rows = Rows { table: state.table("rows"), state, plain: smr_scheduler::Mutex::new(()) };
    let mut bench = Bench::of(rows, HostConfig::new(preset::auto()));
    let [first, _] = [1, 2].map(|slot| bench.end(slot, &["put"]));
    (bench, first)
}

fn read(bench: &Bench, slot: u64, end: Option<SlotEnd>, command: &str) -> ReadOutcome {
    let SlotWork { slot, time, seed, commands, .. } = work(slot, &[command]);
    let point = ReadPoint { slot, end, time, seed };
    run_here(bench.host.read().on_snapshot(&point, commands, Ranges::Ignored, None).remove(0)).outcome
}

#[test]
fn a_read_sees_its_slot_and_no_later_write() {
    let (bench, first) = written();
    assert_eq!(read(&bench, 1, Some(first), "get"), Ok(CommandOutcome::Answer("1 1 1".into())));
    assert_eq!(read(&bench, 2, None, "get"), Ok(CommandOutcome::Answer("2 2 2".into())));
    assert_eq!(read(&bench, 1, None, "get"), Err(Abandoned::NeedsLog));
}

#[test]
fn a_read_returns_its_ranges_only_if_they_are_asked_for() {
    let (bench, first) = written();
    let ranges_of = |command, ranges| {
        let SlotWork { slot, time, seed, commands, .. } = work(1, &[command]);
        let point = ReadPoint { slot, end: Some(first.clone()), time, seed };
        run_here(bench.host.read().on_snapshot(&point, commands, ranges, None).remove(0)).ranges
    };
    let range = |start: &[u8], end| ReadRange { collection: "rows".into(), start: start.to_vec(), end };
    let (all, zero) = (range(&[], None), range(&[0; 8], Some(vec![0; 9])));
    assert_eq!(ranges_of("get", Ranges::Recorded), Some(vec![all, zero]));
    assert_eq!(ranges_of("panic", Ranges::Recorded), Some(Vec::new()));
    assert_eq!(ranges_of("get", Ranges::Ignored), None);
}

#[test]
fn a_read_that_needs_more_than_tables_is_left_to_the_log_without_an_effect() {
    let (bench, first) = written();
    for command in ["put", "wait", "notify", "spawn", "timers", "lock", "await"] {
        assert_eq!(read(&bench, 1, Some(first.clone()), command), Err(Abandoned::NeedsLog), "{command}");
    }
    assert_eq!(read(&bench, 2, None, "get"), Ok(CommandOutcome::Answer("2 2 2".into())));
}

#[test]
fn a_read_fails_as_it_would_in_the_log() {
    for command in ["long", "panic"] {
        let (mut bench, first) = written();
        bench.host.execute(SlotWork { fill: true, ..work(3, &[command]) }).unwrap();
        let Some(HostEvent::Executed(SlotResult { outcomes, .. })) = bench.run().pop() else {
            panic!("{command}")
        };
        assert_eq!(outcomes, [read(&bench, 1, Some(first), command).ok()]);
    }
}
