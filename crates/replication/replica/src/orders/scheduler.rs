//! The order for another scheduler. The next configuration has it.

use smr_genesis::parameters::scheduling::Scheduling;
use smr_genesis::signed;
use smr_wire::ConfigurationNumber;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-SCHEDULING-V1";
    pub struct NewScheduling {
        /// The order counts only in this configuration, so no replica can bring an earlier one back.
        pub configuration: ConfigurationNumber,
        pub scheduling: Scheduling,
    }
}

impl Kind for NewScheduling {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.configuration < state.configurations.number()
            || self.scheduling == state.configurations.last().scheduling
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        (self.configuration == state.configurations.number()).then(|| {
            state.next_configuration(genesis).scheduling = self.scheduling.clone();
            Applied::Configures
        })
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        self.scheduling.config().is_ok()
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::orders::tests::applies;

    #[test]
    fn the_next_configuration_has_the_scheduler_that_the_administrator_signed_for_it() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let order = |by, configuration, preset: &str| {
            let scheduling = Scheduling { preset: preset.into(), primaries: 1, steps: 1 };
            NewScheduling::sign(&key(by), genesis.service(), ConfigurationNumber(configuration), scheduling)
        };
        for bad in [order(1, 0, "mat"), order(ADMINISTRATOR, 1, "mat"), order(ADMINISTRATOR, 0, "lsa")] {
            let mut state = SystemState::new(&genesis);
            assert!(!applies(bad.clone(), &mut state, &genesis), "{bad:?}");
        }
        let (order, mut state) = (order(ADMINISTRATOR, 0, "mat"), SystemState::new(&genesis));
        assert!(applies(order.clone(), &mut state, &genesis));
        assert!(!applies(order.clone(), &mut state, &genesis), "it comes already");
        assert_ne!(state.configurations.current().scheduling, order.scheduling);
        assert_eq!(state.configurations.last().scheduling, order.scheduling);
    }
}
