//! All replicas finish before a new program starts. They accept no more commands, and a common checkpoint
//! covers the accepted ones, although one replica crashes in between. The administrator orders the
//! checkpoint, so no slots have to be filled up to the next regular one.

use std::collections::BTreeSet;

use smr_consensus::ProtocolName;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::Slot;

/// Interval at which the administrator checks the replicas, in microseconds.
const LOOK_US: u64 = 20_000;

/// Duration of the crash, in microseconds.
const AWAY_US: u64 = 300_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

/// Most slots between the last command and the ordered checkpoint. Each replica may offer the order, and a
/// marker if it does not have the order yet.
const SLOTS_MAX: u64 = 32;

fn finishes(protocol: ProtocolName, seed: u64) {
    let setting = Setting { durable: true, ..Setting::calm(protocol) };
    let size = usize::from(protocol.profile().replicas(setting.faults));
    let mut world = World::new(setting, seed, Trace::off());
    let run = |world: &mut World| {
        let held = world.run(world.now_us() + LOOK_US, u64::MAX);
        held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
        assert!(world.now_us() < LONG_US, "{protocol}, seed {seed}: it takes too long");
    };
    let answered =
        |world: &World| world.clients().history().iter().filter(|record| record.answer.is_some()).count();
    world.name_program(world.now_us());
    while answered(&world) < 50 {
        run(&mut world);
    }
    let victim = usize::try_from(seed).expect("small") % size;
    world.schedule(world.now_us() + LOOK_US / 4, Fault::Crash(victim, AWAY_US));
    let back_us = world.now_us() + AWAY_US;
    // The request to finish does not survive a restart, so the administrator repeats it.
    let run_finishing = |world: &mut World| {
        (0..size).for_each(|machine| world.finish(machine));
        run(world);
    };
    let finished = loop {
        run_finishing(&mut world);
        let said: BTreeSet<Option<Slot>> = (0..size).map(|machine| world.status(machine).finished).collect();
        let rests = (0..size).all(|machine| world.status(machine).waiting == 0);
        match said.first().copied().flatten().filter(|_| rests && said.len() == 1) {
            Some(slot) if world.now_us() > back_us + LOOK_US => break slot,
            _ => {}
        }
    };
    let last = world.observer().last_command();
    assert!(last > Slot(0) && last <= finished, "{protocol}, seed {seed}: {last} is executed again");
    let is_soon = finished <= last.plus(SLOTS_MAX);
    assert!(is_soon, "{protocol}, seed {seed}: {finished} is long after {last}");
    assert!(!world.clients().are_done(), "{protocol}, seed {seed}: clients would continue");
    (0..100).for_each(|_| run_finishing(&mut world));
    assert_eq!(world.observer().last_command(), last, "{protocol}, seed {seed}: it accepts commands");
    // Without the administrator, the service continues.
    while world.observer().last_command() == last {
        run(&mut world);
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn after_a_crash_in_the_middle_all_replicas_finish_with_one_state_that_covers_every_command() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos, ProtocolName::Mencius] {
        (1..=6).for_each(|seed| finishes(protocol, seed));
    }
}
