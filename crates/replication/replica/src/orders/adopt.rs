//! The order to continue with the state of one replica; see [`crate::adoption`].

use smr_genesis::signed;
use smr_wire::{ReplicaId, Timestamp};

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-ADOPT-V1";
    /// "All replicas take the state of `source`."
    #[derive(Copy)]
    pub struct Adopt {
        /// Higher than those of earlier orders of this kind.
        pub number: u32,
        pub source: ReplicaId,
        /// The agreed time up to which it also holds for later checkpoints, such as those of a release.
        pub until: Timestamp,
    }
}

impl Kind for Adopt {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.adoption.order || self.until < state.time
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.configurations.current().members.contains_key(&self.source).then(|| {
            state.adoption.order = self.number;
            // On different states, correct commands differ too.
            state.confirmation.quarantines.lift();
            state.adopt(self.source, self.until)
        })
    }

    fn number(&self) -> u32 {
        self.number
    }
}
