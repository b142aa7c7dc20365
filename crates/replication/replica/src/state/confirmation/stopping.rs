//! Ends the tasks of a state with which a service returns to a point in time.

use smr_wire::client::TRY_LATER;

use super::{Confirmation, Work};

impl Confirmation {
    /// Closes the first open slot, whose evidence lies beyond that point.
    pub(crate) fn close_first(&mut self) {
        self.open.pop_front();
        self.ends_release();
    }

    /// Lets no carried task start. Clients may repeat their commands, and timers stay due. Returns the number
    /// of those commands.
    pub(crate) fn refuse_carried(&mut self) -> usize {
        self.queue.retain(|task| task.work.key().is_some());
        let mut refused = 0;
        for task in &mut self.queue {
            if let Work::Command(command) = &task.work {
                let why = format!("{TRY_LATER}the service was restored to a time before it ran");
                task.work = Work::Refused { key: command.key, why };
                refused += 1;
            }
        }
        refused
    }
}
