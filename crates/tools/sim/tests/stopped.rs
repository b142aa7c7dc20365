//! A service that was stopped for longer than its contacts' certificate is valid must accept new clients
//! again.

use smr_consensus::ProtocolName;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 86_400 * SECOND_US;

#[test]
fn after_a_hundred_days_off_every_replica_soon_has_a_valid_certificate() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Minbft, ProtocolName::Paxos] {
        let setting = Setting { commands: 20, durable: true, ..Setting::calm(protocol) };
        let replicas = usize::from(protocol.profile().replicas(setting.faults));
        let mut world = World::new(setting, 1, Trace::off());
        let run = |world: &mut World, us: u64| {
            let until_us = world.now_us() + us;
            world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{protocol}: {violation}"));
        };
        while !world.clients().are_done() {
            run(&mut world, SECOND_US);
        }
        for machine in 0..replicas {
            world.schedule(world.now_us(), Fault::Crash(machine, 100 * DAY_US));
        }
        run(&mut world, 100 * DAY_US);
        let holds = |world: &World, machine: usize| {
            let certificate = world.replica(machine).endpoint_certificate();
            certificate.is_some_and(|certificate| certificate.endpoints.expires > world.clock())
        };
        let begun_us = world.now_us();
        while !(0..replicas).all(|machine| holds(&world, machine)) {
            run(&mut world, SECOND_US / 10);
            assert!(world.now_us() < begun_us + 60 * SECOND_US, "{protocol}: clients stay locked out");
        }
    }
}
