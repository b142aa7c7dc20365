//! Links report absent peers, truly and falsely.

use smr_consensus::ProtocolName::{self, Ebawa, Mencius, Minbft, Paxos, Pbft};
use smr_consensus::absences::{Absence, REPORT_MS};
use smr_sim::check::kv::check_kv;
use smr_sim::rng::Rng;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::ReplicaId;

/// No timer of the ordering changes a view in these runs.
const TIMEOUT_MS: u64 = 600_000;

const SILENT: Absence = Absence::Silent { for_ms: TIMEOUT_MS };

/// A service that has answered some commands, and is idle.
fn idle(mut setting: Setting) -> World {
    let timeouts = &mut setting.config.consensus;
    (timeouts.patience_ms, timeouts.new_view_ms, timeouts.slow_turn_ms) =
        (TIMEOUT_MS, TIMEOUT_MS, TIMEOUT_MS);
    let mut world = World::new(Setting { commands: 2, ..setting }, 1, Trace::off());
    answer_all(&mut world, |_| {});
    pass(&mut world, 500);
    world
}

fn pass(world: &mut World, ms: u64) {
    let run = world.run(world.now_us() + 1000 * ms, u64::MAX);
    run.unwrap_or_else(|violation| panic!("{}: {violation}", world.setting().protocol));
}

fn answer_all(world: &mut World, each_period: impl Fn(&mut World)) {
    let until_us = world.now_us() + 10_000_000;
    while !world.clients().are_done() {
        assert!(world.now_us() < until_us, "{}: commands wait", world.setting().protocol);
        each_period(world);
        pass(world, REPORT_MS);
    }
}

fn all_report(world: &mut World, peer: usize, absence: Absence) {
    for machine in world.survivors().into_iter().filter(|machine| *machine != peer) {
        world.report_absence(machine, ReplicaId::at(peer), absence);
    }
}

fn view(world: &World) -> u64 {
    world.replica(1).status().view.0
}

fn survives(protocol: ProtocolName, dead: &[usize], absence: Absence) {
    let faults = u16::try_from(dead.len()).expect("a group is small");
    let mut world = idle(Setting { faults, ..Setting::calm(protocol) });
    dead.iter().for_each(|machine| world.schedule(world.now_us(), Fault::Kill(*machine)));
    pass(&mut world, REPORT_MS);
    world.load(4);
    answer_all(&mut world, |world| dead.iter().for_each(|peer| all_report(world, *peer, absence)));
}

#[test]
fn absent_proposers_are_replaced_without_a_timeout_even_if_the_successor_is_absent_too() {
    for protocol in [Paxos, Pbft, Minbft, Ebawa] {
        survives(protocol, &[0], Absence::Closed);
    }
    survives(Paxos, &[0, 1], SILENT);
    survives(Mencius, &[0, 1], SILENT);
}

#[test]
fn an_idle_service_changes_its_view_only_for_closed_links_to_its_primary() {
    let view_after = |peer, absence| {
        let mut world = idle(Setting::calm(Paxos));
        all_report(&mut world, peer, absence);
        pass(&mut world, REPORT_MS);
        view(&world)
    };
    assert_eq!(view_after(0, Absence::Closed), 1);
    assert_eq!(view_after(0, SILENT), 0);
    assert_eq!(view_after(2, Absence::Closed), 0);
}

#[test]
fn reports_at_different_times_and_short_silences_change_no_view() {
    let mut world = idle(Setting::calm(Pbft));
    for machine in 1..4 {
        world.report_absence(machine, ReplicaId(0), Absence::Closed);
        pass(&mut world, 4 * REPORT_MS);
    }
    world.schedule(world.now_us(), Fault::Pause(0, 1_000_000));
    world.load(2);
    answer_all(&mut world, |world| all_report(world, 0, Absence::Silent { for_ms: TIMEOUT_MS - 1 }));
    assert_eq!(view(&world), 0);
    assert!((0..4).all(|machine| !world.replica(machine).awaits_view()));
}

#[test]
fn a_backup_fetches_the_last_decisions_of_an_absent_primary_without_a_status_period() {
    for protocol in [Paxos, Pbft] {
        let mut setting = Setting { clients: 1, ..Setting::calm(protocol) };
        setting.config.consensus.status_ms = TIMEOUT_MS;
        let mut world = idle(setting);
        let decided = |world: &World, machine| world.replica(machine).status().decided;
        world.schedule(world.now_us(), Fault::Cut([2].into()));
        world.load(4);
        let missed = decided(&world, 2).next();
        while decided(&world, 1) < missed {
            assert!(world.now_us() < 10_000_000, "{protocol}: no slot is decided");
            pass(&mut world, 1);
        }
        world.schedule(world.now_us(), Fault::Kill(0));
        world.schedule(world.now_us(), Fault::Reconnect);
        all_report(&mut world, 0, Absence::Closed);
        pass(&mut world, REPORT_MS);
        assert!(decided(&world, 2) >= missed, "{protocol}");
    }
}

#[test]
fn false_reports_cost_only_view_changes() {
    let mut rng = Rng::new(1);
    for protocol in [Paxos, Pbft, Minbft, Ebawa] {
        let mut world =
            World::new(Setting { commands: 2, durable: true, ..Setting::calm(protocol) }, 1, Trace::off());
        answer_all(&mut world, |_| {});
        world.load(15);
        for _ in 0..40 {
            let peer = *rng.pick(&world.survivors());
            all_report(&mut world, peer, *rng.pick(&[Absence::Closed, SILENT]));
            pass(&mut world, rng.within(1, 10));
        }
        answer_all(&mut world, |_| {});
        assert!(view(&world) > 0, "{protocol}: the reports had no effect");
        check_kv(world.clients().history()).unwrap();
    }
}
