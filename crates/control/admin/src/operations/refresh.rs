//! The replicas deal new shares of the service key.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_orchestrator::{Deployed, Wish};
use smr_text::replicas::listed;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Renew the shares of the service key, and erase the old ones.
///
/// The service key stays. Copies of replicas from before do not fit together with later ones, but f+1 of them
/// still sign.
#[derive(Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Refresh {}

impl Request for Refresh {
    const NAME: &'static str = "refresh";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;
}

impl Operation for Refresh {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        Wish::Shares.perform(service).await
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        let shortfall = (!deployed.unerased.is_empty()).then(|| {
            format!(
                "these replicas have not erased their earlier shares: {}. Repeat the command when all \
                 replicas work",
                listed(&deployed.unerased)
            )
        });
        Answer { shortfall, ..Wish::Shares.answer(service, deployed) }
    }
}
