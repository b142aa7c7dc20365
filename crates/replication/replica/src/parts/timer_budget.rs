//! Offers [credit](crate::timers) for due timers: as many as this replica executes in [`SLICE_MS`]. So the
//! commands of clients run between them.

use std::collections::{BTreeSet, VecDeque};

use smr_exec::host::timers::{DUE_MAX, TimerRules};
use smr_wire::{ReplicaId, Slot, Timestamp};

use super::confirming::Report;
use super::context::Context;
use super::slots::SlotStage;
use super::view::View;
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

/// A replica lags if it has admitted so many slots with timers, and executed none of them.
const LAGGING_SLOTS: usize = 3;

/// How long others wait for it after their own timers. It bounds the delay that a faulty replica causes.
const LAG_WAIT_MS: u64 = 3 * SLICE_MS;

/// The speed of this replica, by its own clock.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace {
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
    /// The replicas that have reported a lag since the last slot with timers.
    lagging: BTreeSet<ReplicaId>,
    /// When this replica has last reported one.
    reported: Timestamp,
    /// The last admitted slot that begins a change of timers.
    changed: Slot,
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
pub(crate) struct Ended {
    /// Those of clients.
    pub(crate) commands: usize,
    /// Timers and spawned commands.
    pub(crate) further: usize,
}

impl From<&Report> for Ended {
    fn from(Report { outcomes, late, results, .. }: &Report) -> Ended {
        let commands = outcomes.iter().flatten().count() + late.iter().filter(|late| !late.is_push()).count();
        Ended { commands, further: results.len().saturating_sub(commands) }
    }
}

impl Pace {
    pub(crate) fn admitted(&mut self, slot: Slot, rules: &TimerRules, now: Timestamp) {
        // The state was replaced.
        if self.open.back().is_some_and(|last| last.slot.next() != slot) {
            self.open.clear();
        }
        self.open.push_back(Open { slot, budget: rules.budget, admitted: now });
        self.was_state_full = rules.is_state_full;
        if !rules.changes.is_empty() {
            self.changed = slot;
        }
        if rules.budget > 0 {
            self.lagging.clear();
        }
    }

    pub(crate) fn note_lag(&mut self, replica: ReplicaId) {
        self.lagging.insert(replica);
    }

    /// Whether to report a lag after the last admitted slot. A replica that catches up admits many at once.
    fn reports_lag(&mut self, now: Timestamp) -> bool {
        let has_timers = |open: &&Open| open.budget > 0;
        let reports = self.open.back().filter(has_timers).is_some()
            && now.since(self.reported) >= SLICE_MS
            && self.open.iter().filter(has_timers).count() >= LAGGING_SLOTS;
        if reports {
            self.reported = now;
        }
        reports
    }

    /// The replicas whose credit must precede that of this one.
    fn awaited(&self, now: Timestamp) -> impl Iterator<Item = ReplicaId> {
        let waits = self.timers.is_some_and(|(_, ended)| (ended..ended.plus_ms(LAG_WAIT_MS)).contains(&now));
        self.lagging.iter().copied().filter(move |_| waits)
    }

