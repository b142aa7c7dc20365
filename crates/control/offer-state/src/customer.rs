//! A customer, its tokens, and all that it keeps besides services.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::audit::Audit;
use crate::operation::Operation;
use crate::service::Spec;
use crate::usage::Days;
use crate::values::{Name, Sealed, Sha256};

/// For each name of a service.
pub(crate) const BACKUPS_KEPT: usize = 5;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Customer {
    pub(crate) terms: Terms,
    /// Their ids.
    pub(crate) services: BTreeMap<Name, u64>,
    pub(crate) operations: BTreeMap<u64, Operation>,
    /// Their bytes, and when they expire unless a service has them.
    pub(crate) uploads: BTreeMap<Sha256, (u64, u64)>,
    pub(crate) backups: BTreeMap<u64, StoredBackup>,
    pub(crate) audit: Audit,
    /// By the name of the service. It outlasts the service.
    pub(crate) usage: BTreeMap<Name, Days>,
    /// By idempotency key.
    pub(crate) replies: BTreeMap<String, Remembered>,
    /// Of its host names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) suffix: Option<String>,
}

/// What the provider grants a customer.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Terms {
    pub quota: Quota,
    /// Whether it may run Rust programs, which cannot be confined.
    #[serde(default)]
    pub trusted: bool,
}

/// Sums over all services of a customer. Cores and memory count for each replica, the state once.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    pub services: u64,
    /// Thousandths of a core.
    pub millicores: u64,
    pub memory_bytes: u64,
    pub state_bytes: u64,
}

/// From `view` on, each role may do all that the earlier ones may.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Only fetches the host names, descriptors, origins and relay keys of all services.
    Gateway,
    /// Reads status, releases, operations and usage.
    View,
    /// Creates and changes services, and reads their descriptions and logs.
    Deploy,
    /// Stops, removes, backs up, restores and rescues services, and manages tokens.
    Own,
    /// Manages customers and places.
    Provider,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Token {
    pub id: u64,
    /// Says who or what uses it.
    pub name: Name,
    pub customer: Name,
    pub role: Role,
    pub expires_ms: u64,
    /// The only services that it reaches. Without them, it reaches all of its customer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub services: Option<BTreeSet<Name>>,
}

impl Role {
    /// Whether this role may do all that `other` may.
    #[must_use]
    pub fn includes(self, other: Role) -> bool {
        match other {
            Role::Gateway => self.spans_customers(),
            _ => self >= other,
        }
    }

    pub(crate) fn spans_customers(self) -> bool {
        matches!(self, Role::Gateway | Role::Provider)
    }
}

impl Token {
    #[must_use]
    pub fn reaches(&self, service: &Name) -> bool {
        self.services.as_ref().is_none_or(|services| services.contains(service))
    }
}

/// On whose behalf a command acts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Caller {
    Token(Token),
    /// A server by itself, for this customer.
    Server(Name),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Backup {
    pub id: u64,
    pub service: Name,
    pub time_ms: u64,
    pub bytes: u64,
    pub sha256: Sha256,
    /// When the offer deletes it, if it was taken for the removal of its service or for an export.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_ms: Option<u64>,
}

/// A backup, with all that the plan for its restore needs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StoredBackup {
    pub backup: Backup,
    pub spec: Spec,
    pub blueprint: Sealed,
}

/// The reply to a request with an idempotency key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Remembered {
    pub(crate) request: Sha256,
    pub(crate) reply: serde_json::Value,
    pub(crate) expires_ms: u64,
}

impl Customer {
    /// Adds a backup in place of the oldest one of its service, if that has too many. One that expires
    /// stays until then, and displaces none.
    pub(crate) fn keep(&mut self, stored: StoredBackup) {
        let others = self.backups.values().rev().filter(|it| it.backup.service == stored.backup.service);
        let others = others.filter(|it| it.backup.expires_ms.or(stored.backup.expires_ms).is_none());
        for id in Vec::from_iter(others.skip(BACKUPS_KEPT - 1).map(|it| it.backup.id)) {
            self.backups.remove(&id);
        }
        self.backups.insert(stored.backup.id, stored);
    }
}

impl Caller {
    #[must_use]
    pub fn customer(&self) -> &Name {
        match self {
            Caller::Token(Token { customer, .. }) | Caller::Server(customer) => customer,
        }
    }

    /// Whether it may act on the tokens of this customer.
    pub(crate) fn manages(&self, customer: &Name) -> bool {
        self.customer() == customer || self.role() == Role::Provider
    }

    pub(crate) fn role(&self) -> Role {
        match self {
            Caller::Token(token) => token.role,
            Caller::Server(_) => Role::Provider,
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Caller::Token(Token { id, name, customer, .. }) => write!(f, "{customer}/{name} ({id})"),
            Caller::Server(_) => f.write_str("server"),
        }
    }
}

impl fmt::Display for Role {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
