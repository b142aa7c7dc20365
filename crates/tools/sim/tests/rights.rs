//! The administrator gives clients other rights while they call. Simulated replicas have no list at their
//! door, so each of them lets in every client, as a faulty one would.

use smr_consensus::ProtocolName;
use smr_replica::{Right, Rights};
use smr_sim::clients::NEVER;
use smr_sim::history::{Ask, Op, Record};
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// Runs until `done`. Every step checks that correct replicas have executed the same slots alike.
fn run_until(world: &mut World, what: &str, done: impl Fn(&World) -> bool) {
    let end_us = world.now_us() + 120 * SECOND_US;
    while !done(world) {
        let until_us = world.now_us() + SECOND_US / 100;
        world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{what}: {violation}"));
        assert!(until_us < end_us, "{what}: not in time");
    }
}

fn is_executed(record: &Record) -> bool {
    record.answer.as_ref().is_some_and(|(_, text)| text != NEVER)
}

#[test]
fn a_revocation_takes_effect_at_one_slot_for_all_replicas() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Paxos] {
        let mut world = World::new(Setting { commands: 2_000, ..Setting::calm(protocol) }, 1, Trace::off());
        let size = usize::from(protocol.profile().replicas(1));
        let everywhere =
            |is: fn(&World, usize) -> bool| move |world: &World| (0..size).all(|machine| is(world, machine));
        let begun = |world: &World| (0..3).all(|client| answers(world, client, 0) > 10);
        run_until(&mut world, "all clients are served", begun);

        let [writer, reader] = [0, 1].map(|client| world.clients().id(client).0);
        let clients = Some([(writer, Right::All), (reader, Right::Read)].into());
        world.set_rights(1, Rights { order: 1, clients });
        // This one executes the slot later than the others.
        world.schedule(world.now_us(), Fault::Pause(2, SECOND_US / 2));
        let restricts = |world: &World, machine| world.status(machine).rights.order == 1;
        run_until(&mut world, "all have the rights", everywhere(restricts));
        let since_us = world.now_us();
        let served = |world: &World| answers(world, 0, since_us) > 100 && answers(world, 1, since_us) > 20;
        run_until(&mut world, "the others are served", served);

        for record in world.clients().history().iter().filter(|record| record.asked_us > since_us) {
            let reads = matches!(record.ask, Ask::Kv(_, Op::Get));
            let may = record.client == 0 || (record.client == 1 && reads);
            assert!(may || !is_executed(record), "{protocol}: {record:?}");
        }
        run_until(&mut world, "all are equal", |world| {
            let stands = |machine| (world.status(machine).executed, world.status(machine).digest);
            (1..size).all(|machine| stands(machine) == stands(0))
        });
    }
}

/// Number of commands that a client asked after `since_us` and that were executed.
fn answers(world: &World, client: usize, since_us: u64) -> usize {
    let counts =
        |record: &&Record| record.client == client && record.asked_us > since_us && is_executed(record);
    world.clients().history().iter().filter(counts).count()
}
