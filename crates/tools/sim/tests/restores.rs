//! A service is restored several times from one backup. Clients of the old service and of the earlier
//! restores continue to call, with the sessions that they have.

use smr_consensus::ProtocolName;
use smr_replica::Scheduling;
use smr_sim::check::kv::check_kv;
use smr_sim::check::transfers::check_transfers;
use smr_sim::history::Record;
use smr_sim::observe::Violation;
use smr_sim::trace::Trace;
use smr_sim::transfers::TRANSFERS;
use smr_sim::world::restore::Backup;
use smr_sim::world::{Setting, World};

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 5_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 300_000_000;

/// Commands of each client before the backup. It continues in that session after the backup, and then in one
/// that the backup does not have.
const BEFORE: usize = 2;

/// Commands of each client in each history.
const AFTER: usize = 12;

fn run_until(world: &mut World, is_done: impl Fn(&World) -> bool) -> Result<(), Violation> {
    while !is_done(world) {
        if world.now_us() > LONG_US {
            return Err(Violation::Liveness(world.clients().unanswered().join(", ")));
        }
        world.run(world.now_us() + LOOK_US, u64::MAX)?;
    }
    Ok(())
}

/// Checks that the answers since `restored_us` continue those up to the backup, and that most commands got
/// one.
fn check_answers(world: &World, saved: usize, restored_us: u64) -> Result<(), Violation> {
    let (saved, later) = world.clients().history().split_at(saved);
    let is_lost = |record: &&Record| record.answer.as_ref().is_some_and(|(at_us, _)| *at_us <= restored_us);
    let kept: Vec<Record> =
        saved.iter().chain(later.iter().filter(|record| !is_lost(record))).cloned().collect();
    let answered = kept[saved.len()..].iter().filter(|record| record.answer.is_some()).count();
    if answered < world.setting().clients * AFTER / 2 {
        return Err(Violation::Liveness(format!("only {answered} commands were answered")));
    }
    if world.setting().application == TRANSFERS {
        return check_transfers(&kept).map_err(Violation::Linearizability);
    }
    check_kv(&kept).map_err(|why| Violation::Linearizability(why.to_string()))
}

fn goes_back_thrice(setting: Setting, seed: u64, go_back: fn(&mut World, &Backup)) -> Result<(), Violation> {
    let mut world = World::new(Setting { durable: true, commands: BEFORE, ..setting }, seed, Trace::off());
    let are_done = |world: &World| world.clients().are_done();
    run_until(&mut world, are_done)?;
    let (backup, saved) = (world.back_up()?, world.clients().history().len());
    for round in 0..3 {
        // The service ends with commands in progress, or at rest.
        let asked = world.clients().history().len() + world.setting().clients * AFTER / 2;
        world.load(AFTER);
        run_until(&mut world, |world| {
            if round == 1 { are_done(world) } else { world.clients().history().len() > asked }
        })?;
        let restored_us = world.now_us();
        go_back(&mut world, &backup);
        world.load(AFTER);
        run_until(&mut world, are_done)?;
        check_answers(&world, saved, restored_us)?;
    }
    Ok(())
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn no_restore_uses_a_slot_or_a_session_of_an_earlier_history() {
    use ProtocolName::{Ebawa, Mencius, Minbft, Paxos, Pbft};
    for protocol in [Pbft, Paxos, Mencius, Minbft, Ebawa] {
        for seed in 1..=3 {
            let held = goes_back_thrice(Setting::calm(protocol), seed, World::restore);
            held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
        }
    }
}

#[test]
fn atomic_transfers_continue_those_of_their_backup() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos] {
        let (application, scheduling) = (TRANSFERS.into(), Scheduling::auto());
        let held = goes_back_thrice(
            Setting { application, scheduling, ..Setting::calm(protocol) },
            1,
            World::restore,
        );
        held.unwrap_or_else(|violation| panic!("{protocol}: {violation}"));
    }
}

#[test]
fn a_service_whose_disks_are_all_set_back_gives_new_ids_to_its_sessions() {
    for protocol in [ProtocolName::Pbft, ProtocolName::Paxos] {
        for seed in 1..=3 {
            let held = goes_back_thrice(Setting::calm(protocol), seed, World::set_all_back);
            held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}: {violation}"));
        }
    }
}
