//! The order for another program; see [`crate::programs`].

use super::Kind;
use crate::genesis::Genesis;
use crate::parameters::version::Version;
use crate::state::programs::Release;
use crate::state::system::{Applied, SystemState};

impl Kind for Release {
    fn since(&self) -> Version {
        Version::V0_2_0
    }

    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number < state.programs.next_number()
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.programs.release(self, state.slot).then_some(Applied::Released)
    }
}
