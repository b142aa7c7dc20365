//! Reads without a slot. The world checks that the state of each contains all commands with earlier answers.

use smr_consensus::ProtocolName::{self, Mencius, Minbft, Paxos, Pbft};
use smr_replica::{Config, Right, Rights};
use smr_sim::clients::{Kind, NEVER};
use smr_sim::history::Ask;
use smr_sim::network::Weather;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

pub(crate) const SECOND_US: u64 = 1_000_000;

/// A service with a value at `k`. Each of three clients has a session, and the contact of its number.
pub(crate) fn service(protocol: ProtocolName, change: fn(&mut Config)) -> World {
    service_with(protocol, |setting| change(&mut setting.config))
}

fn service_with(protocol: ProtocolName, change: impl Fn(&mut Setting)) -> World {
    let mut setting = Setting { commands: 0, durable: true, ..Setting::calm(protocol) };
    setting.client_config = smr_client::Config::default();
    change(&mut setting);
    let mut world = World::new(setting, 1, Trace::off());
    pass(&mut world, 2 * SECOND_US);
    (0..3).for_each(|client| world.connect(client, &[client]));
    for round in 0..5 {
        // A simulated client closes its session once, when it is idle after four commands.
        pass(&mut world, if round == 4 { 5 * SECOND_US } else { 0 });
        for client in 0..3 {
            assert_eq!(call(&mut world, client, &format!("put k {client}{round}")), "ok");
        }
    }
    pass(&mut world, SECOND_US / 5);
    world
}

pub(crate) fn pass(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
}

/// Sends a command, and returns its place in the history.
fn ask(world: &mut World, client: usize, command: &str) -> usize {
    world.ask(client, Ask::of_store(command).expect("a command of kv"));
    world.clients().history().len() - 1
}

pub(crate) fn answer(world: &mut World, asked: usize) -> String {
    let end_us = world.now_us() + 30 * SECOND_US;
    loop {
        if let Some((_, answer)) = &world.clients().history()[asked].answer {
            return answer.clone();
        }
        assert!(world.now_us() < end_us, "no answer to {:?}", world.clients().history()[asked]);
        pass(world, 100);
    }
}

pub(crate) fn call(world: &mut World, client: usize, command: &str) -> String {
    let asked = ask(world, client, command);
    answer(world, asked)
}

/// Whether the read of each client takes a slot.
pub(crate) fn take_slots(world: &mut World) -> [bool; 3] {
    [0, 1, 2].map(|client| {
        let before = world.observer().last_command();
        assert_eq!(call(world, client, "get k"), "24");
        world.observer().last_command() > before
    })
}

#[test]
fn a_read_takes_no_slot_where_machines_do_not_lie() {
    for protocol in [Paxos, Mencius] {
        assert_eq!(take_slots(&mut service(protocol, |_| ())), [false; 3], "{protocol}");
    }
}

#[test]
fn a_read_takes_a_slot_if_the_service_key_signs_it() {
    for protocol in [Pbft, Minbft] {
        let mut released = service_with(protocol, |it| it.client_kinds = vec![Kind::Released]);
        assert_eq!(take_slots(&mut released), [true; 3], "{protocol}");
    }
    let certified = |config: &mut Config| config.certified_replies = 1;
    assert_eq!(take_slots(&mut service(Paxos, certified)), [true; 3]);
    assert_eq!(take_slots(&mut service(Pbft, certified)), [false; 3]);
}

#[test]
fn reads_whose_replies_exceed_the_room_of_a_slot_are_all_answered() {
    let mut world = service(Paxos, |config| {
        (config.reply_bytes_max, config.slot_reply_bytes_max) = (1 << 10, 1 << 10);
    });
    let value = "v".repeat(600);
    assert_eq!(call(&mut world, 0, &format!("put k {value}")), "ok");
    let written = world.observer().last_command();
    let reads = [(); 6].map(|()| ask(&mut world, 0, "get k"));
    assert_eq!(reads.map(|read| answer(&mut world, read)), [value.as_str(); 6]);
    assert_eq!(world.observer().last_command(), written);
}

#[test]
fn a_read_that_fails_takes_no_other_request_to_the_log() {
    let mut world = service(Paxos, |config| {
        (config.reply_bytes_max, config.slot_reply_bytes_max) = (1 << 10, 1 << 10);
    });
    let value = "v".repeat(600);
    assert_eq!(call(&mut world, 0, &format!("put large {value}")), "ok");
    assert_eq!(call(&mut world, 0, &format!("put excessive {value}{value}")), "ok");
    for client in [1, 2] {
        world.connect(client, &[0]);
        assert_eq!(call(&mut world, client, "get k"), "24");
    }
    // The query of the first read waits for the backups, so the other reads share the next one.
    [1, 2].into_iter().for_each(|machine| world.schedule(world.now_us(), Fault::Pause(machine, 20_000)));
    let reads =
        [(0, "get k"), (1, "get excessive"), (2, "get large"), (0, "get large")].map(|(client, read)| {
            pass(&mut world, 2_000);
            ask(&mut world, client, read)
        });
    let [_, failed, others @ ..] = reads.map(|read| answer(&mut world, read));
    assert!(failed.starts_with("fault: "), "{failed}");
    assert_eq!(others, [value.as_str(); 2]);
}

