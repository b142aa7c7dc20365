//! The administrator's orders. Each takes effect in the slot in which the log delivers it.
//!
//! ```text
//!   administrator --Order--> any replicas: pending, and offered to the log in each period
//!   slot s: every replica applies it     the order is obsolete from then on, and the replicas drop it
//! ```
//!
//! A kind of order is a file here that implements `Kind`, and a line in the list below.

pub mod administrator;
pub mod adopt;
pub mod checkpoint;
pub mod interruption;
mod members;
pub mod pause;
pub mod policy;
pub mod purge;
mod release;
pub mod reversal;
pub mod rights;
pub mod scheduler;
pub mod settings;
pub mod stage;
pub mod time;
pub mod timers;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_genesis::genesis::Genesis;
use smr_wire::ServiceId;

use crate::state::system::{Applied, SYSTEM_COMMAND_BYTES_MAX, SystemState};

/// The rules of one kind of order. [`Order::apply`] checks the signature.
pub(crate) trait Kind {
    /// Whether the order has no effect in `state`, nor in a later one. This must be true once it has taken
    /// effect, or a faulty replica could have it applied again.
    fn is_obsolete(&self, state: &SystemState) -> bool;

    /// Applies an order that is signed, valid and not obsolete. `None` if it has no effect now.
    fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied>;

    /// Whether the service can follow the order in any state.
    fn is_valid(&self, _genesis: &Genesis) -> bool {
        true
    }

    /// A pending order is not replaced by one with a lower number.
    fn number(&self) -> u32 {
        0
    }
}

macro_rules! orders {
    ($($variant:ident($type:ty) = $tag:literal,)+) => {
        /// A signed order. The log contains it in Borsh, and the operator protocol carries it in JSON.
        #[derive(Clone, PartialEq, Eq, Debug, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
        #[borsh(use_discriminant = true)]
        #[serde(rename_all = "snake_case")]
        #[repr(u8)]
        pub enum Order {
            $($variant(Box<$type>) = $tag,)+
        }

        impl Order {
            /// Whether `administrator` signed the order for the service.
            pub fn verify(&self, service: ServiceId, administrator: &PublicKey) -> bool {
                match self {
                    $(Order::$variant(order) => order.verify(service, administrator),)+
                }
            }

            pub(crate) fn kind(&self) -> &dyn Kind {
                match self {
                    $(Order::$variant(order) => &**order,)+
                }
            }
        }

        $(impl From<$type> for Order {
            fn from(order: $type) -> Order {
                Order::$variant(Box::new(order))
            }
        })+
    };
}

// The number is the first byte of the entry in the log, which no `SystemCommand` may have too. New orders
// count on from 64. Stored logs may have entries with the numbers 2, 6, 7 and 17, which have no effect.
orders! {
    Release(crate::state::programs::Release) = 8,
    Settings(settings::NewSettings) = 9,
    Reconfigure(smr_genesis::membership::reconfiguration::Reconfiguration) = 11,
    Administrator(administrator::NewAdministrator) = 12,
    Checkpoint(checkpoint::CheckpointOrder) = 13,
    Schedule(scheduler::NewScheduling) = 14,
    Rights(rights::NewRights) = 15,
    Reversal(reversal::Reversal) = 64,
    Timers(timers::TimerOrder) = 65,
    Pause(pause::PauseOrder) = 66,
    SetTime(time::SetTime) = 67,
    Adopt(adopt::Adopt) = 68,
    Interruption(interruption::Interruption) = 72,
    Stage(stage::Stage) = 73,
    Policy(policy::NewPolicy) = 74,
    Purge(purge::PurgeOrder) = 75,
}

impl Order {
    /// The order in the payload of a system entry, if it contains one.
    pub fn read(payload: &[u8]) -> Option<Order> {
        smr_wire::decode(payload, SYSTEM_COMMAND_BYTES_MAX).ok()
    }

    /// Applies an order that the log has delivered. `None` if it has no effect now.
    pub fn apply(&self, state: &mut SystemState, genesis: &Genesis) -> Option<Applied> {
        let kind = self.kind();
        let counts = !kind.is_obsolete(state)
            && kind.is_valid(genesis)
            && self.verify(genesis.service(), &state.configurations.current().administrator);
        if counts { kind.apply(state, genesis) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::system::SystemCommand;

    /// Applies an order as the log delivers it. Returns whether it has an effect.
    pub(super) fn applies(order: impl Into<Order>, state: &mut SystemState, genesis: &Genesis) -> bool {
        let order = Order::read(&smr_wire::encode(&order.into())).expect("just written");
        let (before, applies) = (state.clone(), order.apply(state, genesis).is_some());
        assert!(applies || *state == before, "{order:?} has changed the state");
        applies
    }

    #[test]
    fn no_first_byte_names_both_an_order_and_a_system_command() {
        fn knows<T: BorshDeserialize>(tag: u8) -> bool {
            !T::try_from_slice(&[tag]).is_err_and(|error| error.to_string().contains("variant tag"))
        }
        assert!(knows::<Order>(8) && knows::<SystemCommand>(1));
        assert!(![2, 6, 7, 17].into_iter().any(|tag| knows::<Order>(tag) || knows::<SystemCommand>(tag)));
        for tag in 0..=u8::MAX {
            assert!(!(knows::<Order>(tag) && knows::<SystemCommand>(tag)), "{tag}");
        }
    }
}
