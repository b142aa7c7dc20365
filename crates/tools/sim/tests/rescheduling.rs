//! The application gets another scheduler while clients work, although one replica crashes in the middle.
//! Each run is checked for the invariants, so no command is lost or executed twice.

use smr_consensus::ProtocolName;
use smr_replica::Scheduling;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

/// Interval at which the administrator checks the replicas, in microseconds.
const LOOK_US: u64 = 50_000;

/// Duration of the crash, in microseconds.
const AWAY_US: u64 = 400_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

fn reschedules(protocol: ProtocolName, application: &str, seed: u64) {
    let setting = Setting { application: application.to_owned(), durable: true, ..Setting::calm(protocol) };
    let (first, size) =
        (setting.scheduling.clone(), usize::from(protocol.profile().replicas(setting.faults)));
    let mut world = World::new(setting, seed, Trace::off());
    let run = |world: &mut World| {
        let held = world.run(world.now_us() + LOOK_US, u64::MAX);
        held.unwrap_or_else(|violation| panic!("{protocol}, {application}, seed {seed}: {violation}"));
        assert!(world.now_us() < LONG_US, "{protocol}, {application}, seed {seed}: it takes too long");
    };
    let mut enough = 0;
    for next in [if seed == 1 { Scheduling::sequential() } else { Scheduling::auto() }, first] {
        enough += 50;
        while world.clients().history().iter().filter(|record| record.answer.is_some()).count() < enough {
            run(&mut world);
        }
        let victim = usize::try_from(seed).expect("small") % size;
        world.schedule(world.now_us() + LOOK_US, Fault::Crash(victim, AWAY_US));
        let uses_next = |world: &World, machine: usize| {
            let status = world.status(machine);
            // The replica has entered the configuration, and continues with the state in its new host.
            status.scheduling == next && world.replica(machine).group().configuration.0 > 0
        };
        while !(0..size).all(|machine| uses_next(&world, machine)) {
            world.reschedule(&next);
            run(&mut world);
        }
    }
    while !world.clients().are_done() {
        run(&mut world);
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn another_scheduler_takes_over_between_two_slots_on_all_replicas() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos, ProtocolName::Mencius] {
        for application in ["kv", "bank"] {
            (1..=2).for_each(|seed| reschedules(protocol, application, seed));
        }
    }
}
