//! The status of a replica during a restart: it must not report that the service has no key.

use smr_consensus::ProtocolName;
use smr_replica::Phase;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const VICTIM: usize = 1;

/// Duration of the crash, and interval of the checks afterwards, in microseconds.
const AWAY_US: u64 = 20_000;
const LOOK_US: u64 = 100;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

fn world(protocol: ProtocolName, seed: u64) -> World {
    let setting = Setting { durable: true, ..Setting::calm(protocol) };
    World::new(setting, seed, Trace::off())
}

#[test]
fn a_replica_that_comes_back_does_not_say_that_its_service_has_no_key() {
    for (protocol, seed) in [(ProtocolName::Pbft, 1), (ProtocolName::Pbft, 2), (ProtocolName::Paxos, 3)] {
        let mut world = world(protocol, seed);
        let run = |world: &mut World| {
            let until_us = world.now_us() + LOOK_US;
            world
                .run(until_us, u64::MAX)
                .unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
            assert!(world.now_us() < LONG_US, "{protocol}, seed {seed}: it takes too long");
        };
        while world.clients().history().iter().filter(|record| record.answer.is_some()).count() < 50 {
            run(&mut world);
        }
        let before = world.status(VICTIM).executed;
        world.schedule(world.now_us(), Fault::Crash(VICTIM, AWAY_US));
        let back_us = world.now_us() + AWAY_US;
        let mut said = Vec::new();
        while said.last() != Some(&Phase::Ready) || world.status(VICTIM).executed <= before {
            run(&mut world);
            if world.now_us() > back_us {
                said.push(world.status(VICTIM).phase);
            }
        }
        assert!(!said.contains(&Phase::GeneratingKey), "{protocol}, seed {seed}: {said:?}");
    }
}
