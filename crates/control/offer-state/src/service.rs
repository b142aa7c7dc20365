//! A service in the ledger: what its customer wants, and what the leader has made of it.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::operation::Work;
use crate::room::Footprint;
use crate::usage::Meter;
use crate::values::{Name, Sealed, Sha256};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Service {
    /// No other service has it, ever. So a late step of a removed service cannot hit its successor.
    pub id: u64,
    pub customer: Name,
    pub name: Name,
    /// The id of its last operation.
    pub version: u64,
    /// The last one that was applied whole.
    pub spec: Spec,
    pub open: Option<Open>,
    /// `None` until the leader has begun to create it.
    pub stored: Option<Stored>,
    /// Whether its creation has ended. Until then no client knows it, and it may be erased.
    pub is_created: bool,
    pub status: Option<Status>,
    pub meter: Meter,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<Site>,
}

/// All that a public gateway needs of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Site {
    /// A new id at each change.
    pub revision: u64,
    pub sealed: Sealed,
}

/// What a customer has handed in.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Spec {
    pub description: Sealed,
    pub upload: Option<Sha256>,
    /// Of each replica, if the customer has stated them.
    pub millicores: Option<u64>,
    pub memory_bytes: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Plan {
    pub spec: Spec,
    pub blueprint: Sealed,
    pub footprint: Footprint,
    /// For the release that runs afterwards.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The operation that is under way.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Open {
    pub operation: u64,
    pub work: Work,
    pub plan: Option<Plan>,
    /// What the first leader has noted before it began, so that the next one does not repeat a step.
    pub memo: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cancelled: bool,
}

/// The administrator's files of a service, and the facts in them that other servers need.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Stored {
    pub files: Sealed,
    /// Of the releases that are kept.
    pub programs: BTreeSet<Sha256>,
    pub footprint: Footprint,
    pub is_stopped: bool,
    pub descriptor: Option<serde_json::Value>,
    pub releases: Vec<Release>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Creating,
    Running,
    Stopped,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Release {
    pub number: u32,
    pub time_ms: u64,
    /// Of the application's contents.
    pub digest: String,
    pub runs: bool,
    /// The release that this one has brought back.
    pub rollback_to: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The health of a service at one moment.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Status {
    pub observed_ms: u64,
    /// As in `smrcloud status --json`, such as `healthy` or `degraded`.
    pub verdict: String,
    pub summary: String,
    pub protocol: String,
    /// Replicas that may fail at the same time.
    pub faults: u16,
    /// Replicas that may still fail before the service stops.
    pub tolerates: usize,
    /// The events that it would survive now, one at a time, in the words of `survives` in a description.
    pub survives: Vec<String>,
    /// Whether all replicas run on one machine, which only stands for their places.
    pub is_trial: bool,
    pub replicas: Vec<Replica>,
    /// Pairs of replicas that answer, but do not reach each other.
    pub broken_links: Vec<[u16; 2]>,
    pub promises: Vec<Promise>,
    /// At the last checkpoint.
    pub state_bytes: Option<u64>,
    /// Why its replicas cannot leave a dead or drained place.
    pub obstacle: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<Risk>,
}

/// Why a service may stop, or leaves work undone, although its replicas run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Risk {
    /// As in `smrcloud status --json`, such as `timers_parked` or `stream_full`.
    pub kind: String,
    pub cause: String,
    pub cure: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Replica {
    pub id: u16,
    pub place: String,
    pub zone: String,
    pub state: String,
    pub primary: bool,
    pub slot: Option<u64>,
    pub restarts: u32,
    /// Since the start of its process.
    pub uptime_ms: Option<u64>,
    pub trouble: Option<String>,
}

/// A wish beside its measurement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Promise {
    pub promise: String,
    /// `kept`, `broken` or `unmeasured`.
    pub verdict: String,
    pub promised: String,
    pub measured: Option<String>,
    pub note: String,
}

impl Service {
    #[must_use]
    pub fn state(&self) -> State {
        match &self.stored {
            Some(stored) if self.is_created && stored.is_stopped => State::Stopped,
            _ if self.is_created => State::Running,
            _ => State::Creating,
        }
    }

    /// The room that no other service may take: what it has, and what its operation needs.
    #[must_use]
    pub fn reserved(&self) -> Footprint {
        let footprints =
            self.stored.iter().map(|it| &it.footprint).chain(self.plan().map(|it| &it.footprint));
        footprints.fold(Footprint::default(), |all, footprint| all.covering(footprint))
    }

    #[must_use]
    pub fn is_ledger(&self) -> bool {
        self.customer == Name::provider() && self.name.as_str() == crate::NAME
    }

    /// The files that servers have to keep for it.
    pub(crate) fn blobs(&self) -> impl Iterator<Item = &Sha256> {
        let uploads = self.spec.upload.iter().chain(self.plan().and_then(|plan| plan.spec.upload.as_ref()));
        let backup = self.open.iter().filter_map(|open| match &open.work {
            Work::Restore(backup) | Work::RestoreUpload(backup) => Some(backup),
            _ => None,
        });
        uploads.chain(backup).chain(self.stored.iter().flat_map(|stored| &stored.programs))
    }

    fn plan(&self) -> Option<&Plan> {
        self.open.as_ref()?.plan.as_ref()
    }
}
