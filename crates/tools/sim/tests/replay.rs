//! Replicas restart with code that executes the log otherwise. No client may see the changed history, unless
//! the operator accepts it.

use std::ops::RangeInclusive;

use smr_consensus::ProtocolName;
use smr_replica::config::IDLE_MS;
use smr_replica::witness::{Accepted, DifferenceKind};
use smr_replica::{Config, Phase};
use smr_sim::check::kv::check_kv;
use smr_sim::history::{Ask, BankOp, Op};
use smr_sim::trace::Trace;
use smr_sim::world::faults::Fault;
use smr_sim::world::{Setting, World};
use smr_wire::Slot;

const SECOND_US: u64 = 1_000_000;

/// Long enough for the checkpoint of an idle service, and for a transfer.
const QUIET_US: u64 = 2 * IDLE_MS * 1000;

/// Commands of each client in a round.
const COMMANDS: usize = 8;

const SEEDS: RangeInclusive<u64> = 1..=3;

const PROTOCOLS: [ProtocolName; 4] =
    [ProtocolName::Paxos, ProtocolName::Mencius, ProtocolName::Pbft, ProtocolName::Minbft];

struct Service {
    world: World,
    all: Vec<usize>,
    what: String,
}

/// No regular checkpoint comes within a test.
fn setting(protocol: ProtocolName, faults: u16) -> Setting {
    let calm = Setting::calm(protocol);
    let client_config = smr_client::Config { deadline_ms: 120_000, ..calm.client_config };
    Setting { faults, durable: true, commands: COMMANDS, config: Config::default(), client_config, ..calm }
}

impl Service {
    /// A service that has answered a round of commands.
    fn new(setting: Setting, seed: u64) -> Service {
        let what = format!("{}, {} faults, seed {seed}", setting.protocol, setting.faults);
        let mut world = World::new(setting, seed, Trace::off());
        world.name_program(SECOND_US / 10);
        let mut service = Service { all: world.survivors(), world, what };
        service.until("the first round", |world| world.clients().are_done());
        service.pass(SECOND_US);
        service
    }

    fn pass(&mut self, span_us: u64) {
        let ran = self.world.run(self.world.now_us() + span_us, u64::MAX);
        ran.unwrap_or_else(|violation| panic!("{}: {violation}", self.what));
    }

    fn until(&mut self, goal: &str, is_reached: impl Fn(&World) -> bool) {
        let began_us = self.world.now_us();
        while !is_reached(&self.world) {
            self.pass(SECOND_US / 20);
            assert!(self.world.now_us() < began_us + 60 * SECOND_US, "{}: {goal} does not come", self.what);
        }
    }

    /// Processes single events, for situations that last for less than a millisecond.
    fn step_until(&mut self, is_reached: impl Fn(&World) -> bool) {
        let began_us = self.world.now_us();
        while !is_reached(&self.world) {
            let ran = self.world.run(u64::MAX, self.world.happened() + 1);
            ran.unwrap_or_else(|violation| panic!("{}: {violation}", self.what));
            assert!(self.world.now_us() < began_us + 60 * SECOND_US, "{}: it takes too long", self.what);
        }
    }

    /// All slots so far.
    fn past(&self) -> RangeInclusive<Slot> {
        Slot(1)..=Slot(self.world.observer().slots())
    }

    fn restart(&mut self, machines: &[usize], changed: Option<&RangeInclusive<Slot>>) {
        machines.iter().for_each(|machine| self.world.restart_with_code(*machine, changed.cloned()));
        self.pass(SECOND_US / 10);
    }

    fn differing(&self) -> Vec<usize> {
        self.all
            .iter()
            .copied()
            .filter(|machine| self.world.status(*machine).replay_differs.is_some())
            .collect()
    }

    /// Waits until all commands are answered, and all replicas are ready with the same results.
    fn agrees(&mut self) {
        let all = self.all.clone();
        self.until("agreement", |world| {
            let stands = |machine: &usize| {
                let status = world.status(*machine);
                (status.phase, status.digest) == (Phase::Ready, world.status(0).digest)
            };
            world.clients().are_done() && all.iter().all(stands)
        });
    }

    fn has_kept_its_history(&mut self) {
        self.agrees();
        check_kv(self.world.clients().history()).unwrap_or_else(|why| panic!("{}: {why}", self.what));
    }

    /// Sends commands of the clients, and checks that none is answered.
    fn answers_nothing(&mut self) {
        let answered = self.world.clients().answered();
        self.world.load(COMMANDS);
        self.pass(QUIET_US);
        assert_eq!(self.world.clients().answered(), answered, "{}", self.what);
    }
}

