//! Asks the log to decide cases that have waited long enough for their last reports; see
//! [`crate::settling::waits`].

use std::collections::{BTreeMap, BTreeSet};

use smr_wire::{ReplicaId, Slot};

use crate::replica::Replica;
use crate::state::settling::waits::{Overdue, Reason, WAIT_MS};
use crate::state::settling::{CommandRun, RANGE_SLOTS};
use crate::state::system::SystemCommand;

/// The periods of `repeat_ms` for which each case has waited here. The replica's clock may be ahead of the
/// agreed time, and early requests would use up the slots at the end of a configuration.
#[derive(Clone, Debug, Default)]
pub(super) struct Waited(BTreeMap<CommandRun, u64>);

impl Replica {
    /// Called every `repeat_ms`.
    pub(super) fn tick_waits(&mut self) {
        let Waited(before) = &self.cases.waited;
        let count = |run: &CommandRun| (run.clone(), before.get(run).map_or(0, |periods| periods + 1));
        let waited: BTreeMap<CommandRun, u64> = self.cases.foreseen.waits.runs().map(count).collect();
        // A configuration that ends has few slots left, so one request has to decide all cases.
        let is_ending = self.system.configurations.barrier().is_some();
        let periods = if is_ending { waited.values().min() } else { waited.values().max() };
        let is_due = periods.is_some_and(|periods| periods * self.config.repeat_ms >= WAIT_MS);
        self.cases.waited = Waited(waited);
        self.report_for_witnesses();
        if is_due {
            self.offer_overdue(Reason::Timeout);
        } else {
            self.check_log_room();
        }
    }

    /// Called for each decided slot, because a busy service fills its log within a few periods.
    pub(super) fn check_log_room(&mut self) {
        let Some(run) = self.cases.foreseen.waits.first_without(self.local.me) else { return };
        let oldest: Slot = self.checkpoints.stable().min(run.block);
        let room = self.config.consensus.log_slots_max.min(RANGE_SLOTS);
        if self.cases.position.slot.since(oldest) > room * 3 / 4 {
            self.report_for_witnesses();
            self.offer_overdue(Reason::LogFills);
        }
    }

    /// Counts this replica's reports for the silent peers that had the same results. Otherwise a replica
    /// that lagged, and has caught up under changed code, would get these results marked.
    fn report_for_witnesses(&mut self) {
        let foreseen = &self.cases.foreseen;
        let mut missing: BTreeSet<(Slot, ReplicaId)> = BTreeSet::new();
        for run in foreseen.waits.runs().filter(|run| foreseen.has_report(run, self.local.me)) {
            let silent = self.comparing.witnesses(run.block).filter(|peer| !foreseen.has_report(run, *peer));
            missing.extend(silent.map(|peer| (run.block, peer)));
        }
        for (block, witness) in missing {
            self.offer_overdue(Reason::Witnessed { witness, block });
        }
    }

    fn offer_overdue(&mut self, reason: Reason) {
        self.offer_system(&SystemCommand::Overdue(Overdue { end: self.cases.position.slot, reason }));
    }
}
