//! `smrcloud usage`: what services at an offer have reserved and used.

use std::io::read_to_string;
use std::process::ExitCode;

use clap::Args;
use smr_offer::documents::{UsageReport, UsageRow};
use smr_text::layout::table;

use super::size::bytes_in_words;
use crate::offer::Offer;
use crate::output::{self, Output, Trouble};

#[derive(Args)]
pub(crate) struct Usage {
    /// The first day, as in 2026-12-01, in UTC. The default is the first of this month.
    #[arg(long, value_name = "DAY", value_parser = day)]
    from: Option<String>,
    /// The last day. The default is today.
    #[arg(long, value_name = "DAY", value_parser = day)]
    to: Option<String>,
    /// Print CSV, for a spreadsheet.
    #[arg(long)]
    csv: bool,
}

impl Usage {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        let days = [("from", self.from), ("to", self.to)]
            .into_iter()
            .filter_map(|(name, day)| Some(format!("{name}={}", day?)));
        let query = days.collect::<Vec<_>>().join("&");
        if self.csv && !output.json {
            let csv = read_to_string(offer.download(&format!("usage.csv?{query}"))?).map_err(Trouble::new)?;
            output::print(csv.strip_suffix('\n').unwrap_or(&csv))?;
        } else {
            output.result(&offer.get(&format!("usage?{query}"))?, words)?;
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn words(UsageReport { from, to, currency, services, customers }: &UsageReport) -> String {
    let row = |it: &UsageRow| {
        [
            format!("{:.0}/{:.0}", it.used_core_seconds, it.reserved_core_seconds),
            format!("{:.2}", it.reserved_memory_mib_seconds as f64 / (1024.0 * 3600.0)),
            bytes_in_words(it.state_bytes),
            it.commands.to_string(),
            format!("{}/{}", it.customer, it.service.as_ref().map_or("*", |name| name.as_str())),
        ]
    };
    let all = services.iter().chain(customers);
    let rows = match currency {
        None => table(["core-seconds", "GiB-hours", "state", "commands", "service"], all.map(row)),
        Some(currency) => {
            let priced = |it: &UsageRow| {
                let [cores, memory, state, commands, service] = row(it);
                [cores, memory, state, commands, format!("{:.2}", it.price.unwrap_or_default()), service]
            };
            table(["core-seconds", "GiB-hours", "state", "commands", currency, "service"], all.map(priced))
        }
    };
    format!("From {from} to {to}. Core-seconds are used/reserved; memory is reserved.\n\n{rows}")
}

/// The server checks the rest.
fn day(text: &str) -> Result<String, &'static str> {
    let parts: Vec<u16> = text.trim().split('-').map_while(|part| part.parse().ok()).collect();
    match parts[..] {
        [year, month, day] if year >= 1970 => Ok(format!("{year}-{month:02}-{day:02}")),
        _ => Err("a day is written as 2026-12-01"),
    }
}
