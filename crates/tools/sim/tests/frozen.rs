//! A replica is paused and isolated while the others answer many requests. Afterwards it must catch up while
//! the others are still busy. The memory of all replicas must stay within its limits.
//!
//! ```text
//!   cargo test -p smr-sim frozen:: -- --include-ignored --skip extended_             two thousand requests
//!   cargo test --release -p smr-sim frozen::extended -- --ignored --nocapture        a hundred thousand
//! ```

use smr_consensus::registry::PROTOCOLS;
use smr_consensus::{Config as Ordering, Protocol, ProtocolName};
use smr_replica::{Config, Phase};
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::Slot;

/// Number of clients. Each has up to three commands open.
const CLIENTS: usize = 64;

/// Interval of the checks, in microseconds.
const LOOK_US: u64 = 10_000;

/// Maximum simulated time for the requests, and for the paused replica to catch up, in microseconds.
const OTHERS_US: u64 = 3_600_000_000;
const BACK_US: u64 = 10_000_000;

/// Longer than any run.
const FOR_EVER_US: u64 = 10 * OTHERS_US;

/// The result of a run.
#[derive(Debug)]
#[expect(dead_code, reason = "read by whoever prints it")]
struct Figures {
    /// Number of commands answered during the pause.
    answered: usize,
    /// Number of slots decided during the pause.
    slots_missed: u64,
    /// Duration of the pause in ms of simulated time.
    frozen_ms: u64,
    /// Time until the replica has caught up, in ms of simulated time.
    back_ms: u64,
    /// Maximum number of decisions in a replica's log.
    log_slots: u64,
    /// Maximum number of waiting entries at a replica.
    waiting: usize,
}

/// A short log, so that the paused replica misses more decisions than the others keep.
fn config() -> Config {
    let ordering = Ordering { log_slots_max: 128, ..Ordering::default() };
    Config { consensus: ordering, checkpoint_slots: 32, ..Config::default() }
}

fn world(protocol: ProtocolName, requests: usize) -> World {
    let setting = Setting {
        config: config(),
        clients: CLIENTS,
        // The last fifth is sent while the replica catches up.
        commands: (requests + requests / 4) / CLIENTS + 1,
        ..Setting::calm(protocol)
    };
    World::new(setting, 1, Trace::off())
}

/// Pauses `machine` until the others have answered `requests` commands.
fn freeze(protocol: ProtocolName, machine: usize, requests: usize) -> Figures {
    let mut world = world(protocol, requests);
    let all: Vec<usize> = world.survivors();
    let mut kept = Kept::default();
    let run = |world: &mut World, kept: &mut Kept| {
        let until_us = world.now_us() + LOOK_US;
        world.run(until_us, u64::MAX).unwrap_or_else(|violation| panic!("{protocol}: {violation}"));
        all.iter().for_each(|machine| kept.look(world, *machine, protocol));
    };
    let is_ready = |world: &World, machine: usize| world.status(machine).phase == Phase::Ready;
    while !all.iter().all(|machine| is_ready(&world, *machine)) || answered(&world) < CLIENTS {
        run(&mut world, &mut kept);
        assert!(world.now_us() < OTHERS_US, "{protocol}: the service does not come up");
    }
    let (begin_us, before, stood) = (world.now_us(), answered(&world), world.status(machine).executed);
    world.schedule(begin_us, Fault::Cut([machine].into()));
    world.schedule(begin_us, Fault::Pause(machine, FOR_EVER_US));
    while answered(&world) < before + requests {
        run(&mut world, &mut kept);
        assert!(world.now_us() < begin_us + OTHERS_US, "{protocol}: the others do not answer in time");
    }
    assert!(world.status(machine).executed <= stood.next(), "{protocol}: the replica was not paused");
    let (thaw_us, others) = (world.now_us(), highest(&world, &all));
    world.schedule(thaw_us, Fault::Reconnect);
    world.schedule(thaw_us, Fault::Thaw(machine));
    let window = config().consensus.window_slots;
    while !is_ready(&world, machine) || world.status(machine).executed.plus(window) < highest(&world, &all) {
        run(&mut world, &mut kept);
        assert!(
            world.now_us() < thaw_us + BACK_US,
            "{protocol}: the replica does not catch up: {:?}",
            world.status(machine)
        );
    }
    let back_us = world.now_us();
    while !world.clients().are_done() || !alike(&world, &all) {
        run(&mut world, &mut kept);
        assert!(world.now_us() < back_us + OTHERS_US, "{protocol}: the replicas do not become equal");
    }
    assert_eq!(world.clients().unknown(), 0, "{protocol}: commands with an unknown outcome");
    Figures {
        answered: requests,
        slots_missed: others.since(stood),
        frozen_ms: (thaw_us - begin_us) / 1000,
        back_ms: (back_us - thaw_us) / 1000,
        log_slots: kept.log_slots,
        waiting: kept.waiting,
    }
}

fn answered(world: &World) -> usize {
    world.clients().answered()
}

fn highest(world: &World, all: &[usize]) -> Slot {
    all.iter().map(|machine| world.status(*machine).executed).max().unwrap_or_default()
}

fn alike(world: &World, all: &[usize]) -> bool {
    let stands: Vec<_> = all.iter().map(|m| (world.status(*m).executed, world.status(*m).digest)).collect();
    stands.windows(2).all(|pair| pair[0] == pair[1])
}

/// The maximum memory of the replicas.
#[derive(Default)]
struct Kept {
    log_slots: u64,
    waiting: usize,
}

impl Kept {
    /// Checks the memory of a replica. Its log ends at most where voting ends, and begins at the checkpoint
    /// before the last. A replica that catches up may receive the whole log of another one in addition to its
    /// own, until its own checkpoint is stable.
    fn look(&mut self, world: &World, machine: usize, protocol: ProtocolName) {
        let (status, config) = (world.replica(machine).engine().status(), config());
        let log_slots = status.decided.since(status.log_base);
        let most = 2 * (config.consensus.log_slots_max + 2 * config.checkpoint_slots);
        assert!(log_slots <= most, "{protocol}: replica {machine} keeps {log_slots} decisions");
        let waiting_max = config.consensus.pool_entries_max as usize;
        assert!(status.waiting <= waiting_max, "{protocol}: {} entries wait at {machine}", status.waiting);
        self.log_slots = self.log_slots.max(log_slots);
        self.waiting = self.waiting.max(status.waiting);
    }
}

/// All protocols that tolerate a paused replica, which excludes `solo`.
fn replicated() -> impl Iterator<Item = ProtocolName> {
    PROTOCOLS.iter().copied().filter(|protocol| protocol.profile().faults_max > 0)
}

#[test]
#[ignore = "takes seconds; .ci/run runs it"]
fn a_replica_that_was_frozen_for_two_thousand_requests_comes_back() {
    for protocol in replicated() {
        // The first primary, and a backup.
        for machine in [0, 1] {
            println!("{protocol}, {machine}: {:?}", freeze(protocol, machine, 2_000));
        }
    }
}

#[test]
#[ignore = "takes minutes; .ci/full runs it"]
fn extended_a_replica_that_was_frozen_for_a_hundred_thousand_requests_comes_back() {
    for protocol in replicated() {
        println!("{protocol}: {:?}", freeze(protocol, 1, 100_000));
    }
}
