//! `smrcloud apply`: creates a service, or changes it while it runs. A script may repeat it.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_admin::operations::apply::Rehearse;
use smr_admin::operations::up::scheduler_warning;
use smr_admin::operations::withdraw::Withdraw;
use smr_admin::{Mode, Operation};
use smr_orchestrator::apply::{change_plan, dry_run, occupied_place, try_creation_lock};
use smr_orchestrator::{Preparation, Stage, remove_unfinished};
use smr_plan::{Blueprint, ServiceName};
use smr_records::options::{Consent, DeployOptions, ProgramSource};
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::ServiceDir;

use super::rehearsal::ConsentFlags;
use super::{atomicity, change_words, down, plan, up};
use crate::administration::{Administration, Local, show};
use crate::input::directory_of;
use crate::output::{Output, Trouble};
use crate::services;

#[derive(Args)]
pub(crate) struct Apply {
    /// The description of a service, or its name to resume an interrupted change.
    pub(super) description: PathBuf,
    /// Show the steps, let a new program try a copy of the state, and change nothing. The exit code is 0 also
    /// if the change would fail.
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Allow a change after which the service survives less, or a new service beside one of its name.
    #[arg(long)]
    pub(super) yes: bool,
    /// Go back to an earlier version: reverse the migrations that the described program lacks.
    #[arg(long)]
    pub(super) reverse_migrations: bool,
    #[command(flatten)]
    pub(super) consent: ConsentFlags,
    /// Give up a change of members that is under way, and keep those that the service has now.
    #[arg(long, conflicts_with_all = ["dry_run", "yes"])]
    pub(super) withdraw: bool,
    #[command(flatten)]
    pub(super) cost: super::cost::CostFlags,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

impl Apply {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let (known, blueprint, mut planned) = up::asked(&self.description)?;
        let service = services::home()?.service(&blueprint.name);
        let turn = (!self.dry_run).then(|| await_turn(&service, output)).transpose()?;
        up::enter(&blueprint, known.is_none().then_some(&self.description))?;
        let blueprint = up::measured(blueprint, planned.as_mut(), &self.cost, &self.description, output)?;
        if !self.withdraw && !self.dry_run {
            let places = services::places()?;
            let removed =
                services::runtime()?.block_on(remove_unfinished(&service, &places, down::STOP_TIMEOUT));
            removed.map_err(|error| down::trouble(&error, error.help()))?;
        }
        if !self.withdraw && service.record().map_err(Trouble::new)?.is_none() {
            return self.create(&blueprint, planned, output);
        }
        // A change may wait for long, and the next `apply` may withdraw it.
        drop(turn);
        let (service, record) = services::service(blueprint.name.as_str())?;
        if record.stopped {
            let name = &blueprint.name;
            return Err(Trouble::new(format!("{name} is stopped"))
                .help("`smrcloud up` with the description starts it, and then changes it in the same way"));
        }
        if self.withdraw {
            return show(&Local.submit(blueprint.name.as_str(), &Withdraw {}, output)?, Mode::Change, output);
        }
        let options = services::options(directory_of(&self.description))?;
        let options = DeployOptions {
            program: if known.is_some() { ProgramSource::Current } else { ProgramSource::Described },
            may_run: true,
            consent: Consent { reverses_migrations: self.reverse_migrations, ..self.consent.into() },
            is_supervised: record.is_supervised,
            ..options
        };
        if self.dry_run {
            let options = up::with_variables(&options, &blueprint, Some(&record))?;
            let places = services::places()?;
            let changes = services::runtime()?.block_on(dry_run(&service, &blueprint, &options, &places));
            let mut changes = changes.map_err(Trouble::new)?;
            let asked = blueprint.for_existing_service(&record.blueprint);
            match Local::on(&service, &options, output, async |it| Rehearse(&asked).perform(it).await)? {
                Ok(rehearsed) => changes.rehearsal = rehearsed.rehearsal,
                Err(error) => changes.fails = Some(format!("it keeps its program: {error}")),
            }
            let warning = match known {
                Some(_) => Local::on(&service, &options, output, scheduler_warning)?,
                None if asked.relies_on_atomicity() => atomicity::described(&asked, &self.description)?
                    .map_or_else(Some, |(program, _)| {
                        asked.for_release(None, program).scheduler_warning(program)
                    }),
                None => None,
            };
            warning.iter().for_each(|warning| output.warning(warning));
            change_words::show(&changes, output)?;
            return Ok(ExitCode::SUCCESS);
        }
        let changes = change_plan(&record, &blueprint).map_err(Trouble::new)?;
        output.progress(&format!("{}\n", change_words::of_plan(&changes)))?;
        services::runtime()?.block_on(up::run(&blueprint, planned, &options, self.yes, output))
    }

    /// Deploys a new service as `up --detach` does.
    fn create(
        &self,
        blueprint: &Blueprint,
        planned: Option<plan::Planned>,
        output: Output,
    ) -> Result<ExitCode, Trouble> {
        let options = services::options(directory_of(&self.description))?;
        let options = DeployOptions { is_supervised: true, may_run: true, ..options };
        if !self.yes
            && let Some(place) =
                services::runtime()?.block_on(occupied_place(blueprint, &services::places()?))
        {
            let (name, place, description) = (&blueprint.name, &place.name, self.description.display());
            return Err(Trouble::new(format!(
                "the place `{place}` has a replica of a service `{name}`, but this machine has no record of it"
            ))
            .help(format!(
                "`smrcloud adopt {description} --key FILE` takes that service over; --yes creates another, \
                 empty one beside it"
            )));
        }
        let short = |blueprint| plan::short(blueprint, &self.description);
        if !self.dry_run {
            output.progress(&format!("{}\n", short(blueprint)))?;
            return services::runtime()?.block_on(up::run(blueprint, planned, &options, self.yes, output));
        }
        up::with_variables(&options, blueprint, None)?;
        let creates = &plan::completed(blueprint.clone(), &self.description)?;
        let (name, faults) = (&creates.name, creates.faults);
        let creation = Creation { name, faults, preparation: Preparation::default(), stages: [], creates };
        output.result(&creation, |_| {
            format!("{name} does not exist, and would be created.\n\n{}", short(creates))
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// The result of a dry run for a new service. It has the fields of a change, too.
#[derive(Serialize)]
struct Creation<'a> {
    /// The service's name.
    name: &'a ServiceName,
    /// Replicas that may fail at the same time.
    faults: u16,
    /// It has no step.
    preparation: Preparation,
    /// Always empty.
    stages: [Stage; 0],
    /// The plan of the new service.
    creates: &'a Blueprint,
}

/// Waits while another `apply` creates the service. That one has time limits of its own.
fn await_turn(service: &ServiceDir, output: Output) -> Result<Lock, Trouble> {
    let mut has_waited = false;
    loop {
        // Each attempt waits for a moment.
        if let Some(lock) = try_creation_lock(service).map_err(Trouble::new)? {
            return Ok(lock);
        }
        if !std::mem::replace(&mut has_waited, true) {
            output.progress(&format!("waiting for another `apply` that creates {}", service.name()))?;
        }
    }
}
