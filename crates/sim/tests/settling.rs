//! Programs with mistakes: replies and writes that differ between replicas, and commands that compute for
//! long or without end. Only the mistaken command may fail, and no command has two answers.

use std::collections::BTreeMap;

use smr_consensus::ProtocolName;
use smr_replica::{Config, Scheduling, Version};
use smr_sim::Misdeed;
use smr_sim::careless::CARELESS;
use smr_sim::check::linear;
use smr_sim::clients::Kind;
use smr_sim::history::{Ask, BankOp, Record};
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::client::FaultModel;

const SECOND_US: u64 = 1_000_000;

const PROTOCOLS: [ProtocolName; 4] =
    [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Ebawa, ProtocolName::Paxos];

/// A service whose first client makes mistakes, and whose machines compute at different speeds.
fn setting(protocol: ProtocolName, misdeeds: BTreeMap<u16, Misdeed>) -> Setting {
    let config = Config { checkpoint_slots: 40, ..Config::default() };
    Setting {
        application: CARELESS.into(),
        commands: 40,
        pause_us_max: 200_000,
        misdeeds,
        config,
        client_kinds: vec![Kind::Current, Kind::Released],
        client_config: smr_client::Config { deadline_ms: 120_000, ..Setting::calm(protocol).client_config },
        durable: true,
        ..Setting::calm(protocol)
    }
}

/// Begins under the first release, so that mistakes are made before the upgrade to the latest one, too.
fn started(setting: Setting, seed: u64) -> World {
    let mut world = World::new(Setting { version: Version::V0_1_0, ..setting }, seed, Trace::off());
    world.upgrade(SECOND_US);
    world
}

fn world(protocol: ProtocolName, seed: u64, misdeeds: BTreeMap<u16, Misdeed>) -> World {
    started(setting(protocol, misdeeds), seed)
}

fn run_while(world: &mut World, what: &str, waits: impl Fn(&World) -> bool) {
    let began_us = world.now_us();
    while waits(world) {
        let until_us = world.now_us() + SECOND_US / 10;
        world.run(until_us, u64::MAX).expect("no violation");
        assert!(until_us < began_us + 120 * SECOND_US, "{what} waits in vain");
    }
}

/// Runs until the log decides on commands.
fn until_decided(world: &mut World) {
    run_while(world, "the upgrade", |world| world.status(0).version < Version::V0_2_0);
}

/// Runs until all commands are answered and all correct replicas are equal.
fn finish(world: &mut World, what: &str) {
    let equal = |world: &World| {
        let stands: Vec<_> = world.survivors().iter().map(|m| world.status(*m)).collect();
        let first = (stands[0].executed, stands[0].digest);
        stands.iter().all(|status| (status.executed, status.digest) == first && status.healing.is_none())
    };
    while !world.clients().are_done() || !equal(world) {
        let until_us = world.now_us() + SECOND_US;
        world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{what}: {violation}"));
        let waiting = world.clients().unanswered();
        let slots: Vec<_> =
            world.survivors().iter().map(|m| (world.status(*m).executed, world.status(*m).stable)).collect();
        assert!(until_us < 600 * SECOND_US, "{what}: {waiting:?}, {slots:?}");
    }
}

/// The first run. With each known mistake of ours, one of the next few fails.
const FIRST: u64 = 20;

/// Number of runs for each protocol.
fn seeds() -> u64 {
    std::env::var("SETTLING_SEEDS").map_or(6, |seeds| seeds.parse().expect("a number"))
}

fn text(record: &Record) -> Option<&str> {
    if let Ask::Bank(BankOp::Neutral(text)) = &record.ask { Some(text) } else { None }
}

/// Number of commands by their word and fault.
type Faults = BTreeMap<(String, Option<String>), i32>;

/// Finishes the run `what`, and checks that only mistaken commands failed.
fn check(world: &mut World, what: &str, faults: &mut Faults) {
    finish(world, what);
    let history = world.clients().history();
    linear::check_kv(history).unwrap_or_else(|why| panic!("{what}: {why}"));
    for record in history {
        let (_, answer) = record.answer.as_ref().unwrap_or_else(|| panic!("{what}: {record:?}"));
        let fault = answer.strip_prefix("fault: ");
        match text(record) {
            None => assert_eq!(fault, None, "{what}: {record:?}"),
            Some(text) => {
                let word = text.split(' ').next().unwrap_or_default().to_owned();
                *faults.entry((word, fault.map(ToOwned::to_owned))).or_insert(0) += 1;
            }
        }
    }
}

