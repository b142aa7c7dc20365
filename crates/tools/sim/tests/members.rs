//! The administrator changes the members of a service under load. No command may fail, and all replies must
//! verify with the first key.

use std::collections::BTreeMap;

use smr_consensus::ProtocolName;
use smr_replica::system::SystemState;
use smr_replica::{Effect, Event, Input, Timer};
use smr_sim::Campaign;
use smr_sim::changes::Changes;
use smr_sim::check::kv::check_kv;
use smr_sim::network::Weather;
use smr_sim::rng::Rng;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::members::Seat::{self, New, Present};
use smr_sim::world::{Setting, World};
use smr_wire::{ReplicaId, Timestamp};

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 5_000;

/// Maximum simulated time of a run, in microseconds.
const LONG_US: u64 = 600_000_000;

/// What happens to machines and links while the members change.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Days {
    Good,
    /// Machines crash and return, pause, or are cut off.
    Bad,
}

fn world(protocol: ProtocolName, durable: bool, days: Days, seed: u64) -> World {
    let campaign = Campaign::new(protocol, 1, None);
    let campaign = if durable { campaign.on_disk() } else { campaign };
    let setting = campaign.setting(seed);
    let client_config = smr_client::Config { deadline_ms: 300_000, ..setting.client_config.clone() };
    let (weather, commands) = match days {
        Days::Good => (Weather::calm(), 600),
        Days::Bad => (setting.weather, 200),
    };
    let setting = Setting {
        client_config,
        application: "kv".into(),
        weather,
        misdeeds: BTreeMap::new(),
        clients: 3,
        commands,
        pause_us_max: 20_000,
        ..setting
    };
    World::new(setting, seed, Trace::off())
}

/// Schedules some faults of machines with disks, which all end.
fn trouble(world: &mut World, rng: &mut Rng, machines: usize) {
    for _ in 0..rng.within(1, 6) {
        let machine = usize::try_from(rng.within(0, machines as u64 - 1)).expect("an index");
        let (at_us, for_us) = (world.now_us() + rng.within(0, 3_000_000), rng.within(1_000, 2_000_000));
        let fault = match rng.within(0, 3) {
            0 => Fault::Cut([machine].into()),
            1 => Fault::Pause(machine, for_us),
            _ => Fault::Crash(machine, for_us),
        };
        let cuts = matches!(fault, Fault::Cut(_));
        world.schedule(at_us, fault);
        if cuts {
            world.schedule(at_us + for_us, Fault::Reconnect);
        }
    }
}

