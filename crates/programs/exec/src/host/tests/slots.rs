//! The order of slots, the limits of the queue, and the outcomes of commands.

use super::*;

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
fn failures_of_the_application_become_outcomes_and_later_commands_continue() {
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
    let [HostEvent::Executed(SlotResult { outcomes, late, .. })] = &events[..] else { panic!("{events:?}") };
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
    let [HostEvent::Executed(SlotResult { outcomes, late, .. })] = &events[..] else { panic!("{events:?}") };
    assert_eq!(outcomes[1], Some(CommandOutcome::Fault(CommandFault::CrowdedOut)));
    assert_eq!(late.len(), 1);
}

#[test]
fn the_context_gives_time_caller_and_a_chance_of_its_own() {
    let mut bench = Bench::sequential();
    let replies = bench.replies(1, &["time", "caller", "chance", "chance"]);
    assert_eq!(replies[0], "1001");
    assert_eq!(replies[1], "07".repeat(32));
    assert_ne!(replies[2], replies[3]);
    assert_eq!(Bench::sequential().replies(1, &["time", "caller", "chance", "chance"]), replies);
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
