//! The order to set a wrong agreed time back.
//!
//! | part of the state | afterwards |
//! | --- | --- |
//! | sessions | are closed, since the deadlines of their commands count from the wrong time |
//! | carried commands with a deadline, and waiting commands | expire |
//! | timers from the wrong time, leases, quarantines, idempotency keys | keep their remaining times |
//! | the time of the last checkpoint | is that of the one which follows the order |
//! | endpoint certificates | keep ascending dates, since clients ignore an earlier one |

use smr_genesis::signed;
use smr_wire::Timestamp;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-SET-TIME-V1";
    /// Lowers the agreed time to that of the batch with this order, which the voters have checked.
    pub struct SetTime {
        /// Counted together with those of [orders for timers](super::timers).
        pub number: u32,
        /// The administrator's clock. No batch sets the time below it, which would start timers early.
        pub earliest: Timestamp,
    }
}

impl Kind for SetTime {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.timers.order
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        // It changes timers, which must wait for the barrier.
        (!state.configurations.reserves(state.slot)).then(|| {
            (state.timers.order, state.timers.order_digest) = (self.number, self.digest(genesis.service()));
            Applied::SetTime { earliest: self.earliest }
        })
    }

    fn number(&self) -> u32 {
        self.number
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_wire::{ClientId, SessionId};

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::orders::tests::applies;
    use crate::state::sessions::Opening;

    #[test]
    fn an_order_sets_the_time_back_once_and_closes_all_sessions() {
        let (genesis, wrong) = (genesis(ProtocolName::Pbft, 1), Timestamp(9000));
        let mut state = SystemState { time: wrong, ..SystemState::new(&genesis) };
        let (opening, place) = (Opening { nonce: 1, window: 1, fresh: SessionId(1) }, state.place());
        state.sessions.open(ClientId(key(9).public()), opening, place, &genesis.config).unwrap();
        state.issue_endpoints(&genesis);
        let orders = [1, ADMINISTRATOR, ADMINISTRATOR]
            .map(|by| SetTime::sign(&key(by), genesis.service(), 1, Timestamp(5)));
        assert_eq!(orders.map(|order| applies(order, &mut state, &genesis)), [false, true, false]);
        assert!(!state.set_time_back(wrong) && !state.sessions.is_empty());
        assert!(state.set_time_back(Timestamp(5)) && state.sessions.is_empty());
        assert_eq!((state.time, state.steady_time()), (Timestamp(5), wrong));
        state.issue_endpoints(&genesis);
        assert!(state.endpoints.unwrap().issued > wrong);
    }
}
