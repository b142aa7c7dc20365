//! Rare situations in which the product or the simulator once failed. Each test builds its situation step by
//! step, so it needs no particular seed. `bugs/` has the mistake with which it fails.

use smr_consensus::ProtocolName::{self, Ebawa, Minbft, Paxos, Pbft};
use smr_consensus::protocol::{Barrier, EngineEffects, EngineInput};
use smr_consensus::{EngineEvent, Entry, EntryBody, Protocol as _};
use smr_crypto::threshold::SignatureShare;
use smr_crypto::{Digest, IdentityKey};
use smr_replica::replies::{Enough, Shares};
use smr_replica::{AgreedSettings, Phase, Scheduling, Statement};
use smr_sim::Misdeed;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::members::Seat::{New, Present};
use smr_sim::world::{Setting, World};
use smr_wire::{Call, ConfigurationNumber, ReplicaId, Request, Slot, View};

const SECOND_US: u64 = 1_000_000;

/// Maximum simulated time of a test, in microseconds.
const LONG_US: u64 = 60 * SECOND_US;

/// The first machine that joins a group of four.
const FIFTH: usize = 4;

/// Machines with disks, and clients that send commands for about ten seconds.
fn setting(protocol: ProtocolName) -> Setting {
    Setting { durable: true, commands: 100, pause_us_max: 200_000, ..Setting::calm(protocol) }
}

/// A service that has answered its first command.
fn started(setting: Setting) -> World {
    started_with(setting, 1)
}

fn started_with(setting: Setting, seed: u64) -> World {
    let mut world = World::new(setting, seed, Trace::off());
    run_until(&mut world, "the first answer", |world| world.clients().answered() > 0);
    world
}

/// Stops right after the event with which `is_done` holds.
fn run_until(world: &mut World, what: &str, is_done: impl Fn(&World) -> bool) {
    while !is_done(world) {
        world.run(LONG_US, world.happened() + 1).unwrap_or_else(|violation| panic!("{what}: {violation}"));
        assert!(world.now_us() < LONG_US, "{what} does not happen");
    }
}

