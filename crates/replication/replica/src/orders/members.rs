//! The order for another group; see [`crate::reconfiguration`].

use smr_genesis::membership::reconfiguration::Reconfiguration;

use super::{Applied, Genesis, Kind, SystemState};

impl Kind for Reconfiguration {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.configuration < state.configurations.number()
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        state.may_become(self, genesis).ok()?;
        state.accept(Box::new(self.clone()), state.place(), genesis);
        Some(Applied::Configures)
    }

    fn number(&self) -> u32 {
        self.configuration.0
    }
}
