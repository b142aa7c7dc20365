//! `apply --withdraw`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_orchestrator::{Deployed, Wish};

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Give up a change of members that is under way.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Withdraw {}

impl Request for Withdraw {
    const NAME: &'static str = "withdraw";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;
}

impl Operation for Withdraw {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        Wish::Withdrawal.perform(service).await
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        Wish::Withdrawal.answer(service, deployed)
    }
}
