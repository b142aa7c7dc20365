//! Every replica loses its disk or its memory once, each after the previous one was readmitted. The service
//! must continue, although finally no replica has its first votes any more.

use std::collections::BTreeMap;

use smr_consensus::ProtocolName;
use smr_replica::Phase;
use smr_sim::Campaign;
use smr_sim::check::kv::check_kv;
use smr_sim::network::Weather;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 5_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

fn world(protocol: ProtocolName, durable: bool, seed: u64) -> World {
    let campaign = Campaign::new(protocol, 1, None);
    let campaign = if durable { campaign.on_disk() } else { campaign };
    let setting = Setting {
        application: "kv".into(),
        weather: Weather::calm(),
        misdeeds: BTreeMap::new(),
        clients: 3,
        commands: 1_000,
        pause_us_max: 20_000,
        ..campaign.setting(seed)
    };
    World::new(setting, seed, Trace::off())
}

fn each_forgets_once(protocol: ProtocolName, durable: bool, seed: u64) {
    let mut world = world(protocol, durable, seed);
    let size = usize::from(protocol.profile().replicas(1));
    let mut run_until = |what: &str, done: &dyn Fn(&World) -> bool, fault: Option<Fault>| {
        fault.into_iter().for_each(|fault| world.schedule(world.now_us(), fault));
        while !done(&world) {
            let until_us = world.now_us() + LOOK_US;
            let held = world.run(until_us, u64::MAX);
            held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
            assert!(world.now_us() < LONG_US, "{protocol}, seed {seed}: {what}: not in time");
        }
    };
    let all_serve = |world: &World| (0..size).all(|machine| world.status(machine).phase == Phase::Ready);
    run_until("a service", &all_serve, None);
    for victim in 0..size {
        let configuration = u32::try_from(victim).expect("few");
        let is_out = |world: &World| !world.status(victim).votes;
        run_until("it follows", &is_out, Some(Fault::Forget(victim)));
        let is_back = |world: &World| {
            all_serve(world) && world.status(victim).voters.configuration.0 == configuration + 1
        };
        run_until("it counts again", &is_back, None);
    }
    let stands =
        |world: &World, machine: usize| (world.status(machine).executed, world.status(machine).digest);
    let is_over = |world: &World| {
        world.clients().are_done() && (0..size).all(|machine| stands(world, machine) == stands(world, 0))
    };
    run_until("everything is answered", &is_over, None);
    let linear = check_kv(world.clients().history());
    linear.unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_replicas_may_lose_their_votes_one_after_the_other() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos, ProtocolName::Mencius, ProtocolName::Ebawa] {
        for (durable, seed) in [(true, 1), (true, 2), (false, 3)] {
            each_forgets_once(protocol, durable, seed);
        }
    }
}
