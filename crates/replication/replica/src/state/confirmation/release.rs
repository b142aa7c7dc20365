//! The tasks around a change of the program: those that delay it, and its own migrations.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_wire::client::TRY_LATER;

use super::{Confirmation, Work};

/// What becomes of the commands and timers that an [`Interruption`](crate::Interruption) aborts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Interrupted {
    RunAgain,
    /// So are the carried ones. Clients may repeat their commands, and timers stay due.
    AreRefused,
}

impl Confirmation {
    /// Whether commands or timers keep the first open slot open.
    pub(crate) fn may_interrupt(&self) -> bool {
        self.open.front().is_some_and(|open| open.started.works().any(|work| !work.is_migration()))
    }

    /// Aborts the open slots if [`Confirmation::may_interrupt`], and returns that.
    pub(crate) fn interrupt(&mut self, tasks: Interrupted) -> bool {
        let aborts = self.may_interrupt() && self.abort();
        if aborts && tasks == Interrupted::AreRefused {
            self.queue.retain(|task| !task.work.is_timers());
            for task in &mut self.queue {
                if let Work::Command(command) = &task.work {
                    let why = format!("{TRY_LATER}its program had to stop before it ended");
                    task.work = Work::Refused { key: command.key, why };
                }
            }
        }
        aborts
    }

    /// After a confirmation or an abort: whether that has ended the task of a tentative release.
    pub(crate) fn ends_release(&mut self) -> bool {
        let is_pending = || {
            let open = self.open.iter().flat_map(|open| open.started.works());
            open.chain(self.carried()).any(|work| *work == Work::Release)
        };
        let ends = self.is_release_tentative && !is_pending();
        self.is_release_tentative &= !ends;
        ends
    }
}
