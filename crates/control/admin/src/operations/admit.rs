//! Lets one more client in, without a description and without its program.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role};
use smr_orchestrator::Deployed;
use smr_orchestrator::releases::is_staged;
use smr_orchestrator::users::bind_to_token;
use smr_plan::Clients;
use smr_records::options::{DeployOptions, ProgramSource};

use super::apply::{self, Apply};
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// As many keys as fit into a description at an offer.
const CLIENTS_MAX: usize = 240;

/// Add a key to the list of clients, until the token ends or a description states another list.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Admit {
    /// The public key of the client, which may then do everything.
    #[schemars(with = "String", pattern(r"^[0-9a-f]{64}$"))]
    pub key: PublicKey,
    /// The id of the token with which the key ends. The server sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    token: Option<u64>,
}

impl Admit {
    #[must_use]
    pub fn new(key: PublicKey) -> Admit {
        Admit { key, token: None }
    }
}

impl Request for Admit {
    const NAME: &'static str = "admit";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Change;

    fn note_token(&mut self, id: u64) {
        self.token = Some(id);
    }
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
        let is_new = keys.insert(self.key);
        if is_new && keys.len() > CLIENTS_MAX {
            let advice = "state those that it needs in [access]";
            return Err(Error::failed(format!("the service has {CLIENTS_MAX} clients; {advice}")));
        }
        // A key that a description has listed depends on no token.
        if let Some(token) = self.token.filter(|_| is_new) {
            bind_to_token(service.dir, self.key, token).await?;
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
