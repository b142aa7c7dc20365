//! The order to pause or resume a verb.

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_genesis::signed;
use smr_state::call::verb_of;

use super::{Applied, Genesis, Kind, SystemState};

signed! {
    tag = "SMRCLOUD-PAUSE-ORDER-V1";
    /// Applies to the commands and timers that start from the slot with this order on.
    pub struct PauseOrder {
        /// Counted together with those of [orders for timers](super::timers).
        pub number: u32,
        pub action: PauseAction,
        /// Empty for the commands that are no text.
        pub verb: String,
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PauseAction {
    Pause,
    /// Also ends a quarantine.
    Resume,
}

/// Whether a command can have this verb.
pub fn is_verb(word: &str) -> bool {
    verb_of(word.as_bytes()) == word
}

impl Kind for PauseOrder {
    fn is_obsolete(&self, state: &SystemState) -> bool {
        self.number <= state.timers.order
    }

    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        (state.timers.order, state.timers.order_digest) = (self.number, self.digest(genesis.service()));
        match self.action {
            PauseAction::Pause => {
                state.confirmation.quarantines.pause(&self.verb);
                state.confirmation.urge(state.time);
            }
            PauseAction::Resume => state.confirmation.quarantines.resume(&self.verb),
        }
        Some(Applied::Rights)
    }

    fn is_valid(&self, _: &Genesis) -> bool {
        is_verb(&self.verb)
    }

    fn number(&self) -> u32 {
        self.number
    }
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;

    use super::PauseAction::{Pause, Resume};
    use super::*;
    use crate::common::{ADMINISTRATOR, genesis, key};
    use crate::orders::tests::applies;

    #[test]
    fn only_the_administrator_pauses_a_verb_and_an_old_order_has_no_effect() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let mut state = SystemState::new(&genesis);
        for (by, number, action, verb, paused) in [
            (1, 1, Pause, "put", 0),
            (ADMINISTRATOR, 1, Pause, "two words", 0),
            (ADMINISTRATOR, 1, Pause, "put", 1),
            (ADMINISTRATOR, 2, Resume, "put", 0),
            (ADMINISTRATOR, 1, Pause, "put", 0),
        ] {
            let order = PauseOrder::sign(&key(by), genesis.service(), number, action, verb.into());
            applies(order, &mut state, &genesis);
            state = SystemState::read(&smr_wire::encode(&state)).unwrap();
            assert_eq!(state.confirmation.quarantines.paused(state.time).count(), paused);
        }
    }
}
