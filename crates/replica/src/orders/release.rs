//! The order for another program; see [`crate::programs`].

use super::{Applied, Genesis, Kind, SystemState, Version};
use crate::state::programs::{Begins, Release};

impl Kind for Release {
    fn since(&self) -> Version {
        Version::V0_2_0
    }

    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number < state.programs.next_number()
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.programs.release(self, state.slot).then(|| {
            state.confirmation.quarantines.lift();
            state.confirmation.is_release_tentative =
                self.begins != Begins::AtOnce && state.version >= Version::V0_4_0;
            Applied::Released
        })
    }
}
