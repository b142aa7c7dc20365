//! Twins: two machines run the correct code with the keys of one replica, and neither knows of the other.
//! Together they behave like a Byzantine replica: they equivocate, forget, and vote twice. So no list of
//! misdeeds is necessary. The scenarios enumerate all partitions of the machines in the first views, and each
//! scenario has a number.
//!
//! Source: Bano et al., "Twins: BFT Systems Made Robust", OPODIS 2021. Deviations:
//!
//! - The view determines the primary, so a scenario selects the twin instead.
//! - Votes may be lost within a view.
//! - The second copy may also contradict the beginnings of views, which correct code never does.
//! - The whole replica runs, not only consensus.
//!
//! ```text
//!   0 1 2 3 prepared,       v0: 0 1 | 2 3 4     v1: 0 2 3 4 | 1     v2..: no faults
//!   1 is copied: 4          only 3 may decide   all votes arrive    all commands are answered
//! ```

mod space;
mod words;

use std::cell::OnceCell;

use smr_consensus::{Config as OrderingConfig, ProtocolName};
use smr_replica::{Config, Scheduling};
use smr_wire::{ReplicaId, View};

use crate::adversary::Misdeed;
use crate::observe::Violation;
use crate::rounds::{MACHINES, Rounds};
use crate::run::{Demand, Summary, check, summary};
use crate::threshold::Scheme;
use crate::trace::Trace;
use crate::world::faults::Fault;
use crate::world::prepared::{Awakening, Rest};
use crate::world::{Setting, World, hasty_config};

pub use space::{Copies, ROUNDS_MAX, Scenario, Space};

/// Simulated time of each round until the faults end, in microseconds. With the timeouts of [`config`], a
/// view without progress takes less than half of it.
const ROUND_US: u64 = 150_000;

/// Number of clients: one for each of two partitions.
const CLIENTS: usize = 2;

/// Number of commands of each client, after it has opened its session.
const COMMANDS: usize = 2;

/// The seed of the keys and of all random choices that the scenarios share.
const COMMON_SEED: u64 = 0x0007_0717;

/// All scenarios with a given number of rounds. They start from the same prepared service. Each thread needs
/// its own value.
pub struct Twins {
    space: Space,
    rest: OnceCell<Result<Rest, Violation>>,
}

/// A failed scenario.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("scenario {number} of {rounds} rounds, step {step}, {at_ms} ms: {violation}\n  {scenario}")]
pub struct Failure {
    pub number: u64,
    /// The number of rounds, which determines the meaning of `number`.
    pub rounds: usize,
    pub scenario: Scenario,
    /// Number of events before the failure.
    pub step: u64,
    pub at_ms: u64,
    pub violation: Violation,
}

impl Twins {
    /// The scenarios with `rounds` rounds, 1..=[`ROUNDS_MAX`].
    pub fn new(rounds: usize) -> Twins {
        Twins { space: Space::new(rounds), rest: OnceCell::new() }
    }

    pub fn space(&self) -> &Space {
        &self.space
    }

    /// Executes the scenario with this number.
    ///
    /// # Errors
    /// The first violation.
    pub fn run(&self, number: u64) -> Result<Summary, Box<Failure>> {
        self.run_until(number, u64::MAX, Trace::off()).0
    }

    /// Executes it for at most `steps` events, with a trace.
    pub fn run_until(&self, number: u64, steps: u64, trace: Trace) -> (Result<Summary, Box<Failure>>, Trace) {
        let scenario = self.space.scenario(number);
        let rounds = self.space.rounds();
        let failure = |violation, step, at_ms| {
            let scenario = scenario.clone();
            Box::new(Failure { number, rounds, scenario, step, at_ms, violation })
        };
        let rest = match self.rest() {
            Ok(rest) => rest,
            Err(violation) => return (Err(failure(violation.clone(), 0, 0)), trace),
        };
        let awakening = Awakening {
            setting: setting(&scenario),
            seed: number,
            rounds: Some(Rounds {
                begin: rest.view(),
                rounds: scenario.rounds.clone(),
                reach: scenario.reach,
            }),
        };
        let mut world = rest.wake(awakening, trace);
        let heal_us = world.now_us() + ROUND_US * rounds as u64;
        world.schedule(heal_us, Fault::Heal);
        let demand = Demand {
            heal_us,
            // Timeouts grow at most 64-fold, and three of the four primaries are correct.
            answer_us: 30_000_000,
            converge_us: 10_000_000,
            look_us: 10_000,
        };
        let result = check(&mut world, demand, steps);
        let result = result.map_err(|violation| failure(violation, world.happened(), world.now_us() / 1000));
        (result.map(|()| summary(&world)), std::mem::take(&mut world.trace))
    }

    /// The service before the first client connects.
    fn rest(&self) -> &Result<Rest, Violation> {
        self.rest.get_or_init(|| {
            let setting = Setting { clients: 0, ..common() };
            let rest = World::new(setting, COMMON_SEED, Trace::off()).into_rest()?;
            // The reduction by symmetry assumes which replicas lead the first rounds.
            assert!(
                rest.view() == View(0),
                "the prepared service is in view {}, although no fault occurred",
                rest.view()
            );
            Ok(rest)
        })
    }
}

impl Failure {
    /// The command line that repeats the failure.
    pub fn replay(&self) -> String {
        let Failure { number, rounds, step, .. } = self;
        format!("smrcloud simulate pbft --twins --rounds {rounds} --scenario {number} --until {step}")
    }
}

fn setting(scenario: &Scenario) -> Setting {
    let second = u16::try_from(MACHINES - 1).expect("few");
    let misdeeds = match scenario.copies {
        Copies::Honest => [].into(),
        Copies::SecondContradicts => [(second, Misdeed::ContradictBeginnings)].into(),
    };
    Setting { twin: Some(ReplicaId::at(scenario.twin)), misdeeds, ..common() }
}

/// The setting that all scenarios share.
fn common() -> Setting {
    Setting {
        scheme: Scheme::Cheap(COMMON_SEED),
        scheduling: Scheduling::sequential(),
        config: config(),
        clients: CLIENTS,
        commands: COMMANDS,
        pause_us_max: 20_000,
        client_config: smr_client::Config {
            retry_ms: 30,
            retry_max_ms: 200,
            deadline_ms: 60_000,
            hint_ms: 5,
            reconnect_ms: 10,
            avoid_ms: 50,
            avoid_max_ms: 200,
            silence_ms: 200,
            connect_ms: 50,
            ..crate::setting::hasty_client()
        },
        ..Setting::calm(ProtocolName::Pbft)
    }
}

/// Timeouts of a few round trips, so that views without progress end after few events.
fn config() -> Config {
    let hasty = hasty_config();
    Config {
        consensus: OrderingConfig { patience_ms: 20, new_view_ms: 40, status_ms: 50, ..hasty.consensus },
        repeat_ms: 100,
        transfer_ms: 50,
        ..hasty
    }
}
