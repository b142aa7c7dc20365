//! Faulty replicas against reply keys and reads without a slot. Each test builds the situation in which a
//! forgery would succeed if one rule were missing, and ends with the check of linearizability.

mod reads;
mod replies;

use smr_consensus::ProtocolName;
use smr_replica::Scheduling;
use smr_sim::Misdeed;
use smr_sim::check::kv::check_kv;
use smr_sim::event::Letter;
use smr_sim::history::Ask;
use smr_sim::trace::Trace;
use smr_sim::world::{Setting, World};

/// The clients.
const WRITER: usize = 0;
const VICTIM: usize = 1;

/// The faulty replica, unless a test says otherwise. It is a backup.
const LIAR: usize = 2;

const SECOND_US: u64 = 1_000_000;

fn setting(protocol: ProtocolName, faulty: usize, misdeed: Misdeed) -> Setting {
    let misdeeds = [(u16::try_from(faulty).expect("a group is small"), misdeed)].into();
    let mut setting = Setting { misdeeds, clients: 2, commands: 0, encode: true, ..Setting::calm(protocol) };
    // An application that takes a checkpoint is not at rest.
    (setting.config.checkpoint_slots, setting.config.consensus.log_slots_max) = (1_000, 2_000);
    setting
}

/// A service in which time hardly passes, and messages wait for [`deliver`]. Both clients have the liar as
/// their contact, and `k` has the value `old`.
fn staged(protocol: ProtocolName) -> World {
    let setting = setting(protocol, LIAR, Misdeed::FollowScript);
    let scheduling = Scheduling::sequential();
    let mut world = World::directed(Setting { execution_us_max: 0, scheduling, ..setting }, 1);
    world.start();
    while !has_all_keys(&world, 0..world.size()) {
        assert!(world.now_us() < 10 * SECOND_US, "{protocol}: the reply keys are not certified");
        world.pass(10_000);
        deliver(&mut world, all);
    }
    for client in [WRITER, VICTIM] {
        world.connect(client, &[LIAR]);
        assert_eq!(call(&mut world, client, "put k old", all), Some("ok"));
    }
    world
}

/// A service that runs by itself.
fn running(setting: Setting) -> World {
    let mut world = World::new(setting, 1, Trace::off());
    run_until(&mut world, |world| has_all_keys(world, 0..world.size()));
    world
}

fn has_all_keys(world: &World, machines: impl IntoIterator<Item = usize>) -> bool {
    let mut certificates = machines.into_iter().map(|machine| world.replica(machine).reply_key_certificate());
    certificates.all(|certificate| certificate.is_some_and(|it| !it.keys.keys.contains(&None)))
}

#[track_caller]
fn run_until(world: &mut World, is_done: impl Fn(&World) -> bool) {
    let end_us = world.now_us() + 30 * SECOND_US;
    while !is_done(world) {
        assert!(world.now_us() < end_us, "the condition never holds");
        world.run(world.now_us() + 500, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
    }
}

fn all(_: &Letter) -> bool {
    true
}

/// Delivers messages until only those wait that do not pass.
fn deliver(world: &mut World, passes: fn(&Letter) -> bool) {
    while let Some(place) = world.waiting().iter().position(passes) {
        let letter = world.take_letter(place);
        world.arrives(letter);
    }
    assert_eq!(world.take_violation(), None);
}

fn ask(world: &mut World, client: usize, command: &str) {
    world.ask(client, Ask::of_store(command).expect("a command of kv"));
}

fn call<'a>(
    world: &'a mut World,
    client: usize,
    command: &str,
    passes: fn(&Letter) -> bool,
) -> Option<&'a str> {
    // Calls at one instant would count as concurrent.
    world.pass(1);
    ask(world, client, command);
    deliver(world, passes);
    answer(world)
}

/// The answer to the last command, in a linearizable history.
fn answer(world: &World) -> Option<&str> {
    let history = world.clients().history();
    check_kv(history).unwrap_or_else(|why| panic!("linearizability: {why}"));
    history.last()?.answer.as_ref().map(|(_, answer)| answer.as_str())
}

/// The victim reads `k`, gets a forgery, and refuses it.
#[track_caller]
fn assert_refused(mut world: World, passes: fn(&Letter) -> bool) {
    assert_eq!(call(&mut world, VICTIM, "get k", passes), None);
    assert_eq!(world.clients().lies(), 1, "the forgery has not reached the client");
}

struct Rounds {
    ordered_reads: usize,
    median_us: u64,
}

/// The victim writes a value to a running service and reads it, round after round.
fn write_and_read(world: &mut World) -> Rounds {
    let (mut ordered_reads, mut times_us) = (0, Vec::new());
    for _ in 0..30 {
        let (round, began_us) = (world.clients().history().len(), world.now_us());
        let [written, read] = [&format!("put k {round}"), "get k"].map(|command| {
            ask(world, VICTIM, command);
            run_until(world, |world| world.clients().are_done());
            world.observer().last_command()
        });
        assert_eq!(answer(world), Some(round.to_string().as_str()));
        ordered_reads += usize::from(read > written);
        times_us.push(world.now_us() - began_us);
    }
    times_us.sort_unstable();
    Rounds { ordered_reads, median_us: times_us[times_us.len() / 2] }
}
