//! The disk of a replica is set back, as with a restored virtual machine. The replica notices it from its
//! vote in a later certificate, begins a new incarnation, and is readmitted.

use smr_consensus::ProtocolName;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::{ReplicaId, Slot};

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 10_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

/// Longer than it takes to reach the next checkpoint, in microseconds.
const PAUSE_US: u64 = 2_000_000;

/// Returns whether the replica was readmitted. A certificate need not contain its vote.
fn notices(protocol: ProtocolName, seed: u64) -> bool {
    let setting = Setting { durable: true, ..Setting::calm(protocol) };
    let mut world = World::new(setting, seed, Trace::off());
    let run = |world: &mut World| {
        let held = world.run(world.now_us() + LOOK_US, u64::MAX);
        held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
        assert!(world.now_us() < LONG_US, "{protocol}, seed {seed}: it takes too long");
    };
    while world.status(0).executed <= Slot(20) {
        run(&mut world);
    }
    // A primary could propose another batch for an old slot before it notices.
    let victim = usize::from(world.status(0).primary == ReplicaId(0));
    let image = loop {
        run(&mut world);
        if let Some(image) = world.image(victim) {
            break image;
        }
    };
    let known = world.status(victim).decided;
    // Without this backup, the next certificate needs the vote of the victim.
    let others = (0..world.size()).filter(|machine| ![victim, world.proposes_next()].contains(machine));
    world.schedule(world.now_us(), Fault::Pause(others.max().expect("a third replica"), PAUSE_US));
    while world.status(victim).stable <= known {
        run(&mut world);
    }
    // It may have become primary meanwhile.
    if world.status(victim).primary.index() == victim {
        return false;
    }
    world.set_back(victim, image);
    let until_us = world.now_us() + 10_000_000;
    while world.now_us() < until_us && world.status(victim).voters.configuration.0 == 0 {
        run(&mut world);
    }
    world.status(victim).voters.configuration.0 == 1 && world.status(victim).votes
}

#[test]
fn a_replica_whose_disk_was_set_back_begins_a_new_incarnation() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos] {
        let noticed = (1..=8).filter(|seed| notices(protocol, *seed)).count();
        assert!(noticed >= 4, "{protocol}: {noticed} of 8 runs");
    }
}
