//! The URLs of services, and the URLs that services call.
//!
//! ```text
//!   controller --> site, sealed in the ledger --> any server --> `serve-web` in each zone <-- browsers
//!   controller --> webhooks, and replicas --> OpenID providers: never into the offer's own network
//! ```
//!
//! The comments on the documents here are those of the OpenAPI document.

mod domain;
pub(crate) mod own_network;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_crypto::Digest;
use smr_wire::Descriptor;

pub use domain::Domain;

/// The kind of the risk that a webhook fails. Only the leader knows of it.
pub const WEBHOOK_RISK: &str = "webhook_failing";

pub(crate) const NO_DOMAIN: &str = "This offer has no domain, so the service gets no URL. Ask the provider \
                                    for one, or run a public gateway whose key is in `gateways` of [web].";

/// The request of a public gateway.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GatewayReport {
    /// Where it runs.
    #[schemars(with = "String", pattern(r"^[A-Za-z0-9][A-Za-z0-9-]{0,39}$"))]
    pub zone: smr_plan::ZoneName,
    /// That of the sites which it has.
    pub version: Option<String>,
}

/// The services that public gateways serve.
#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Sites {
    pub version: String,
    pub domain: String,
    pub sites: Vec<Site>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Site {
    /// Its host name, without the domain.
    pub label: String,
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    pub descriptor: Descriptor,
    pub command_bytes_max: u32,
    pub origins: Vec<String>,
    pub sign_in: Option<SignIn>,
    /// The seed of a client key that may only pass on the calls of users.
    #[schemars(with = "String")]
    pub relay_key: Digest,
}

/// The OpenID provider of a service.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SignIn {
    pub issuer: String,
    pub client_id: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub struct Webhook {
    /// Also that of its consumer.
    pub name: String,
    pub stream: String,
    pub url: String,
    /// Signs its messages, by Standard Webhooks. Another name or URL has another one.
    pub secret: String,
}
