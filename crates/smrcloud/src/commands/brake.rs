//! `smrcloud pause`, `resume` and `set-time`: orders that also reach a stalled service.

use std::process::ExitCode;

use clap::Args;
use smr_cloud::brake::{self, BrakeError, PauseAction};
use smr_cloud::words::{quoted, span};

use crate::output::{Code, Output, Trouble, fitted};
use crate::services;

#[derive(Args)]
pub(crate) struct Pause {
    #[command(flatten)]
    target: Target,
}

#[derive(Args)]
pub(crate) struct Resume {
    #[command(flatten)]
    target: Target,
}

#[derive(Args)]
pub(crate) struct SetTime {
    /// The service's name.
    service: String,
}

#[derive(Args)]
struct Target {
    /// The service's name.
    service: String,
    /// The first word of the commands; '' stands for all that are no text.
    verb: String,
}

impl Pause {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.target.order(PauseAction::Pause, output)
    }
}

impl Resume {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.target.order(PauseAction::Resume, output)
    }
}

impl SetTime {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (dir, record) = services::service(&self.service)?;
        let report = services::runtime()?.block_on(brake::set_time(&dir, &record)).map_err(explain)?;
        let done = match report.set_back_ms {
            0 => "the agreed time is not ahead of the clocks, and stays".to_owned(),
            ms => format!("the agreed time is set back by {}", span(ms)),
        };
        output.result(&report, |_| done.clone()).map_err(|lost| lost.but(done))?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Target {
    fn order(&self, action: PauseAction, output: Output) -> Result<ExitCode, Trouble> {
        let (dir, record) = services::service(&self.service)?;
        let order = brake::pause(&dir, &record, action, &self.verb);
        let (report, verb) = (services::runtime()?.block_on(order).map_err(explain)?, quoted(&self.verb));
        let done = match action {
            PauseAction::Pause => {
                format!("`{verb}` is paused until `smrcloud resume {} {verb}`", self.service)
            }
            PauseAction::Resume if report.was_paused => format!("`{verb}` runs again"),
            PauseAction::Resume => format!("`{verb}` was neither paused nor in quarantine"),
        };
        output.result(&report, |_| fitted(&done)).map_err(|lost| lost.but(done))?;
        Ok(ExitCode::SUCCESS)
    }
}

fn explain(error: BrakeError) -> Trouble {
    let code = if matches!(error, BrakeError::NoVerb(_)) { Code::Arguments } else { Code::Failed };
    Trouble::new(error).code(code)
}
