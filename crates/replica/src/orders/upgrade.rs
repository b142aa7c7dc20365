//! The order for a later [version](crate::version) of the service's behaviour.

use super::{Applied, Genesis, Kind, SystemState, Version};
use crate::signed::signed;

signed! {
    tag = "SMRCLOUD-UPGRADE-V1";
    /// "All replicas of the service follow `version`."
    #[derive(Copy)]
    pub struct Upgrade {
        pub version: Version,
    }
}

impl Kind for Upgrade {
    fn since(&self) -> Version {
        Version::V0_1_0
    }

    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.version <= state.version
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.resharing.opening.get_or_insert((state.configurations.number(), None));
        state.version = self.version;
        Some(Applied::Upgraded(self.version))
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_crypto::Digest;
    use smr_wire::ServiceId;

    use super::*;
    use crate::common::{genesis_at, key};
    use crate::orders::Order;
    use crate::orders::tests::applies;

    #[test]
    fn a_version_begins_once_with_the_administrators_signature_in_the_log() {
        let genesis = genesis_at(Version::V0_1_0, ProtocolName::Minbft, 1);
        let mut state = SystemState::new(&genesis);
        let mut apply = |upgrade| (Order::from(upgrade).apply(&mut state, &genesis), state.version);
        let signed = |by, service, version| Upgrade::sign(&key(by), service, Version(version));
        let service = genesis.service();
        let second = signed(99, service, 9);
        for (bad, why) in [
            (signed(1, service, 9), "signed by a replica"),
            (signed(99, ServiceId(Digest::default()), 9), "for another service"),
            (Upgrade { version: Version(10), ..second }, "for another version"),
            (signed(99, service, 1), "it has begun"),
        ] {
            assert_eq!(apply(bad), (None, Version(1)), "{why}");
        }
        assert_eq!(apply(second), (Some(Applied::Upgraded(Version(9))), Version(9)));
        assert_eq!(apply(second), (None, Version(9)), "used up");
        assert_eq!(apply(signed(99, service, 10)), (Some(Applied::Upgraded(Version(10))), Version(10)));
    }

    #[test]
    fn a_service_that_begins_at_a_version_has_the_state_of_one_that_is_upgraded_at_once() {
        let genesis = genesis_at(Version::V0_1_0, ProtocolName::Pbft, 1);
        let mut upgraded = SystemState::new(&genesis);
        assert_eq!(upgraded.version, Version::default());
        let upgrade = Upgrade::sign(&key(99), genesis.service(), Version::LATEST);
        assert!(applies(upgrade, &mut upgraded, &genesis));
        let begun = SystemState::new(&genesis_at(Version::LATEST, ProtocolName::Pbft, 1));
        // These depend on the id of the service.
        let SystemState { history, results, ceremony, .. } = upgraded.clone();
        assert_eq!(SystemState { history, results, ceremony, ..begun }, upgraded);
    }
}