fn services(faults: u16) -> impl Iterator<Item = Service> {
    let with_seeds = move |protocol| SEEDS.map(move |seed| Service::new(setting(protocol, faults), seed));
    PROTOCOLS.into_iter().flat_map(with_seeds)
}

#[test]
fn a_minority_whose_replay_differs_takes_the_state_of_those_that_kept_the_history() {
    for mut service in services(1).chain(services(2).step_by(3)) {
        let minority = service.all[..service.world.setting().faults.into()].to_vec();
        service.restart(&minority, Some(&service.past()));
        assert_eq!(service.differing(), minority, "{}", service.what);
        service.world.load(COMMANDS);
        service.has_kept_its_history();
        assert!(minority.iter().all(|machine| service.world.status(*machine).heals == 1), "{}", service.what);
    }
}

#[test]
fn a_service_whose_replicas_all_differ_answers_nothing_until_the_old_code_is_back() {
    for mut service in services(1).chain([Service::new(setting(ProtocolName::Solo, 0), 1)]) {
        let all = service.all.clone();
        service.restart(&all, Some(&service.past()));
        service.answers_nothing();
        for machine in &all {
            let difference = service.world.status(*machine).replay_differs.expect("it differs");
            assert_eq!((&*difference.command, difference.kind), ("put", DifferenceKind::Result));
        }
        service.restart(&all, None);
        service.has_kept_its_history();
    }
}

#[test]
fn an_accepted_replay_is_the_history_from_then_on() {
    for mut service in services(1).chain([Service::new(setting(ProtocolName::Solo, 0), 1)]) {
        let (all, past) = (service.all.clone(), service.past());
        service.restart(&all, Some(&past));
        assert_eq!(service.differing(), all, "{}", service.what);
        all.iter().for_each(|machine| service.world.accept_replay(*machine, Accepted::Replay));
        service.world.load(COMMANDS);
        service.agrees();
        service.restart(&all, Some(&past));
        service.world.load(COMMANDS);
        service.agrees();
        assert!(all.iter().all(|machine| service.world.status(*machine).heals == 0), "{}", service.what);
    }
}

#[test]
fn witnesses_that_differ_form_no_quorum_with_a_replica_that_lagged() {
    for mut service in services(1) {
        let (all, before) = (service.all.clone(), service.past());
        let lagging = all.len() - 1;
        service.world.schedule(service.world.now_us(), Fault::Cut([lagging].into()));
        service.world.load(COMMANDS);
        service.until("the second round", |world| world.clients().are_done());
        service.pass(SECOND_US / 10);
        let missed = before.end().next()..=*service.past().end();
        service.world.schedule(service.world.now_us(), Fault::Reconnect);
        service.restart(&all, Some(&missed));
        service.answers_nothing();
        assert_eq!(service.differing(), all[..lagging], "{}", service.what);
    }
}

#[test]
fn a_replica_that_lagged_is_outvoted_by_the_confirmed_results_while_a_witness_is_silent() {
    let groups = [(ProtocolName::Paxos, 1), (ProtocolName::Mencius, 1), (ProtocolName::Paxos, 2)];
    for ((protocol, faults), seed) in groups.into_iter().zip(SEEDS) {
        let config = Config { confirm: 1, ..Config::default() };
        let mut service = Service::new(Setting { config, ..setting(protocol, faults) }, seed);
        let (all, before) = (service.all.clone(), service.past());
        // Replica 0 keeps running with the old code.
        let (silent, lagging) = all[1..].split_at(faults.into());
        service.world.schedule(service.world.now_us(), Fault::Cut(lagging.iter().copied().collect()));
        service.world.load(3 * COMMANDS);
        service.until("the second round", |world| world.clients().are_done());
        service.pass(SECOND_US);
        let missed = before.end().next()..=*service.past().end();
        service.restart(&all[1..], Some(&missed));
        assert_eq!(service.differing(), silent, "{}", service.what);
        service.world.schedule(service.world.now_us(), Fault::Reconnect);
        service.agrees();
        assert_eq!(service.world.status(0).program_faults, [], "{}", service.what);
        service.world.load(COMMANDS);
        service.has_kept_its_history();
    }
}

