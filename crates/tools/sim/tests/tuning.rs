//! With the default settings, replicas derive their timeouts and open slots from the distance.

use smr_consensus::ProtocolName;
use smr_replica::{Config, Scheduling, Settings};
use smr_sim::regions::Regions;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};

const SECOND_US: u64 = 1_000_000;

/// A service with the default settings, whose clients never pause.
fn setting(protocol: ProtocolName, regions: Option<Regions>, clients: usize) -> Setting {
    Setting {
        regions,
        clients,
        config: Config::default(),
        scheduling: Scheduling { preset: "mat".into(), primaries: 1, steps: 1 },
        commands: 100_000,
        pause_us_max: 0,
        near: true,
        client_config: smr_client::Config::default(),
        execution_us_max: 100,
        ..Setting::calm(protocol)
    }
}

/// Four regions with this round trip between any two.
fn apart(ms: u64) -> Option<Regions> {
    let table = format!("a 1 {ms} {ms} {ms}\nb {ms} 1 {ms} {ms}\nc {ms} {ms} 1 {ms}\nd {ms} {ms} {ms} 1");
    Some(Regions::parse(&table).expect("a square table"))
}

/// A new service whose replicas have these local settings.
fn world(setting: Setting, fixed: &Settings) -> World {
    let mut world = World::new(setting, 1, Trace::off());
    world.survivors().into_iter().for_each(|machine| world.adapt(machine, fixed.clone()));
    world
}

/// All tuned settings, fixed at their defaults.
fn defaults() -> Settings {
    let values = [("patience_ms", 500), ("new_view_ms", 1000), ("slow_turn_ms", 100), ("pipeline_slots", 2)];
    values.map(|(name, value)| (name.to_owned(), value)).into()
}

/// The result of a span of time.
#[derive(Debug)]
struct Span {
    answers: usize,
    median_ms: u64,
    /// View changes.
    views: u64,
}

fn run(world: &mut World, seconds: u64) -> Span {
    let (began_us, view) = (world.now_us(), world.status(1).view);
    world.run(began_us + seconds * SECOND_US, u64::MAX).unwrap_or_else(|violation| panic!("{violation}"));
    let history = world.clients().history().iter();
    let answered = history.filter_map(|record| Some((record.asked_us, record.answer.as_ref()?.0)));
    let mut times_us: Vec<u64> =
        answered.filter(|(_, at_us)| *at_us > began_us).map(|(asked_us, at_us)| at_us - asked_us).collect();
    times_us.sort_unstable();
    let median_ms = times_us.get(times_us.len() / 2).map_or(0, |us| us / 1000);
    Span { answers: times_us.len(), median_ms, views: world.status(1).view.0 - view.0 }
}

fn tuned(world: &World, machine: usize, setting: &str) -> Option<u64> {
    world.status(machine).tuned.iter().find(|tuned| tuned.setting == setting).map(|tuned| tuned.value)
}

/// The `seconds` after the first `skipped` ones: with the defaults fixed by hand, and with tuning.
fn compare(setting: &Setting, skipped: u64, seconds: u64) -> [Span; 2] {
    let spans = [defaults(), Settings::new()].map(|fixed| {
        let mut world = world(setting.clone(), &fixed);
        run(&mut world, skipped);
        assert_eq!(world.status(1).tuned.is_empty(), !fixed.is_empty(), "{fixed:?}");
        run(&mut world, seconds)
    });
    println!("{}: fixed {:?}, tuned {:?}", setting.protocol, spans[0], spans[1]);
    spans
}

#[test]
fn very_distant_replicas_keep_their_primary_unless_the_defaults_are_fixed() {
    for protocol in [ProtocolName::Paxos, ProtocolName::Pbft] {
        let [fixed, tuned] = compare(&setting(protocol, apart(600), 8), 20, 30);
        assert!(fixed.views > 0 && tuned.views == 0, "{protocol}");
        assert!(tuned.median_ms < fixed.median_ms, "{protocol}");
    }
}

#[test]
fn replicas_in_distant_regions_answer_more_commands_with_more_open_slots() {
    let [fixed, tuned] = compare(&setting(ProtocolName::Mencius, Some(Regions::five()), 30), 8, 5);
    assert!(tuned.answers > fixed.answers && tuned.views == 0);
}

#[test]
fn a_primary_that_becomes_ever_slower_raises_no_timeout_and_is_replaced() {
    for (protocol, regions) in
        [(ProtocolName::Paxos, None), (ProtocolName::Paxos, apart(200)), (ProtocolName::Pbft, apart(200))]
    {
        let timeout_ms = regions.as_ref().map(|_| 600);
        let mut world =
            world(Setting { pause_us_max: 200_000, ..setting(protocol, regions, 4) }, &Settings::new());
        assert_eq!(run(&mut world, 5).views, 0, "{protocol}");
        let primary = world.status(1).primary.index();
        let mut at_us = world.now_us();
        for pause_us in (1..=40).map(|step| step * 50_000) {
            world.schedule(at_us, Fault::Pause(primary, pause_us));
            at_us += pause_us + 5000;
        }
        while world.now_us() < at_us {
            run(&mut world, 1);
            for backup in world.survivors().into_iter().filter(|machine| *machine != primary) {
                // Links add a few ms.
                let rounded = tuned(&world, backup, "patience_ms").map(|ms| ms / 20 * 20);
                assert_eq!(rounded, timeout_ms, "{protocol}, replica {backup}");
            }
        }
        assert_ne!(world.status(1).primary.index(), primary, "{protocol}: the slow primary stays");
    }
}

#[test]
fn a_value_that_is_set_later_ends_the_tuning_of_that_setting_alone() {
    let mut world = world(setting(ProtocolName::Paxos, apart(300), 1), &Settings::new());
    let is_tuned =
        |world: &World| ["patience_ms", "pipeline_slots"].map(|name| tuned(world, 1, name).is_some());
    run(&mut world, 4);
    assert_eq!(is_tuned(&world), [true, true]);
    world.adapt(1, Settings::from([("patience_ms".to_owned(), 500)]));
    run(&mut world, 1);
    assert_eq!(is_tuned(&world), [false, true]);
}
