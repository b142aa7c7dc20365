//! `smrcloud operations`: lists the last operations at an offer, or follows one.

use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};

use clap::Args;
use smr_cloud::words::utc;
use smr_ledger::{Operation, Phase};
use smr_wire::Timestamp;

use crate::offer::Offer;
use crate::output::{Code, Output, Trouble, fitted, table};

const POLL: Duration = Duration::from_millis(300);

/// It covers the start of another server.
const SILENCE_MAX: Duration = Duration::from_secs(90);

#[derive(Args)]
pub(crate) struct Operations {
    /// Show the progress of this operation, and wait for its end.
    id: Option<u64>,
}

impl Operations {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.run_at(&Offer::at(None)?, output)
    }

    pub(super) fn run_at(self, offer: &Offer, output: Output) -> Result<ExitCode, Trouble> {
        if let Some(id) = self.id {
            let operation = follow(offer, offer.get(&format!("operations/{id}"))?, output)?;
            output.result(&operation, |_| format!("the operation {id} has succeeded"))?;
            return Ok(ExitCode::SUCCESS);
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

/// Shows the progress of an operation until it has succeeded. It continues if this command ends.
pub(super) fn follow(offer: &Offer, mut operation: Operation, output: Output) -> Result<Operation, Trouble> {
    let (mut shown, mut answered) = (0, Instant::now());
    loop {
        let lines = (operation.earlier_lines..).zip(&operation.progress);
        for (number, line) in lines.filter(move |(number, _)| *number >= shown) {
            output.progress(&fitted(line))?;
            shown = number + 1;
        }
        if operation.phase != Phase::Running {
            break;
        }
        sleep(POLL);
        match offer.get(&format!("operations/{}", operation.id)) {
            Ok(later) => (operation, answered) = (later, Instant::now()),
            Err(_) if answered.elapsed() < SILENCE_MAX => {}
            Err(trouble) => {
                return Err(trouble
                    .code(Code::Unknown)
                    .help(format!("`smrcloud operations {}` waits for it again", operation.id)));
            }
        }
    }
    operation.report.iter().try_for_each(|report| output.progress(&fitted(report)))?;
    operation.warnings.iter().for_each(|warning| output.warning(warning));
    match &operation.error {
        Some(error) => Err(Trouble::new(error).details(serde_json::json!({ "operation": operation.id }))),
        None => Ok(operation),
    }
}
