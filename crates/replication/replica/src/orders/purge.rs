//! The order to [purge](crate::purging) at once.

use smr_genesis::genesis::Genesis;
use smr_genesis::signed;

use super::Kind;
use crate::state::system::{Applied, SystemState};

signed! {
    tag = "SMRCLOUD-PURGE-ORDER-V1";
    /// Erases the copies of all that was deleted before the slot with this order.
    #[derive(Copy)]
    pub struct PurgeOrder {
        /// From the same sequence as that of a [`TimerOrder`](crate::TimerOrder).
        pub number: u32,
    }
}

impl Kind for PurgeOrder {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.timers.order
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        (state.timers.order, state.timers.order_digest) = (self.number, self.digest(genesis.service()));
        state.purging.order = self.number;
        Some(Applied::Checkpoint)
    }

    fn number(&self) -> u32 {
        self.number
    }
}
