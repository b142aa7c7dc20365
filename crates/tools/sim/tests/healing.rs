//! Bits flip in the memory of one replica's application. The replica must notice this within the promised
//! number of checkpoints, fetch the correct state, and accept commands again. No client may receive a wrong
//! value.

use std::collections::{BTreeMap, BTreeSet};

use smr_consensus::ProtocolName;
use smr_replica::{Config, Halt, Phase};
use smr_sim::Misdeed;
use smr_sim::check::kv::check_kv;
use smr_sim::erratic::ERRATIC;
use smr_sim::history::{Ask, BankOp};
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_state::SOUND_WITHIN_CUTS;

const VICTIM: usize = 2;

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 5_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

fn world(protocol: ProtocolName, seed: u64) -> World {
    let setting = Setting {
        misdeeds: BTreeMap::from([(u16::try_from(VICTIM).expect("small"), Misdeed::FailMemory)]),
        commands: 1_500,
        ..Setting::calm(protocol)
    };
    World::new(setting, seed, Trace::off())
}

/// Flips bits once. Returns the number of checkpoints until the replica noticed it, or `None` if a write
/// replaced the damaged page before.
fn flip(protocol: ProtocolName, seed: u64) -> Option<u64> {
    let mut world = world(protocol, seed);
    let all: Vec<usize> = (0..world.setting().protocol.profile().replicas(1).into()).collect();
    let run = |world: &mut World| {
        let until_us = world.now_us() + LOOK_US;
        world
            .run(until_us, u64::MAX)
            .unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
        assert!(world.now_us() < LONG_US, "{protocol}, seed {seed}: it takes too long");
    };
    let answered = |world: &World| world.clients().history().iter().filter(|r| r.answer.is_some()).count();
    while answered(&world) < 100 {
        run(&mut world);
    }
    let every = world.setting().config.checkpoint_slots;
    let before = world.status(VICTIM).executed.0 / every;
    world.schedule(world.now_us(), Fault::Flip(VICTIM, seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    let shows = |world: &World| {
        let status = world.status(VICTIM);
        status.phase == Phase::Healing || status.heals > 0
    };
    while !shows(&world) && !world.clients().are_done() {
        run(&mut world);
    }
    let found = shows(&world).then(|| world.status(VICTIM).executed.0 / every - before);
    while world.status(VICTIM).phase != Phase::Ready || !world.clients().are_done() {
        run(&mut world);
    }
    let stand = |world: &World, machine: usize| {
        let status = world.status(machine);
        (status.executed, status.digest)
    };
    while all.iter().any(|machine| stand(&world, *machine) != stand(&world, 0)) {
        run(&mut world);
    }
    check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
    found
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_a_flipped_bit_is_found_within_the_promised_checkpoints_and_healed_and_no_client_sees_it() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft] {
        let found: Vec<Option<u64>> = (1..=6).map(|seed| flip(protocol, seed)).collect();
        let latest = found.iter().flatten().max().copied().unwrap_or_default();
        assert!(found.iter().flatten().count() >= 3, "{protocol}: too few flips were found: {found:?}");
        // A bit that flips after its page was hashed is found at the next comparison, hence one more.
        assert!(latest <= SOUND_WITHIN_CUTS + 1, "{protocol}: {found:?}");
    }
}

/// A service with one replica can fetch the correct state only from its own disk.
#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_replica_without_others_gives_up_and_resumes_from_its_disk_once_it_is_started_again() {
    let mut gave_up = 0;
    for seed in 1..=6 {
        let setting = Setting {
            faults: 0,
            misdeeds: BTreeMap::from([(0, Misdeed::FailMemory)]),
            commands: 1_500,
            durable: true,
            ..Setting::calm(ProtocolName::Solo)
        };
        let mut world = World::new(setting, seed, Trace::off());
        let run = |world: &mut World| {
            let until_us = world.now_us() + LOOK_US;
            world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
            assert!(world.now_us() < LONG_US, "seed {seed}: it takes too long");
        };
        while world.clients().history().iter().filter(|record| record.answer.is_some()).count() < 100 {
            run(&mut world);
        }
        world.schedule(world.now_us(), Fault::Flip(0, seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
        while !world.clients().are_done() {
            if let Some(why) = world.status(0).halted {
                assert!(matches!(why, Halt::Alone(_)), "seed {seed}: {why}");
                gave_up += 1;
                world.schedule(world.now_us(), Fault::Crash(0, LOOK_US));
                while world.status(0).halted.is_some() {
                    run(&mut world);
                }
            }
            run(&mut world);
        }
        assert_eq!(world.status(0).phase, Phase::Ready, "seed {seed}");
    }
    assert!(gave_up >= 3, "only {gave_up} flips were found");
}

/// The liar asks for a checkpoint in each period. The log grants it one after 0, 2 and 6 seconds.
#[test]
fn false_alarms_change_no_reply_and_bring_few_checkpoints() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Ebawa] {
        let misdeeds = BTreeMap::from([(2, Misdeed::RaiseAlarms)]);
        let mut setting =
            Setting { misdeeds, commands: 40, pause_us_max: 200_000, ..Setting::calm(protocol) };
        setting.config = Config { checkpoint_slots: 1000, ..Config::default() };
        let (mut world, mut stable) = (World::new(setting, 1, Trace::off()), BTreeSet::new());
        while world.now_us() < 12_000_000 {
            world.run(world.now_us() + LOOK_US, u64::MAX).unwrap_or_else(|why| panic!("{protocol}: {why}"));
            stable.insert(world.status(0).stable.0);
        }
        assert_eq!(stable.range(1..).count(), 3, "{protocol}: {stable:?}");
        assert!(world.clients().history().iter().all(|record| record.answer.is_some()), "{protocol}");
        check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{protocol}: {why}"));
    }
}

