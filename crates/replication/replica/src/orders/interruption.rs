//! The order to abort commands that delay a release. They may hang, and the next program may correct that.
//!
//! ```text
//!   a checkpoint is wanted, and a slot stays open <- Interruption --> abort --> the checkpoint follows
//! ```

use smr_genesis::signed;
use smr_wire::Slot;

use super::{Applied, Genesis, Kind, SystemState};
use crate::state::confirmation::Interrupted;

signed! {
    tag = "SMRCLOUD-INTERRUPTION-V1";
    /// The open slots are aborted, and no task is judged.
    pub struct Interruption {
        /// The slot of the last checkpoint. After the next one, the order has no effect any more.
        pub last: Slot,
        pub tasks: Interrupted,
    }
}

impl Kind for Interruption {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.last < state.programs.checkpoint()
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        let is_current = state.programs.last_checkpoint() == Some(self.last);
        (is_current && state.confirmation.interrupt(self.tasks)).then_some(Applied::Aborted)
    }
}
