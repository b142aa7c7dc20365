//! What a host knows of its timers without a turn of the scheduler.

use smr_state::TimerState;
use smr_state::hosting::QueueHead;
use smr_wire::Timestamp;

/// The timers of a host, for its status. It depends on timing while commands run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TimerSummary {
    /// The number of timers that wait only for their time.
    pub scheduled: u64,
    /// The number of those that wait for room, or for the end of a quarantine.
    pub waiting: u64,
    /// The number of parked ones.
    pub parked: u64,
    /// The time of the earliest timer that has never waited, nor was parked.
    pub due: Option<Timestamp>,
    /// The earliest of the waiting timers.
    pub first_waiting: Option<HeldTimer>,
    /// The earliest parked timer.
    pub first_parked: Option<HeldTimer>,
    /// While a change of the administrator is incomplete, the number of timers that it has read.
    pub swept: Option<u64>,
}

/// A timer that waits or is parked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HeldTimer {
    /// The first word of its command.
    pub verb: String,
    /// Why it does not run.
    pub reason: String,
    /// Its time.
    pub due: Timestamp,
}

/// A copy of the front of each queue.
#[derive(Clone, Debug, Default)]
pub(super) struct Hint {
    /// Of the timers that are not held.
    pub(super) count: u64,
    pub(super) due: Option<Timestamp>,
    pub(super) heads: Vec<QueueHead>,
    pub(super) swept: Option<u64>,
}

impl Hint {
    pub(super) fn summary(mut self) -> TimerSummary {
        let mut summary = TimerSummary {
            scheduled: self.count,
            due: self.due,
            swept: self.swept,
            ..TimerSummary::default()
        };
        self.heads.sort_by_key(|head| head.due);
        for QueueHead { count, due, verb, state, .. } in self.heads {
            let first = state.reason().map(|reason| HeldTimer { verb, reason, due });
            match state {
                TimerState::Scheduled => summary.scheduled += count,
                TimerState::Parked { .. } => (summary.parked, summary.first_parked) = (count, first),
                // For room, or for the end of a pause.
                _ => {
                    summary.waiting += count;
                    summary.first_waiting = summary.first_waiting.or(first);
                }
            }
        }
        summary
    }
}