    pub(crate) fn executed(&mut self, slot: Slot, ended: Ended, now: Timestamp) {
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

    /// Whether the timers of an admitted slot have not executed yet. Further ones get no credit meanwhile.
    pub(crate) fn runs_timers(&self, view: &View, cx: &Context) -> bool {
        self.open.iter().any(|open| {
            open.budget > 0 && matches!(view.stage(open.slot), SlotStage::Executing | SlotStage::Held)
        }) || cx.system.confirmation.carried().any(|work| work.is_timers())
    }

    /// Whether the log has a change of timers whose first slot has not ended here.
    pub(crate) fn is_changing_timers(&self, view: &View, cx: &Context) -> bool {
        cx.system.confirmation.has_changes() || self.changed > view.slots.executed()
    }

    pub(crate) fn on_timers_due(&self, view: &View, cx: &mut Context) {
        let is_behind = |replica| replica != cx.local.me && !cx.system.timers.has_credit(replica);
        if !self.may_start_timers(view, cx) || self.awaited(cx.clock).any(is_behind) {
            return;
        }
        let (end, budget) = (cx.system.slot, self.budget(cx.clock));
        if let Some(total) = cx.system.timers.total_for(cx.local.me, budget, &cx.local.group) {
            view.slots.offer_system(&SystemCommand::TimerCredit { end, total }, cx);
        }
    }

    pub(crate) fn on_timers_admitted(
        &mut self,
        slot: Slot,
        rules: &TimerRules,
        view: &View,
        cx: &mut Context,
    ) {
        self.admitted(slot, rules, cx.clock);
        if view.may_order_timers(cx) && self.reports_lag(cx.clock) {
            view.slots.offer_system(&SystemCommand::TimerCredit { end: slot, total: 0 }, cx);
        }
    }

    /// The host learns only from a slot that the state has room again.
    pub(crate) fn tick_timers(&self, view: &View, cx: &mut Context) {
        if self.was_state_full && !cx.system.size.exceeds(&cx.config) && self.may_start_timers(view, cx) {
            view.slots.offer_system(&SystemCommand::Fill { end: cx.system.slot }, cx);
        }
    }

    fn may_start_timers(&self, view: &View, cx: &Context) -> bool {
        view.may_order_timers(cx) && !self.runs_timers(view, cx)
    }
}

#[cfg(test)]
mod tests {
    use smr_exec::host::timers::TimerRules;
    use smr_wire::{ReplicaId, Slot, Timestamp};

    use super::{Ended, FIRST_BUDGET, LAG_WAIT_MS, OUTDATED_MS, Pace};

    /// The budget after slots that were admitted together, each with its commands, timers and time.
    fn budget_after(slots: &[(usize, u16, u64)], idle_ms: u64) -> u16 {
        let (mut pace, mut now, mut rules) = (Pace::default(), Timestamp(0), TimerRules::default());
        for (slot, &(commands, timers, took_ms)) in (1..).map(Slot).zip(slots) {
            rules.budget = timers * 2;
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

    fn admit(pace: &mut Pace, slot: u64, budget: u16, now_ms: u64) -> bool {
        let rules = TimerRules { budget, ..TimerRules::default() };
        pace.admitted(Slot(slot), &rules, Timestamp(now_ms));
        pace.reports_lag(Timestamp(now_ms))
    }

    #[test]
    fn a_replica_reports_its_lag_once_for_each_further_batch() {
        let mut pace = Pace::default();
        let slots = [(1, 8, 100), (2, 8, 150), (3, 8, 200), (4, 8, 201), (5, 0, 250), (6, 8, 250)];
        let reports = slots.map(|(slot, budget, now_ms)| admit(&mut pace, slot, budget, now_ms));
        assert_eq!(reports, [false, false, true, false, false, true]);
    }

    #[test]
    fn a_lagging_replica_delays_one_batch_for_a_bounded_time() {
        let (mut pace, ended) = (Pace::default(), Timestamp(140));
        admit(&mut pace, 1, 8, 100);
        pace.note_lag(ReplicaId(2));
        pace.executed(Slot(1), Ended { commands: 0, further: 8 }, ended);
        assert_eq!([0, LAG_WAIT_MS].map(|ms| pace.awaited(ended.plus_ms(ms)).count()), [1, 0]);
        admit(&mut pace, 2, 8, 140);
        assert_eq!(pace.awaited(ended).count(), 0);
    }

    #[test]
    fn busy_clients_do_not_starve_timers() {
        assert_eq!(budget_after(&[(100, 0, 100), (100, 100, 200)], 0), 100);
        assert_eq!(budget_after(&[(0, 10, 10), (100, 0, 900)], 0), 160);
    }
}
