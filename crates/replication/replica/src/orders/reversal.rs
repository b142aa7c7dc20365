//! The order to reverse migrations, before an earlier program takes over. Only the current program has the
//! code for that.
//!
//! ```text
//!   finished after slot s <- Reversal (administrator: "after s, back before migration m")
//!   slot x: the application reverses m and the later ones; a checkpoint follows, and has that state
//!     the earlier program restores it     see crate::programs
//!     or a command follows                the current program has run the migrations again by then
//! ```

use smr_genesis::signed;
use smr_state::MIGRATION_NAME_BYTES_MAX;
use smr_wire::Slot;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-REVERSAL-V1";
    /// The checkpoint after the slot with this order has the state before a migration.
    pub struct Reversal {
        /// The slot of the last checkpoint. After the next command or checkpoint, the order has no effect.
        pub last: Slot,
        /// The oldest migration to reverse.
        pub migration: String,
    }
}

impl Reversal {
    /// Whether the order has an effect in the next slot, if it is signed.
    pub(crate) fn is_due(&self, state: &SystemState) -> bool {
        state.programs.rests_after() == Some(self.last)
    }
}

impl Kind for Reversal {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.last <= state.programs.checkpoint() && !self.is_due(state)
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        self.is_due(state).then_some(Applied::Checkpoint)
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        self.migration.len() <= MIGRATION_NAME_BYTES_MAX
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
    fn migrations_are_reversed_only_directly_after_the_checkpoint_that_the_administrator_has_named() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let order = |by, last| Reversal::sign(&key(by), genesis.service(), Slot(last), "m".to_owned());
        let applies = |state: &SystemState, order| applies(order, &mut state.clone(), &genesis);
        let mut state = SystemState::new(&genesis);
        let builds = vec![Digest::default()];
        let release = Release::sign(&key(ADMINISTRATOR), genesis.service(), 1, Begins::AtOnce, builds);
        assert!(state.programs.release(&release, Slot(1)));
        state.programs.note_checkpoint(Slot(8));
        assert!(applies(&state, order(ADMINISTRATOR, 8)));
        assert!(!applies(&state, order(1, 8)), "signed by a replica");
        assert!(!applies(&state, order(ADMINISTRATOR, 9)) && !order(ADMINISTRATOR, 9).is_obsolete(&state));
        let (mut used, mut served) = (state.clone(), state);
        used.programs.note_checkpoint(Slot(9));
        served.programs.note_command(Slot(9));
        assert!([used, served].iter().all(|state| order(ADMINISTRATOR, 8).is_obsolete(state)));
    }
}
