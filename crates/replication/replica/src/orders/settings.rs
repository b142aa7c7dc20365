//! The order for other agreed settings. The next configuration has them.

use smr_genesis::parameters::settings::AgreedSettings;
use smr_genesis::signed;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-SETTINGS-V1";
    pub struct NewSettings {
        pub agreed: AgreedSettings,
    }
}

impl Kind for NewSettings {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.agreed.order <= state.configurations.last().agreed.order
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        let settings = genesis.config.differing(&self.agreed.settings);
        state.next_configuration(genesis).agreed = AgreedSettings { order: self.agreed.order, settings };
        Some(Applied::Configures)
    }

    fn is_valid(&self, genesis: &Genesis) -> bool {
        genesis.config.agreeing_on(&self.agreed.settings).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::{genesis, key};
    use crate::orders::tests::applies;

    #[test]
    fn the_next_configuration_has_the_settings_that_the_administrator_signed_for_it() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let mut state = SystemState::new(&genesis);
        let mut set = |by, order, name: &str, value| {
            let agreed = AgreedSettings { order, settings: [(name.into(), value)].into() };
            applies(NewSettings::sign(&key(by), genesis.service(), agreed), &mut state, &genesis)
        };
        assert!(!set(1, 1, "checkpoint_slots", 70), "signed by a replica");
        assert!(!set(99, 0, "checkpoint_slots", 70), "without a number");
        assert!(!set(99, 1, "checkpoint_slots", 0), "out of range");
        assert!(!set(99, 1, "patience_ms", 70), "not agreed");
        assert!(set(99, 2, "checkpoint_slots", 70));
        assert!(!set(99, 1, "checkpoint_slots", 60), "an earlier order");
        let configurations = &mut state.configurations;
        let end = configurations.barrier().expect("just ordered");
        assert_eq!(configurations.current().config(&genesis), genesis.config);
        assert!(configurations.end_slot(end.slot));
        assert_eq!(configurations.current().config(&genesis).checkpoint_slots, 70);
    }
}
