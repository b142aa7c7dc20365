//! A member hands over to its successor, while another machine dies for good at some moment of that.

use smr_consensus::ProtocolName;
use smr_sim::check::kv::check_kv;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::members::Seat;
use smr_sim::world::{Setting, World};
use smr_wire::Epoch;

fn run_until(world: &mut World, what: &str, done: impl Fn(&World) -> bool) {
    let until_us = world.now_us() + 30_000_000;
    while !done(world) {
        world.run(world.now_us() + 200, u64::MAX).unwrap_or_else(|violation| panic!("{what}: {violation}"));
        let all = || Vec::from_iter(world.survivors().into_iter().map(|machine| world.status(machine)));
        assert!(world.now_us() < until_us, "{what}: not in time: {:#?}", all());
    }
}

/// A moment of the handover, by what the victim knows.
type Moment = fn(&World, usize) -> bool;

const MOMENTS: [Moment; 4] = [
    |world, victim| world.replica(victim).system().configurations.barrier().is_some(),
    |world, victim| world.replica(victim).system().resharing.pending.is_some(),
    |world, victim| world.replica(victim).group().configuration.0 > 0,
    |world, victim| world.status(victim).epoch > Epoch(1),
];

fn survives(protocol: ProtocolName, moment: usize, seed: u64, after_loss: fn(&mut World)) {
    let what = format!("{protocol}, moment {moment}, seed {seed}");
    let calm = Setting::calm(protocol);
    // A machine with a disk and a trusted core would return.
    let durable = matches!(protocol, ProtocolName::Paxos | ProtocolName::Pbft);
    let setting = Setting { durable, clients: 2, commands: 80, pause_us_max: 60_000, ..calm };
    let mut world = World::new(setting, seed, Trace::off());
    run_until(&mut world, &what, |world| world.clients().answered() > 20);
    let (size, key) = (world.size(), world.replica(0).group_key().expect("it serves").1.service_key);
    let (leaver, victim) = [(0, 1), (2, 0), (1, 2)][usize::try_from(seed % 3).expect("small")];
    let mut seats = vec![Seat::Present; size];
    seats[leaver] = Seat::New;
    world.plan_replacements();
    world.want(protocol, 1, &seats);
    run_until(&mut world, &what, |world| MOMENTS[0](world, victim));
    assert!(world.replica(size).vitals(world.clock()).inherited.copies > 0, "{what}");
    run_until(&mut world, &what, |world| MOMENTS[moment](world, victim));
    world.schedule(world.now_us(), Fault::Kill(victim));
    assert!(!world.clients().are_done(), "{what}: the load has ended too early");
    after_loss(&mut world);
    run_until(&mut world, &what, |world| world.is_as_wanted() && world.clients().are_done());
    run_until(&mut world, &what, |world| world.replica(size).known_replicas().partner.is_none());
    let (epoch, now) = world.replica(size).group_key().expect("it serves");
    assert_eq!((epoch, now.service_key, world.status(size).share), (Epoch(2), key, true), "{what}");
    assert_eq!(world.clients().unknown(), 0, "{what}");
    check_kv(world.clients().history()).unwrap_or_else(|why| panic!("{what}: {why}"));
}

fn all_survive(seeds: u64) {
    for protocol in [ProtocolName::Paxos, ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Ebawa] {
        for moment in 0..MOMENTS.len() {
            (0..seeds).for_each(|seed| survives(protocol, moment, seed + moment as u64, |_| {}));
        }
    }
}

#[test]
#[ignore = "simulates for seconds; .ci/run runs it"]
fn writes_and_the_service_key_survive_the_loss_of_another_machine_during_a_handover() {
    all_survive(1);
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_handovers_survive_the_loss_of_another_machine() {
    all_survive(12);
}

#[test]
fn a_successor_that_restarts_cannot_deal_until_it_has_the_share_of_its_leaver_again() {
    survives(ProtocolName::Paxos, 1, 0, |world| {
        let pairing = world.replica(3).vitals(world.clock()).pairing.unwrap();
        world.schedule(world.now_us(), Fault::Crash(3, 100_000));
        world.run(world.now_us() + 5_000_000, u64::MAX).unwrap();
        assert!(world.status(3).reshares && !world.status(3).share, "{:?}", world.status(3));
        world.pair(3, pairing);
    });
}
