//! The primary of distant replicas moves toward the load.

use smr_consensus::ProtocolName::{self, Mencius, Minbft, Paxos, Pbft};
use smr_replica::{Config, Settings};
use smr_sim::history::Ask;
use smr_sim::regions::Regions;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// Regions, and the replicas in them.
const WASHINGTON: usize = 0;
const FRANKFURT: usize = 1;
const TOKYO: usize = 2;

/// From Tokyo to its nearest quorum.
const ROUND_TRIP_MS: u64 = 168;

/// Each region has a client, which knows only its nearest replica. Among three replicas of `paxos`, a backup
/// answers as soon as the primary, so that protocol gets five.
fn setting(protocol: ProtocolName) -> Setting {
    Setting {
        faults: if protocol == Paxos { 2 } else { 1 },
        regions: Some(Regions::five()),
        clients: 5,
        commands: 0,
        near: true,
        config: Config::default(),
        client_config: smr_client::Config::default(),
        ..Setting::calm(protocol)
    }
}

fn world(setting: Setting, local: &Settings) -> World {
    let mut world = World::new(setting, 1, Trace::off());
    world.survivors().into_iter().for_each(|machine| world.adapt(machine, local.clone()));
    pass(&mut world, 5 * SECOND_US);
    world
}

fn pass(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
}

/// The client in `region` writes, and waits for each answer. Returns these times in ms, the shortest first.
fn write(world: &mut World, region: usize, seconds: u64) -> Vec<u64> {
    let (client, until_us) = ((region + 5 - world.size()) % 5, world.now_us() + seconds * SECOND_US);
    let mut times_ms = Vec::new();
    while world.now_us() < until_us {
        let asked_us = world.now_us();
        world.ask(client, Ask::of_store(&format!("put k {asked_us}")).expect("a write"));
        while world.clients().history().last().is_some_and(|record| record.answer.is_none()) {
            assert!(world.now_us() < asked_us + 20 * SECOND_US, "a write has no answer");
            pass(world, 1000);
        }
        times_ms.push((world.now_us() - asked_us) / 1000);
        // Near replicas would answer very many writes.
        pass(world, (asked_us + SECOND_US / 4).saturating_sub(world.now_us()));
    }
    times_ms.sort_unstable();
    times_ms
}

fn median(times_ms: &[u64]) -> u64 {
    times_ms[times_ms.len() / 2]
}

fn view(world: &World) -> u64 {
    world.status(WASHINGTON).view.0
}

#[test]
fn the_primary_follows_the_load_to_tokyo_with_one_short_pause() {
    for protocol in [Paxos, Minbft, Pbft] {
        let world =
            &mut world(Setting { durable: true, encode: true, ..setting(protocol) }, &Settings::new());
        write(world, WASHINGTON, 20);
        let before_ms = median(&write(world, TOKYO, 10));
        let longest_ms = write(world, TOKYO, 70).pop().expect("some writes");
        let after_ms = median(&write(world, TOKYO, 10));
        println!("{protocol}: {before_ms} ms before, {after_ms} ms after, at most {longest_ms} ms");
        assert_eq!(view(world), 2, "{protocol}");
        assert!(after_ms < before_ms && longest_ms <= before_ms + 4 * ROUND_TRIP_MS, "{protocol}");
        let machines = world.survivors().into_iter();
        let reasons =
            Vec::from_iter(machines.filter_map(|it| world.replica(it).vitals(world.clock()).primary_move));
        assert!(reasons.len() > usize::from(world.setting().faults), "`status` believes f+1");
        for reason in reasons {
            assert_eq!(
                (reason.from.index(), reason.contact.index(), reason.load_percent),
                (WASHINGTON, TOKYO, 100)
            );
            assert!(10 * after_ms <= 11 * u64::from(reason.after_ms), "{protocol}: {reason:?}");
        }
    }
}

#[test]
fn the_primary_moves_while_a_replica_is_down() {
    let world = &mut world(setting(Pbft), &Settings::new());
    world.schedule(world.now_us(), Fault::Kill(FRANKFURT));
    write(world, TOKYO, 75);
    assert_eq!(view(world), 2);
}

#[test]
fn a_deposed_primary_does_not_return_soon() {
    let world = &mut world(setting(Minbft), &Settings::new());
    write(world, TOKYO, 60);
    assert_eq!(view(world), 2);
    world.schedule(world.now_us(), Fault::Pause(TOKYO, 5 * SECOND_US));
    write(world, WASHINGTON, 6);
    write(world, TOKYO, 90);
    assert_eq!(view(world), 3);
}

#[test]
fn the_primary_stays_if_it_may_not_move_or_would_gain_nothing() {
    let off = Settings::from([("primary_moves".to_owned(), 0)]);
    for (case, setting, local) in [
        ("turned off", setting(Minbft), off),
        ("one building", Setting { regions: None, ..setting(Minbft) }, Settings::new()),
        ("proposers in turn", Setting { faults: 2, ..setting(Mencius) }, Settings::new()),
        ("three of paxos", Setting { faults: 1, ..setting(Paxos) }, Settings::new()),
    ] {
        let world = &mut world(setting, &local);
        write(world, TOKYO, 60);
        assert_eq!(view(world), 0, "{case}");
    }
}
