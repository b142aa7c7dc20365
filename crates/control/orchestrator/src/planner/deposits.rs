//! Keeps the copies of the record at the agents current, and so lets only one machine change a service.
//!
//! ```text
//!   a lasting fact changes --> the record gets the next revision --> the agents get a deposit
//!   an agent has a revision that the record lacks --> the planner takes no step
//! ```
//!
//! An agent replaces its deposit by compare and swap. So of two machines with the same record, at most one
//! gets its next revision to a quorum. The other one is behind from then on.

use std::sync::Arc;

use smr_records::deposit::Deposit;
use smr_records::revision::Revision;

use super::round::Round;
use super::step::{Action, PartnerAction, Step};
use crate::inventory::deposits::quorum;

impl Round<'_> {
    /// Adds the deposits to a finished plan.
    pub(super) fn add_deposits(&mut self) {
        let deposits = &self.inventory.deposits;
        let Some(genesis) = self.wanted.genesis.as_ref().filter(|_| !deposits.held.is_empty()) else {
            return;
        };
        // The log may accept an order as soon as it is sent, so the deposit before has to name it.
        let order = self.steps.iter().find_map(|step| match step {
            Step::Reconfigure { order, .. } => Some(order),
            _ => None,
        });
        let mut deposit = Deposit {
            record: self.record.clone(),
            genesis: genesis.bytes().to_vec(),
            runs: self.wanted.runs.clone(),
            last_order: order.or(self.wanted.last_order.as_ref()).cloned(),
        };
        if !deposits.current(&self.record).next().is_some_and(|held| held.is_like(&deposit)) {
            let (last, is_chosen) = (self.record.revision.as_ref(), deposits.is_chosen(&self.record));
            self.record.revision = Some(Revision::after(last, is_chosen, &deposits.machine, self.now.clock));
            deposit.record.revision.clone_from(&self.record.revision);
        }
        let (deposit, quorum) = (Arc::new(deposit), quorum(deposits.keepers, &self.record));
        let step = |needed| Step::Deposit { deposit: deposit.clone(), needed };
        let mut steps = Vec::new();
        if deposits.current(&self.record).count() < deposits.held.len() {
            steps.push(step(0));
        }
        for next in std::mem::take(&mut self.steps) {
            // The steps before may have taken minutes.
            if next.needs_sole_administrator() {
                // The agent of its predecessor is gone by then.
                let is_successor = matches!(next, Step::Replica(_, Action::Create));
                steps.push(step(quorum - usize::from(is_successor)));
            }
            steps.push(next);
        }
        self.steps = steps;
    }
}

impl Step {
    /// Whether the step does harm if another machine has taken over the service.
    pub(crate) fn needs_sole_administrator(&self) -> bool {
        matches!(
            self,
            Step::Replica(_, Action::Erase | Action::Create)
                | Step::Partner(
                    _,
                    PartnerAction::Create(_) | PartnerAction::Pair(_, Some(_)) | PartnerAction::Erase
                )
                | Step::Retire(_)
                | Step::EraseUnrecorded(..)
                | Step::Reconfigure { .. }
                | Step::RestartCores { .. }
        )
    }
}
