//! `smrcloud releases`: lists the last releases of a service.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use smr_cloud::releases::{Listed, is_staged, list};
use smr_cloud::words::utc;

use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Releases {
    /// The service's name.
    pub(super) service: String,
}

impl Releases {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let releases = list(&service, &record).map_err(Trouble::new)?;
        let current = if record.stopped { "stopped" } else { "runs" };
        output.result(&BTreeMap::from([("releases", &releases)]), |_| {
            let lines = releases.iter().map(|release| line(release, current));
            lines.fold(format!("release  {:19}  digest", "time (UTC)"), |all, line| all + "\n" + &line)
        })?;
        if is_staged(&service).map_err(Trouble::new)? {
            output.warning(&format!(
                "a further release has begun, and may run already. If its command was killed, `smrcloud up {} \
                 --detach` records the result",
                service.name()
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

fn line(release: &Listed, current: &str) -> String {
    let Listed { number, time, digest, runs, rollback_to, .. } = release;
    let rollback = rollback_to.map(|number| format!("rollback to {number}"));
    let notes = Vec::from_iter(runs.then(|| current.to_owned()).into_iter().chain(rollback)).join(", ");
    format!("{number:>7}  {}  {}  {notes}", utc(*time), &digest.to_string()[..16]).trim_end().to_owned()
}
