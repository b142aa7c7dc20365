//! Subscribers see exactly the events that were appended, whatever their contacts do with pushes.

use std::collections::BTreeMap;

use smr_client::Follower;
use smr_consensus::ProtocolName::{self, Ebawa, Paxos, Pbft};
use smr_replica::Scheduling;
use smr_sim::Misdeed;
use smr_sim::clients::Kind;
use smr_sim::events::{EVENTS, times};
use smr_sim::history::{Ask, BankOp, Record};
use smr_sim::trace::Trace;
use smr_sim::world::members::Seat;
use smr_sim::world::{Setting, World};
use smr_wire::stream::{Appended, Page, Push, Start};

/// The longest delay of an event, in microseconds.
const DELAY_US_MAX: u64 = 10_000_000;

const LOOK_US: u64 = 20_000;

const CLIENTS: usize = 5;

/// With `rounds`, the commits of different slots take turns.
fn world(protocol: ProtocolName, misdeed: Option<Misdeed>, seed: u64) -> World {
    world_of(Setting::calm(protocol), misdeed, seed)
}

fn world_of(calm: Setting, misdeed: Option<Misdeed>, seed: u64) -> World {
    let setting = Setting {
        application: EVENTS.into(),
        scheduling: if seed.is_multiple_of(2) { Scheduling::auto() } else { calm.scheduling.clone() },
        misdeeds: misdeed.map(|misdeed| (1, misdeed)).into_iter().collect(),
        clients: CLIENTS,
        client_kinds: vec![Kind::Current, Kind::Released],
        commands: 10,
        pause_us_max: 100_000,
        durable: true,
        ..calm
    };
    World::new(setting, seed, Trace::off())
}

/// Runs until all commands have ended and `is_done` holds, and then for as long as an event may take.
fn finish(world: &mut World, is_done: impl Fn(&World) -> bool, mut check: impl FnMut(&World)) {
    let (began_us, mut done_us) = (world.now_us(), None);
    while done_us.is_none_or(|done_us| world.now_us() < done_us + DELAY_US_MAX) {
        assert!(world.now_us() < began_us + 30 * DELAY_US_MAX, "{:?}", world.clients().unanswered());
        world.run(world.now_us() + LOOK_US, u64::MAX).expect("no violation");
        check(world);
        done_us = done_us.or((world.clients().are_done() && is_done(world)).then(|| world.now_us()));
    }
}

fn words(world: &World, client: usize) -> Vec<String> {
    let seen = world.clients().subscriber(client).seen.iter();
    let word = |value: &Vec<u8>| String::from_utf8_lossy(value).trim_matches('"').to_owned();
    seen.map(|(_, event)| event.record.value.as_ref().map_or("(gap)".to_owned(), word)).collect()
}

/// All subscribers have the same events: those of the commands of `history` that have succeeded, in time.
fn check(world: &World, history: &[Record], is_late: impl Fn(u64, u64) -> bool) {
    let first = words(world, 0);
    for client in 0..CLIENTS {
        let seen = &world.clients().subscriber(client).seen;
        assert_eq!(words(world, client), first, "client {client}");
        assert!(seen.iter().zip(1..).all(|((_, event), number)| event.cursor.number == number));
        let mut arrivals: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        first.iter().zip(seen).for_each(|(word, (at_us, _))| arrivals.entry(word).or_default().push(*at_us));
        for record in history {
            let command = String::from_utf8(record.command()).expect("text");
            let word = command.split(' ').nth(1).unwrap_or("(gap)");
            let (arrived, (answered_us, answer)) =
                (arrivals.remove(word).unwrap_or_default(), record.answer.as_ref().expect("an answer"));
            assert_eq!(arrived.len(), if answer == "ok" { times(word) } else { 0 }, "{record:?}");
            assert!(
                !arrived.iter().any(|at_us| is_late(*answered_us, *at_us)),
                "{record:?} arrives at {arrived:?}"
            );
        }
        assert!(arrivals.is_empty(), "no command has appended {arrivals:?}");
    }
}

fn check_all(world: &World) {
    check(world, world.clients().history(), |answered_us, at_us| at_us > answered_us + DELAY_US_MAX);
}

#[test]
fn live_subscribers_get_their_events_without_reads() {
    for (protocol, seed) in [(Pbft, 1), (Pbft, 2), (Paxos, 3), (Paxos, 4), (Ebawa, 5)] {
        let mut world = world(protocol, None, seed);
        finish(&mut world, |_| true, |_| ());
        let reads =
            |world: &World| (0..CLIENTS).map(|client| world.clients().subscriber(client).reads).sum::<u64>();
        let (before, began_us) = (reads(&world), world.now_us());
        world.load(20);
        finish(&mut world, |_| true, |_| ());
        check_all(&world);
        let usual =
            CLIENTS as u64 * (world.now_us() - began_us).div_ceil(1000 * smr_client::follower::READ_EVERY_MS);
        assert!(reads(&world) - before <= usual, "{protocol}: {} reads", reads(&world) - before);
    }
}

