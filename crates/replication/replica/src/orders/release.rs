//! The order for another program; see [`crate::programs`].

use super::{Applied, Genesis, Kind, SystemState};
use crate::state::programs::{Begins, Release};

impl Kind for Release {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number < state.programs.next_number()
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.programs.release(self, state.slot).then(|| {
            state.confirmation.quarantines.lift();
            state.confirmation.is_release_tentative = self.begins != Begins::AtOnce;
            Applied::Released
        })
    }
}
