//! Calls with idempotency keys, which other sessions repeat. The world checks at each step that no unique
//! command executes twice, and that correct replicas have equal states. The clients check that a key has one
//! answer.

use smr_consensus::ProtocolName::{self, Ebawa, Minbft, Paxos, Pbft};
use smr_sim::check::bank::check_bank;
use smr_sim::check::kv::check_kv;
use smr_sim::erratic::ERRATIC;
use smr_sim::history::{Ask, BankOp};
use smr_sim::trace::Trace;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

fn setting(protocol: ProtocolName) -> Setting {
    let calm = Setting::calm(protocol);
    Setting { keyed: true, clients: 4, commands: 60, pause_us_max: 40_000, durable: true, ..calm }
}

/// Runs until all calls have ended, and all replicas are equal.
fn finish(world: &mut World) {
    let is_settled = |world: &World| {
        let stands: Vec<_> = world.survivors().iter().map(|machine| world.status(*machine)).collect();
        let first = (stands[0].executed, stands[0].digest);
        stands.iter().all(|status| (status.executed, status.digest) == first && status.healing.is_none())
    };
    let (protocol, end_us) = (world.setting().protocol, world.now_us() + 600 * SECOND_US);
    while !world.clients().are_done() || !is_settled(world) {
        assert!(world.now_us() < end_us, "{protocol}: {:?}", world.clients().unanswered());
        world.run(world.now_us() + SECOND_US, u64::MAX).unwrap_or_else(|why| panic!("{protocol}: {why}"));
    }
}

fn in_chaos(setting: Setting, seed: u64) -> World {
    let mut world = World::new(setting, seed, Trace::off());
    world.schedule_chaos(2 * SECOND_US);
    finish(&mut world);
    world
}

fn unanswered(world: &World) -> usize {
    world.clients().history().iter().filter(|record| record.answer.is_none()).count()
}

fn keys_execute_once(seed: u64, protocol: ProtocolName) {
    let world = in_chaos(setting(protocol), seed);
    check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
    let world = in_chaos(Setting { application: "bank".into(), ..setting(protocol) }, seed);
    check_bank(world.clients().history(), u64::MAX)
        .unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
    assert!(unanswered(&world) < 20, "{protocol}, seed {seed}: {}", unanswered(&world));
}

#[test]
fn a_key_executes_once_while_machines_fail() {
    (1..).zip([Paxos, Pbft, Minbft, Ebawa]).for_each(|(seed, protocol)| keys_execute_once(seed, protocol));
}

#[test]
#[ignore = "runs many seeds; .ci/full runs it"]
fn extended_a_key_executes_once_with_many_seeds() {
    let protocols = [Paxos, Pbft, Minbft, Ebawa].into_iter().cycle();
    (5..100).zip(protocols).for_each(|(seed, protocol)| keys_execute_once(seed, protocol));
}

#[test]
fn replicas_agree_on_the_keys_that_a_full_room_refuses() {
    for (seed, protocol) in (1..).zip([Paxos, Pbft]) {
        let mut setting = Setting { value_bytes: 300, ..setting(protocol) };
        setting.config.idempotency_bytes_max = 24 << 10;
        let world = in_chaos(setting, seed);
        check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{protocol}: {why}"));
        assert!((10..110).contains(&unanswered(&world)), "{protocol}: {} refusals", unanswered(&world));
    }
}

#[test]
fn a_repeat_runs_in_place_of_a_payment_that_has_expired() {
    for protocol in [Paxos, Pbft] {
        let mut setting =
            Setting { commands: 0, clients: 2, application: "bank".into(), ..setting(protocol) };
        setting.client_config.deadline_ms = 2000;
        let mut world = World::new(setting, 1, Trace::off());
        let pass = |world: &mut World, us| world.run(world.now_us() + us, u64::MAX).expect("no violation");
        pass(&mut world, 2 * SECOND_US);
        (0..2).for_each(|client| world.connect(client, &[client]));
        // These are no calls of the repeater's partner, so it has only the payment to repeat.
        for account in ["ann", "bob"] {
            world.ask(1, Ask::Bank(BankOp::Neutral(format!("open {account}"))));
            pass(&mut world, SECOND_US / 10);
        }
        world.ask(0, Ask::Bank(BankOp::Pay("ann".into(), "bob".into(), 5)));
        pass(&mut world, 3 * SECOND_US / 2);
        (0..2).for_each(|_| world.repeat(1));
        pass(&mut world, SECOND_US);
        assert_eq!(world.clients().unanswered(), ["c1: 2 in flight, 0 to ask"], "{protocol}");
        for amount in [100, 1] {
            world.ask(1, Ask::Bank(BankOp::Deposit("ann".into(), amount)));
            pass(&mut world, SECOND_US / 10);
        }
        let answers =
            world.clients().history()[2..].iter().filter_map(|record| Some(&*record.answer.as_ref()?.1));
        assert_eq!(answers.collect::<Vec<_>>(), ["ok", "100", "96"], "{protocol}");
    }
}

/// The first client's results differ between replicas. Its repeats get the same fault, also from the journal.
#[test]
fn the_fault_of_a_culprit_is_the_outcome_of_a_key_and_of_its_repeats() {
    let mut setting = Setting { commands: 0, clients: 2, application: ERRATIC.into(), ..setting(Pbft) };
    (setting.config.consensus.log_slots_max, setting.config.checkpoint_slots) = (64, 2);
    setting.config.confirm = 1;
    let mut world = World::new(setting, 1, Trace::off());
    world.run(2 * SECOND_US, u64::MAX).expect("no violation");
    (0..2).for_each(|client| world.connect(client, &[0, 1, 2, 3]));
    for command in ["reply 1 always", "value 2 always", "key 3 always"] {
        world.ask(0, Ask::Bank(BankOp::Neutral(command.into())));
        (0..2).for_each(|_| {
            world.repeat(1);
            finish(&mut world);
        });
    }
    world.run(world.now_us() + SECOND_US, u64::MAX).expect("no violation");
    let is_fault = |answer: &str| answer.contains("the command has had no effect");
    let history = world.clients().history();
    assert!(history.iter().all(|record| record.answer.as_ref().is_some_and(|(_, text)| is_fault(text))));
    assert_eq!(world.clients().unknown(), 0);
    assert!(world.status(0).stable >= world.observer().last_command());
}
