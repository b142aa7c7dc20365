//! The checks of a run: safety at all times, and after the last fault, answers to all commands and equal
//! replicas.

use smr_replica::status::Phase;

use crate::check::bank::check_bank;
use crate::check::kv::check_kv;
use crate::check::transfers::check_transfers;
use crate::observe::Violation;
use crate::times::Times;
use crate::transfers::TRANSFERS;
use crate::world::World;

/// The deadlines of a run, in microseconds of simulated time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Demand {
    /// The end of all faults.
    pub(crate) heal_us: u64,
    /// Maximum time after `heal_us` until all commands are answered.
    pub(crate) answer_us: u64,
    /// Maximum time after that until all correct replicas are equal.
    pub(crate) converge_us: u64,
    pub(crate) look_us: u64,
}

/// The statistics of a successful run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Summary {
    pub simulated_us: u64,
    /// Number of events.
    pub happened: u64,
    pub slots: u64,
    pub commands: u64,
    /// Number of commands with an unknown outcome.
    pub unknown: u64,
    /// The highest view of a correct replica.
    pub views: u64,
    pub lost: u64,
    /// Number of messages that failed verification.
    pub refused: u64,
    /// The latencies of the commands, in simulated time.
    pub answered: Times,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("seed {seed:#x}, step {step}, {at_ms} ms: {violation}")]
pub struct Failure {
    pub seed: u64,
    /// Number of events before the failure.
    pub step: u64,
    /// The simulated time of the failure.
    pub at_ms: u64,
    pub violation: Violation,
}

/// Runs the system until all demands are fulfilled or one is violated.
pub(crate) fn check(world: &mut World, demand: Demand, steps: u64) -> Result<(), Violation> {
    let Demand { heal_us, answer_us, look_us, .. } = demand;
    let deadline_us = heal_us + answer_us;
    while !world.clients().are_done() {
        if world.now_us() >= deadline_us {
            let waiting = world.clients().unanswered().join(", ");
            return Err(Violation::Liveness(format!("not answered after healing: {waiting}")));
        }
        if world.happened() >= steps {
            return Ok(());
        }
        world.run((world.now_us() + look_us).max(heal_us), steps)?;
    }
    let history = world.clients().history();
    // Clients with a short time limit may give up while a view change or a transfer still takes its time.
    let gives_up = world.setting().client_config.deadline_ms * 1000 < answer_us;
    let settled_us = if gives_up { u64::MAX } else { heal_us };
    if world.setting().application == "bank" {
        check_bank(history, settled_us).map_err(Violation::Bank)?;
        return converge(world, demand, steps);
    }
    if let Some(late) = history.iter().find(|record| record.asked_us > settled_us && record.answer.is_none())
    {
        return Err(Violation::Liveness(format!("asked after healing, outcome unknown: {late:?}")));
    }
    if world.setting().application == TRANSFERS {
        check_transfers(history).map_err(Violation::Linearizability)?;
    } else {
        check_kv(history).map_err(|why| Violation::Linearizability(why.to_string()))?;
    }
    converge(world, demand, steps)
}

/// Checks that all running correct replicas become equal and accept commands.
fn converge(world: &mut World, demand: Demand, steps: u64) -> Result<(), Violation> {
    let deadline_us = world.now_us() + demand.converge_us;
    loop {
        let stands: Vec<_> = world
            .survivors()
            .into_iter()
            .map(|m| (world.status(m).executed, world.status(m).digest))
            .collect();
        let alike = stands.windows(2).all(|pair| pair[0] == pair[1]);
        let phases: Vec<Phase> = world.survivors().into_iter().map(|m| world.status(m).phase).collect();
        let all_serve = phases.iter().all(|phase| *phase == Phase::Ready);
        let wrong = |m: &usize| matches!(world.status(*m).phase, Phase::Healing | Phase::Halted);
        let hurt: Vec<usize> = world.with_failing_memory().into_iter().filter(wrong).collect();
        let all_serve = all_serve && hurt.is_empty();
        if (alike && all_serve && world.is_as_wanted() && !world.is_erasing()) || world.happened() >= steps {
            return Ok(());
        }
        if world.now_us() >= deadline_us {
            if let Some(machine) = hurt.first() {
                let status = world.status(*machine);
                let what = format!("r{machine} does not heal: {:?}, {:?}", status.healing, status.halted);
                return Err(Violation::Liveness(what));
            }
            if world.is_erasing() {
                return Err(Violation::Liveness("a replica does not erase its earlier key".to_owned()));
            }
            if !world.is_as_wanted() {
                return Err(Violation::Liveness("the members do not change".to_owned()));
            }
            if alike {
                return Err(Violation::Liveness(format!("correct replicas do not serve: {phases:?}")));
            }
            let slots: Vec<String> = stands.iter().map(|(slot, _)| slot.to_string()).collect();
            return Err(Violation::Liveness(format!("correct replicas stay at slots {}", slots.join(", "))));
        }
        world.run(world.now_us() + demand.look_us, steps)?;
    }
}

pub(crate) fn summary(world: &World) -> Summary {
    let (lost, refused) = world.dropped();
    let mut answered = Times::default();
    for record in world.clients().history() {
        record.answer.iter().for_each(|(at_us, _)| answered.add(at_us - record.asked_us));
    }
    Summary {
        simulated_us: world.now_us(),
        happened: world.happened(),
        slots: world.observer().slots(),
        commands: world.observer().commands() as u64,
        unknown: world.clients().unknown(),
        views: world.survivors().into_iter().map(|m| world.status(m).view.0).max().unwrap_or_default(),
        lost,
        refused,
        answered,
    }
}

impl std::ops::AddAssign for Summary {
    fn add_assign(&mut self, other: Summary) {
        self.simulated_us += other.simulated_us;
        self.happened += other.happened;
        self.slots += other.slots;
        self.commands += other.commands;
        self.unknown += other.unknown;
        self.views = self.views.max(other.views);
        self.lost += other.lost;
        self.refused += other.refused;
        self.answered += other.answered;
    }
}