fn count(faults: &Faults, word: &str, part: &str) -> i32 {
    let is_it = |key: &(String, Option<String>)| {
        key.0 == word && key.1.as_ref().is_some_and(|fault| fault.contains(part))
    };
    faults.iter().filter(|(key, _)| is_it(key)).map(|(_, count)| count).sum()
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn only_mistaken_commands_fail_and_none_has_two_answers() {
    let mut faults = Faults::new();
    for protocol in PROTOCOLS {
        for seed in FIRST..FIRST + seeds() {
            let lie = match seed % 3 {
                0 => None,
                1 => Some(Misdeed::LieInReplies),
                _ => Some(Misdeed::ForgeReports),
            };
            let faulty = lie.filter(|_| protocol == ProtocolName::Pbft).map(|lie| (3, lie));
            let mut world = world(protocol, seed, faulty.into_iter().collect());
            check(&mut world, &format!("{protocol}, seed {seed}"), &mut faults);
        }
    }
    println!("{faults:#?}");
    assert!(count(&faults, "pid", "different replies") > 10);
    assert!(count(&faults, "spin", "without end") > 5);
    assert!(count(&faults, "get", "on which the replicas differ") > 5);
    assert_eq!(["slow", "put", "poison"].map(|word| count(&faults, word, "")), [0; 3]);
}

/// With trusted cores, f+1 replicas sign a reply. So a faulty replica and one correct replica can sign each
/// of two replies, if the program gives different ones. If it does not, no lie about results may matter.
#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn forged_reports_change_no_reply_of_a_correct_program() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Ebawa] {
        for seed in FIRST..FIRST + seeds() {
            let faulty = protocol.profile().replicas(1) - 1;
            let setting = Setting {
                application: "kv".into(),
                ..setting(protocol, [(faulty, Misdeed::ForgeReports)].into())
            };
            let mut world = started(setting, seed);
            let mut faults = Faults::new();
            check(&mut world, &format!("{protocol}, seed {seed}"), &mut faults);
            assert!(faults.keys().all(|(_, fault)| fault.is_none()), "{protocol}, seed {seed}: {faults:?}");
        }
    }
}

#[test]
fn mistakes_are_settled_while_machines_crash_and_links_fail() {
    let mut faults = Faults::new();
    // With trusted cores, all replicas must report. So a case may wait for one that has stopped.
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos] {
        for seed in FIRST..FIRST + seeds() {
            let mut world = world(protocol, seed, BTreeMap::new());
            until_decided(&mut world);
            let size = world.survivors().len();
            for round in 0..8 {
                let (at_us, first) = (world.now_us() + 3 * round * SECOND_US, usize::try_from(seed + round));
                let first = first.expect("few rounds") % size;
                world.schedule(at_us, Fault::Crash(first, 2 * SECOND_US));
                world.schedule(at_us + SECOND_US, Fault::Cut([(first + 1) % size].into()));
                world.schedule(at_us + 2 * SECOND_US, Fault::Reconnect);
            }
            check(&mut world, &format!("{protocol}, seed {seed}"), &mut faults);
        }
    }
    println!("{faults:#?}");
    assert!(count(&faults, "spin", "without end") > 0);
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_configuration_ends_though_results_differ_in_its_last_slots() {
    let mut faults = Faults::new();
    for protocol in PROTOCOLS {
        for seed in FIRST..FIRST + seeds() {
            let mut world = world(protocol, seed, BTreeMap::new());
            until_decided(&mut world);
            let size = world.survivors().len();
            for round in 0..3 {
                let victim = usize::try_from(seed + round).expect("few rounds") % size;
                let forgets = match protocol.profile().model {
                    FaultModel::Hybrid => Fault::Reboot(victim),
                    FaultModel::Byzantine | FaultModel::Crash => Fault::Forget(victim),
                };
                let before = world.status(victim).voters.configuration;
                world.schedule(world.now_us(), forgets);
                // No other replica may forget before all have entered the next configuration.
                let waits = |world: &World| {
                    (0..size)
                        .any(|m| !world.status(m).votes || world.status(m).voters.configuration <= before)
                };
                run_while(&mut world, &format!("{protocol}, seed {seed}"), waits);
            }
            check(&mut world, &format!("{protocol}, seed {seed}"), &mut faults);
        }
    }
    println!("{faults:#?}");
    assert!(count(&faults, "pid", "different replies") > 0);
}

