//! Offers [credit](crate::timers) for due timers: as many as this replica executes in [`SLICE_MS`]. So the
//! commands of clients run between them.

use std::collections::VecDeque;

use smr_app::host::timers::{DUE_MAX, TimerRules};
use smr_wire::{Slot, Timestamp};

use super::Replica;
use crate::parameters::version::Version;
use crate::state::system::SystemCommand;

/// The time for the timers of one slot. A longer one saves slots, and lets clients wait longer.
const SLICE_MS: u64 = 40;

/// Timers get as much time as clients had since the previous ones, up to this. Otherwise busy clients could
/// set timers faster than they run.
const SLICE_MS_MAX: u64 = 160;

/// The budget without a measurement.
const FIRST_BUDGET: u16 = 8;

/// The age from which a measurement says nothing about the next timers.
const OUTDATED_MS: u64 = 2000;

impl Replica {
    /// Whether the timers of an admitted slot have not executed yet. Further ones get no credit meanwhile.
    pub fn runs_timers(&self) -> bool {
        self.pace.open.iter().any(|open| open.budget > 0 && self.executing.contains_key(&open.slot))
    }

    pub(super) fn on_timers_due(&mut self) {
        if !self.may_start_timers() {
            return;
        }
        let (end, budget) = (self.system.slot, self.pace.budget(self.clock));
        if self.system.version < Version::V0_4_0 {
            self.offer_system(&SystemCommand::Timers { end });
        } else if let Some(total) = self.system.timers.total_for(self.local.me, budget, &self.local.group) {
            self.offer_system(&SystemCommand::TimerCredit { end, total });
        }
    }

    /// The host learns only from a slot that the state has room again.
    pub(super) fn tick_timers(&mut self) {
        if self.pace.was_state_full && !self.system.size.exceeds(&self.config) && self.may_start_timers() {
            self.offer_system(&SystemCommand::Fill { end: self.system.slot });
        }
    }

    fn may_start_timers(&self) -> bool {
        // Reports need the slots that are left while execution waits, or when the configuration ends.
        !(self.takes_no_commands() || self.cases.are_urgent() || self.reserves_next() || self.runs_timers())
    }
}

/// The speed of this replica, by its own clock.
#[derive(Clone, Debug, Default)]
pub(super) struct Pace {
    open: VecDeque<Open>,
    /// When the last slot was executed.
    executed: Timestamp,
    /// The last timers, and when they ended.
    timers: Option<(Work, Timestamp)>,
    /// The recent slots without timers.
    commands: Work,
    /// The time of clients since the last timers began.
    clients_ms: u64,
    /// By the rules of the last admitted slot.
    was_state_full: bool,
}

/// A slot that is admitted, and not executed.
#[derive(Clone, Copy, Debug)]
struct Open {
    slot: Slot,
    budget: u16,
    admitted: Timestamp,
}

#[derive(Clone, Copy, Debug, Default)]
struct Work {
    count: u64,
    took_ms: u64,
}

/// The numbers of commands that have ended in a slot.
#[derive(Clone, Copy)]
pub(super) struct Ended {
    /// Those of clients.
    pub(super) commands: usize,
    /// Timers and spawned commands.
    pub(super) further: usize,
}

impl Pace {
    pub(super) fn admitted(&mut self, slot: Slot, rules: &TimerRules, now: Timestamp) {
        // The state was replaced.
        if self.open.back().is_some_and(|last| last.slot.next() != slot) {
            self.open.clear();
        }
        self.open.push_back(Open { slot, budget: rules.budget.unwrap_or(0), admitted: now });
        self.was_state_full = rules.is_state_full;
    }

    pub(super) fn executed(&mut self, slot: Slot, ended: Ended, now: Timestamp) {
        self.open.retain(|open| open.slot >= slot);
        let Some(open) = self.open.pop_front_if(|open| open.slot == slot) else { return };
        let took_ms = now.since(open.admitted.max(std::mem::replace(&mut self.executed, now)));
        let (commands, count) = (ended.commands as u64, ended.further.min(open.budget.into()) as u64);
        if count > 0 {
            // At most half, so that an outdated estimate cannot hide slow timers.
            self.clients_ms =
                (commands * self.commands.took_ms / self.commands.count.max(1)).min(took_ms / 2);
            self.timers = Some((Work { count, took_ms: took_ms - self.clients_ms }, now));
        } else if commands > 0 {
            self.clients_ms += took_ms;
            let Work { count, took_ms: before_ms } = self.commands;
            let decay = if before_ms > SLICE_MS_MAX { 2 } else { 1 };
            self.commands = Work { count: count / decay + commands, took_ms: before_ms / decay + took_ms };
        }
    }

    fn budget(&self, now: Timestamp) -> u16 {
        let Some((last, _)) = self.timers.filter(|(_, ended)| now.since(*ended) < OUTDATED_MS) else {
            return FIRST_BUDGET;
        };
        let fitting =
            (last.count * self.clients_ms.clamp(SLICE_MS, SLICE_MS_MAX)).div_ceil(last.took_ms.max(1));
        u16::try_from(fitting.min(DUE_MAX as u64)).expect("the limit is small")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The budget after slots that were admitted together, each with its commands, timers and time.
    fn budget_after(slots: &[(usize, u16, u64)], idle_ms: u64) -> u16 {
        let (mut pace, mut now, mut rules) = (Pace::default(), Timestamp(0), TimerRules::default());
        for (slot, &(commands, timers, took_ms)) in (1..).map(Slot).zip(slots) {
            rules.budget = Some(timers * 2);
            pace.admitted(slot, &rules, Timestamp(0));
            now = now.plus_ms(took_ms);
            pace.executed(slot, Ended { commands, further: timers.into() }, now);
        }
        pace.budget(now.plus_ms(idle_ms))
    }

    #[test]
    fn the_budget_of_timers_fills_a_slice_at_the_last_speed() {
        assert_eq!([0, 10, 160, 9000].map(|took_ms| budget_after(&[(0, 8, took_ms)], 0)), [256, 32, 2, 1]);
        assert_eq!(budget_after(&[(0, 8, 0)], OUTDATED_MS), FIRST_BUDGET);
    }

    #[test]
    fn busy_clients_do_not_starve_timers() {
        assert_eq!(budget_after(&[(100, 0, 100), (100, 100, 200)], 0), 100);
        assert_eq!(budget_after(&[(0, 10, 10), (100, 0, 900)], 0), 160);
    }
}
