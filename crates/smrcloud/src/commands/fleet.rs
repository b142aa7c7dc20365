//! `smrcloud fleet`: what needs the provider's attention.

mod upgrade;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use smr_offer::fleet;
use smr_offer_state::State;
use smr_text::layout::fitted;
use smr_text::words::counted;

use crate::offer::Offer;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Fleet {
    #[command(subcommand)]
    verb: Option<Verb>,
}

#[derive(Subcommand)]
enum Verb {
    /// Give the ledger and then each service the smrcloud of the servers.
    ///
    /// Restart all servers with the new smrcloud first. The command stops at the first failure, and a repeat
    /// leaves upgraded services alone.
    Upgrade(upgrade::Upgrade),
}

impl Fleet {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        match self.verb {
            Some(Verb::Upgrade(upgrade)) => upgrade.run(offer, output)?,
            None => output.result(&offer.get("fleet")?, words)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn words(fleet::Fleet { servers, places, services, alerts, .. }: &fleet::Fleet) -> String {
    let stopped = services.iter().filter(|service| service.state == State::Stopped).count();
    let mut lines = vec![format!(
        "{}, {}, {} ({stopped} stopped), {}",
        counted(*servers, "server"),
        counted(places.len(), "place"),
        counted(services.len(), "service"),
        counted(alerts.len(), "alert"),
    )];
    lines.extend(
        alerts.iter().map(|it| format!("{:8}  {}: {}", it.severity.to_string(), it.subject, it.text)),
    );
    fitted(&lines.join("\n"))
}
