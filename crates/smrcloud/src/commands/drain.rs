//! `smrcloud drain`: moves the replicas off a place.

use std::collections::BTreeMap;
use std::process::ExitCode;

use clap::Args;
use smr_admin::{Mode, Operation};
use smr_orchestrator::apply::{drain_plan, dry_run_of};
use smr_orchestrator::{Wish, abandon};
use smr_plan::PlaceName;
use smr_records::error::DeployError;
use smr_records::service::ServiceDir;
use smr_text::layout::fitted;

use super::change_words;
use crate::administration::{Local, show};
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Drain {
    /// The service's name.
    service: String,
    /// The name of a place in its description.
    #[arg(value_parser = PlaceName::new)]
    place: PlaceName,
    /// Show the moves, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Allow more replicas to share a machine or a zone.
    #[arg(long)]
    yes: bool,
    /// Let the place take replicas again, and spread them over all places.
    #[arg(long)]
    undo: bool,
    /// Forget the former replicas that stay at a place which is lost for good. Moves nothing.
    #[arg(long, conflicts_with_all = ["dry_run", "yes", "undo"])]
    abandon: bool,
}

impl Drain {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        if self.abandon {
            return forget(&service, &self.place, output);
        }
        let wish = if self.undo { Wish::Undrain(self.place) } else { Wish::Drain(self.place) };
        let plan = drain_plan(&record, &wish).map_err(Trouble::new)?;
        if self.dry_run {
            let (options, places) = (services::options(".")?, services::places()?);
            let plan = services::runtime()?.block_on(dry_run_of(&service, wish, plan, &options, &places));
            change_words::show(&plan.map_err(Trouble::new)?, output)?;
            return Ok(ExitCode::SUCCESS);
        }
        if !plan.stages.is_empty() && !record.stopped {
            output.progress(&format!("{}\n", change_words::of_plan(&plan)))?;
        }
        if let Some(why) = plan.weaker.filter(|_| !self.yes) {
            return Err(Trouble::new(DeployError::Weaker { name: plan.name, why }));
        }
        let answer = Local::on(&service, &services::options(".")?, output, async |it| wish.run(it).await)??;
        show(&answer, Mode::Change, output)
    }
}

fn forget(service: &ServiceDir, place: &PlaceName, output: Output) -> Result<ExitCode, Trouble> {
    let left = services::runtime()?.block_on(abandon(service, place, &services::places()?));
    let left = left.map_err(Trouble::new)?;
    output.result(&BTreeMap::from([("left", &left)]), |_| {
        let stay: Vec<&str> = left.iter().map(|left| left.what.as_str()).collect();
        match stay.is_empty() {
            true => format!("no former replica is known at {place}"),
            false => {
                fitted(&format!("Forgotten. If {place} ever returns, remove {} there.", stay.join(" and ")))
            }
        }
    })?;
    Ok(ExitCode::SUCCESS)
}
