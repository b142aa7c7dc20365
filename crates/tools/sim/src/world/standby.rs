//! The runtime's part in a [staged release](smr_replica::staging), with the hosts and the transition of
//! production.

use std::sync::Arc;
use std::sync::mpsc::channel;

use smr_crypto::Digest;
use smr_exec::host::swap::{Roots, Transition};
use smr_replica::staging::StagePlan;
use smr_replica::swap::{Standby, StandbyReport, SwapEffect};
use smr_replica::{Event, Stage};
use smr_state::Chunk;

use super::World;
use crate::event::SimEvent;
use crate::host::{Health, Preparation};

/// Maximum time of a pass, and of the replacement of a process, in microseconds.
const WORK_US: u64 = 100_000;

/// As in production: most replacements of a process before the log has decided.
const ATTEMPTS_MAX: u32 = 2;

impl World {
    /// The administrator delivers the builds of `plan`, and sends the order to all members.
    pub(crate) fn order_stage(&mut self, number: u32, plan: Option<StagePlan>) {
        self.programs.delivered.extend(plan.iter().flat_map(|plan| &plan.builds));
        let order = Stage::sign(&self.administrator, self.service(), number, plan);
        for machine in self.roster() {
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(order.clone().into()) });
        }
    }

    pub(super) fn swap(&mut self, machine: usize, effect: SwapEffect) {
        match effect {
            SwapEffect::Prepare { turn, standby } => self.prepare(machine, turn, *standby),
            SwapEffect::Switch { chunks, is_released } => {
                let attempts_max = if is_released { u32::MAX } else { ATTEMPTS_MAX };
                self.pass_state(machine, chunks, attempts_max);
            }
            SwapEffect::TakeOver(slot) => {
                let Preparation { next, .. } =
                    self.machines[machine].standby.take().expect("it has switched");
                next.host.swap().continue_after(slot);
                self.drop_reports(machine);
                self.observer.installs(machine, slot);
                self.programs.installed.insert(machine, next.program);
                self.machines[machine].take_host(next, self.now_us);
            }
            SwapEffect::Drop => self.machines[machine].standby = None,
            SwapEffect::Follow(builds) => self.follow(machine, builds[0]),
        }
    }

    /// Ends the process after its current step, if staged releases have delivered programs.
    pub(super) fn follow(&mut self, machine: usize, program: Digest) {
        if !self.programs.delivered.is_empty() {
            self.machines[machine].replacement.get_or_insert(program);
        }
    }

    pub(super) fn replace_process(&mut self, machine: usize) {
        if self.machines[machine].replacement.is_some() && self.machines[machine].health != Health::Dead {
            self.machines[machine].disk.iter_mut().for_each(|disk| disk.settle());
            let down_us = self.rng.within(1_000, WORK_US);
            self.crash(machine, down_us, false);
            // A faulty replica has no disk to restart from.
            self.machines[machine].health = Health::Dead;
        }
    }

    /// Selects the program of the next process. The agent of a machine may start any delivered one.
    pub(super) fn select_program(&mut self, machine: usize) {
        if !self.programs.delivered.is_empty() {
            let own = self.machines[machine].program;
            let any = Vec::from_iter(self.programs.delivered.iter().rev().take(2).copied().chain([own]));
            let program = self.machines[machine].replacement.unwrap_or(*self.rng.pick(&any));
            self.programs.installed.insert(machine, program);
        }
    }

    /// Lets the standby of `turn` make a pass, or take the final state.
    pub(super) fn run_standby(&mut self, machine: usize, turn: u64) {
        let own = &mut self.machines[machine];
        let Some(standby) = own.standby.as_mut().filter(|it| it.turn == turn) else { return };
        let report =
            standby.work(&*own.host, self.rng.draw()).unwrap_or_else(|why| Some(StandbyReport::Failed(why)));
        if matches!(report, None | Some(StandbyReport::Ready)) {
            self.plan_pass(machine, turn);
        }
        if let Some(mut report) = report {
            // A faulty replica lies in some of its votes.
            match &mut report {
                _ if self.is_correct(machine) || self.rng.chance(500) => {}
                StandbyReport::Switched { state, .. } => state.changes = Digest(self.rng.bytes32()),
                _ => report = StandbyReport::Failed("a lie".into()),
            }
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Standby { turn, report } });
        }
    }

    fn prepare(&mut self, machine: usize, turn: u64, standby: Standby) {
        let (own, migrating) = (&mut self.machines[machine], standby.plan.migrating.clone());
        let mut start = |program| own.start_host(&self.genesis, standby.scheduling.clone(), program);
        let (next, reverser) =
            (start(standby.plan.builds[0]), migrating.reverses.as_ref().map(|_| start(standby.current).host));
        let transition = Transition::new(Arc::clone(&next.host), reverser, migrating, standby.time);
        let (roots, is_ready, awaits_process) = (None, false, false);
        own.standby = Some(Preparation { turn, standby, next, transition, roots, is_ready, awaits_process });
        self.plan_pass(machine, turn);
    }

    fn plan_pass(&mut self, machine: usize, turn: u64) {
        let due_us = self.now_us + self.rng.within(100, WORK_US) * self.machines[machine].speed;
        self.plan(due_us, SimEvent::Standby { machine, turn });
    }

    fn pass_state(&mut self, machine: usize, chunks: Option<Vec<Chunk>>, attempts_max: u32) {
        let (own, (sender, roots)) = (&mut self.machines[machine], channel());
        let preparation = own.standby.as_mut().expect("it was prepared");
        preparation.roots = Some(roots);
        if preparation.needs_process() && own.disk.is_some() {
            let attempts = self.programs.attempts.entry((machine, preparation.standby.order)).or_default();
            *attempts += 1;
            // A program with conversions or new indexes first makes its last pass.
            if *attempts <= attempts_max
                && preparation.is_ready
                && preparation.standby.plan.migrating.is_online
            {
                preparation.awaits_process = true;
                return;
            }
            own.replacement = (*attempts <= attempts_max).then_some(preparation.next.program);
            drop(sender.send(Err("its process ends again and again".into())));
        } else if let Some(chunks) = chunks {
            drop(sender.send(Roots::read(&chunks).map_err(|error| error.to_string())));
        } else {
            own.host.swap().export(sender);
            self.run_host(machine);
        }
    }
}
