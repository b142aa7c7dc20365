//! The times of a command: when it was decided, and until when it may begin.
//!
//! ```text
//!   decided --> begins --> waits --> begins again ... --> its deadline: woken, and ends without running
//! ```
//!
//! The scheduler ends each wait of the command at its deadline. So a command that waits in vain is answered
//! in time, and one that is woken too late has no effect.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use smr_wire::Timestamp;

use super::CommandFault;

/// The deadlines of a slot's commands in agreed time, by position. Other commands have none.
pub type Deadlines = BTreeMap<u32, Timestamp>;

/// The times of a client's command.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct Times {
    /// The time of the slot that decided it.
    pub(super) decided: Timestamp,
    /// From this time on, the command does not begin.
    pub(super) deadline: Option<Timestamp>,
}

impl Times {
    /// Lets the command of the current task begin at `now`, unless its deadline has passed.
    pub(super) fn begin(self, now: Timestamp) -> Result<(), CommandFault> {
        if self.deadline.is_some_and(|deadline| deadline <= now) {
            return Err(CommandFault::Expired);
        }
        smr_scheduler::set_time(now.0, self.deadline.map_or(u64::MAX, |deadline| deadline.0));
        Ok(())
    }
}