type Groups<'a> = &'a [(ProtocolName, u16, &'a [Seat])];

/// Lets the service have these groups, one after the other.
fn changes(protocol: ProtocolName, durable: bool, days: Days, seed: u64, groups: Groups) {
    let (mut world, mut rng) = (world(protocol, durable, days, seed), Rng::new(seed ^ 0x3e3b));
    let run_until = |world: &mut World, what: &str, done: &dyn Fn(&World) -> bool| {
        while !done(world) {
            let until_us = world.now_us() + LOOK_US;
            let held = world.run(until_us, u64::MAX);
            held.unwrap_or_else(|violation| panic!("{protocol}, seed {seed}, {what}: {violation}"));
            let replicas = || world.survivors().into_iter().map(|machine| (machine, world.status(machine)));
            assert!(
                world.now_us() < LONG_US,
                "{protocol}, seed {seed}, {what}: not in time: {:#?}",
                replicas().collect::<Vec<_>>()
            );
        }
    };
    run_until(&mut world, "a service", &|world| world.clients().answered() > 20);
    let mut machines = usize::from(protocol.profile().replicas(1));
    for (place, (protocol, faults, seats)) in groups.iter().enumerate() {
        if days == Days::Bad {
            trouble(&mut world, &mut rng, machines);
        }
        world.want(*protocol, *faults, seats);
        machines += seats.iter().filter(|seat| **seat == New).count();
        run_until(&mut world, &format!("group {place}"), &World::is_as_wanted);
    }
    assert!(days == Days::Bad || !world.clients().are_done(), "the load ended before the changes");
    run_until(&mut world, "all is answered", &|world| world.clients().are_done());
    assert_eq!(world.clients().unknown(), 0, "{protocol}, seed {seed}");
    let linear = check_kv(world.clients().history());
    linear.unwrap_or_else(|why| panic!("{protocol}, seed {seed}: {why}"));
}

const PBFT: ProtocolName = ProtocolName::Pbft;

/// Grows, replaces two members, and shrinks.
const GROUPS: Groups = &[
    (PBFT, 2, &[Present, Present, Present, Present, New, New, New]),
    (PBFT, 2, &[New, Present, New, Present, Present, Present, Present]),
    (PBFT, 1, &[Present; 4]),
];

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn a_service_grows_replaces_members_and_shrinks_under_load() {
    for (durable, seed) in [(false, 1), (true, 2)] {
        changes(PBFT, durable, Days::Good, seed, GROUPS);
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_members_change_although_machines_crash_and_links_break() {
    for seed in 0..4 {
        changes(PBFT, true, Days::Bad, seed, GROUPS);
    }
}

#[test]
fn the_disks_of_all_members_that_ever_were_give_too_few_earlier_shares_to_sign() {
    let mut world = world(PBFT, true, Days::Good, 5);
    let run_until = |world: &mut World, done: &dyn Fn(&World) -> bool| {
        while !done(world) {
            world.run(world.now_us() + LOOK_US, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
            assert!(world.now_us() < LONG_US, "not in time");
        }
    };
    let state = |world: &World| world.replica(world.survivors()[0]).system().clone();
    run_until(&mut world, &|world| world.clients().answered() > 20);
    let mut states = vec![state(&world)];
    for place in 0..4 {
        let mut seats = THERE;
        seats[place] = New;
        world.want(PBFT, 1, &seats);
        let epoch = states[place].epoch();
        let is_after =
            |world: &World| world.survivors().iter().all(|machine| world.status(*machine).epoch > epoch);
        run_until(&mut world, &|world| world.is_as_wanted() && is_after(world) && !world.is_erasing());
        states.push(state(&world));
    }
    let shares = |state: &SystemState| {
        let is_found =
            |member: &u16| world.stored_keys().any(|keys| state.key_share(ReplicaId(*member), keys).is_ok());
        (0..4).filter(is_found).count()
    };
    // The disk of each member that left has its last share.
    assert_eq!(states.iter().map(shares).collect::<Vec<_>>(), [1, 1, 1, 1, 4]);
}

#[test]
fn a_replica_plans_to_repeat_the_dealing_of_its_core_because_a_full_pool_may_drop_it() {
    let world = World::new(Setting::calm(ProtocolName::Minbft), 1, Trace::off());
    let (mut replica, mut core) = (world.replica(1).clone(), world.core(1).expect("it has one").clone());
    let mut step = |event| {
        let mut effects = Vec::new();
        replica.step(Input { clock: Timestamp(1), event }, &mut effects);
        effects
    };
    let dealt = step(Event::Start).into_iter().find_map(|effect| match effect {
        Effect::Deal(attempt) => Some(core.deal(&attempt).map(Box::new)),
        _ => None,
    });
    for event in [Event::Dealt(dealt.expect("it asks its core")), Event::Timer(Timer::Ceremony)] {
        let is_planned = |effect: &Effect| matches!(effect, Effect::Arm { timer: Timer::Ceremony, .. });
        assert!(step(event).iter().any(is_planned), "no repeat is planned");
    }
}

const THERE: [Seat; 4] = [Present; 4];

const GROWS: [Seat; 4] = [Present, Present, Present, New];

/// To trusted cores, which need fewer replicas, and back.
const MODELS: Groups = &[
    (ProtocolName::Ebawa, 1, THERE.split_at(3).0),
    (PBFT, 1, &GROWS),
    (ProtocolName::Minbft, 2, &[Present, Present, New, Present, New]),
    (PBFT, 1, &[Present; 4]),
];

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_service_changes_to_trusted_cores_and_back_under_load() {
    for (durable, seed) in [(false, 1), (true, 2)] {
        changes(PBFT, durable, Days::Good, seed, MODELS);
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_a_service_changes_to_trusted_cores_and_back_although_machines_crash() {
    for seed in 0..4 {
        changes(PBFT, true, Days::Bad, seed, MODELS);
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn another_protocol_of_the_same_model_takes_over_under_load() {
    let groups = |protocol| [(protocol, 1, &[Present; 3][..]), (protocol, 1, &[Present, New, Present])];
    for (before, after) in [
        (ProtocolName::Paxos, ProtocolName::Mencius),
        (ProtocolName::Mencius, ProtocolName::Paxos),
        (ProtocolName::Ebawa, ProtocolName::Minbft),
        (ProtocolName::Minbft, ProtocolName::Ebawa),
    ] {
        changes(before, true, Days::Good, 3, &groups(after));
    }
}

#[test]
#[ignore = "simulates for over ten seconds; .ci/run runs it"]
fn drill_a_service_goes_through_every_change_with_crashes_and_a_faulty_replica() {
    for (changes, seeds) in
        [(Changes::in_memory(), 1..=2), (Changes::on_disk(), 3..=5), (Changes::on_disk().atomic(), 6..=6)]
    {
        for seed in seeds {
            let summary = changes.run(seed, Trace::off()).0.unwrap_or_else(|failure| panic!("{failure}"));
            assert_eq!(summary.unknown, 0, "seed {seed}");
        }
    }
}