/// Sends a command, and returns its answer.
fn call(world: &mut World, command: &str) -> String {
    world.ask(0, Ask::Bank(BankOp::Neutral(command.to_owned())));
    let answer = |world: &World| world.clients().history().last().expect("just asked").answer.clone();
    run_while(world, command, |world| answer(world).is_none());
    answer(world).expect("it has come").1
}

/// A `paxos` service in which replica 0 has written another value than replica 1. Replica 2 is cut off.
fn with_an_odd_value(seed: u64, config: Config) -> World {
    let calm = setting(ProtocolName::Paxos, BTreeMap::new());
    let setting = Setting { commands: 0, config, ..calm };
    let mut world = World::new(setting, seed, Trace::off());
    run_while(&mut world, "the key", |world| (0..3).any(|machine| !world.status(machine).share));
    call(&mut world, "put x first");
    world.schedule(world.now_us(), Fault::Cut([2].into()));
    call(&mut world, "odd x");
    world
}

fn run_for(world: &mut World, seconds: u64) {
    world.run(world.now_us() + seconds * SECOND_US, u64::MAX).expect("no violation");
}

#[test]
fn one_odd_replica_spoils_no_value_though_the_third_report_is_late() {
    for seed in 0..seeds() {
        let mut world = with_an_odd_value(seed, Config::default());
        world.schedule(world.now_us() + 2 * SECOND_US, Fault::Reconnect);
        run_for(&mut world, 10);
        assert_eq!(call(&mut world, "get x"), "common", "seed {seed}");
        assert_eq!(world.status(0).program_faults, [], "seed {seed}");
    }
}

#[test]
fn the_log_waits_five_seconds_for_the_report_of_a_replica_that_is_gone() {
    let mut world = with_an_odd_value(1, Config::default());
    run_for(&mut world, 4);
    assert_eq!(world.status(0).program_faults, []);
    run_for(&mut world, 3);
    assert!(call(&mut world, "get x").contains("on which the replicas differ"));
}

#[test]
fn a_busy_service_does_not_fill_its_log_while_it_waits_for_a_report() {
    let mut config = Config { checkpoint_slots: 20, ..Config::default() };
    config.consensus.log_slots_max = 80;
    let mut world = with_an_odd_value(1, config);
    run_for(&mut world, 1);
    for number in 0..100 {
        world.ask(0, Ask::Bank(BankOp::Neutral(format!("put y busy-{number}"))));
        world.run(world.now_us() + SECOND_US / 50, u64::MAX).expect("no violation");
    }
    assert!(call(&mut world, "get x").contains("on which the replicas differ"));
    assert!(world.status(0).stable.0 > 80, "{:?}", world.status(0));
}

#[test]
fn a_configuration_ends_though_many_cases_wait_for_a_replica_that_is_gone() {
    let calm = setting(ProtocolName::Paxos, BTreeMap::new());
    let setting = Setting { commands: 0, config: Config::default(), ..calm };
    let mut world = World::new(setting, 1, Trace::off());
    run_while(&mut world, "the key", |world| (0..3).any(|machine| !world.status(machine).share));
    world.schedule(world.now_us(), Fault::Cut([2].into()));
    for number in 0..20 {
        call(&mut world, &format!("odd x{number}"));
        world.run(world.now_us() + SECOND_US / 5, u64::MAX).expect("no violation");
    }
    let before = world.status(0).voters.configuration;
    world.reschedule(&Scheduling::sequential());
    run_while(&mut world, "the configuration", |world| world.status(0).voters.configuration == before);
}
