//! The order for a checkpoint before the next regular one. Each checkpoint costs all replicas a snapshot, so
//! no replica may demand one by itself.

use smr_genesis::signed;
use smr_wire::Slot;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-CHECKPOINT-ORDER-V1";
    /// The service takes a checkpoint after the slot that contains this order.
    #[derive(Copy)]
    pub struct CheckpointOrder {
        /// The slot of the last checkpoint. After the next one, the order has no effect any more.
        pub last: Slot,
    }
}

impl Kind for CheckpointOrder {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.last < state.programs.checkpoint()
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        (state.programs.last_checkpoint() == Some(self.last)).then_some(Applied::Checkpoint)
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::Digest;

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::orders::tests::applies;
    use crate::state::programs::{Begins, Release};

    #[test]
    fn an_order_of_the_administrator_gives_one_checkpoint() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let order = |by, last| CheckpointOrder::sign(&key(by), genesis.service(), Slot(last));
        let applies = |state: &mut SystemState, order| applies(order, state, &genesis);
        let mut state = SystemState::new(&genesis);
        assert!(!applies(&mut state, order(ADMINISTRATOR, 0)), "checkpoints are not counted yet");
        let release =
            Release::sign(&key(ADMINISTRATOR), genesis.service(), 1, Begins::AtOnce, vec![Digest::default()]);
        assert!(state.programs.release(&release, Slot(1)));
        state.programs.note_checkpoint(Slot(8));
        assert!(!applies(&mut state, order(1, 8)), "signed by a replica");
        assert!(!applies(&mut state, order(ADMINISTRATOR, 0)), "for an earlier checkpoint");
        assert_eq!(order(ADMINISTRATOR, 8).apply(&mut state, &genesis), Some(Applied::Checkpoint));
        assert!(applies(&mut state, order(ADMINISTRATOR, 8)));
        state.programs.note_checkpoint(Slot(9));
        assert!(!applies(&mut state, order(ADMINISTRATOR, 8)), "used up");
    }
}
