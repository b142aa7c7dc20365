//! `smrcloud tokens`: the tokens of a customer.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use smr_offer::documents::{IssuedToken, NewToken, VALID_SECONDS};
use smr_offer_state::{Name, Role, Token};
use smr_text::layout::table;
use smr_text::time::utc;
use smr_text::units::{Kind, Quantity, SECOND_MS};
use smr_text::words::enumeration;
use smr_wire::Timestamp;
use ureq::http::Method;

use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};

const VALID: Quantity = Quantity {
    kind: Kind::Duration,
    bare: None,
    range: SECOND_MS..=*VALID_SECONDS.end() * SECOND_MS,
    example: "90d",
};

#[derive(Args)]
pub(crate) struct Tokens {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// For the provider: the tokens of this customer.
    #[arg(long, global = true)]
    customer: Option<Name>,
}

#[derive(Subcommand)]
enum Verb {
    /// Make a token, and print it once.
    Add {
        /// Says who or what uses it, for the audit log.
        name: Name,
        /// view reads status and usage. deploy also changes services and reads logs. own also removes and
        /// backs up services, and manages tokens. provider also manages customers and places. gateway is only
        /// for `serve-web`.
        #[arg(long, value_parser = role)]
        role: Role,
        /// How long it is valid.
        #[arg(long, value_name = "TIME", default_value = "90d", value_parser = |text: &str| VALID.read(text))]
        valid: u64,
        /// Limit it to this service, which need not exist yet. Repeat the flag for more.
        #[arg(long = "service", value_name = "NAME", value_delimiter = ',')]
        services: Option<Vec<Name>>,
    },
    /// End a token at once.
    Revoke {
        /// As the list shows it.
        id: u64,
    },
}

impl Tokens {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Some(Verb::Add { name, role, valid, services }) => {
                let new = NewToken {
                    name,
                    role,
                    valid_seconds: Some(valid / SECOND_MS),
                    services,
                    customer: self.customer,
                };
                let issued: IssuedToken = offer.ask(&Method::POST, "tokens", &Payload::of(&new))?;
                let written = output.result(&issued, |issued| issued.secret.clone());
                written
                    .map_err(|lost| lost.but(format!("the token {} was made; revoke it", issued.token.id)))?;
            }
            Some(Verb::Revoke { id }) => {
                offer.ask::<()>(&Method::DELETE, &format!("tokens/{id}"), &Payload::Nothing)?;
                output.result(&serde_json::json!({ "revoked": id }), |_| {
                    format!("the token {id} is revoked")
                })?;
            }
            None => {
                let query = self.customer.map(|name| format!("?customer={name}")).unwrap_or_default();
                let row = |it: &Token| {
                    [
                        it.id.to_string(),
                        it.role.to_string(),
                        utc(Timestamp(it.expires_ms)),
                        name_and_services(it),
                    ]
                };
                let titles = ["id", "role", "until (UTC)", "name"];
                output.result(&offer.get::<Vec<Token>>(&format!("tokens{query}"))?, |all| {
                    table(titles, all.iter().map(row))
                })?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn name_and_services(Token { name, services, .. }: &Token) -> String {
    let services = Vec::from_iter(services.iter().flatten().map(Name::as_str));
    if services.is_empty() {
        name.to_string()
    } else {
        format!("{name}, only for {}", enumeration(&services))
    }
}

fn role(text: &str) -> Result<Role, &'static str> {
    serde_json::from_value(text.trim().to_lowercase().into())
        .map_err(|_| "a role is view, deploy, own, provider or gateway")
}