#[test]
fn a_contact_that_withholds_pushes_delays_events_by_seconds() {
    let mut unpushed = 0;
    for (protocol, seed) in [(Pbft, 1), (Pbft, 2), (Ebawa, 3), (Ebawa, 4)] {
        let mut world = world(protocol, Some(Misdeed::WithholdPushes), seed);
        finish(&mut world, |_| true, |_| ());
        check_all(&world);
        unpushed += (0..CLIENTS).filter(|client| world.clients().subscriber(*client).pushed == 0).count();
    }
    assert!(unpushed > 0, "no client has had the faulty contact");
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn forged_and_repeated_pushes_change_no_event_while_members_change() {
    for (misdeed, seed) in [Misdeed::MeddleWithPushes, Misdeed::LieInReplies].into_iter().cycle().zip(1..=6) {
        let mut world = world(Pbft, Some(misdeed), seed);
        finish(&mut world, |_| true, |_| ());
        world.load(20);
        world.want(Pbft, 1, &[Seat::New, Seat::Present, Seat::Present, Seat::Present]);
        finish(&mut world, World::is_as_wanted, |_| ());
        check_all(&world);
    }
}

#[test]
fn after_a_restore_subscribers_learn_of_it_and_get_no_event_of_the_lost_history() {
    for seed in 1..=4 {
        let mut world = world(Pbft, Some(Misdeed::MeddleWithPushes), seed);
        finish(&mut world, |_| true, |_| ());
        let (backup, saved, kept) =
            (world.back_up().unwrap(), world.clients().history().len(), words(&world, 0));
        world.load(5);
        finish(&mut world, |_| true, |_| ());
        let (lost, restored_us) = (world.clients().history().len(), world.now_us());
        world.restore(&backup);
        let has_learnt = |world: &World, client| world.clients().subscriber(client).diverged > 0;
        finish(
            &mut world,
            |world| (0..CLIENTS).all(|client| has_learnt(world, client)),
            |world| {
                for client in (0..CLIENTS).filter(|client| has_learnt(world, *client)) {
                    assert!(kept.starts_with(&words(world, client)), "seed {seed}, client {client}");
                }
            },
        );
        world.load(5);
        finish(&mut world, |_| true, |_| ());
        let history = world.clients().history();
        let is_late =
            |answered_us: u64, at_us| answered_us > restored_us && at_us > answered_us + DELAY_US_MAX;
        check(&world, &[&history[..saved], &history[lost..]].concat(), is_late);
    }
}

/// The faulty contact above does not bring this order about: a page of the restored service, and then the
/// push that followed the same event in the lost history.
#[test]
fn after_a_restore_a_replayed_push_of_the_lost_history_continues_no_cursor() {
    let mut world = world(Pbft, None, 1);
    finish(&mut world, |_| true, |_| ());
    let [(_, kept), (_, lost), ..] = &world.clients().subscriber(0).seen[..] else { panic!("no events") };
    let replayed = Appended { number: 2, previous: kept.cursor.slot, record: lost.record.clone() };
    let push = Push { stream: EVENTS.into(), events: vec![replayed], last: 2 };
    for (read_in, expected) in [(kept.cursor.slot, 1), (lost.cursor.slot.next(), 0)] {
        let (mut follower, now) = (Follower::new(EVENTS, Start::Oldest), lost.record.time);
        follower.on_page(now, read_in, Page { after: kept.cursor, records: Vec::new(), last: 1 });
        assert_eq!(follower.on_push(now, &push).len(), expected);
    }
}

#[test]
fn under_confirmation_an_event_that_differs_reaches_no_subscriber() {
    for (protocol, misdeed, seed) in
        [(Pbft, Some(Misdeed::ForgeResults), 1), (Paxos, None, 2), (Ebawa, None, 3)]
    {
        let mut calm = Setting::calm(protocol);
        (calm.config.confirm, calm.config.consensus.log_slots_max) = (1, 256);
        let mut world = world_of(calm, misdeed, seed);
        finish(&mut world, |_| true, |_| ());
        world.make_mistake(0, Ask::Bank(BankOp::Neutral("differ".into())));
        world.load(5);
        finish(&mut world, |_| true, |_| ());
        check_all(&world);
        assert_eq!(world.status(0).program_faults.len(), 1, "{protocol}");
        assert!(!words(&world, 0).contains(&"(gap)".to_owned()), "{protocol}");
    }
}
