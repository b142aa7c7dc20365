//! What the replicas report about the web.

use serde::Serialize;
use smr_node::NodeStatus;
use smr_records::record::Record;
use smr_replica::web::{Policy, WebStatus};
use smr_text::untrusted::one_line;
use smr_wire::ReplicaId;

use crate::inventory::replica_health::ReplicaHealth;
use crate::inventory::reports::Reports;

/// The web of a service, as `status` shows it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct WebUse {
    /// Whether the log has the policy of the record.
    pub in_force: bool,
    pub logins: u64,
    pub api_keys: usize,
    pub blocked_users: usize,
    pub provider: Option<ProviderUse>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct ProviderUse {
    pub issuer: String,
    /// The keys that hold. Without one, no user can sign in.
    pub keys: u32,
    pub pinned: bool,
    /// The replicas whose last attempt to fetch the keys has failed.
    pub failures: Vec<FetchFailure>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct FetchFailure {
    pub replica: ReplicaId,
    pub why: String,
}

/// The last order for a policy that f+1 replicas report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ordered {
    pub(crate) number: u32,
    /// Whether it has the policy of the record.
    pub(crate) is_current: bool,
}

/// `None` if too few replicas answer.
pub(crate) fn ordered(record: &Record, replicas: &[ReplicaHealth]) -> Option<Ordered> {
    let reports = Reports::of(replicas, record.blueprint.faults);
    let orders = reports.equal(|status| web(replicas, status).map(|web| (web.order, web.policy)));
    let (number, digest) = orders.flatten().max_by_key(|(number, _)| *number)?;
    Some(Ordered { number, is_current: digest == record.policy().as_ref().map(Policy::digest) })
}

impl WebUse {
    /// `None` without `[web]`, or if too few replicas answer.
    pub(crate) fn of(record: &Record, replicas: &[ReplicaHealth]) -> Option<WebUse> {
        let reports = Reports::of(replicas, record.blueprint.faults);
        let provider = record.blueprint.web.as_ref()?.provider.as_ref().map(|provider| {
            let keys = reports.reached(|status| web(replicas, status)?.keys.get(&provider.issuer).copied());
            let failure = |health: &ReplicaHealth| {
                let why =
                    health.vitals.fetch_failures.get(&provider.issuer).filter(|_| provider.keys.is_none())?;
                Some(FetchFailure { replica: health.replica, why: one_line(why) })
            };
            ProviderUse {
                issuer: provider.issuer.clone(),
                keys: keys.flatten().unwrap_or(0),
                pinned: provider.keys.is_some(),
                failures: replicas.iter().filter_map(failure).collect(),
            }
        });
        Some(WebUse {
            in_force: ordered(record, replicas).is_some_and(|order| order.is_current),
            logins: reports.reached(|status| Some(web(replicas, status)?.logins))??,
            api_keys: record.users.api_keys.len(),
            blocked_users: record.users.revoked.values().filter(|it| it.is_blocked).count(),
            provider,
        })
    }
}

fn web<'a>(replicas: &'a [ReplicaHealth], status: &NodeStatus) -> Option<&'a WebStatus> {
    replicas.iter().find(|health| health.replica == status.replica).map(|health| &health.vitals.web)
}
