//! `smrcloud calibrate`: measures the places of a description, and stores the result for the planner.

mod places;
mod report;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use smr_node::NodeStatus;
use smr_plan::calibration::MeasuredApplication;
use smr_plan::{Blueprint, Calibration, Durability, Fuzzing, Place};
use smr_text::layout::fitted;

use self::report::Report;
use super::cost::{self, CostFlags, Workload};
use super::scratch_service::{Load, Run, Workshop, alone, kv_blueprint};
use super::{measure, plan};
use crate::output::{Output, Trouble};
use crate::{calibration_file, input, services};

/// With one client, no command waits for another one.
const APPLICATION: Load = Load { clients: 1, connections: 1, time: Duration::from_secs(3) };

#[derive(Args)]
pub(crate) struct Calibrate {
    /// The service description.
    description: PathBuf,
    #[command(flatten)]
    cost: CostFlags,
}

impl Calibrate {
    pub(crate) fn run(self, output: Output) -> Result<ExitCode, Trouble> {
        let (_, description) = plan::read(&self.description)?;
        let file = self.file()?;
        let blueprint = alone(&description);
        let workload = self.cost.read(&blueprint, output)?;
        // Replicas of this machine store their data in the home, which may not exist yet.
        let home = services::home()?;
        let parent = home.path().ancestors().find(|dir| dir.is_dir()).unwrap_or(home.path());
        let workshop = Workshop::in_dir(parent)?;

        let (date, measured_from) =
            (smr_text::time::date(smr_node::clock()), calibration_file::this_machine());
        let mut calibration = Calibration { date, measured_from, ..Calibration::default() };
        let mut failures = Vec::new();
        if description.places.is_empty() {
            progress(output, "measuring this machine");
            let machine = measure::this_machine(&workshop, description.durability);
            calibration.here = Some(workshop.check().and(machine)?);
        } else {
            (calibration.places, failures) = places::measure(&workshop, &description, output)?;
            workshop.check()?;
            if calibration.places.is_empty() {
                return Err(Trouble::new(failures.join("\n")).help("nothing was stored"));
            }
        }
        let is_measurable = cost::is_measurable(&description.application);
        let measured = |command_ms, cost| MeasuredApplication {
            described: description.application.clone(),
            command_ms,
            cost,
        };
        if let Some(workload) = workload {
            progress(output, "measuring the application");
            let cost = is_measurable.then(|| workload.measure(&blueprint, &self.description, output));
            let cost = cost.and_then(|cost| cost::or_warning(cost, output));
            let place = description.places.iter().find(|it| calibration.places.contains_key(&it.name));
            match (Trial { blueprint, workload }).lone_ms(
                &workshop,
                input::directory_of(&self.description),
                place,
            ) {
                Ok(command_ms) => calibration.application = Some(measured(command_ms, cost)),
                Err(why) => failures.push(format!("the application: {}", why.what())),
            }
        } else if is_measurable && description.fuzz != Fuzzing::Off {
            progress(output, "measuring the application with generated commands");
            let cost = cost::or_warning(cost::fuzzed(&blueprint, &self.description, cost::TIME), output);
            calibration.application = cost.map(|cost| measured(cost.demand(None).processor_ms(), Some(cost)));
        }
        workshop.check()?;
        calibration_file::write(&file, &calibration)?;

        let report = Report { file: file.display().to_string(), calibration, failures };
        let written = output.result(&report, |report| report.render(&description, &self.description));
        let stored = format!("{} has all that was measured", report.file);
        if !report.failures.is_empty() {
            return Err(Trouble::new(report.failures.join("\n")).help(stored));
        }
        written.map_err(|lost| lost.but(stored))?;
        Ok(ExitCode::SUCCESS)
    }

    /// The file for the result. It fails now, and not after the measurement, if there can be none.
    fn file(&self) -> Result<PathBuf, Trouble> {
        if input::is_dash(&self.description) || !self.description.is_file() {
            return Err(Trouble::new(format!("{} is no regular file", self.description.display()))
                .help("save the description first: the result is stored beside it"));
        }
        let file = calibration_file::beside(&self.description);
        let unwritable = |error| Trouble::new(format!("cannot write {}: {error}", file.display()));
        tempfile::tempfile_in(input::directory_of(&file)).map_err(unwritable)?;
        Ok(file)
    }
}

/// Times lone commands, for the predicted latency.
struct Trial {
    blueprint: Blueprint,
    workload: Workload,
}

impl Trial {
    /// The costs of a protocol contain a write to `kv`, so only the time beyond that is the application's.
    fn lone_ms(self, workshop: &Workshop, base: &Path, place: Option<&Place>) -> Result<f64, Trouble> {
        let own_ms = self.execution_ms(workshop, base, place)?;
        let kv = Trial {
            blueprint: kv_blueprint("solo"),
            workload: Workload { setup: None, commands: measure::writes() },
        };
        Ok((own_ms - kv.execution_ms(workshop, base, place)?).max(0.0))
    }

    /// The mean time of a command. A place has the interpreter of the application; this machine may not.
    fn execution_ms(self, workshop: &Workshop, base: &Path, place: Option<&Place>) -> Result<f64, Trouble> {
        let Trial { mut blueprint, workload: Workload { setup, commands } } = self;
        blueprint.durability = Durability::Memory;
        // A limit of cores would count as time of the application.
        blueprint.places.extend(place.map(|place| Place { cores: None, ..place.clone() }));
        blueprint.spread.extend(place.map(|place| place.name.clone()));
        let Run { before, after, .. } = workshop.with_service(&blueprint, base, |service| {
            service.run_after(setup.as_ref(), commands, APPLICATION)
        })?;
        let executed = |replicas: &[NodeStatus]| {
            let verbs = replicas.iter().flat_map(|replica| replica.commands.verbs.values());
            verbs.fold((0.0, 0.0), |(count, us), verb| (count + verb.count as f64, us + verb.total_us as f64))
        };
        let ((count_before, us_before), (count, us)) = (executed(&before), executed(&after));
        Ok((us - us_before) / (count - count_before).max(1.0) / 1000.0)
    }
}

/// A lost line must not keep the temporary services from being removed.
fn progress(output: Output, text: &str) {
    let _ = output.progress(&fitted(text));
}
