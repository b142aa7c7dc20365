//! The supervisor of a zone readmits the replicas of its zone. The log refuses its certificates for all
//! others, and all replicas decide alike.

use smr_consensus::ProtocolName;
use smr_replica::Phase;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::{ConfigurationNumber, ReplicaId};

const SECOND_US: u64 = 1_000_000;

/// Runs until `done`. Every step checks that correct replicas have the same state.
fn run_until(world: &mut World, what: &str, done: impl Fn(&World) -> bool) {
    let end_us = world.now_us() + 120 * SECOND_US;
    while !done(world) {
        let until_us = world.now_us() + SECOND_US / 100;
        world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{what}: {violation}"));
        assert!(until_us < end_us, "{what}: not in time");
    }
}

fn loses_votes(world: &mut World, machine: usize) {
    world.schedule(world.now_us(), Fault::Forget(machine));
    run_until(world, "it loses its votes", |world| !world.status(machine).votes);
}

#[test]
fn a_zone_readmits_its_own_replicas_and_no_others() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Paxos] {
        let zone = Some([ReplicaId(1)].into());
        let setting = Setting { zone, pause_us_max: 20_000, commands: 1_000, ..Setting::calm(protocol) };
        let mut world = World::new(setting, 1, Trace::off());
        let size = usize::from(protocol.profile().replicas(1));
        run_until(&mut world, "all are ready", |world| {
            (0..size).all(|machine| world.status(machine).phase == Phase::Ready)
        });
        loses_votes(&mut world, 1);
        run_until(&mut world, "its zone readmits it", |world| {
            (0..size).all(|machine| {
                let status = world.status(machine);
                status.phase == Phase::Ready && status.voters.configuration == ConfigurationNumber(1)
            })
        });
        loses_votes(&mut world, 2);
        let before = world.status(0).executed;
        run_until(&mut world, "the others continue", |world| world.status(0).executed.since(before) > 100);
        for machine in 0..size {
            let status = world.status(machine);
            assert_eq!(status.voters.configuration, ConfigurationNumber(1), "{protocol}, replica {machine}");
            assert_eq!(status.votes, machine != 2, "{protocol}, replica {machine}");
        }
    }
}
