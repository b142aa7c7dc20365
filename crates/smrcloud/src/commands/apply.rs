//! `smrcloud apply`: changes a service while it runs.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use smr_cloud::apply::{change_plan, dry_run};
use smr_cloud::{DeployOptions, Wish};

use super::{atomicity, change_words, replace, up};
use crate::input::directory_of;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Apply {
    /// The description of a service that runs, or its name to resume an interrupted change.
    description: PathBuf,
    /// Show the steps, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Allow a change after which the service survives less.
    #[arg(long)]
    yes: bool,
    /// Give up a change of members that is under way, and keep those that the service has now.
    #[arg(long, conflicts_with_all = ["dry_run", "yes"])]
    withdraw: bool,
}

impl Apply {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (known, blueprint) = up::asked(&self.description)?;
        let (service, record) = services::service(blueprint.name.as_str())?;
        if record.stopped {
            let name = &blueprint.name;
            return Err(Trouble::new(format!("{name} is stopped"))
                .help("`smrcloud up` with the description starts it, and then changes it in the same way"));
        }
        if self.withdraw {
            return replace::fulfil(&service, Wish::Withdrawal, output);
        }
        let options = services::options(directory_of(&self.description))?;
        let options = DeployOptions { keeps_program: known.is_some(), may_run: true, ..options };
        if self.dry_run {
            let places = services::places()?;
            let changes = services::runtime()?.block_on(dry_run(&service, &blueprint, &options, &places));
            let changes = changes.map_err(Trouble::new)?;
            let asked = blueprint.for_existing_service(&record.blueprint);
            let warning = match known {
                Some(_) => services::runtime()?.block_on(atomicity::running_warning(&asked.name)),
                None if asked.relies_on_atomicity() => atomicity::described(&asked, &self.description)?
                    .map_or_else(Some, |program| asked.scheduler_warning(program)),
                None => None,
            };
            warning.iter().for_each(|warning| output.warning(warning));
            output.result(&changes, change_words::of_plan)?;
            return Ok(ExitCode::SUCCESS);
        }
        let changes = change_plan(&record, &blueprint).map_err(Trouble::new)?;
        output.progress(&format!("{}\n", change_words::of_plan(&changes)))?;
        services::runtime()?.block_on(up::run(&blueprint, &options, self.yes, output))
    }
}
