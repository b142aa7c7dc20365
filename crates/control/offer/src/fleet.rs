//! The whole offer at one moment, for its provider. The command line, the console and Prometheus get the same
//! alerts from it.

mod alerts;
mod metrics;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::Name;
use smr_offer_state::commands::FleetService;

use crate::documents::PlaceRoom;

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Fleet {
    /// By the clock of the ledger.
    pub now_ms: u64,
    /// The number of those that run.
    pub servers: usize,
    /// The time of the last backup of the ledger.
    pub backed_up_ms: Option<u64>,
    /// The time of the first change that this backup lacks.
    pub unsaved_since_ms: Option<u64>,
    /// Whether so many machines seem dead that the offer moves no replicas off them.
    pub moves_held: bool,
    /// The zones with a public gateway. None if the offer has no domain.
    pub gateway_zones: Option<Vec<String>>,
    pub places: Vec<PlaceRoom>,
    /// The oldest first.
    pub services: Vec<FleetService>,
    /// The critical ones first.
    pub alerts: Vec<Alert>,
}

/// Something that needs the provider's attention.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Alert {
    pub severity: Severity,
    /// Such as `machine_dead`, `service_degraded` or `operation_stuck`.
    pub kind: String,
    /// A place, `CUSTOMER/SERVICE`, or `offer`.
    pub subject: String,
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    Critical,
    Warning,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OfService {
    pub service: Name,
}

impl std::fmt::Display for Severity {
    /// The same word as in JSON.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}
