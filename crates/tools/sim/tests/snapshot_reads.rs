//! Reads of an atomic application, which run on the state after a confirmed slot.

use smr_consensus::ProtocolName::{self, Mencius, Paxos, Pbft};
use smr_sim::check::transfers::check_transfers;
use smr_sim::clients::Kind;
use smr_sim::history::{Ask, BankOp};
use smr_sim::trace::Trace;
use smr_sim::transfers::TRANSFERS;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

use crate::reads::{SECOND_US, answer, pass};

/// Each of three clients has a session, and the contact of its number.
pub(crate) fn service(protocol: ProtocolName, seed: u64, change: fn(&mut Setting)) -> World {
    let application = TRANSFERS.into();
    let mut setting = Setting { application, commands: 0, durable: true, ..Setting::calm(protocol) };
    (setting.client_config, setting.config.confirm) = (smr_client::Config::default(), 1);
    change(&mut setting);
    let mut world = World::new(setting, seed, Trace::off());
    pass(&mut world, 2 * SECOND_US);
    for client in 0..3 {
        world.connect(client, &[client]);
        call(&mut world, client, &format!("move 0 1 1 by-{client}"));
    }
    world
}

pub(crate) fn ask(world: &mut World, client: usize, command: &str) -> usize {
    world.ask(client, Ask::Bank(BankOp::Neutral(command.into())));
    world.clients().history().len() - 1
}

pub(crate) fn call(world: &mut World, client: usize, command: &str) -> String {
    let asked = ask(world, client, command);
    answer(world, asked)
}

/// Reads for a second. Returns the number of slots meanwhile, and whether one of them had a command.
pub(crate) fn read_often(mut world: World) -> (u64, bool) {
    let (slots, command) = (world.observer().slots(), world.observer().last_command());
    let end_us = world.now_us() + SECOND_US;
    while world.now_us() < end_us {
        assert_eq!(call(&mut world, 1, "audit"), "3 -3 3 0 0 0");
    }
    (world.observer().slots() - slots, world.observer().last_command() > command)
}

#[test]
fn reads_take_only_the_slots_that_keep_the_time_current() {
    let (slots, has_commands) = read_often(service(Paxos, 1, |_| ()));
    assert!((8..=12).contains(&slots) && !has_commands, "{slots} slots");
}

#[test]
fn reads_go_through_the_log_if_the_service_key_signs_them_or_a_setting_says_so() {
    assert!(read_often(service(Pbft, 1, |it| it.client_kinds = vec![Kind::Released])).1);
    assert!(read_often(service(Paxos, 1, |it| it.config.confirm = 0)).1);
    assert!(read_often(service(Paxos, 1, |it| it.config.ordered_reads = 1)).1);
}

#[test]
fn an_endless_read_never_enters_the_log_and_is_paused_after_its_second_fault() {
    let mut world = service(Paxos, 1, |_| ());
    let written = world.observer().last_command();
    for _ in 0..2 {
        let endless = ask(&mut world, 1, "audit endlessly");
        assert_eq!(call(&mut world, 1, "audit"), "3 -3 3 0 0 0");
        assert_eq!(world.clients().history()[endless].answer, None);
        assert!(answer(&mut world, endless).contains("without end"));
    }
    let began_us = world.now_us();
    assert!(!call(&mut world, 1, "audit endlessly").contains("without end"));
    assert!(world.now_us() < began_us + SECOND_US);
    assert_eq!(world.observer().last_command(), written);
}

#[test]
fn a_read_waits_outside_of_the_log_for_a_quorum_and_for_a_new_primary() {
    for faults in [vec![Fault::Pause(0, 3 * SECOND_US), Fault::Pause(2, 3 * SECOND_US)], vec![Fault::Kill(0)]]
    {
        let mut world = service(Paxos, 1, |_| ());
        pass(&mut world, SECOND_US);
        let written = world.observer().last_command();
        faults.into_iter().for_each(|fault| world.schedule(world.now_us(), fault));
        assert_eq!(call(&mut world, 1, "audit"), "3 -3 3 0 0 0");
        assert_eq!(world.observer().last_command(), written);
    }
}

/// Each client repeats its command, and one of them writes. Replicas need different times for a slot.
pub(crate) fn read_beside_writes(protocol: ProtocolName, seed: u64, faults: &[Fault]) {
    let mut world = service(protocol, seed, |it| it.execution_us_max = 20_000);
    for (fault, number) in faults.iter().zip(1..) {
        world.schedule(world.now_us() + number * SECOND_US / 2, fault.clone());
    }
    let (mut last, writer) = ([0; 3], usize::try_from(seed % 3).expect("below 3"));
    for _ in 0..500 * (faults.len() + 2) {
        for (client, asked) in last.iter_mut().enumerate() {
            if world.clients().history()[*asked].answer.is_some() {
                let command =
                    if client == writer { format!("move 0 1 {}", *asked + 2) } else { "audit".into() };
                *asked = ask(&mut world, client, &command);
            }
        }
        pass(&mut world, 1_000);
    }
    last.into_iter().for_each(|asked| drop(answer(&mut world, asked)));
    check_transfers(world.clients().history()).unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
}

#[test]
fn reads_beside_open_slots_are_linearizable() {
    read_beside_writes(Paxos, 1, &[]);
    read_beside_writes(Mencius, 2, &[]);
}

fn read_through_faults(seeds: std::ops::RangeInclusive<u64>) {
    for seed in seeds {
        let victim = usize::try_from(seed / 3 % 3).expect("below 3");
        let (cut, crash) = (Fault::Cut([victim, 3 + victim].into()), Fault::Crash((victim + 1) % 3, 300_000));
        let faults = [cut, Fault::Reconnect, crash, Fault::Pause(victim, 400_000)];
        read_beside_writes(if seed % 2 == 0 { Mencius } else { Paxos }, seed, &faults);
    }
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn reads_are_linearizable_through_partitions_and_crashes() {
    read_through_faults(1..=6);
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_snapshot_reads() {
    read_through_faults(1..=300);
}