/// Only some bits make a page unreadable, so this tries many.
#[test]
fn a_replica_fetches_the_confirmed_state_if_a_flipped_bit_keeps_it_from_returning_to_its_own() {
    let is_refused = |line: &String| line.contains("is silent") && line.contains("is no longer a page");
    assert!((1..=100).any(|seed| flip_before_an_abort(seed).lines().iter().any(is_refused)));
}

/// Returns once the replica has the state of the others again.
fn flip_before_an_abort(seed: u64) -> Trace {
    let mut setting = Setting {
        application: ERRATIC.into(),
        misdeeds: BTreeMap::from([(u16::try_from(VICTIM).expect("small"), Misdeed::FailMemory)]),
        commands: 0,
        ..Setting::calm(ProtocolName::Pbft)
    };
    // The frequent checkpoints of other runs would find the damage before the abort.
    setting.config = Config { confirm: 1, ..Config::default() };
    let mut world = World::new(setting, 1, Trace::on());
    let settle = |world: &mut World, is_done: &dyn Fn(&World) -> bool| {
        while !is_done(world) {
            let until_us = world.now_us() + LOOK_US;
            world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"));
            assert!(world.now_us() < LONG_US, "seed {seed}: it takes too long");
        }
    };
    let command = |text: &str| Ask::Bank(BankOp::Neutral(text.into()));
    world.ask(0, command("open 1"));
    settle(&mut world, &|world| world.clients().are_done());
    world.schedule(world.now_us(), Fault::Flip(VICTIM, seed.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
    // If this command does not read the damaged page, the page becomes part of a confirmed state.
    world.ask(0, command("note 2"));
    settle(&mut world, &|world| world.clients().are_done());
    world.make_mistake(0, command("value 3 others"));
    settle(&mut world, &|world| {
        let [victim, other] = [VICTIM, 0].map(|machine| world.status(machine));
        world.clients().are_done() && victim.phase == Phase::Ready && victim.digest == other.digest
    });
    world.trace
}
