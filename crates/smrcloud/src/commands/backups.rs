//! `smrcloud backups`: the backups that an offer keeps.

use std::process::ExitCode;

use clap::Args;
use smr_offer_state::Backup;
use smr_text::layout::table;
use smr_text::time::utc;
use smr_wire::Timestamp;
use ureq::http::Method;

use super::size::bytes_in_words;
use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Backups {
    /// Delete this backup first.
    #[arg(long, value_name = "ID")]
    remove: Option<u64>,
}

impl Backups {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        self.remove
            .map_or(Ok(()), |id| offer.ask(&Method::DELETE, &format!("backups/{id}"), &Payload::Nothing))?;
        let row = |it: &Backup| {
            let expires = it.expires_ms.map(|ms| utc(Timestamp(ms))).unwrap_or_default();
            [
                it.id.to_string(),
                utc(Timestamp(it.time_ms)),
                bytes_in_words(it.bytes),
                it.service.to_string(),
                expires,
            ]
        };
        let titles = ["id", "time (UTC)", "size", "service", "expires"];
        output.result(&offer.get::<Vec<Backup>>("backups")?, |all| table(titles, all.iter().map(row)))?;
        Ok(ExitCode::SUCCESS)
    }
}
