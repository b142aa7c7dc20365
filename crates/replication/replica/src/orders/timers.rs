//! The order to retry, cancel or park timers.

use smr_exec::host::timers::TimerChange;
use smr_genesis::signed;

use super::{Applied, Genesis, Kind, SystemState};

/// Most bytes of an encoded change, so that its order fits into a system entry.
pub const CHANGE_BYTES_MAX: usize = 8 << 10;

const _: () = assert!(CHANGE_BYTES_MAX + 128 <= super::SYSTEM_COMMAND_BYTES_MAX);

signed! {
    tag = "SMRCLOUD-TIMER-ORDER-V1";
    /// Changes the selected timers, from the slot with this order on.
    pub struct TimerOrder {
        /// Above that of each earlier order for timers, a verb or the time.
        pub number: u32,
        pub change: TimerChange,
    }
}

impl Kind for TimerOrder {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.timers.order
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        // The application's state must not change before a barrier. Replicas offer the order again after it.
        (!state.configurations.reserves(state.slot)).then(|| {
            (state.timers.order, state.timers.order_digest) = (self.number, self.digest(genesis.service()));
            Applied::TimerChange(self.change.clone())
        })
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        smr_wire::encoded_len(&self.change) <= CHANGE_BYTES_MAX
    }

    fn number(&self) -> u32 {
        self.number
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_exec::host::timers::{TimerAction, TimerSelection};

    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::orders::tests::applies;

    #[test]
    fn only_the_administrator_changes_timers_and_each_order_counts_once() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let change = TimerChange { action: TimerAction::Cancel, selection: TimerSelection::default() };
        let order = |(by, number)| TimerOrder::sign(&key(by), genesis.service(), number, change.clone());
        let mut state = SystemState::new(&genesis);
        let orders = [(1, 1), (ADMINISTRATOR, 1), (ADMINISTRATOR, 1), (ADMINISTRATOR, 2)].map(order);
        assert_eq!(orders.map(|order| applies(order, &mut state, &genesis)), [false, true, false, true]);
        assert_eq!(SystemState::read(&smr_wire::encode(&state)).unwrap().timers, state.timers);
    }
}
