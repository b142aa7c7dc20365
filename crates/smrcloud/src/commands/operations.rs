//! `smrcloud operations`: lists the last operations at an offer, or follows or cancels one.

use std::process::ExitCode;

use clap::Args;
use smr_admin::Mode;
use smr_offer_state::Operation;
use smr_text::layout::table;
use smr_text::time::utc;
use smr_wire::Timestamp;
use ureq::http::Method;

use crate::administration::{follow, show, with_fields};
use crate::offer::{Offer, Payload};
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Operations {
    /// Show the progress of this operation, and wait for its end.
    id: Option<u64>,
    /// Stop the operation as Ctrl-C does without --at. The exit code is still that of the operation.
    #[arg(long, requires = "id")]
    cancel: bool,
}

impl Operations {
    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        if let Some(id) = self.id {
            if self.cancel {
                offer.ask::<()>(&Method::POST, &format!("operations/{id}/cancel"), &Payload::Nothing)?;
            }
            let (operation, answer) = follow(offer, offer.get(&format!("operations/{id}"))?, output)?;
            return show(&with_fields(answer, &operation), Mode::View, output);
        }
        let row = |it: &Operation| {
            let phase = serde_json::json!(it.phase).as_str().unwrap_or_default().to_owned();
            [it.id.to_string(), utc(Timestamp(it.began_ms)), it.kind.clone(), phase, it.service.to_string()]
        };
        let titles = ["id", "began (UTC)", "kind", "phase", "service"];
        output
            .result(&offer.get::<Vec<Operation>>("operations")?, |all| table(titles, all.iter().map(row)))?;
        Ok(ExitCode::SUCCESS)
    }
}
