//! The administrator's part of `smrcloud import`. The rows go from the client to the replicas.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::PublicKey;
use smr_offer_state::{Answer, Role};
pub use smr_replica::import::{GRANT_MS, Grant};
use smr_text::time::utc;
use smr_text::words::quoted;
use smr_wire::ClientId;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Let a client replace the rows of a table, for an hour.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GrantImport {
    /// The public key of the client.
    #[schemars(with = "String", pattern(r"^[0-9a-f]{64}$"))]
    pub key: PublicKey,
    /// Without it, the client may list imports, and cancel those through a verb.
    pub table: Option<String>,
}

impl Request for GrantImport {
    const NAME: &'static str = "grant-import";
    const ID: &'static str = "grant_import";
    const ROLE: Role = Role::Own;
    const MODE: Mode = Mode::Order;

    fn purpose(&self) -> String {
        match &self.table {
            Some(table) => format!("import into {} of", quoted(table)),
            None => "list or cancel imports of".to_owned(),
        }
    }
}

impl Operation for GrantImport {
    type Report = Grant;

    async fn perform(&self, service: &Service<'_>) -> Result<Grant, Error> {
        smr_recovery::import::grant(service.dir, &service.record()?, ClientId(self.key), self.table.clone())
            .map_err(Error::failed)
    }

    fn answer(&self, _: &Service<'_>, grant: &Grant) -> Answer {
        Answer::new(grant, format!("granted until {}", utc(grant.not_after)))
    }
}
