//! A primary that runs a tenth of the time is never silent, but slows down the whole service. The others must
//! replace it, and then answer nearly as fast as before, except for clients of the slow replica. A primary
//! that is as fast as the others must stay, whatever a faulty replica does.

use std::collections::BTreeMap;

use smr_consensus::{Protocol as _, ProtocolName};
use smr_replica::Config;
use smr_sim::Misdeed;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// A slow machine is paused for this part of each period, in microseconds.
const PERIOD_US: u64 = 100_000;
const PAUSE_US: u64 = 90_000;

/// The protocols with a stable primary.
const STABLE: [ProtocolName; 3] = [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Paxos];

/// A service with the default settings, after its first second. Each client has the replica with its number
/// as contact.
fn world(protocol: ProtocolName, misdeeds: BTreeMap<u16, Misdeed>, seed: u64) -> World {
    let (commands, pause_us_max) = (100_000, 10_000);
    let setting =
        Setting { config: Config::default(), misdeeds, commands, pause_us_max, ..Setting::calm(protocol) };
    let mut world = World::new(setting, seed, Trace::off());
    (0..world.setting().clients).for_each(|client| world.connect(client, &[client]));
    answered_in(&mut world, 1);
    world
}

/// The number of answers in the next `seconds` to the clients of the first backups.
fn answered_in(world: &mut World, seconds: u64) -> usize {
    let (began_us, until_us) = (world.now_us(), world.now_us() + seconds * SECOND_US);
    world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
    let mut answers = vec![0; world.setting().clients];
    for record in world.clients().history() {
        let is_new = record.answer.as_ref().is_some_and(|(at_us, _)| *at_us > began_us);
        answers[record.client] += usize::from(is_new);
    }
    answers[1..].iter().sum()
}

/// Lets `machine` run a tenth of the time, for this number of seconds.
fn slow_down(world: &mut World, machine: usize, seconds: u64) {
    let now_us = world.now_us();
    for at_us in (0..seconds * SECOND_US).step_by(usize::try_from(PERIOD_US).expect("small")) {
        world.schedule(now_us + at_us, Fault::Pause(machine, PAUSE_US));
    }
}

fn view(world: &World, machine: usize) -> u64 {
    world.replica(machine).engine().status().view.0
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_primary_that_runs_a_tenth_of_the_time_is_replaced() {
    for protocol in STABLE {
        let (mut all_calm, mut all_slow) = (0, 0);
        for seed in 1..=3 {
            let mut world = world(protocol, BTreeMap::new(), seed);
            let calm = answered_in(&mut world, 2);
            let primary = world.replica(1).engine().status().primary.index();
            slow_down(&mut world, primary, 14);
            let slow = answered_in(&mut world, 2);
            answered_in(&mut world, 10);
            let after = answered_in(&mut world, 2);
            assert!(view(&world, 1) > 0, "{protocol}, seed {seed}: the slow primary stays");
            assert!(
                10 * after >= 9 * calm,
                "{protocol}, seed {seed}: {calm} answers at first, {after} later"
            );
            (all_calm, all_slow) = (all_calm + calm, all_slow + slow);
        }
        // Under a slow primary, the answers of single seeds differ by a third.
        assert!(
            3 * all_slow < all_calm,
            "{protocol}: {all_calm} answers, and {all_slow} with a slow primary"
        );
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_a_faulty_replica_cannot_have_a_quick_primary_replaced() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft] {
        for misdeed in [Misdeed::BlamePrimaries, Misdeed::FloodForwards, Misdeed::ReplayRequests] {
            let mut world = world(protocol, BTreeMap::from([(2, misdeed)]), 1);
            answered_in(&mut world, 8);
            assert_eq!(view(&world, 1), 0, "{protocol}, {}", misdeed.name());
        }
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_primary_that_is_as_slow_as_all_others_stays() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos] {
        let mut world = world(protocol, BTreeMap::new(), 1);
        world.survivors().into_iter().for_each(|machine| slow_down(&mut world, machine, 20));
        answered_in(&mut world, 20);
        assert_eq!(view(&world, 1), 0, "{protocol}");
    }
}
