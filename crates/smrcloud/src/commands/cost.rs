//! Measures the cost of a program on this machine, for `plan`, `up`, `apply` and `calibrate`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use smr_app_fuzz::{Budget, Campaign, CostMeter, SLOT_COMMANDS, Subject};
use smr_bench::{COMMANDS_BYTES_MAX, CommandFile, Fit};
use smr_plan::{Application, Blueprint, ProgramCost};

use super::builds::Builds;
use crate::input;
use crate::output::{Output, Trouble};

/// The compilers of Node.js and Java need the first half of it.
pub(super) const TIME: Duration = Duration::from_secs(4);

/// For the start of the program, the setup, and a command of each verb.
const TIME_MAX: Duration = Duration::from_secs(300);

/// To discover the verbs and their arguments.
const DISCOVERY: Budget =
    Budget { commands: 300, time: Duration::from_secs(3), grace: Duration::from_secs(10) };

#[derive(Args, Default)]
pub(crate) struct CostFlags {
    /// Measure the program with the commands in this file, which has the form of `bench --commands`. A
    /// temporary copy executes them, and begins with an empty state.
    #[arg(long, value_name = "FILE")]
    commands: Option<PathBuf>,
    /// With --commands: first execute each command in this file once, to fill that state.
    #[arg(long, value_name = "FILE", requires = "commands")]
    setup: Option<PathBuf>,
}

/// The user's commands.
pub(super) struct Workload {
    pub(super) setup: Option<CommandFile>,
    pub(super) commands: CommandFile,
}

impl CostFlags {
    pub(super) fn read(&self, blueprint: &Blueprint, output: Output) -> Result<Option<Workload>, Trouble> {
        let read = |path: &PathBuf| -> Result<CommandFile, Trouble> {
            let text = input::text(path, COMMANDS_BYTES_MAX).map_err(Trouble::new)?;
            let file = CommandFile::parse(
                &text,
                Fit { clients: 1, command_bytes_max: blueprint.command_bytes_max() },
            );
            let file = file.map_err(|why| Trouble::new(format!("{}: {why}", path.display())))?;
            file.warning().inspect(|warning| output.warning(warning));
            Ok(file)
        };
        let Some(commands) = self.commands.as_ref().map(read).transpose()? else { return Ok(None) };
        Ok(Some(Workload { setup: self.setup.as_ref().map(read).transpose()?, commands }))
    }

    /// `None` without these flags.
    pub(super) fn measure(
        &self,
        blueprint: &Blueprint,
        description: &Path,
        output: Output,
    ) -> Result<Option<ProgramCost>, Trouble> {
        self.read(blueprint, output)?
            .map(|workload| workload.measure(blueprint, description, output))
            .transpose()
    }

    pub(super) fn check_unused(&self) -> Result<(), Trouble> {
        if self.commands.is_some() { Err(no_program()) } else { Ok(()) }
    }
}

impl Workload {
    pub(super) fn measure(
        &self,
        blueprint: &Blueprint,
        description: &Path,
        output: Output,
    ) -> Result<ProgramCost, Trouble> {
        slowest(blueprint, description, |build| {
            let (setup, slots) =
                (self.setup.iter().flat_map(CommandFile::once), self.commands.in_lockstep(SLOT_COMMANDS));
            let times = (TIME, Instant::now() + TIME_MAX);
            let (cost, refused) =
                CostMeter::of_commands(build, setup, slots, &self.commands.weights(), times).map_err(
                    |error| {
                        Trouble::new(format!("cannot measure the commands: {error}"))
                            .help("the state is empty at first; --setup FILE fills it")
                    },
                )?;
            if !refused.is_empty() {
                let verbs = refused.join(", ");
                output
                    .warning(&format!("these verbs never succeeded, so their cost may be too low: {verbs}"));
            }
            Ok(cost)
        })
    }
}

/// Measures generated commands for `time`.
pub(super) fn fuzzed(
    blueprint: &Blueprint,
    description: &Path,
    time: Duration,
) -> Result<ProgramCost, Trouble> {
    slowest(blueprint, description, |build| {
        let mut campaign = Campaign::start(build, 1, DISCOVERY).map_err(Trouble::new)?;
        campaign.run(&[], &mut |_| ()).map_err(Trouble::new)?;
        let cost = campaign.measure(time, Instant::now() + time + DISCOVERY.grace);
        cost.ok_or_else(|| Trouble::new("no generated command succeeded"))
    })
}

/// The costs of a protocol contain a built-in application, and a container is no process of a trial.
pub(super) fn is_measurable(application: &Application) -> bool {
    matches!(application, Application::Command(_) | Application::Program(_))
}

/// For a measurement that the command can do without.
pub(super) fn or_warning(measured: Result<ProgramCost, Trouble>, output: Output) -> Option<ProgramCost> {
    let warn = |why: &Trouble| {
        output.warning(&format!("the verbs were not measured on this machine: {}", why.what()));
    };
    measured.inspect_err(warn).ok()
}

fn slowest(
    blueprint: &Blueprint,
    description: &Path,
    measure: impl Fn(&Subject) -> Result<ProgramCost, Trouble>,
) -> Result<ProgramCost, Trouble> {
    if !is_measurable(&blueprint.application) {
        return Err(no_program());
    }
    let costs: Vec<_> =
        Builds::described(blueprint, description)?.all.iter().map(measure).collect::<Result<_, _>>()?;
    Ok(costs.into_iter().max_by_key(|cost| cost.demand(None).executed_us()).expect("there is a build"))
}

fn no_program() -> Trouble {
    Trouble::new("--commands needs a description with a `command` or a `program`")
        .help("`smrcloud calibrate --commands` also times an `image` or a `builtin`")
}
