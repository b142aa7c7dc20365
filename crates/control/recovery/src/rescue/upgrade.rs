//! The program with which a rescued service continues. A rescue writes the current format, so it also
//! upgrades a service of an earlier release.

use std::path::{Path, PathBuf};

use smr_orchestrator::check_machine;
use smr_orchestrator::salvage::execution::{Executable, FirstProgram};
use smr_os::files::FileError;
use smr_pack::Pack;
use smr_plan::{Application, Blueprint, RemovedMode};
use smr_records::builds::{Builds, Program, Runs};
use smr_records::engines::Engines;
use smr_records::programs::Programs;
use smr_records::service::ServiceDir;
use smr_replica::Snapshot;

use super::RescueError;

/// Copies of the application with `binary` as their `smrcloud`. They are made in `dir`, and not selected.
/// `None` if the service has the current format.
pub(super) async fn upgraded(
    service: &ServiceDir,
    blueprint: &Blueprint,
    binary: &Path,
    dir: &Path,
) -> Result<Option<Builds>, RescueError> {
    let (programs, application) = (Programs::of(service), &blueprint.application);
    let runs = programs.runs()?;
    if runs.as_ref().is_some_and(|runs| !runs.program.is_outdated()) {
        return Ok(None);
    }
    let needs =
        |mode: RemovedMode| RescueError::Outdated { why: format!("it needs `{} = false`", mode.key()) };
    blueprint.removed_mode().map_or(Ok(()), |mode| Err(needs(mode)))?;
    let runs = match (application, runs) {
        (Application::Builtin(_), _) => {
            return Ok(Some(Builds::new(programs.add_engine(binary)?, Vec::new())));
        }
        // Only the log shows which program runs during a staged release.
        (_, Some(runs)) if application.is_separate() && runs.staged.is_none() => runs,
        _ => return Err(RescueError::Outdated { why: "it has to be built or released again".to_owned() }),
    };
    let engine = Engines::in_home(service.home()).place(binary, dir)?;
    let repack = |build: &Program| -> Result<Program, RescueError> {
        let (old, new) = (programs.file(build)?, dir.join("program"));
        // A rescue that was killed may have left it.
        let _ = std::fs::remove_file(&new);
        let pack = Pack::open(&old).map_err(|error| FileError::io(&old, error))?;
        pack.removed_mode().map_or(Ok(()), |mode| Err(needs(mode)))?;
        pack.repack(engine, &new).map_err(|error| FileError::io(&old, error))?;
        Ok(programs.add_self_contained(&new)?)
    };
    let mut builds = runs.program.all().map(repack).collect::<Result<Vec<_>, _>>()?;
    // The old executable cannot return after the rescue, so its SDK has to work with the new one.
    for build in &builds {
        let started = check_machine(service, None, &programs.path(build.digest)).await;
        started.map_err(|error| RescueError::Outdated { why: error.to_string() })?;
    }
    Ok(Some(Builds::new(builds.remove(0), builds)))
}

/// The program that executes the log of a replica: its own, or else the `upgraded` one.
pub(super) fn executable(
    programs: &Programs,
    upgraded: Option<&Builds>,
    index: usize,
    first: FirstProgram,
) -> Result<Executable, String> {
    let own = |runs: Runs| {
        // The replicas may have finished a release before the checkpoint, while no planner ran.
        let needs = first.build.filter(|_| first.may_change || runs.staged.is_some());
        programs.file_for(index, &runs, needs).map_err(|error| error.to_string())
    };
    let own: Option<PathBuf> = programs.runs().map_err(|error| error.to_string())?.map(own).transpose()?;
    match (own, upgraded) {
        (Some(own), _) if own.exists() || upgraded.is_none() => Ok(Executable::Own(own)),
        (_, Some(builds)) => Ok(Executable::Successor(programs.path(builds.of_replica(index).digest))),
        (_, None) => Err("the service has no copy of its program".to_owned()),
    }
}

/// The program of a staged release that has taken effect in `state`, and that no planner has selected.
pub(super) fn newly_released(programs: &Programs, state: &Snapshot) -> Option<Builds> {
    let staged = programs.runs().ok()??.staged?;
    (state.read().ok()?.0.programs.last()?.builds == staged.plan.builds).then_some(staged.program)
}
