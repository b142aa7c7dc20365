//! New replicas take the places of others.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role, Work};
use smr_orchestrator::{Deployed, Wish};
use smr_wire::ReplicaId;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// No service has more.
pub const REPLICAS_MAX: usize = 16;

/// Replace a replica, for example a lost one, by a new one.
#[derive(Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Replace {
    /// Numbers of replicas, as `status` shows them.
    #[arg(required = true)]
    #[schemars(length(min = 1, max = REPLICAS_MAX))]
    pub replicas: Vec<u16>,
}

/// Replace all replicas in turn by new ones with new keys.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Rejuvenate {}

impl Request for Replace {
    const NAME: &'static str = "replace";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;
    const HAS_EXACT_SCHEMA: bool = true;

    fn check(&self) -> Result<(), Error> {
        let outside = || Error::arguments(format!("name 1 to {REPLICAS_MAX} replicas"));
        (1..=REPLICAS_MAX).contains(&self.replicas.len()).then_some(()).ok_or_else(outside)
    }

    fn work(&self) -> Work {
        Work::Replace(Some(self.replicas.iter().copied().collect()))
    }
}

impl Operation for Replace {
    type Report = Deployed;

    /// Replaces those replicas that still have the keys with which the first attempt began.
    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let record = service.record()?;
        let key = |replica: u16| Some(record.replicas.get(usize::from(replica))?.public.as_ref()?.identity);
        let current = || self.replicas.iter().map(|replica| (*replica, key(*replica))).collect();
        let first: BTreeMap<u16, Option<PublicKey>> = service.recalled().unwrap_or_else(current);
        service.note(&first).await;
        let old = first.iter().filter(|(replica, first)| key(**replica) == **first);
        let old: BTreeSet<ReplicaId> = old.map(|(replica, _)| ReplicaId(*replica)).collect();
        // Without a change under way, a withdrawal only reports the service.
        let is_done = old.is_empty() && record.change.is_none();
        let wish = if is_done { Wish::Withdrawal } else { Wish::Replicas(old) };
        wish.perform(service).await
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        replaced(service, deployed)
    }
}

impl Request for Rejuvenate {
    const NAME: &'static str = "rejuvenate";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;

    fn work(&self) -> Work {
        Work::Replace(None)
    }
}

impl Operation for Rejuvenate {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        Replace { replicas: (0..service.record()?.blueprint.replicas).collect() }.perform(service).await
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        replaced(service, deployed)
    }
}

fn replaced(service: &Service<'_>, deployed: &Deployed) -> Answer {
    Wish::Replicas(BTreeSet::new()).answer(service, deployed)
}
