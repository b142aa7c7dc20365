//! The runtime's and the administrator's part in [confirmation](smr_replica::confirmation), and its checks.

use smr_replica::settings::CONFIRM;
use smr_replica::{Adopt, AgreedSettings, Event, NewSettings, Observation};
use smr_wire::Slot;

use super::World;
use crate::erratic::{ERRATIC_SNAPSHOT, Stall, VERSIONED, is_erratic};
use crate::event::SimEvent;
use crate::observe::Violation;
use crate::rng::Rng;

/// Time after which the fastest machine reports a command that does not end, in microseconds.
const STUCK_US: u64 = 400_000;

/// Time for which an order to adopt a state holds, in ms.
const ADOPTION_MS: u64 = 10_000;

impl World {
    /// In one of four runs, the administrator switches `confirm` off and on again before `until_us`.
    pub(crate) fn schedule_switches(&mut self, seed: u64, until_us: u64) {
        let (mut rng, mut at_us) = (Rng::new(seed ^ 0xc0f1_2a55), self.now_us);
        if rng.chance(750) {
            return;
        }
        for (order, confirm) in [(1, 0), (2, 1)] {
            at_us = rng.within(at_us, at_us.midpoint(until_us));
            let agreed = AgreedSettings { order, settings: [(CONFIRM.to_owned(), confirm)].into() };
            let order = NewSettings::sign(&self.administrator, self.service(), agreed);
            for machine in 0..self.machines.len() {
                self.plan(at_us, SimEvent::Event { machine, event: Event::Order(order.clone().into()) });
            }
        }
    }

    /// The administrator asks a replica for a checkpoint, as for a backup.
    pub(crate) fn ask_for_checkpoint(&mut self, machine: usize) {
        self.plan(self.now_us, SimEvent::Event { machine, event: Event::TakeCheckpoint });
    }

    /// The administrator orders all replicas to take the state of `source`.
    pub(crate) fn adopt(&mut self, source: usize) {
        let (number, until) =
            (self.replica(source).system().adoption.order + 1, self.clock().plus_ms(ADOPTION_MS));
        let order = Adopt::sign(&self.administrator, self.service(), number, self.local(source).me, until);
        for machine in 0..self.machines.len() {
            self.plan(self.now_us, SimEvent::Event { machine, event: Event::Order(order.into()) });
        }
    }

    /// The limits of the ordering. Replicas extend the log to adopt a state: by themselves if their own
    /// snapshots differ, and otherwise on the order of the administrator. So they do for a staged release.
    pub(crate) fn limits(&self) -> smr_consensus::Config {
        let mut limits = self.genesis.config.consensus.clone();
        if self.setting.application == ERRATIC_SNAPSHOT
            || self.setting.application.starts_with(VERSIONED)
            || (self.is_erratic() && self.has_mistakes)
        {
            limits.log_slots_max += limits.log_slots_max / 2;
        }
        limits
    }

    /// The administrator accepts that answers may change.
    pub(crate) fn give_up_answers(&mut self) {
        self.has_mistakes = true;
        self.observer.gives_up_answers();
    }

    /// Reports a command of `slot` that exceeds its time, and holds the later reports of the host back.
    pub(super) fn stall(&mut self, machine: usize, slot: Slot, Stall { observed, ends }: Stall) {
        let host = &mut self.machines[machine];
        let due_us = host.busy_until_us.max(self.now_us) + STUCK_US * host.speed;
        (host.busy_until_us, host.is_stuck) = (due_us + STUCK_US, !ends);
        self.plan(due_us, SimEvent::Event { machine, event: Event::Stuck { slot, observed } });
    }

    /// Notes an abort of a correct replica, and checks that a correct program is never outvoted.
    pub(super) fn watch_verdicts(&mut self, machine: usize, observation: &Observation) {
        match observation {
            Observation::Aborted(slot) => self.observer.aborts(*slot),
            Observation::Outvoted(_)
                if !self.is_erratic() && !self.has_mistakes && !self.had_other_code(machine) =>
            {
                let wrong = "is outvoted, though its program is correct";
                self.fail(Err(Violation::Wronged { replica: machine, wrong }));
            }
            _ => {}
        }
    }

    /// Checks that a correct program has no culprit.
    pub(super) fn watch_culprits(&mut self, machine: usize) {
        let system = self.replica(machine).system();
        let agreed = &system.configurations.current().agreed.settings;
        let confirms = self.genesis.config.confirm > 0 || agreed.contains_key(CONFIRM);
        // The migrations of a release need a confirmation in any service.
        if confirms || system.confirmation.first_open().is_some() {
            self.observer.may_make_room(machine, system.slot);
        }
        // The audit of a release demands the effect of each command that does not hang.
        let may_blame = self.is_erratic() || self.setting.application.starts_with(VERSIONED);
        if !may_blame && self.replica(machine).system().confirmation.faults().next().is_some() {
            self.fail(Err(Violation::Wronged { replica: machine, wrong: "blames a correct program" }));
        }
    }

    pub(super) fn is_erratic(&self) -> bool {
        is_erratic(&self.setting.application)
    }
}
