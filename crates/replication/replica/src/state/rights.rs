//! Which clients may do what, as the log has it. The administrator signs each list of them with a number.
//!
//! ```text
//!   slot s: an order with a higher number    all replicas judge the commands after it by the new list
//!     a client without rights                opens no session, and its new commands are refused
//!     a client that may only read            the application decides whether a command only reads
//! ```
//!
//! Each refusal is a certified outcome. A command that the log admitted before the order continues, also if
//! it waits for another one, and a repeat of it still gets its outcome.

use std::collections::BTreeMap;
use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_wire::ClientId;

/// What a client may do.
#[derive(
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Debug,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Commands that only read.
    Read,
    /// All commands.
    All,
    /// That of a public gateway: it passes [envelopes](smr_wire::web) on, and reads the exposed streams.
    Relay,
}

/// The rights of all clients, with the number of the order for them. A later order has a higher number, so a
/// replica that was away cannot bring an earlier one back.
#[derive(Clone, PartialEq, Eq, Debug, Default, BorshSerialize, BorshDeserialize, Serialize, Deserialize)]
pub struct Rights {
    /// 0 before the first order.
    pub order: u32,
    /// Other clients have no rights. `None`: every client may do everything.
    pub clients: Option<BTreeMap<PublicKey, Right>>,
}

impl Rights {
    /// What `client` may do. `None`: nothing.
    pub fn of(&self, client: ClientId) -> Option<Right> {
        self.clients.as_ref().map_or(Some(Right::All), |clients| clients.get(&client.0).copied())
    }
}

impl fmt::Display for Rights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(clients) = &self.clients else { return f.write_str("all may do everything") };
        let count = |right| clients.values().filter(|may| **may == right).count();
        write!(f, "{} may do everything, {} may only read", count(Right::All), count(Right::Read))?;
        match count(Right::Relay) {
            0 => Ok(()),
            relays => write!(f, ", {relays} may relay the calls of the web"),
        }
    }
}
