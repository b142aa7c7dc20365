//! All replicas restart with a state that differs from its certificate, and with another program.

use smr_consensus::ProtocolName::{self, Ebawa, Mencius, Minbft, Paxos, Pbft, Solo};
use smr_crypto::Digest;
use smr_replica::{Config, Phase};
use smr_sim::check::kv::check_kv;
use smr_sim::trace::Trace;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

fn converts(protocol: ProtocolName, lost: Option<usize>, seed: u64) {
    let (what, calm) = (format!("{protocol}, {lost:?}, seed {seed}"), Setting::calm(protocol));
    let client_config = smr_client::Config { deadline_ms: 120_000, ..calm.client_config };
    // No regular checkpoint comes within a run.
    let (config, faults) = (Config::default(), protocol.profile().faults_max.min(1));
    let setting = Setting { durable: true, commands: 20, config, faults, client_config, ..calm };
    let mut world = World::new(setting, seed, Trace::off());
    let serve = |world: &mut World| {
        let is_ready = |world: &World, machine| world.status(machine).phase == Phase::Ready;
        while !world.clients().are_done() || !world.survivors().into_iter().all(|it| is_ready(world, it)) {
            world
                .run(world.now_us() + SECOND_US / 10, u64::MAX)
                .unwrap_or_else(|why| panic!("{what}: {why}"));
            assert!(world.now_us() < 200 * SECOND_US, "{what}: {:?}", world.clients().unanswered());
        }
    };
    world.name_program(0);
    serve(&mut world);
    world.load(20);
    world.run(world.now_us() + SECOND_US / 50, u64::MAX).expect("no violation");
    let slot = world.convert(Digest([1; 32]), lost).unwrap_or_else(|why| panic!("{what}: {why}"));
    world.load(20);
    serve(&mut world);
    assert!(world.observer().last_command() > slot, "{what}");
    assert!(world.clients().history().iter().all(|record| record.answer.is_some()), "{what}");
    check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{what}: {why}"));
    for machine in world.survivors() {
        assert_eq!((world.replica(machine).config().confirm, world.status(machine).heals), (1, 0), "{what}");
    }
}

/// With trusted cores, a restart certificate comes first.
#[test]
fn replicas_certify_a_converted_state_by_themselves_and_serve_from_it() {
    for protocol in [Solo, Paxos, Mencius, Pbft, Minbft, Ebawa] {
        (1..=2).for_each(|seed| converts(protocol, None, seed));
    }
}

#[test]
fn a_replica_with_an_empty_disk_gets_the_first_state_after_a_conversion() {
    for protocol in [Paxos, Pbft] {
        (0..3).zip(1..).for_each(|(lost, seed)| converts(protocol, Some(lost), seed));
    }
}
