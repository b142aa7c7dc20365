//! Commands that wait on a condition, and delayed commands.

use super::*;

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
    let HostEvent::Executed(SlotResult { outcomes, late, .. }) = &events[0] else { panic!("{events:?}") };
    assert!(late.is_empty());
    let outcome = CommandOutcome::Answer(b"0 at 1001".to_vec());
    assert_eq!(outcomes[2].as_ref(), Some(&outcome), "the spawned `pay` ended with a fault and took nothing");
}

#[test]
fn timed_commands_begin_in_the_first_slot_that_says_so_once_their_time_has_come() {
    let mut bench = Bench::sequential();
    let timers = |slot| SlotWork { timers: true, ..work(slot, &["audit", "pay 3 0"]) };
    assert_eq!(bench.host.observe().due(), None);
    assert_eq!(bench.replies(1, &["after 2 move 0 3 5", "after 3 move 0 3 1"]), ["ok", "ok"]);
    assert_eq!(bench.host.observe().due(), Some(Timestamp(1003)));
    bench.host.execute(timers(2)).unwrap();
    assert_eq!(bench.replies(3, &["pay 3 0"]), ["0 at 1003"], "it is due, but slot 3 has no timers");
    bench.host.execute(timers(4)).unwrap();
    bench.run();
    assert_eq!(bench.replies(5, &["pay 3 0"]), ["6 at 1005"]);
    assert_eq!(bench.host.observe().due(), None);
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
    let late =
        |event: &HostEvent| matches!(event, HostEvent::Executed(SlotResult { late, .. }) if !late.is_empty());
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
    assert!(
        matches!(&events[1], HostEvent::Executed(SlotResult { late, .. }) if late.is_empty()),
        "{events:?}"
    );
    assert_eq!(accounts(&events[2]), (6, [-27, 9, 9, 9]));
    let mut other = Bench::new(HostConfig::new(preset::rounds(2, 1)));
    other.host.restore(Slot(5), nothing());
    other.host.execute(SlotWork { fill: true, ..work(6, &move_all) }).unwrap();
    other.host.checkpoint(Slot(6), Strategy::Quiescent).unwrap();
    assert_eq!(other.run(), events, "dropped commands leave no trace in the lock grants");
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
    assert_eq!(bench.host.observe().due(), None);
}
