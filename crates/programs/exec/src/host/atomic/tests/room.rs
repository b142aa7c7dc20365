//! The room for replies and writes, the limit of the state, and the trace of a refused timer.

use std::sync::Mutex;

use super::*;
use crate::host::Failed;
use crate::host::tentative::SlotMode;

fn tentative(config: HostConfig, seed: u64) -> Bench {
    let mut bench = Bench::with(config, seed);
    bench.rules.supervision.mode = SlotMode::Tentative;
    bench
}

/// The replies in each slot, until all commands have one.
fn by_slot(bench: &mut Bench, commands: &[String]) -> Vec<Vec<String>> {
    let mut slots: Vec<Vec<String>> = Vec::new();
    while slots.iter().map(Vec::len).sum::<usize>() < commands.len() {
        let mut replies = bench.slot(if slots.is_empty() { commands } else { &[] });
        replies.retain(|reply| reply != "waits");
        assert!(!replies.is_empty(), "each slot answers a command");
        slots.push(replies);
    }
    slots
}

#[test]
fn a_command_without_room_for_its_reply_runs_in_a_later_slot_and_has_its_effect_once() {
    for scheduler in schedulers() {
        let run = |seed| {
            let mut bench =
                tentative(HostConfig { slot_reply_bytes_max: 8192, ..HostConfig::new(scheduler) }, seed);
            let slots = by_slot(&mut bench, &vec!["turn;echo 3000".to_owned(); 10]);
            assert_eq!(Vec::from_iter(slots.iter().map(Vec::len)), [3, 3, 3, 1]);
            assert_eq!(bench.slot(&["turn"]), ["11"]);
            (slots, bench.checkpoint())
        };
        assert_eq!(run(1), run(2));
    }
}

#[test]
fn a_checkpoint_keeps_the_commands_that_wait_for_room() {
    let config = HostConfig { slot_reply_bytes_max: 8192, ..HostConfig::new(preset::auto()) };
    let (mut running, mut restarted) = (tentative(config, 1), tentative(config, 2));
    running.slot(&["turn;echo 5000"; 6]);
    restarted.restore(running.slot, running.checkpoint());
    for _ in 0..2 {
        let replies = running.slot(&[""; 0]);
        assert_eq!((replies.len(), &replies), (2, &restarted.slot(&[""; 0])));
    }
    assert_eq!(running.checkpoint(), restarted.checkpoint());
}

#[test]
fn a_burst_of_large_writes_spreads_over_slots_and_no_command_runs_more_than_twice() {
    let mut bench = tentative(HostConfig::new(preset::auto()), 1);
    let write = |number| format!("text {number} 1000000;text {} 1000000", number + 100);
    let slots = by_slot(&mut bench, &Vec::from_iter((0..40).map(write)));
    assert_eq!(Vec::from_iter(slots.iter().map(Vec::len)), [16, 17, 7]);
    assert_eq!(bench.attempts(), 40 + 24);
}

#[test]
fn large_writes_end_although_a_checkpoint_follows_each_slot() {
    let mut bench = tentative(HostConfig::new(preset::auto()), 1);
    let mut commands = vec!["get 1"; 16];
    commands.push("text 1 1000000;text 2 1000000");
    assert_eq!(bench.slot(&commands).last().unwrap(), "waits");
    bench.checkpoint();
    assert_eq!(bench.slot(&[""; 0]), [""]);
}

#[test]
fn the_limit_of_the_state_holds_for_a_burst_of_timers() {
    let mut bench = tentative(HostConfig::new(preset::auto()), 1);
    bench.rules.supervision.state_bytes_max = 25_000;
    let replies = bench.slot(&vec![format!("after {}", "x".repeat(10_000)); 5]);
    assert_eq!(replies, ["", "", "", "StateFull", "StateFull"]);
}

#[test]
fn the_limit_of_the_state_holds_within_a_slot_and_for_spawned_commands() {
    for seed in 0..8 {
        let mut bench = tentative(HostConfig::new(preset::auto()), seed);
        bench.rules.supervision.state_bytes_max = 25_000;
        assert!(bench.slot(&["text 0 26000"])[0].contains("alone adds more bytes"));
        let writes = Vec::from_iter((1..=5).map(|key| format!("text {key} 10000")));
        assert_eq!(bench.slot(&writes), ["", "", "", "StateFull", "StateFull"]);
        assert_eq!(bench.slot(&["text 1 9900;spawn text 9 5000"]), [""]);
        assert_eq!(bench.host.observe().timers().waiting, 1);
        assert_eq!([bench.slot(&["text 1 0;text 2 0"]), bench.slot(&["text 4 10"])], [[""]; 2]);
    }
}

#[derive(Debug, Default)]
struct Refusals(Mutex<Vec<String>>);

impl Meter for Refusals {
    fn now_us(&self) -> u64 {
        0
    }

    fn ended(&self, _: Measured<'_>) {}

    fn refused(&self, command: Failed<'_>) {
        self.0.lock().unwrap().push(format!("{}: {}", command.word, command.traceback));
    }
}

#[test]
fn a_timer_that_its_handler_refuses_is_reported_and_the_refusal_of_a_client_is_not() {
    let (mut bench, refusals) = (side_by_side(), Arc::new(Refusals::default()));
    bench.host.observe().measure(refusals.clone());
    bench.slot(&["after put 1 1,refuse", "refuse"]);
    bench.slot(&["get 1"]);
    assert_eq!(*refusals.0.lock().unwrap(), ["put: refused"]);
}
