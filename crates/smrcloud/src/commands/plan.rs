//! `smrcloud plan`: shows the service that `up` would build, and why.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use smr_plan::description::DESCRIPTION_BYTES_MAX;
use smr_plan::{
    Application, Atomicity, Backups, Blueprint, Description, Existing, Facts, Prediction, ServiceName, Wishes,
};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;

use super::atomicity;
use super::cost::CostFlags;
use crate::arguments::own_name;
use crate::calibration_file::{self, cores};
use crate::output::{Output, Trouble};
use crate::{input, services};

#[derive(Args)]
pub(crate) struct Plan {
    /// The service description.
    pub(super) description: PathBuf,
    /// Show every choice with its whole reason.
    #[arg(long)]
    pub(super) why: bool,
    #[command(flatten)]
    pub(super) cost: CostFlags,
    #[command(flatten)]
    pub(super) size: super::size::Size,
}

#[derive(Serialize)]
struct Shown {
    #[serde(flatten)]
    blueprint: Blueprint,
    /// What the service will deliver. `None` for more places than the planner searches.
    prediction: Option<Prediction>,
}

/// A blueprint, and the input of the planner that made it.
pub(super) struct Planned {
    description: Description,
    facts: Facts,
    pub(super) blueprint: Blueprint,
}

impl Plan {
    pub(super) fn of(description: PathBuf) -> Plan {
        Plan { description, why: false, cost: Default::default(), size: Default::default() }
    }

    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        self.size.check_unused()?;
        let mut planned = Planned::of(&self.description, read(&self.description)?, Atomicity::Atomic)?;
        planned.measure(&self.cost, &self.description, output)?;
        let Planned { description, facts, blueprint } = planned;
        let blueprint = completed(blueprint, &self.description)?;
        let shown = Shown { prediction: smr_plan::predict(&description, &facts, &blueprint), blueprint };
        output.result(&shown, |Shown { blueprint, prediction }| match prediction {
            Some(prediction) if self.why => format!("{}\n\n{}", blueprint.render(), prediction.details()),
            None if self.why => blueprint.render(),
            Some(prediction) if description.is_calculated() => {
                with_more(&prediction.summary(blueprint), &self.description)
            }
            _ => short(blueprint, &self.description),
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

/// The plan with what the programs and folders of this machine add to it.
pub(super) fn completed(mut blueprint: Blueprint, description: &Path) -> Result<Blueprint, Trouble> {
    let missing: BTreeSet<String> = (0..blueprint.replicas.into())
        .filter_map(|replica| missing_program(&blueprint.program_of(replica), description))
        .collect();
    if missing.is_empty() {
        blueprint = with_scheduler(&blueprint, description)?;
    }
    blueprint.warnings.extend(missing.into_iter().chain(super::scheduled_backup::obstacle(&blueprint)));
    Ok(blueprint)
}

/// The plan with the scheduler that `up` would use, and a warning if it does not suit the program.
fn with_scheduler(planned: &Blueprint, description: &Path) -> Result<Blueprint, Trouble> {
    let here = existing(&planned.name);
    let mut blueprint =
        here.as_ref().map_or_else(|| planned.clone(), |here| planned.for_existing_service(&here.blueprint));
    match atomicity::described(&blueprint, description)? {
        Ok((program, own_snapshot)) => {
            let asks = here.is_some() && program == Atomicity::Atomic && !blueprint.scheduler.has_rounds();
            let previous =
                if asks { services::runtime()?.block_on(atomicity::running(&planned.name)) } else { None };
            blueprint = match here {
                Some(_) => blueprint.for_release(previous, program),
                None => blueprint.for_new_service(program),
            };
            blueprint.warnings.extend(blueprint.scheduler_warning(program).into_iter().chain(own_snapshot));
        }
        Err(unknown) => blueprint.warnings.push(unknown),
    }
    Ok(blueprint)
}

/// The plan in a few lines, and the command that shows more.
pub(crate) fn short(blueprint: &Blueprint, description: &Path) -> String {
    with_more(&blueprint.render_short(), description)
}

fn with_more(text: &str, description: &Path) -> String {
    format!("{text}\n\n`{} plan {} --why` shows every reason.", own_name(), description.display())
}

/// A plan needs neither a home nor a readable record.
fn existing(name: &ServiceName) -> Option<Record> {
    services::home().ok()?.service(name).record().ok()?
}

/// A warning for an application whose program file is missing, since `up` would refuse it.
fn missing_program(application: &Application, description: &Path) -> Option<String> {
    let Application::Program(program) = application else { return None };
    let program = description.parent().unwrap_or(Path::new("")).join(program);
    (!program.is_file()).then(|| {
        format!("there is no program {}: build it before `smrcloud up`, which starts it.", program.display())
    })
}

/// Reads a service description and plans it for this machine.
pub(crate) fn blueprint(description: &Path) -> Result<Blueprint, Trouble> {
    Ok(Planned::read(description)?.blueprint)
}

/// As [`blueprint`], for the `old` service at the places of a description that was [`read`]. A wish that
/// these places miss must not prevent a recovery.
pub(super) fn for_recovery(
    file: &Path,
    (text, mut description): (String, Description),
    old: &Blueprint,
    output: Output,
) -> Result<Blueprint, Trouble> {
    description.keep_group_of(old);
    let all = description.wishes.clone();
    let planned = |wishes: &Wishes| {
        let mut description = description.clone();
        description.wishes.clone_from(wishes);
        Planned::of(file, (text.clone(), description), Atomicity::NotAtomic).map(|planned| planned.blueprint)
    };
    let refusal = match planned(&all) {
        Ok(blueprint) => return Ok(blueprint),
        Err(refusal) => refusal,
    };
    let backups = Wishes { lose_at_most_ms: all.lose_at_most_ms, ..Wishes::default() };
    let hazards = Wishes { survives: all.survives.clone(), ..backups.clone() };
    let mut blueprint = planned(&hazards).or_else(|_| planned(&backups)).map_err(|_| refusal)?;
    output.warning(&format!(
        "the places do not meet all wishes; `smrcloud plan {}` says which",
        file.display()
    ));
    blueprint.wishes = all;
    Ok(blueprint)
}

impl Planned {
    pub(super) fn read(file: &Path) -> Result<Planned, Trouble> {
        Planned::of(file, read(file)?, Atomicity::NotAtomic)
    }

    /// Adds the cost of the user's commands, if the flags name any. It changes no choice.
    pub(super) fn measure(&mut self, flags: &CostFlags, file: &Path, output: Output) -> Result<(), Trouble> {
        let Some(cost) = flags.measure(&self.blueprint, file, output)? else { return Ok(()) };
        let outdated = self.load_warning();
        self.blueprint.warnings.retain(|warning| Some(warning) != outdated.as_ref());
        (self.facts.cost, self.blueprint.cost) = (Some(cost.clone()), Some(cost));
        self.blueprint.warnings.extend(self.load_warning());
        Ok(())
    }

    /// The prediction from the cost of the program that was just deployed, and the warning of its load.
    pub(super) fn after_deployment(mut self) -> (Option<String>, Option<String>) {
        if let Some(Record { blueprint, drained, fuzzed_cost, .. }) = existing(&self.blueprint.name) {
            (self.facts.existing, self.facts.fuzzed_cost) =
                (Some(Existing { blueprint, drained }), fuzzed_cost);
        }
        let is_measured = self.blueprint.cost.is_some() || self.facts.fuzzed_cost.is_some();
        let prediction =
            is_measured.then(|| smr_plan::predict(&self.description, &self.facts, &self.blueprint));
        (prediction.flatten().and_then(|it| it.of_cost()), self.load_warning())
    }

    fn load_warning(&self) -> Option<String> {
        smr_plan::planner::load_warning(&self.description, &self.facts, &self.blueprint)
    }

    /// A program that cannot be asked counts as `unknown`. It may not be built yet, which only a plan allows.
    fn of(
        file: &Path,
        (text, description): (String, Description),
        unknown: Atomicity,
    ) -> Result<Planned, Trouble> {
        let calibration = calibration_file::read(file, &description)?;
        let record = existing(&description.name);
        let fuzzed_cost = record.as_ref().and_then(|record| record.fuzzed_cost.clone());
        let existing = record
            .map(|record| Existing { blueprint: record.wanted_blueprint().clone(), drained: record.drained });
        let mut facts =
            Facts { memory_bytes: memory_bytes(), existing, calibration, fuzzed_cost, ..facts(cores()) };
        let mut planned = smr_plan::plan(&description, &facts);
        if planned.is_err()
            && asked(&description, &facts, file)?.map(|asked| asked.unwrap_or(unknown))
                == Some(Atomicity::Atomic)
        {
            facts.program = Atomicity::Atomic;
            planned = smr_plan::plan(&description, &facts);
        }
        let mut blueprint = planned.map_err(|refusal| {
            Trouble::in_file(refusal.problem(&file.display().to_string(), &text).into())
        })?;
        if let Some(backups) = blueprint.backups.as_mut().filter(|backups| **backups != Backups::Never) {
            // The record is JSON, so its paths are text.
            let base = input::directory_of(file).canonicalize().ok().filter(|base| base.to_str().is_some());
            let unusable =
                || Trouble::new(format!("the directory of {} has no path in UTF-8", file.display()));
            backups.anchor(&base.ok_or_else(unusable)?);
        }
        Ok(Planned { description, facts, blueprint })
    }
}

/// The text of a description, and its meaning.
pub(super) fn read(file: &Path) -> Result<(String, Description), Trouble> {
    let text = input::text(file, DESCRIPTION_BYTES_MAX).map_err(|error| {
        Trouble::new(error).help("`smrcloud init` writes a service description to begin with")
    })?;
    let builtins: Vec<&str> = smr_builtins::registry().iter().map(|builtin| builtin.name).collect();
    let description =
        Description::parse(&text, &file.display().to_string(), &builtins).map_err(Trouble::in_file)?;
    Ok((text, description))
}

/// Starts the program to ask whether it is atomic, if that matters for the load. `None` if it does not.
fn asked(
    description: &Description,
    facts: &Facts,
    file: &Path,
) -> Result<Option<Result<Atomicity, String>>, Trouble> {
    let mut plain = description.clone();
    (plain.wishes, plain.places) = (Wishes::default(), Vec::new());
    let blueprint = description.wishes.load_per_s.and_then(|_| smr_plan::plan(&plain, facts).ok());
    blueprint
        .map(|blueprint| Ok(atomicity::described(&blueprint, file)?.map(|(program, _)| program)))
        .transpose()
}

/// The memory of this machine.
pub(super) fn memory_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

/// The input of the planner: all protocols, and a machine with `cores` processor cores.
pub(super) fn facts(cores: u32) -> Facts {
    let protocols = smr_consensus::registry::PROTOCOLS.iter().map(|name| name.profile()).collect();
    Facts { protocols, cores, ..Facts::default() }
}

#[cfg(test)]
mod tests;
