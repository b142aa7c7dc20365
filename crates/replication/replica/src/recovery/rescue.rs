//! The state with which a service continues after more than f members were lost. The log cannot order other
//! members then, because nothing is decided any more. So the administrator computes the state that such an
//! order would lead to.
//!
//! ```text
//!   state after the last known slot --> Reconfigure --> ... many empty slots ... --> barrier
//!     --> configuration g+1, in which the members with shares reshare the service key
//! ```
//!
//! - **No vote is contradicted.** The members vote in configuration g+1 with new incarnations. Lost members
//!   that return with configuration g are fewer than a quorum there.
//! - **No reply lacks a signature.** Fewer than n-f members may have shares of the service key, and a reply
//!   needs so many. So the members get no endpoint certificate before all of them have new shares, and
//!   without it they serve no clients.
//! - **No slot has two blocks of replies under one key.** The lost members may have answered in slots that
//!   the others do not know, so the next slot lies far above, as [after a restore](crate::restore).

use smr_crypto::Digest;
use smr_genesis::genesis::Genesis;
use smr_genesis::membership::reconfiguration::Reconfiguration;
use smr_wire::Timestamp;

use crate::recovery::restore::{far_above, skip_lost_orders};
use crate::state::sessions::LogPosition;
use crate::state::staging::Cancellation;
use crate::state::system::{SystemState, history_after};

/// The first state of the members in `order`, given the last one of the previous members. The caller checks
/// that f+1 members stay and have their shares of the service key.
#[must_use]
pub fn with_members(
    mut system: SystemState,
    order: Reconfiguration,
    genesis: &Genesis,
    clock: Timestamp,
) -> SystemState {
    skip_lost_orders(&mut system, clock);
    let place = LogPosition { slot: far_above(&system, clock), ..system.place() };
    let skipped = Digest::of_value("SMRCLOUD-RESCUE-V1", &order);
    system.accept(Box::new(order), place, genesis);
    let end = system.configurations.barrier().expect("the order has just set it").slot;
    (system.slot, system.history) = (end, history_after(&system.history, end, &skipped));
    let ended = system.end_configuration(end, genesis);
    assert!(ended, "the configuration ends with slot {end}");
    system.programs.note_checkpoint(end);
    system.staging.cancel(Cancellation::Interrupted);
    system.endpoints = None;
    system
}

#[cfg(test)]
mod tests {
    use smr_consensus::ProtocolName;
    use smr_wire::{ConfigurationNumber, ReplicaId, Slot};

    use super::*;
    use crate::common::{genesis, key};

    #[test]
    fn the_next_configuration_has_the_new_members_and_begins_far_above_the_last_slot() {
        let genesis = genesis(ProtocolName::Pbft, 1);
        let mut system = SystemState::new(&genesis);
        system.begin_slot(Slot(1), &Digest::default(), Timestamp(7));
        let before = system.configurations.current().membership();
        let mut next = before.clone();
        for place in [1, 3] {
            next.members[place].identity = key(200 + u8::try_from(place).expect("small")).public();
        }
        let order = Reconfiguration::sign(
            &key(99),
            genesis.service(),
            ConfigurationNumber(0),
            before.voters(),
            next.clone(),
        );
        assert!(before.voters().lead_to(&next).is_err(), "the log would not accept it");
        let rescued = with_members(system.clone(), order.clone(), &genesis, Timestamp(9));
        let current = rescued.configurations.current();
        assert_eq!((current.number, current.membership()), (ConfigurationNumber(1), next));
        assert!(rescued.slot > Slot(1_000_000_000) && rescued.configurations.barrier().is_none());
        assert!(rescued.history != system.history && rescued.time == system.time);
        assert_eq!(rescued.resharing.begun(current), Some(&order));
        assert_eq!(rescued.endpoints, None, "no clients are served before the members have new shares");
        assert!(current.members.contains_key(&ReplicaId(3)));
    }
}
