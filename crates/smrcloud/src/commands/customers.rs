//! `smrcloud customers`: the customers of an offer, and their quotas.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use smr_offer_state::commands::Account;
use smr_offer_state::{Name, Quota, Terms};
use smr_text::layout::table;
use smr_text::units::{Kind, Quantity};
use ureq::http::Method;

use super::size::{bytes_in_words, cores_in_words, millicores};
use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};

const USUAL: Quota = Quota { services: 5, millicores: 8000, memory_bytes: 8 << 30, state_bytes: 1 << 30 };

const BYTES: Quantity = Quantity { kind: Kind::Size, bare: None, range: 0..=1 << 49, example: "8GiB" };

#[derive(Args)]
pub(crate) struct Customers {
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Subcommand)]
enum Verb {
    /// Add a customer, or change its quota. `smrcloud tokens add` then gives it a token.
    ///
    /// A new customer gets 5 services, 8 cores, 8 GiB of memory and 1 GiB of state. An existing one keeps
    /// what no flag names.
    Set {
        /// Up to 40 of a-z, 0-9 and `-`.
        name: Name,
        /// Most services.
        #[arg(long, value_name = "N")]
        services: Option<u64>,
        /// Cores of all its replicas together.
        #[arg(long, value_parser = millicores)]
        cores: Option<u64>,
        /// Memory of all its replicas together.
        #[arg(long, value_name = "SIZE", value_parser = |text: &str| BYTES.read(text))]
        memory: Option<u64>,
        /// The states of all its services together.
        #[arg(long, value_name = "SIZE", value_parser = |text: &str| BYTES.read(text))]
        state: Option<u64>,
        /// Whether it may run Rust programs. They are not confined, and can take over the machines.
        #[arg(long, value_name = "YES|NO", value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
        trusted: Option<bool>,
    },
    /// Remove a customer without services and backups, with its tokens, usage and audit log.
    Remove {
        /// Its name.
        name: Name,
    },
}

impl Customers {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        let all = || offer.get::<Vec<Account>>("customers");
        match self.verb {
            Some(Verb::Set { name, services, cores, memory, state, trusted }) => {
                let known = all()?.into_iter().find(|account| account.name == name);
                let (before, was_trusted) =
                    known.map_or((USUAL, false), |known| (known.quota, known.trusted));
                let quota = Quota {
                    services: services.unwrap_or(before.services),
                    millicores: cores.unwrap_or(before.millicores),
                    memory_bytes: memory.unwrap_or(before.memory_bytes),
                    state_bytes: state.unwrap_or(before.state_bytes),
                };
                let terms = Terms { quota, trusted: trusted.unwrap_or(was_trusted) };
                offer.ask::<Terms>(&Method::PUT, &format!("customers/{name}"), &Payload::of(&terms))?;
            }
            Some(Verb::Remove { name }) => {
                offer.ask::<()>(&Method::DELETE, &format!("customers/{name}"), &Payload::Nothing)?;
            }
            None => {}
        }
        output.result(&all()?, |all| {
            table(["services", "cores", "memory", "state", "customer"], all.iter().map(row))
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Each figure is what it uses, and its quota.
fn row(Account { name, quota, used, trusted }: &Account) -> [String; 5] {
    let both = |words: fn(u64) -> String, figure: fn(&Quota) -> u64| match *name == Name::provider() {
        true => words(figure(used)),
        false => format!("{}/{}", words(figure(used)), words(figure(quota))),
    };
    [
        both(|count| count.to_string(), |it| it.services),
        both(cores_in_words, |it| it.millicores),
        both(bytes_in_words, |it| it.memory_bytes),
        both(bytes_in_words, |it| it.state_bytes),
        format!("{name}{}", if *trusted { " (trusted)" } else { "" }),
    ]
}
