//! Purges on the store of production: no file keeps a deleted value, and no call suffers.

use smr_consensus::ProtocolName::{self, Ebawa, Minbft, Paxos, Pbft};
use smr_replica::AgreedSettings;
use smr_sim::check::kv::check_kv;
use smr_sim::history::Ask;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// Part of a key and of its value.
const SECRET: &str = "secret";

fn pass(world: &mut World, us: u64) {
    world.run(world.now_us() + us, u64::MAX).unwrap_or_else(|why| panic!("{why}"));
}

fn until(world: &mut World, what: &str, is_reached: impl Fn(&World) -> bool) {
    let end_us = world.now_us() + 300 * SECOND_US;
    while !is_reached(world) {
        assert!(world.now_us() < end_us, "{}: {what}", world.setting().protocol);
        pass(world, SECOND_US / 10);
    }
}

fn files(world: &World) -> Vec<String> {
    world.survivors().into_iter().flat_map(|machine| world.files_with(machine, SECRET)).collect()
}

fn is_erased(world: &World) -> bool {
    world.survivors().into_iter().all(|it| world.replica(it).vitals(world.clock()).purges.erased == 1)
}

/// A service whose logs, checkpoints, sessions and keys have a deleted value.
fn after_deletion(protocol: ProtocolName, seed: u64) -> World {
    let calm = Setting::calm(protocol);
    let mut setting =
        Setting { keyed: true, clients: 1, commands: 0, pause_us_max: 400_000, durable: true, ..calm };
    (setting.config.confirm, setting.config.session_idle_ms) = (seed.is_multiple_of(3).into(), 15_000);
    let mut world = World::new(setting, seed, Trace::off());
    pass(&mut world, 2 * SECOND_US);
    world.connect(0, &Vec::from_iter(0..world.size()));
    let reads = (0..12).map(|number| format!("cas secret other {number}"));
    for command in ["put secret secret-value".into()].into_iter().chain(reads).chain(["delete secret".into()])
    {
        world.ask(0, Ask::of_store(&command).expect("a command"));
        pass(&mut world, SECOND_US / 5);
    }
    let files = files(&world);
    assert!(["log-", "ck-"].iter().all(|kind| files.iter().any(|it| it.starts_with(kind))), "{files:?}");
    world
}

fn purges_in_chaos(seed: u64, protocol: ProtocolName) {
    println!("{protocol}, seed {seed}");
    let mut world = after_deletion(protocol, seed);
    world.purge(1, world.now_us());
    world.load(100);
    // The faults meet the scrub and the erasure.
    pass(&mut world, 13 * SECOND_US);
    let heal_us = world.schedule_chaos(5 * SECOND_US);
    if seed.is_multiple_of(5) {
        world.schedule_renewal(seed, world.now_us() + 2 * SECOND_US);
    }
    until(&mut world, "all erase", |it| it.now_us() > heal_us && it.is_as_wanted() && is_erased(it));
    assert_eq!(files(&world), [""; 0]);
    until(&mut world, "all calls end", |it| it.clients().are_done());
    check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{why}"));
    assert_eq!(world.clients().unknown(), 0);
}

#[test]
fn a_purge_erases_a_deleted_value_and_fails_no_call_while_machines_fail() {
    (1..).zip([Paxos, Pbft, Minbft, Ebawa]).for_each(|(seed, protocol)| purges_in_chaos(seed, protocol));
}

#[test]
#[ignore = "runs many seeds; .ci/full runs it"]
fn extended_a_purge_erases_a_deleted_value_with_many_seeds() {
    let protocols = [Paxos, Pbft, Minbft, Ebawa].into_iter().cycle();
    (5..200).zip(protocols).for_each(|(seed, protocol)| purges_in_chaos(seed, protocol));
}

#[test]
fn a_replica_that_was_down_purges_when_it_returns_to_an_idle_service() {
    for protocol in [Paxos, Pbft] {
        let mut world = after_deletion(protocol, 1);
        world.schedule(world.now_us(), Fault::Crash(1, 30 * SECOND_US));
        world.purge(1, world.now_us() + 1);
        until(&mut world, "the others erase", is_erased);
        assert!(files(&world).is_empty() && !world.files_with(1, SECRET).is_empty());
        until(&mut world, "it erases", |it| it.survivors().contains(&1) && is_erased(it));
        assert_eq!(files(&world), [""; 0]);
    }
}

#[test]
fn an_idle_service_keeps_its_bound_and_then_rests_also_after_a_restart() {
    const BOUND_US: u64 = 120 * SECOND_US;
    for (seed, protocol) in [(1, Paxos), (3, Pbft)] {
        let mut world = after_deletion(protocol, seed);
        world
            .agree_on(AgreedSettings { order: 1, settings: [("erasure_ms".into(), BOUND_US / 1000)].into() });
        pass(&mut world, BOUND_US);
        assert_eq!(files(&world), [""; 0]);
        let stable = world.status(0).stable;
        world.schedule(world.now_us(), Fault::Crash(1, SECOND_US));
        pass(&mut world, BOUND_US);
        assert_eq!(world.status(0).stable, stable);
    }
}
