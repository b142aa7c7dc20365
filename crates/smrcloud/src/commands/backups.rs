//! `smrcloud backups`: the backups that an offer keeps.

use std::process::ExitCode;

use clap::Args;
use smr_offer_state::{Archive, Backup};
use smr_text::layout::{fitted, table};
use smr_text::time::{span, utc};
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
    /// List the archives instead, with the times that `restore --until` reaches.
    #[arg(long, conflicts_with = "remove")]
    archives: bool,
}

impl Backups {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        if self.archives {
            output.result(&offer.get::<Vec<Archive>>("archives")?, |all| archives_in_words(all))?;
            return Ok(ExitCode::SUCCESS);
        }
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

/// Its state, and a line for each span. They continue a sentence about the archive.
pub(super) fn archive_in_words(archive: &Archive) -> String {
    let time = |ms| utc(Timestamp(ms));
    let state = match (archive.expires_ms, archive.lag_ms) {
        (Some(ms), _) => format!("has ended, and stays until {} UTC", time(ms)),
        _ if archive.spans.is_empty() => "is still empty".to_owned(),
        (None, Some(ms)) => format!("is at most {} behind", span(ms)),
        (None, None) => "ends with the stop of the service".to_owned(),
    };
    let spans = archive
        .spans
        .iter()
        .map(|it| format!("\nIt restores {} to {} UTC.", time(it.from_ms), time(it.to_ms)));
    [format!("{state}.")].into_iter().chain(spans).collect()
}

fn archives_in_words(all: &[Archive]) -> String {
    let words =
        |it: &Archive| fitted(&format!("Archive {} of {} {}", it.id, it.service, archive_in_words(it)));
    match all {
        [] => "There are no archives. They need a service, and a provider with a store.".to_owned(),
        _ => Vec::from_iter(all.iter().map(words)).join("\n\n"),
    }
}
