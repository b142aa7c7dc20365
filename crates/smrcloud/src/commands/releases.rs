//! `smrcloud releases`: lists the last releases of a service.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use serde::Deserialize;
use smr_offer_state::Release;
use smr_text::time::utc;
use smr_wire::Timestamp;

use crate::administration::{Administration, Anywhere};
use crate::output::{Output, Trouble};

#[derive(Args)]
pub(crate) struct Releases {
    /// The service's name.
    service: String,
}

impl Anywhere for Releases {
    fn run_with(self, administration: &dyn Administration, output: Output) -> Result<ExitCode, Trouble> {
        let found = administration.releases(&self.service)?;
        let releases = Vec::<Release>::deserialize(&found.kept).map_err(Trouble::new)?;
        let current = if found.is_stopped { "stopped" } else { "runs" };
        output.result(&BTreeMap::from([("releases", &found.kept)]), |_| {
            let lines = releases.iter().map(|release| line(release, current));
            lines.fold(format!("release  {:19}  digest", "time (UTC)"), |all, line| all + "\n" + &line)
        })?;
        if found.is_staged {
            output.warning(&format!(
                "a further release has begun, and may run already. If its command was killed, `smrcloud up {} \
                 --detach` records the result",
                self.service
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn line(release: &Release, current: &str) -> String {
    let Release { number, time_ms, digest, runs, rollback_to, note } = release;
    let rollback = rollback_to.map(|number| format!("rollback to {number}"));
    let notes =
        Vec::from_iter(runs.then(|| current.to_owned()).into_iter().chain(rollback).chain(note.clone()))
            .join(", ");
    format!("{number:>7}  {}  {digest:.16}  {notes}", utc(Timestamp(*time_ms))).trim_end().to_owned()
}
