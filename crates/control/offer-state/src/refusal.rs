//! Why the ledger refuses a command. A refused command changes nothing but the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    pub reason: Reason,
    pub message: String,
}

/// The kind of an error, for programs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Reason {
    /// The request cannot be read.
    Malformed,
    /// The token is missing, unknown, revoked or expired.
    Unauthenticated,
    /// The role of the token does not allow it.
    Forbidden,
    NotFound,
    /// It does not fit the current state, or another operation is under way.
    Conflict,
    /// The service has another version than the request expects.
    Changed,
    TooLarge,
    /// The description or an argument has errors, or the wishes cannot be met.
    Unplannable,
    /// The idempotency key belongs to another request.
    KeyReused,
    OverQuota,
    /// The places of the provider are full.
    NoRoom,
    TooMany,
    /// The ledger or another machine does not answer. A request with an idempotency key may be repeated.
    Unavailable,
}

impl Reason {
    pub fn because(self, message: impl Into<String>) -> Refusal {
        Refusal { reason: self, message: message.into() }
    }
}
