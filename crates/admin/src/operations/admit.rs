//! Lets one more client in, without a description and without its program.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_cloud::releases::is_staged;
use smr_cloud::{DeployOptions, Deployed, ProgramSource};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role};
use smr_plan::Clients;

use super::apply::{self, Apply};
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// As many keys as fit into a description at an offer.
const CLIENTS_MAX: usize = 240;

/// Add a key to the list of clients, until a description states another list.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Admit {
    /// The public key of the client, which may then do everything.
    #[schemars(with = "String", pattern(r"^[0-9a-f]{64}$"))]
    pub key: PublicKey,
}

impl Request for Admit {
    const NAME: &'static str = "admit";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Change;
}

impl Operation for Admit {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let record = service.record()?;
        if record.change.is_some() || is_staged(service.dir)? {
            return Err(Error::failed(
                "no client can be added before the last change is complete; `up` completes it",
            ));
        }
        let mut blueprint = record.blueprint;
        let Some(Clients::Listed(keys)) = &mut blueprint.clients else {
            return Err(Error::failed("the clients have names; add the key to [access.clients]"));
        };
        if keys.insert(self.key) && keys.len() > CLIENTS_MAX {
            let advice = "state those that it needs in [access]";
            return Err(Error::failed(format!("the service has {CLIENTS_MAX} clients; {advice}")));
        }
        let options = &DeployOptions { program: ProgramSource::Current, ..service.options.clone() };
        Apply { blueprint: &blueprint, allows_less: false }.perform(&Service { options, ..*service }).await
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        Answer {
            text: format!("{} lets in {}", service.name(), self.key),
            ..apply::answer(service, deployed)
        }
    }
}