fn run_for(world: &mut World, span_us: u64) {
    world.run(world.now_us() + span_us, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
}

fn suffer(world: &mut World, faults: impl IntoIterator<Item = Fault>) {
    faults.into_iter().for_each(|fault| world.schedule(world.now_us(), fault));
    run_for(world, 0);
}

fn cut(host: usize) -> Fault {
    Fault::Cut([host].into())
}

/// The number of a new machine in the network, where it follows the clients.
fn host(world: &World, new: usize) -> usize {
    new + world.setting().clients
}

/// Pauses a new machine right after its start.
fn pause_new_member(world: &mut World, new: usize) {
    run_until(world, "the start of the new member", |world| world.survivors().contains(&new));
    suffer(world, [Fault::Pause(new, LONG_US)]);
}

fn crash_and_return(world: &mut World, machine: usize, down_us: u64) {
    suffer(world, [Fault::Crash(machine, down_us)]);
    run_until(world, "the restart", |world| world.survivors().contains(&machine));
}

/// Runs until the wanted group has answered all commands.
fn finish(world: &mut World) {
    run_until(world, "the change", World::is_as_wanted);
    run_until(world, "the last answer", |world| world.clients().are_done());
    assert_eq!(world.clients().unknown(), 0);
}

fn configuration(world: &World, machine: usize) -> ConfigurationNumber {
    world.replica(machine).group().configuration
}

/// Whether the replica knows the last slot of its configuration.
fn has_barrier(world: &World, machine: usize) -> bool {
    world.replica(machine).system().configurations.barrier().is_some()
}

/// Runs until the replica knows the last slot of its configuration, and returns that slot.
fn last_slot(world: &mut World, machine: usize) -> Slot {
    run_until(world, "the order", |world| has_barrier(world, machine));
    world.replica(machine).system().configurations.barrier().expect("it has one").slot
}

/// Whether the replica fetches the state of members that it knows from an order.
fn follows_an_order(world: &World, machine: usize) -> bool {
    !world.replica(machine).known_replicas().later.is_empty()
}

#[test]
fn a_replica_that_was_down_during_a_change_to_trusted_cores_is_readmitted() {
    let mut world = started(setting(Pbft));
    world.want(Minbft, 1, &[Present; 3]);
    run_until(&mut world, "the order", |world| has_barrier(world, 2));
    crash_and_return(&mut world, 2, 5 * SECOND_US);
    assert!(world.is_as_wanted());
    run_until(&mut world, "the loss of its core", |world| world.status(2).phase == Phase::Rejoining);
    run_until(&mut world, "the readmission", |world| world.replica(2).votes());
    finish(&mut world);
}

#[test]
fn a_proposer_that_fills_the_slots_before_a_barrier_keeps_its_memory_bounded() {
    let world = World::new(Setting { faults: 0, ..Setting::calm(Paxos) }, 1, Trace::off());
    let (mut engine, config) = (world.replica(0).engine().clone(), &world.genesis().config.consensus);
    let (client, last) = (IdentityKey::from_seed(&[1; 32]), Slot(config.log_slots_max));
    let mut step =
        |event| engine.step(EngineInput { clock: world.clock(), event }, &mut EngineEffects::default());
    step(EngineEvent::Start);
    step(EngineEvent::Barrier(Barrier { slot: last, requests: last }));
    // No slot is settled: all replies wait for their signatures.
    for nonce in 1..=3 * config.window_slots {
        let request = Request::sign(&client, world.service(), Call::Open { nonce, window: 1 });
        step(EngineEvent::Offer(Entry::new(EntryBody::Client(request))));
        step(EngineEvent::Executed(Slot(nonce)));
    }
    let own = engine.lanes().expect("the engine of paxos").outline().own;
    assert_eq!(own.len() as u64, 2 * config.window_slots, "it remembers these proposals: {own:?}");
}

#[test]
fn a_first_member_without_a_snapshot_resumes_from_its_log_although_it_knows_a_later_order() {
    let mut setting = setting(Paxos);
    (setting.config.checkpoint_slots, setting.config.consensus.log_slots_max) = (32, 64);
    let mut world = started(setting);
    suffer(&mut world, [cut(2)]);
    world.reschedule(&Scheduling::sequential());
    run_until(&mut world, "the next configuration", |world| configuration(world, 0).0 > 0);
    // From now on, the group needs replica 2.
    suffer(&mut world, [Fault::Kill(1)]);
    world.want(Paxos, 1, &[Present, New, Present]);
    run_until(&mut world, "the order", |world| follows_an_order(world, 2));
    assert_eq!(world.status(2).stable, Slot(0));
    crash_and_return(&mut world, 2, 1_000);
    assert!(world.status(2).decided > Slot(0), "replica 2 has dropped its log");
    suffer(&mut world, [Fault::Reconnect]);
    finish(&mut world);
}

#[test]
fn a_lagging_member_finds_the_next_configuration_although_the_leaver_has_died() {
    for protocol in [Paxos, Minbft] {
        let mut world = started(setting(protocol));
        suffer(&mut world, [cut(1)]);
        world.want(protocol, 1, &[Present, Present, New]);
        run_until(&mut world, "the next configuration", |world| configuration(world, 0).0 > 0);
        let opening = world.status(0).stable;
        run_until(&mut world, "a checkpoint of the new members", |world| world.status(0).stable > opening);
        run_for(&mut world, SECOND_US);
        // Replica 1 cannot check their certificate, and sees only one peer ahead. The simulator would
        // postpone a `Kill` until after the change.
        suffer(&mut world, [Fault::Pause(2, LONG_US), Fault::Reconnect]);
        run_until(&mut world, "the return of replica 1", |world| configuration(world, 1).0 > 0);
        finish(&mut world);
    }
}

#[test]
fn a_member_that_missed_two_configurations_finds_the_last_although_the_leaver_has_died() {
    for protocol in [Paxos, Minbft] {
        let mut world = started(setting(protocol));
        suffer(&mut world, [cut(1)]);
        world.want(protocol, 1, &[Present, Present, New]);
        run_until(&mut world, "the next configuration", |world| configuration(world, 0).0 > 0);
        run_for(&mut world, SECOND_US);
        let before = configuration(&world, 0);
        let settings = [("state_bytes_max".to_owned(), 1 << 30)].into();
        world.agree_on(AgreedSettings { order: 1, settings });
        run_until(&mut world, "a further configuration", |world| configuration(world, 0) > before);
        // The new member has signed its first state, so replica 1 cannot even check that it lags.
        suffer(&mut world, [Fault::Pause(2, LONG_US), Fault::Reconnect]);
        run_until(&mut world, "the return of replica 1", |world| configuration(world, 1) > before);
        finish(&mut world);
    }
}

#[test]
fn a_new_member_is_not_blamed_for_a_bad_share_of_its_predecessor() {
    let (mut shares, member) = (Shares::default(), ReplicaId(1));
    let (before, after) = (Statement::Block(Slot(1)), Statement::Block(Slot(2)));
    let add = |shares: &mut Shares, statement| {
        shares.add(statement, member, Digest::default(), SignatureShare([7; 96]));
    };
    let blamed = |shares: &mut Shares, statement| {
        shares.begin(statement, Digest::default(), Enough { agree: 1, shares: 1 }).expect("a share");
        shares.combined(&[member])
    };
    add(&mut shares, before);
    shares.replace(member);
    assert_eq!(blamed(&mut shares, before), [], "the predecessor sent this share");
    add(&mut shares, after);
    assert_eq!(blamed(&mut shares, after), [member], "the new member sent this share");
}

#[test]
fn an_added_member_returns_twice_while_the_next_change_is_pending() {
    let mut world = started(setting(Pbft));
    world.want(Pbft, 1, &[Present, Present, Present, Present, New]);
    run_until(&mut world, "the first change", World::is_as_wanted);
    world.want(Pbft, 1, &[Present, New, Present, Present, Present]);
    run_until(&mut world, "the order", |world| has_barrier(world, FIFTH));
    let ordered = world.replica(FIFTH).system().slot;
    run_until(&mut world, "a snapshot with the order", |world| world.status(FIFTH).stable >= ordered);
    let alone = cut(host(&world, FIFTH));
    suffer(&mut world, [alone]);
    // A state takes up to half a second to reach the disk.
    run_for(&mut world, SECOND_US);
    for _ in 0..2 {
        crash_and_return(&mut world, FIFTH, 1_000);
        run_for(&mut world, SECOND_US);
        assert!(has_barrier(&world, FIFTH), "its snapshot has no pending change");
    }
    suffer(&mut world, [Fault::Reconnect]);
    finish(&mut world);
}

#[test]
fn trusted_cores_are_restarted_while_a_silent_replica_lags_in_a_larger_group() {
    let mut world = started(Setting { misdeeds: [(0, Misdeed::StaySilent)].into(), ..setting(Pbft) });
    suffer(&mut world, [cut(0)]);
    world.want(Ebawa, 1, &[Present; 3]);
    run_until(&mut world, "the change", World::is_as_wanted);
    let before = configuration(&world, 1);
    assert_eq!(world.replica(0).group().size(), 4);
    crash_and_return(&mut world, 1, 1_000);
    run_until(&mut world, "the next configuration", |world| configuration(world, 1) > before);
    finish(&mut world);
}

#[test]
fn no_correct_member_leaves_while_a_faulty_dealer_has_left_another_without_a_share() {
    let mut world =
        (1..=20).find_map(with_a_member_without_a_share).expect("a run in which the bad dealing counts");
    world.want(Pbft, 1, &[Present, Present, New, Present]);
    finish(&mut world);
}

/// The primary's dealing damages the share of replica 1, which complains too late. `None` if the resharing
/// takes other dealings.
fn with_a_member_without_a_share(seed: u64) -> Option<World> {
    let misdeeds = [(0, Misdeed::DealBadShares)].into();
    let mut world = started_with(Setting { misdeeds, ..setting(Pbft) }, seed);
    let epoch = world.status(3).epoch;
    world.want(Pbft, 1, &[Present, New, Present, Present]);
    pause_new_member(&mut world, FIFTH);
    run_until(&mut world, "the resharing", |world| world.status(3).epoch > epoch);
    suffer(&mut world, [Fault::Thaw(FIFTH)]);
    run_until(&mut world, "its state", |world| world.is_as_wanted() && world.status(FIFTH).epoch > epoch);
    (!world.status(FIFTH).share).then_some(world)
}

#[test]
fn a_new_member_refuses_the_chunks_of_a_peer_whose_memory_fails() {
    assert!((1..=20).any(peer_serves_a_damaged_state), "the peer never sent a damaged chunk");
}

/// A new member reaches only replica 0, whose memory has failed. Returns whether it refused a chunk.
fn peer_serves_a_damaged_state(seed: u64) -> bool {
    let misdeeds = [(0, Misdeed::FailMemory)].into();
    let mut world = started_with(Setting { misdeeds, commands: 10, ..setting(Pbft) }, seed);
    // The first flip also hits a state on its way to the disk, so the replica always notices it.
    suffer(&mut world, [Fault::Flip(0, seed)]);
    run_until(&mut world, "the flaw", |world| world.status(0).healing.is_some());
    run_until(&mut world, "the healing", |world| world.status(0).healing.is_none());
    // A snapshot checks few of the pages that no command has changed.
    run_until(&mut world, "the last answer", |world| world.clients().are_done());
    world.want(Pbft, 1, &[Present, Present, Present, New]);
    pause_new_member(&mut world, FIFTH);
    let last = last_slot(&mut world, 0);
    run_until(&mut world, "the last slots", |world| world.status(0).executed >= last.minus(1));
    suffer(&mut world, [Fault::Flip(0, seed)]);
    run_until(&mut world, "the next configuration", |world| configuration(world, 0).0 > 0);
    let island = Fault::Cut([0, host(&world, FIFTH)].into());
    suffer(&mut world, [island, Fault::Thaw(FIFTH)]);
    run_for(&mut world, 2 * SECOND_US);
    let is_refused = follows_an_order(&world, FIFTH) && world.status(0).healing.is_none();
    suffer(&mut world, [Fault::Reconnect]);
    finish(&mut world);
    is_refused
}

#[test]
fn a_replica_votes_in_the_step_in_which_it_is_the_first_to_enter_a_configuration() {
    assert!((1..=20).any(lagging_member_enters_first), "the disks of its peers were always quicker");
}

/// A new member misses its first configuration, and fetches the state with which the next one begins. Its
/// peers enter that one once the state is on their disks. Returns whether the new member was first.
fn lagging_member_enters_first(seed: u64) -> bool {
    let (mut world, new) = (started_with(setting(Minbft), seed), 3);
    let epoch = world.status(0).epoch;
    world.want(Minbft, 1, &[Present, Present, New]);
    pause_new_member(&mut world, new);
    run_until(&mut world, "the resharing", |world| world.status(0).epoch > epoch);
    world.reschedule(&Scheduling::sequential());
    let last = last_slot(&mut world, 0);
    run_until(&mut world, "the last checkpoint", |world| world.status(0).stable == last);
    suffer(&mut world, [Fault::Thaw(new)]);
    // It asks for the state after one period.
    let period_us = world.genesis().config.repeat_ms * 1000;
    run_for(&mut world, period_us + 20_000);
    suffer(&mut world, [0, 1].map(|staying| Fault::Pause(staying, LONG_US)));
    run_for(&mut world, SECOND_US);
    let is_first = [0, 1, new].map(|machine| configuration(&world, machine).0) == [1, 1, 2];
    suffer(&mut world, [0, 1].map(Fault::Thaw));
    finish(&mut world);
    is_first
}

#[test]
fn a_primary_that_lost_a_proposal_in_a_crash_makes_no_other_for_its_slot() {
    let losses = (1..=8).filter(|seed| primary_crashes_ahead_of_its_disk(*seed)).count();
    assert!(losses > 0, "the disk of the primary always had its last proposal");
}

/// The primary crashes in the step in which it proposes, and returns before its backups leave the view.
/// Returns whether it has lost the proposal.
fn primary_crashes_ahead_of_its_disk(seed: u64) -> bool {
    let mut world = started_with(Setting { commands: 20, ..setting(Paxos) }, seed);
    let proposed = |world: &World| world.replica(0).engine().lanes().expect("paxos").outline().proposed;
    // Proposals leave ahead of the disk after the first period.
    let period_us = world.genesis().config.repeat_ms * 1000;
    run_for(&mut world, period_us);
    let before = proposed(&world);
    run_until(&mut world, "a proposal", |world| proposed(world) > before);
    let slot = proposed(&world);
    crash_and_return(&mut world, 0, 20_000);
    assert_eq!(world.status(1).view, View(0));
    let is_lost = proposed(&world) < slot;
    finish(&mut world);
    is_lost
}