#[test]
fn a_read_sees_the_write_that_another_contact_has_just_answered() {
    for protocol in [Paxos, Mencius, Pbft, Minbft] {
        // An application that takes a checkpoint is not at rest, so a read would go through the log then.
        let mut world = service(protocol, |config| {
            (config.checkpoint_slots, config.consensus.log_slots_max) = (1_000, 2_000);
        });
        let mut ordered = 0;
        for round in 0..60 {
            let value = format!("v{round}");
            assert_eq!(call(&mut world, round % 3, &format!("put k {value}")), "ok");
            let written = world.observer().last_command();
            assert_eq!(call(&mut world, round / 3 % 3, "get k"), value, "{protocol}");
            ordered += u32::from(world.observer().last_command() > written);
        }
        assert_eq!(ordered, 0, "{protocol}: reads that took a slot");
    }
}

#[test]
fn a_contact_that_is_cut_off_answers_no_read_until_it_has_caught_up() {
    for (protocol, alone) in [(Paxos, 0), (Paxos, 1), (Mencius, 0), (Pbft, 1), (Minbft, 1)] {
        let mut world = service(protocol, |_| ());
        // Clients are numbered after the replicas.
        world.schedule(world.now_us(), Fault::Cut([alone, world.size() + alone].into()));
        pass(&mut world, 1_000);
        assert_eq!(call(&mut world, 2, "put k new"), "ok");
        let read = ask(&mut world, alone, "get k");
        pass(&mut world, SECOND_US);
        assert_eq!(world.clients().history()[read].answer, None, "{protocol}, r{alone}");
        world.schedule(world.now_us(), Fault::Reconnect);
        assert_eq!(answer(&mut world, read), "new", "{protocol}, r{alone}");
    }
}

#[test]
fn reads_continue_without_a_slot_while_one_backup_is_down() {
    let mut world = service(Paxos, |_| ());
    world.schedule(world.now_us(), Fault::Kill(2));
    let before = world.observer().last_command();
    assert_eq!([0, 1].map(|client| call(&mut world, client, "get k")), ["24", "24"]);
    assert_eq!(world.observer().last_command(), before);
}

#[test]
fn a_replica_that_has_lost_its_votes_does_not_confirm_the_state_of_one_that_lags() {
    let mut world = service(Paxos, |_| ());
    world.schedule(world.now_us(), Fault::Cut([1, world.size() + 1].into()));
    pass(&mut world, 1_000);
    assert_eq!(call(&mut world, 2, "put k new"), "ok");
    for fault in [Fault::Cut([0].into()), Fault::Forget(2), Fault::Reconnect] {
        world.schedule(world.now_us(), fault);
    }
    pass(&mut world, 1_000);
    assert!(!world.status(2).votes);
    while world.status(2).executed.0 == 0 {
        assert!(world.now_us() < 15 * SECOND_US, "it learns the log of the other one");
        pass(&mut world, 1_000);
    }
    let read = ask(&mut world, 1, "get k");
    pass(&mut world, SECOND_US);
    assert_eq!(world.clients().history()[read].answer, None);
    world.schedule(world.now_us(), Fault::Reconnect);
    assert_eq!(answer(&mut world, read), "new");
}

#[test]
fn a_client_without_rights_reads_nothing() {
    let mut world = service(Paxos, |_| ());
    let clients = Some([(world.clients().id(0).0, Right::Read)].into());
    world.set_rights(1, Rights { order: 1, clients });
    pass(&mut world, SECOND_US);
    assert_eq!([0, 1].map(|client| call(&mut world, client, "get k")), ["24", NEVER]);
}

#[test]
fn a_few_reads_go_through_the_log_and_keep_the_session_active() {
    let mut world = service(Paxos, |_| ());
    let takes_slot = |_: &u32| {
        pass(&mut world, SECOND_US);
        let before = world.observer().last_command();
        assert_eq!(call(&mut world, 0, "get k"), "24");
        world.observer().last_command() > before
    };
    let ordered = (0..60).filter(takes_slot).count();
    assert!((6..=12).contains(&ordered), "{ordered} in a minute");
}

#[test]
fn a_late_answer_to_an_earlier_query_does_not_count() {
    let mut world = service(Paxos, |_| ());
    [0, 2].into_iter().for_each(|machine| world.schedule(world.now_us(), Fault::Pause(machine, 20_000)));
    let first = ask(&mut world, 1, "get k");
    pass(&mut world, 15_000);
    // Both answer the query when their pause ends, and these answers are long on their way.
    let slow = Weather { delay_us_min: 400_000, delay_us_max: 400_000, ..Weather::calm() };
    let late_us = world.now_us() + 400_000;
    world.schedule(world.now_us(), Fault::Weather(slow));
    world.schedule(world.now_us() + 10_000, Fault::Weather(Weather::calm()));
    assert_eq!(answer(&mut world, first), "24");
    world.schedule(world.now_us(), Fault::Cut([1, world.size() + 1].into()));
    pass(&mut world, 1_000);
    assert_eq!(call(&mut world, 2, "put k new"), "ok");
    let left_us = late_us - 30_000 - world.now_us();
    pass(&mut world, left_us);
    let second = ask(&mut world, 1, "get k");
    pass(&mut world, SECOND_US);
    assert_eq!(world.clients().history()[second].answer, None);
}
