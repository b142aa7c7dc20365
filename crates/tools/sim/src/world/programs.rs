//! The administrator releases a new program; see [`smr_replica::programs`]. Simulated programs differ only in
//! their digests, except for those of [`crate::releases`].

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use smr_crypto::Digest;
use smr_exec::SlotWork;
use smr_replica::programs::{Begins, Release, Right, Running};
use smr_replica::{Event, Flaw, Halt, Observation};
use smr_wire::Slot;

use super::World;
use crate::erratic::build::Build;
use crate::event::SimEvent;
use crate::host::Health;
use crate::observe::Violation;

/// Maximum time between the end of a program and the start of the next one, in microseconds.
const START_US_MAX: u64 = 100_000;

/// The programs of the machines.
#[derive(Clone, Debug, Default)]
pub(super) struct Programs {
    /// The program of the last complete release.
    released: Digest,
    /// The programs that machines got during the current release.
    pub(super) installed: BTreeMap<usize, Digest>,
    /// The slot of the stored state that replicas convert when they start.
    pub(super) converted: Option<Slot>,
    /// The builds of staged releases.
    pub(super) delivered: BTreeSet<Digest>,
    /// How often each machine has replaced its process for each order.
    pub(super) attempts: BTreeMap<(usize, u32), u32>,
    /// The program that executed the commands of each slot.
    executed: BTreeMap<Slot, Digest>,
    /// Machines whose code outside the release was changed, with the slots in which it differs now.
    pub(super) changed: BTreeMap<usize, Option<RangeInclusive<Slot>>>,
}

impl Programs {
    pub(super) fn running(&self, machine: usize) -> Running {
        let program = self.installed.get(&machine).copied().unwrap_or(self.released);
        Running { program, right: Right::Released }
    }

    /// Whether a release in progress is the reason for this halt.
    pub(super) fn explain(&self, why: &Halt) -> bool {
        matches!(why, Halt::OtherProgram(_)) && !self.installed.is_empty()
    }

    /// Checks that one program executes the commands of a slot, on all machines and after all restarts.
    pub(super) fn executes(&mut self, machine: usize, work: &SlotWork) -> Result<(), Violation> {
        let program = self.running(machine).program;
        if work.commands.is_empty() || *self.executed.entry(work.slot).or_insert(program) == program {
            return Ok(());
        }
        Err(Violation::TwoPrograms { replica: machine, slot: work.slot })
    }
}

impl World {
    /// Takes the next step in the release of `program`, and returns whether it is complete. If a command
    /// comes between checkpoint and release, the replicas return to the old program and finish again.
    pub(crate) fn release(&mut self, program: Digest) -> bool {
        let (correct, faulty): (Vec<usize>, Vec<usize>) =
            self.roster().into_iter().partition(|machine| self.is_correct(*machine));
        for &machine in &correct {
            if let Some(Halt::OtherProgram(other)) = self.replica(machine).halted() {
                self.install(machine, other.needs);
            }
        }
        let runs = |machine: &usize| self.programs.running(*machine).program == program;
        let has_begun = |machine: &usize| {
            let named = self.replica(*machine).system().programs.last();
            runs(machine) && named.is_some_and(|last| last.builds == [program])
        };
        if correct.iter().all(has_begun) {
            (self.programs.released, self.programs.installed) = (program, BTreeMap::new());
            return true;
        }
        if correct.iter().any(runs) {
            self.order_release(program);
        } else if self.have_finished(&correct) {
            correct.into_iter().for_each(|machine| self.install(machine, program));
            // A faulty replica has no disk to restart from, and the log does not bind its program.
            for machine in faulty {
                let replica = &mut self.machines[machine].replica;
                *replica = replica.clone().running(Running { program, right: Right::All });
            }
        } else {
            self.roster().into_iter().for_each(|machine| self.finish(machine));
        }
        false
    }

    /// Checks that the log names the build of the host that gets commands or timers.
    pub(super) fn is_named(&self, machine: usize, work: &SlotWork) -> Result<(), Violation> {
        let named = self.replica(machine).system().programs.released.iter().rfind(|it| it.from <= work.slot);
        let is_named = named.is_none_or(|it| it.builds.contains(&self.machines[machine].program));
        let wrong = Violation::Wronged { replica: machine, wrong: "executes a slot of another program" };
        if is_named || (work.commands.is_empty() && !work.timers) { Ok(()) } else { Err(wrong) }
    }

    /// Whether a replica replaces its state because it could not follow a staged release.
    pub(super) fn has_missed_release(&self, machine: usize, observation: &Observation) -> bool {
        let (slot, why) = match observation {
            Observation::Flawed(Flaw::NoState(slot, why)) => (*slot, &**why),
            Observation::Flawed(Flaw::Diverged(slot)) => (*slot, ""),
            _ => return false,
        };
        let released = &self.replica(machine).system().programs.released;
        let build = released.iter().rfind(|it| it.from <= slot.next()).map(|it| it.builds[0]);
        build.filter(|build| self.programs.delivered.contains(build)).is_some_and(|build| {
            why == "it has missed the release" || (machine == 0 && Build::of(build).spoils_first())
        })
    }

    pub(super) fn have_finished(&self, machines: &[usize]) -> bool {
        let finished = |machine: &usize| {
            self.status(*machine).finished.filter(|_| self.machines[*machine].health == Health::Up)
        };
        let slots: BTreeSet<Option<Slot>> = machines.iter().map(finished).collect();
        slots.len() == 1 && !slots.contains(&None)
    }

    /// Restarts a machine with another program.
    pub(super) fn install(&mut self, machine: usize, program: Digest) {
        self.programs.installed.insert(machine, program);
        let down_us = self.rng.within(1_000, START_US_MAX);
        self.crash(machine, down_us, false);
    }

    /// Sends the release to all members, unless the log has it or would ignore it.
    fn order_release(&mut self, program: Digest) {
        let programs = &self.replica(self.foremost()).system().programs;
        let is_due = programs.last().is_some_and(|last| last.builds != [program]);
        let Some(begins) = programs.rests_after().filter(|_| is_due).map(Begins::After) else { return };
        let release =
            Release::sign(&self.administrator, self.service(), programs.next_number(), begins, vec![program]);
        for machine in self.roster() {
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(release.clone().into()) });
        }
    }
}
