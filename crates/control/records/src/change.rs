//! The parts of the record that ask for other members or new shares.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use smr_plan::{Blueprint, Place};
use smr_wire::{ConfigurationNumber, Epoch, ReplicaId, Timestamp};

/// The group that a service is brought to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// The service afterwards.
    pub blueprint: Blueprint,
    /// Replicas that are yet to be replaced.
    #[serde(rename = "anew")]
    pub replaced: BTreeSet<ReplicaId>,
    /// Whether clients no longer believe single replicas.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub distrusts: bool,
    /// Whether replicas move between this machine and others, so that its own listen at other addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub crosses: bool,
    /// Whether new replicas start on this machine, because its replicas cannot restart at their new address
    /// before a lost one is replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repairs_here: bool,
    /// Whether an order was signed, so that the members may have earlier shares.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ordered: bool,
    /// Further replicas that may have been started, but are not in the record, each with its place.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unrecorded: BTreeMap<ReplicaId, Option<Place>>,
    /// Replicas beside which no successor could start, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub crowded: BTreeMap<ReplicaId, String>,
    /// Whether the members deal new shares in the end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refresh: Option<Refresh>,
    /// Since when the change waits for single members, and in which configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits: Option<(ConfigurationNumber, Timestamp)>,
}

impl Change {
    /// The change to this blueprint, without further wishes.
    pub fn to(blueprint: Blueprint) -> Change {
        Change {
            blueprint,
            replaced: BTreeSet::new(),
            distrusts: false,
            crosses: false,
            repairs_here: false,
            is_ordered: false,
            unrecorded: BTreeMap::new(),
            crowded: BTreeMap::new(),
            refresh: None,
            waits: None,
        }
    }

    /// Whether new shares are all that a service with the `present` blueprint is to get.
    pub fn only_refreshes(&self, present: &Blueprint) -> bool {
        self.refresh.is_some() && self.replaced.is_empty() && self.blueprint == *present
    }
}

/// Progress of a resharing among the same members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refresh {
    Wanted,
    /// It has ended once the shares belong to a later epoch.
    After(Epoch),
}

/// The plan to replace every replica in turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rejuvenation {
    /// Time between two replicas.
    pub every_ms: u64,
    pub next: ReplicaId,
    pub at: Timestamp,
}
