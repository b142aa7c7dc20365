//! Lists the releases of a service, and prepares a rollback. That is an ordinary release of the application
//! in an earlier copy, so [`apply`](super::apply::apply) performs it.

use serde::Serialize;
use smr_crypto::Digest;
pub use smr_exec::host::release::Report;
use smr_machines::Provider;
use smr_machines::rehearsal::Rehearsal;
use smr_pack::{Pack, is_confined};
use smr_plan::Blueprint;
use smr_records::releases::NoRollback;
use smr_wire::Timestamp;

use super::locked;
use crate::planner::news::Progress;
use crate::reconciler::administrator::Administrator;
pub use crate::reconciler::rehearsal::warnings;
use smr_records::blueprint::is_on_disk;
use smr_records::error::DeployError;
use smr_records::options::{Consent, DeployOptions, ProgramSource};
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;

use crate::reconciler::source::is_another;
use smr_records::releases::Release;
use smr_records::service::ServiceDir;

pub const NOTE_CHARS_MAX: usize = 200;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Listed {
    pub number: u32,
    #[serde(rename = "time_ms")]
    pub time: Timestamp,
    /// Of the application's contents.
    pub digest: Digest,
    /// The SHA-256 of each executable, as the log and `status` name it.
    pub programs: Vec<Digest>,
    pub runs: bool,
    /// The release that this one has brought back.
    pub rollback_to: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The releases that this machine keeps, the current one first.
///
/// # Errors
/// The files of the service cannot be read.
pub fn list(service: &ServiceDir, record: &Record) -> Result<Vec<Listed>, DeployError> {
    let kept = Programs::of(service).releases(&record.blueprint)?.kept;
    let listed = |(age, Release { number, time, rollback_to, code, note })| {
        let programs = code.builds.all().map(|build| build.digest).collect();
        Listed { number, time, digest: code.contents, programs, runs: age == 0, rollback_to, note }
    };
    Ok(kept.into_iter().rev().enumerate().map(listed).collect())
}

/// The note of a release, as a user has typed it.
///
/// # Errors
/// It would not fit into a line of a list.
pub fn checked_note(text: &str) -> Result<String, String> {
    let fits = text.chars().count() <= NOTE_CHARS_MAX && !text.contains(char::is_control);
    fits.then(|| text.trim().to_owned())
        .ok_or_else(|| format!("a note is one line of at most {NOTE_CHARS_MAX} characters"))
}

/// Replaces the note of the current release. An empty one removes it.
///
/// # Errors
/// The files of the service cannot be read or written.
pub async fn annotate(service: &ServiceDir, note: &str) -> Result<(), DeployError> {
    let _lock = locked(service).await?;
    let (programs, name) = (Programs::of(service), service.name().clone());
    let mut releases =
        programs.releases(&service.record()?.ok_or(DeployError::NoProgram { name })?.blueprint)?;
    if let Some(current) = releases.kept.last_mut() {
        current.note = (!note.is_empty()).then(|| note.to_owned());
    }
    Ok(programs.keep_releases(&releases)?)
}

/// Whether the replicas may run a release that [`list`] does not have yet.
///
/// # Errors
/// The files of the service cannot be read.
pub fn is_staged(service: &ServiceDir) -> Result<bool, DeployError> {
    Ok(Programs::of(service).runs()?.is_some_and(|runs| runs.staged.is_some()))
}

/// The executables of the release that runs.
///
/// # Errors
/// The files of the service cannot be read.
pub fn current_programs(service: &ServiceDir) -> Result<Vec<std::path::PathBuf>, DeployError> {
    let programs = Programs::of(service);
    let runs = programs.runs()?;
    Ok(runs.iter().flat_map(|runs| runs.program.all()).map(|build| programs.path(build.digest)).collect())
}

/// What a deployment needs in order to return to an earlier release.
pub struct Rollback {
    pub from: u32,
    pub to: u32,
    /// Whether that application is selected already.
    pub is_current: bool,
    pub blueprint: Blueprint,
    pub options: DeployOptions,
}

impl Rollback {
    /// The rollback to the release `number`, or else to the previous one. An interrupted one is completed.
    ///
    /// # Errors
    /// [`DeployError::NoRollback`], or the files of the service cannot be read.
    pub fn to(
        service: &ServiceDir,
        record: &Record,
        number: Option<u32>,
        options: DeployOptions,
    ) -> Result<Rollback, DeployError> {
        let programs = Programs::of(service);
        let releases = programs.releases(&record.blueprint)?;
        let current = releases.kept.last().ok_or(NoRollback::NoEarlier)?;
        // The previous release is another one if the replicas have finished the staged one.
        if number.or(releases.returning_to).is_none() && is_staged(service)? {
            return Err(NoRollback::Staged.into());
        }
        let is_unfinished =
            releases.is_returning() || programs.runs()?.is_some_and(|runs| runs.before.is_some());
        let unfinished = current.rollback_to.filter(|_| is_unfinished);
        let target = match releases.target(number.or(unfinished)) {
            // Its own entry has pushed the target out of the list.
            Err(_) if number.is_none() && unfinished.is_some() => current,
            target => target?,
        };
        let mut blueprint = record.wanted_blueprint().clone();
        blueprint.application.clone_from(&target.code.application);
        blueprint.programs.clone_from(&target.code.programs);
        let packs: Vec<_> = target.code.builds.all().map(|build| programs.path(build.digest)).collect();
        if let Some(mode) = packs.iter().find_map(|pack| Pack::open(pack).ok()?.removed_mode()) {
            return Err(NoRollback::RemovedMode { number: target.number, mode }.into());
        }
        blueprint.is_confined |= packs.iter().any(|pack| is_confined(pack));
        let program = ProgramSource::Release { packs, number: target.number };
        let consent = Consent { reverses_migrations: true, ..options.consent };
        let options = DeployOptions { program, consent, may_run: true, ..options };
        let is_current = target.code.contents == current.code.contents;
        Ok(Rollback { from: current.number, to: target.number, is_current, blueprint, options })
    }
}

/// The result of a rehearsal without a release.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct DryRun {
    /// Whether another program has tried a current state.
    pub tried: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Report>,
}

/// Lets the described application try a copy of the state, as its release would. The service continues as
/// it is.
///
/// # Errors
/// Why the release would be refused.
pub async fn rehearse(
    service: &ServiceDir,
    asked: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    on_progress: &dyn Fn(Progress),
) -> Result<DryRun, DeployError> {
    if !is_on_disk(asked) || !is_another(service, asked, options).await {
        return Ok(DryRun::default());
    }
    let _lock = locked(service).await?;
    let (programs, name) = (Programs::of(service), service.name().clone());
    let (record, runs) = service.record()?.zip(programs.runs()?).ok_or(DeployError::NoProgram { name })?;
    let mut executor = Administrator::new(service, options, provider);
    executor.on_progress = on_progress;
    let builds = executor.copy_program(asked).await?;
    on_progress(Progress::Rehearsing);
    let tried = executor.rehearse(&record, &builds, &runs.program, &asked.builds()).await;
    programs.remove_others(&runs)?;
    Ok(DryRun { tried: tried? != Rehearsal::NoState, rehearsal: executor.report })
}

/// What a deployment has changed about the release.
pub(super) fn news(before: &Release, after: &Release) -> Option<Progress> {
    let Release { number, rollback_to, .. } = *after;
    if before.number == number {
        (!before.code.builds.is_same(&after.code.builds)).then_some(Progress::SameRelease { number })
    } else {
        Some(Progress::Released { number, rollback_to })
    }
}