/// Under `paxos`, a contact answers before the others have executed the command.
#[test]
fn replicas_that_lagged_do_not_outvote_the_only_witness() {
    for seed in SEEDS {
        let mut service = Service::new(setting(ProtocolName::Paxos, 1), seed);
        let (all, slots) = (service.all.clone(), service.world.observer().slots());
        // The next `put` is in the last slot that any replica has begun.
        service.world.load(COMMANDS);
        service.step_until(|world| world.observer().last_put().0 > slots);
        let slot = service.world.observer().last_put();
        let has_executed = move |world: &World, machine: usize| world.status(machine).executed >= slot;
        service.step_until(|world| (0..3).any(|machine| has_executed(world, machine)));
        let witness = (0..3).find(|machine| has_executed(&service.world, *machine)).expect("one has");
        service.restart(&all, Some(&(slot..=slot)));
        service.until("a checkpoint of the others", |world| world.status((witness + 1) % 3).stable >= slot);
        service.pass(QUIET_US);
        assert_eq!(service.differing(), [witness], "{}", service.what);
        assert_eq!(service.world.status(witness).heals, 0, "{}", service.what);
        service.world.accept_replay(witness, Accepted::CertifiedState);
        service.agrees();
    }
}

#[test]
fn one_wrong_result_brings_a_checkpoint_at_which_its_replica_heals_and_retracts_its_digest() {
    for seed in SEEDS {
        let mut service = Service::new(Setting { clients: 1, ..setting(ProtocolName::Pbft, 1) }, seed);
        let slots = service.world.observer().slots();
        service.restart(&[3], Some(&(Slot(slots + 1)..=Slot(u64::MAX))));
        service.agrees();
        while service.world.observer().last_put().0 <= slots {
            service.world.load(1);
            service.until("an answer", |world| world.clients().are_done());
        }
        let answered_us = service.world.now_us();
        service.step_until(|world| world.status(3).heals == 1);
        assert!(service.world.now_us() < answered_us + IDLE_MS * 500, "{}: no alarm", service.what);
        service.restart(&[3], None);
        assert!(service.differing().is_empty(), "{}", service.what);
        service.has_kept_its_history();
        assert_eq!(service.world.status(3).heals, 0, "{}", service.what);
    }
}

/// A service whose only `scan` is in the returned slot. Only the slot of a restart certificate has ended its
/// scheduler round. Replica 0 has just executed both, and their state is not stable yet.
fn ended_by_a_restart_certificate(protocol: ProtocolName) -> (Service, Slot) {
    let mut service = Service::new(Setting { commands: 0, ..setting(protocol, 1) }, 1);
    for key in ["a", "b"] {
        service.world.ask(0, Ask::Kv(key.into(), Op::Put("1".into())));
        service.until("an answer", |world| world.clients().are_done());
    }
    // A `scan` takes several locks, and so needs a second round.
    service.world.ask(0, Ask::Bank(BankOp::Neutral("scan a 1".into())));
    service.step_until(|world| world.observer().last_command() > world.observer().last_put());
    let slot = service.world.observer().last_command();
    service.all.iter().for_each(|machine| service.world.restart_with_code(*machine, None));
    service.step_until(|world| world.status(0).sealed == Some(slot));
    assert!(service.world.status(0).executed < slot, "{}: the round waits", service.what);
    service.step_until(|world| world.status(0).executed > slot);
    (service, slot)
}

#[test]
fn a_replay_that_waits_for_the_slot_of_a_restart_certificate_does_not_differ() {
    for protocol in [ProtocolName::Minbft, ProtocolName::Ebawa] {
        for restarted in [&[0][..], &[0, 1, 2]] {
            let (mut service, slot) = ended_by_a_restart_certificate(protocol);
            service.restart(restarted, None);
            service.step_until(|world| {
                assert_eq!(world.status(0).replay_differs, None, "{protocol}, {restarted:?}");
                world.status(0).stable > slot
            });
            service.has_kept_its_history();
        }
    }
}

#[test]
fn a_slot_that_waits_for_a_restart_certificate_is_compared_when_it_ends() {
    let (mut service, slot) = ended_by_a_restart_certificate(ProtocolName::Minbft);
    service.restart(&service.all.clone(), Some(&(slot..=slot)));
    service.step_until(|world| world.status(0).replay_differs.is_some());
    let difference = service.world.status(0).replay_differs.expect("it differs");
    assert_eq!((difference.slot, difference.kind), (slot, DifferenceKind::Result));
}

#[test]
fn a_service_that_falls_idle_takes_one_checkpoint_and_then_replays_nothing() {
    for mut service in services(1) {
        let (all, past) = (service.all.clone(), service.past());
        assert_eq!(service.world.status(0).stable, Slot(0), "{}", service.what);
        service.pass(QUIET_US);
        let idle = service.world.status(0);
        assert!(idle.stable >= service.world.observer().last_command(), "{}", service.what);
        service.pass(3 * QUIET_US);
        assert_eq!(service.world.status(0).decided, idle.decided, "{}", service.what);
        service.restart(&all, Some(&past));
        service.world.load(COMMANDS);
        service.has_kept_its_history();
    }
}
