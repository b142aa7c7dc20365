//! The order for another key of the administrator. The next configuration names it.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::{Digest, IdentityKey, PublicKey, Signature};
use smr_wire::{ConfigurationNumber, ServiceId};

use super::{Applied, Genesis, Kind, SystemState};

/// "After `configuration`, `key` signs the certificates of this service." It ends that configuration, so it
/// cannot be used twice.
#[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct NewAdministrator {
    pub configuration: ConfigurationNumber,
    pub key: PublicKey,
    /// Signature of the new key. Without it, a mistyped key would leave the service without an administrator.
    pub possession: Signature,
    /// Signature of the current key.
    pub signature: Signature,
}

impl NewAdministrator {
    pub fn sign(
        administrator: &IdentityKey,
        next: &IdentityKey,
        service: ServiceId,
        configuration: ConfigurationNumber,
    ) -> NewAdministrator {
        let key = next.public();
        let statement = statement(service, configuration, &key);
        let [possession, signature] = [next, administrator].map(|by| by.sign(&statement));
        NewAdministrator { configuration, key, possession, signature }
    }

    /// Whether the administrator of the service signed it, and the new key too.
    pub fn verify(&self, service: ServiceId, administrator: &PublicKey) -> bool {
        let statement = statement(service, self.configuration, &self.key);
        self.key.verify(&statement, &self.possession) && administrator.verify(&statement, &self.signature)
    }
}

fn statement(service: ServiceId, configuration: ConfigurationNumber, key: &PublicKey) -> Digest {
    Digest::of_value("SMRCLOUD-ADMINISTRATOR-V1", &(service, configuration, key))
}

impl Kind for NewAdministrator {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.configuration < state.configurations.number()
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        let current = state.configurations.current();
        (self.configuration == current.number && self.key != current.administrator).then(|| {
            state.next_configuration(genesis).administrator = self.key;
            Applied::Configures
        })
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::*;
    use crate::common::{genesis, key};
    use crate::orders::tests::applies;

    #[test]
    fn the_administrator_hands_over_to_a_key_that_signs_as_well() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let order = |by, next, configuration| {
            let number = ConfigurationNumber(configuration);
            NewAdministrator::sign(&key(by), &key(next), genesis.service(), number)
        };
        let hands_over = |order: NewAdministrator| {
            let mut state = SystemState::new(&genesis);
            applies(order, &mut state, &genesis).then_some(state.configurations)
        };
        let unproven = NewAdministrator { key: key(60).public(), ..order(99, 61, 0) };
        for (bad, why) in [
            (order(1, 60, 0), "signed by a replica"),
            (order(99, 60, 1), "for another configuration"),
            (order(99, 99, 0), "it has that key"),
            (unproven, "the new key has not signed"),
        ] {
            assert_eq!(hands_over(bad), None, "{why}");
        }
        let mut configurations = hands_over(order(99, 60, 0)).expect("it is right");
        assert_eq!(configurations.current().administrator, key(99).public(), "until the barrier");
        let end = configurations.barrier().expect("just ordered");
        assert!(configurations.end_slot(end.slot));
        assert_eq!(configurations.current().administrator, key(60).public());
    }
}
