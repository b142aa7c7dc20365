//! More replicas than the service tolerates are paused for twenty seconds. Then one of them returns, so that
//! a quorum exists again. The service must answer within five seconds, whichever replicas are missing.

use smr_consensus::registry::PROTOCOLS;
use smr_consensus::{Config as Ordering, ProtocolName};
use smr_replica::Config;
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World, hasty_config};

/// Duration of the outage, and maximum time until an answer afterwards, in microseconds.
const OUTAGE_US: u64 = 20_000_000;
const ANSWER_US: u64 = 5_000_000;

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 20_000;

/// Longer than any run.
const FOR_EVER_US: u64 = 3_600_000_000;

/// Small limits with the default timeouts.
fn config() -> Config {
    let Ordering { patience_ms, new_view_ms, status_ms, slow_turn_ms, .. } = Ordering::default();
    let hasty = hasty_config();
    let consensus = Ordering { patience_ms, new_view_ms, status_ms, slow_turn_ms, ..hasty.consensus };
    Config { consensus, ..hasty }
}

fn world(protocol: ProtocolName, faults: u16) -> World {
    let client_config = smr_client::Config { deadline_ms: 60_000, ..smr_client::Config::default() };
    let (commands, pause_us_max) = (100_000, 20_000);
    let setting = Setting {
        faults,
        config: config(),
        client_config,
        commands,
        pause_us_max,
        ..Setting::calm(protocol)
    };
    World::new(setting, 1, Trace::off())
}

/// Pauses `faults` replicas for ever, starting with `first`, and one more for the outage. Returns the time
/// from the end of the outage to the first answer, in microseconds.
fn recovers_after_us(protocol: ProtocolName, faults: u16, first: usize) -> u64 {
    let mut world = world(protocol, faults);
    let run = |world: &mut World| {
        let until_us = world.now_us() + LOOK_US;
        world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{protocol}: {violation}"));
        world.now_us()
    };
    let last_answer_us = |world: &World| {
        let answers = world.clients().history().iter().filter_map(|record| record.answer.as_ref());
        answers.map(|(at_us, _)| *at_us).max().unwrap_or_default()
    };
    while world.clients().answered() < 50 {
        assert!(run(&mut world) < OUTAGE_US, "{protocol}: the service does not come up");
    }
    let size = world.survivors().len();
    let lost: Vec<usize> = (first..=first + usize::from(faults)).map(|machine| machine % size).collect();
    let began_us = world.now_us();
    for machine in &lost {
        world.schedule(began_us, Fault::Pause(*machine, FOR_EVER_US));
    }
    while run(&mut world) < began_us + OUTAGE_US {}
    let back_us = world.now_us();
    assert!(last_answer_us(&world) < began_us + OUTAGE_US / 2, "{protocol}: it answers without a quorum");
    world.schedule(back_us, Fault::Thaw(lost[usize::from(faults)]));
    while last_answer_us(&world) < back_us {
        let waited_us = run(&mut world) - back_us;
        assert!(waited_us < 20 * ANSWER_US, "{protocol}, {faults} faults, from {first} on: no answer");
    }
    last_answer_us(&world) - back_us
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn drill_a_service_answers_soon_after_an_outage_though_those_that_may_fail_still_stand_still() {
    for protocol in PROTOCOLS.iter().copied().filter(|protocol| protocol.profile().faults_max > 0) {
        for faults in [1, 2] {
            let size = usize::from(protocol.profile().replicas(faults));
            let waits: Vec<u64> = (0..size).map(|first| recovers_after_us(protocol, faults, first)).collect();
            println!("{protocol}, {faults} faults: {waits:?}");
            assert!(waits.iter().all(|wait| *wait <= ANSWER_US), "{protocol}, {faults} faults: {waits:?}");
        }
    }
}
