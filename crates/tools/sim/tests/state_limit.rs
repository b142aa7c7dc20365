//! The state reaches `state_bytes_max`. The world checks at each step that correct replicas get the same work
//! and give the same replies, so they refuse the same commands.

use smr_consensus::ProtocolName::{self, Minbft, Paxos, Pbft};
use smr_replica::AgreedSettings;
use smr_sim::clients::NEVER;
use smr_sim::history::Ask;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

const LIMIT: u64 = 1000;

/// A service whose regular checkpoints are so far apart that only ordered ones come in time.
fn service(protocol: ProtocolName) -> World {
    let mut setting = Setting { commands: 0, durable: true, ..Setting::calm(protocol) };
    (setting.config.consensus.log_slots_max, setting.config.checkpoint_slots) = (2048, 1024);
    let mut world = World::new(setting, 1, Trace::off());
    pass(&mut world, 2 * SECOND_US);
    world.connect(0, &[0, 1]);
    world
}

fn pass(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
}

fn run_until(world: &mut World, what: &str, done: impl Fn(&World) -> bool) {
    let end_us = world.now_us() + 30 * SECOND_US;
    while !done(world) {
        assert!(world.now_us() < end_us, "{what}: not in time");
        pass(world, 1000);
    }
}

fn call(world: &mut World, command: &str) -> String {
    world.ask(0, Ask::of_store(command).expect("a command of kv"));
    let answer = |world: &World| world.clients().history().last()?.answer.clone();
    run_until(world, command, |world| answer(world).is_some());
    answer(world).expect("it has come").1
}

fn limit(world: &mut World, order: u32, bytes_max: u64) {
    world.agree_on(AgreedSettings { order, settings: [("state_bytes_max".to_owned(), bytes_max)].into() });
    run_until(world, "the limit", |world| world.status(0).agreed.get("state_bytes_max") == Some(&bytes_max));
}

/// Puts values of 200 bytes until one is refused, and returns the number of stored ones.
fn fill(world: &mut World) -> usize {
    let value = "v".repeat(200);
    (0..20).position(|key| call(world, &format!("put k{key} {value}")) == NEVER).expect("a refusal")
}

/// Waits until the last replica has executed all slots with the same results as the first.
fn catch_up(world: &mut World) {
    let stands = |world: &World, machine| (world.status(machine).executed, world.status(machine).digest);
    run_until(world, "equal replicas", |world| stands(world, world.size() - 1) == stands(world, 0));
    assert_eq!(world.status(world.size() - 1).state_bytes, world.status(0).state_bytes);
}

#[test]
fn a_full_service_reads_and_deletes_and_then_writes_again() {
    for protocol in [Paxos, Minbft, Pbft] {
        let mut world = service(protocol);
        limit(&mut world, 1, LIMIT);
        let stored = fill(&mut world);
        assert!((5..=8).contains(&stored), "{protocol}: {stored} values");
        assert_eq!(call(&mut world, &format!("get k{stored}")), "(none)");
        assert_eq!(call(&mut world, "get k0").len(), 200);
        (1..stored).for_each(|key| assert_eq!(call(&mut world, &format!("delete k{key}")), "ok"));
        pass(&mut world, SECOND_US / 4);
        assert_eq!(call(&mut world, "put a 1"), "ok", "{protocol}");
        limit(&mut world, 2, 10);
        assert_eq!(call(&mut world, "put a 2"), NEVER, "{protocol}");
        limit(&mut world, 3, LIMIT);
        assert_eq!(call(&mut world, "put a 3"), "ok", "{protocol}");
    }
}

#[test]
fn small_disks_limit_the_state_once_they_are_more_than_may_fail_and_until_they_grow() {
    for protocol in [Paxos, Pbft] {
        let mut world = service(protocol);
        world.resize_disk(0, 8);
        pass(&mut world, 3 * SECOND_US);
        assert_eq!((call(&mut world, "put a 1"), world.status(1).state_room), ("ok".to_owned(), None));
        world.resize_disk(1, 8 * LIMIT);
        pass(&mut world, 3 * SECOND_US);
        // A replica votes once in a period, so the second checkpoint waits for the next one.
        let stored = (0..9).position(|key| {
            pass(&mut world, SECOND_US);
            call(&mut world, &format!("put k{key} {}", "v".repeat(200))) == NEVER
        });
        assert_eq!((stored, world.status(0).state_room), (Some(5), Some(LIMIT)), "{protocol}");
        world.schedule(world.now_us(), Fault::Crash(world.size() - 1, SECOND_US / 10));
        assert_eq!(call(&mut world, "get k0").len(), 200);
        assert_eq!(call(&mut world, "delete a"), "ok");
        assert_eq!(call(&mut world, "put a 2"), NEVER, "{protocol}");
        catch_up(&mut world);
        assert_eq!(world.status(world.size() - 1).state_room, Some(LIMIT));
        world.resize_disk(1, 1 << 40);
        run_until(&mut world, "no limit", |world| world.status(0).state_room.is_none());
        assert_eq!(call(&mut world, "put a 3"), "ok", "{protocol}");
    }
}

#[test]
fn a_replica_refuses_alike_after_a_restart_and_after_a_transfer() {
    for protocol in [Paxos, Pbft] {
        let mut world = service(protocol);
        let last = world.size() - 1;
        // The others enter a configuration meanwhile, so this replica needs their state.
        world.schedule(world.now_us(), Fault::Crash(last, 5 * SECOND_US));
        limit(&mut world, 1, LIMIT);
        fill(&mut world);
        pass(&mut world, 6 * SECOND_US);
        for round in 0..2 {
            assert_eq!(call(&mut world, &format!("put a {round}")), NEVER, "{protocol}");
            catch_up(&mut world);
            assert!(world.status(last).state_bytes > LIMIT);
            world.schedule(world.now_us(), Fault::Crash(last, SECOND_US / 10));
            pass(&mut world, SECOND_US);
        }
    }
}

#[test]
fn replicas_agree_while_the_state_crosses_the_limit_both_ways_and_machines_fail() {
    for (seed, protocol) in (1..).zip([Paxos, Pbft, Minbft]) {
        let mut setting =
            Setting { durable: true, commands: 150, value_bytes: 100, ..Setting::calm(protocol) };
        setting.config.state_bytes_max = 400;
        let mut world = World::new(setting, seed, Trace::off());
        world.schedule_chaos(2 * SECOND_US);
        run_until(&mut world, "all commands", |world| world.clients().are_done());
        let answers = world.clients().history().iter().filter_map(|record| record.answer.as_ref());
        let refused = answers.filter(|(_, answer)| answer == NEVER).count();
        assert!((10..300).contains(&refused), "{protocol}: {refused} refusals");
    }
}
