//! `smrcloud audit`: the audit log of a customer.

use std::process::ExitCode;

use clap::Args;
use smr_offer_state::{AuditEntry, Name};
use smr_text::layout::table;
use smr_text::time::utc;
use smr_wire::Timestamp;

use crate::offer::Offer;
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Audit {
    /// Print at most this many of the last entries.
    #[arg(long, value_name = "N", default_value_t = 100)]
    lines: usize,
    /// For the provider: the log of this customer.
    #[arg(long)]
    customer: Option<Name>,
}

impl Audit {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        let customer = self.customer.map(|name| format!("&customer={name}")).unwrap_or_default();
        let mut entries: Vec<AuditEntry> = Vec::new();
        while entries.len() < self.lines {
            let before = entries.last().map_or(u64::MAX, |entry| entry.id);
            match offer.get::<Vec<AuditEntry>>(&format!("audit?before={before}{customer}"))? {
                page if page.is_empty() => break,
                page => entries.extend(page),
            }
        }
        entries.truncate(self.lines);
        entries.reverse();
        let row = |it: &AuditEntry| {
            let refused = it.refused.as_ref().map(|why| format!("; refused: {why}")).unwrap_or_default();
            [utc(Timestamp(it.time_ms)), format!("{}: {}{refused}", it.caller, it.action)]
        };
        output.result(&entries, |entries| table(["time (UTC)", "action"], entries.iter().map(row)))?;
        Ok(ExitCode::SUCCESS)
    }
}
