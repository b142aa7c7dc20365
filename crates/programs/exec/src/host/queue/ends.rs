//! The execution queue around [tentative](crate::host::tentative) slots.
//!
//! ```text
//!   suspend --> empty the journals --> resume --> commands --> suspend --> a reversal --> the end --> report
//! ```

use std::sync::Arc;

use smr_state::Place;

use super::{Act, ExecutionQueue, Operation, Rest, Ticket};
use crate::host::SlotRules;
use crate::host::activity::Activity;
use crate::host::tentative::end::{Coverage, Ending, SlotEnd, root_depth};

impl ExecutionQueue {
    /// Lets the open slot be reported, unless a restore has dropped it.
    pub(in crate::host) fn keep_end(&mut self, end: SlotEnd) {
        let Some(open) = self.open.back_mut() else { return };
        (open.awaited_end, open.end) = (None, Some(end));
    }

    pub(in crate::host) fn root_of(&self, place: &Place) -> Option<Arc<Activity>> {
        let root = Place { path: place.path.get(..root_depth(place))?.to_vec(), ..*place };
        self.activities().find(|activity| *activity.place() == root).cloned()
    }

    /// For the slot that begins now. Dormancy does not depend on which checkpoint a replica restored.
    pub(super) fn coverage(&self, rules: &SlotRules) -> Coverage {
        let reverses = matches!(self.waiting.front(), Some(Operation::Reverse(..)));
        if rules.begins_release || reverses || self.dormant.is_some() {
            Coverage::WholeState
        } else {
            Coverage::Changes
        }
    }

    /// The next action for the open tentative slot, whose entries have all entered.
    pub(super) fn come_to_end(&mut self) -> Option<Act> {
        let (Rest::Suspended(suspension), 0) = (&self.rest, self.busy) else { return self.suspend() };
        let pending = |number| Arc::clone(&self.running[&Ticket(number)].pending);
        self.waiting_at_end = self.waiting_at_end.updated(&suspension.waiting, pending);
        let open = self.open.back_mut()?;
        open.sort_activities();
        let ran = |number: &u64| {
            self.running[&Ticket(*number)].activity.clone().filter(|it| it.block() == open.slot)
        };
        let ending = Ending {
            slot: open.slot,
            coverage: open.awaited_end?,
            time: self.time,
            ended: open.activities.clone(),
            waited: suspension.waiting.iter().rev().map_while(ran).collect(),
            waiting: self.waiting_at_end.clone(),
            carried: self.carried.clone(),
            dormant: self.dormant.as_ref().map(|dormant| dormant.stored.clone()),
        };
        Some(Act::End { ending: Box::new(ending), restores: self.restores })
    }
}
