//! The order for other [rights of clients](crate::rights). They apply from its place in the log on.

use smr_genesis::signed;

use super::{Applied, Genesis, Kind, SystemState};
use crate::state::rights::Rights;

signed! {
    tag = "SMRCLOUD-RIGHTS-V1";
    pub struct NewRights {
        pub rights: Rights,
    }
}

impl Kind for NewRights {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.rights.order <= state.rights.order
    }

    fn apply(&self, state: &mut SystemState, _: &Genesis) -> Option<Applied> {
        state.rights = self.rights.clone();
        Some(Applied::Rights)
    }

    fn number(&self) -> u32 {
        self.rights.order
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_wire::ClientId;

    use super::*;
    use crate::common::{genesis, key};
    use crate::orders::tests::applies;
    use crate::state::rights::Right;

    fn client(seed: u8) -> ClientId {
        ClientId(key(seed).public())
    }

    #[test]
    fn only_a_later_order_of_the_administrator_changes_the_rights() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let service = genesis.service();
        let (reader, writer) = (client(50), client(51));
        let clients = Some([(reader.0, Right::Read), (writer.0, Right::All)].into());
        let order = |by, number| {
            NewRights::sign(&key(by), service, Rights { order: number, clients: clients.clone() })
        };
        let mut state = SystemState::new(&genesis);
        let mut follow = |order: &NewRights| {
            let follows = applies(order.clone(), &mut state, &genesis);
            (follows, [reader, writer, client(52)].map(|client| state.rights.of(client)))
        };
        let all = [Some(Right::All); 3];
        for (bad, why) in [(order(1, 1), "signed by a replica"), (order(99, 0), "without a number")] {
            assert_eq!(follow(&bad), (false, all), "{why}");
        }
        let listed = [Some(Right::Read), Some(Right::All), None];
        assert_eq!(follow(&order(99, 2)), (true, listed));
        let open = |order| NewRights::sign(&key(99), service, Rights { order, clients: None });
        for earlier in [1, 2] {
            assert_eq!(follow(&open(earlier)), (false, listed), "order {earlier}");
        }
        assert_eq!(follow(&open(3)), (true, all));
    }
}
