//! The builds that a description names, before the service runs them: they are copied, each new one tries a
//! copy of the state, and the log names them beside builds that stay.

use std::path::{self, Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Access, access};
use smr_node::files::FileError;
use smr_plan::{Application, Blueprint};
use smr_remote::limits::ANSWER_TIMEOUT as START_PATIENCE;

use super::deployment::Deployment;
use crate::builds::{Builds, Program, Runs};
use crate::described::{Described, application_name};
use crate::error::DeployError;
use crate::progress::Progress;
use crate::rehearsal::{Rehearsal, rehearse};
use crate::releases::{both, release};

impl Deployment<'_> {
    /// Stores copies of the described builds, which must contain the same application.
    pub(super) async fn described(&mut self, asked: &Blueprint) -> Result<Builds, DeployError> {
        let builds = Described::of(self.service, asked, self.options).await?;
        let name = builds.ask().await?.name;
        match self.service.genesis().map(|genesis| genesis.application.clone()) {
            Some(here) if here != name => Err(DeployError::Another {
                name: self.service.name().clone(),
                differences: vec![format!("application is {here}, not {name}")],
            }),
            _ => self.keep(&asked.application, &builds.files, &name).await,
        }
    }

    /// Stores copies of these builds, whose application is `name`.
    pub(super) async fn keep(
        &mut self,
        application: &Application,
        builds: &[PathBuf],
        name: &str,
    ) -> Result<Builds, DeployError> {
        let mut kept = Vec::new();
        for original in builds {
            kept.push(self.keep_build(application, original, name).await?);
        }
        let first = kept.remove(0);
        Ok(Builds::new(first, kept))
    }

    /// Stores a copy of the program at `original`. Checks that the copy runs and names its application
    /// `name`; otherwise the service runs the original.
    async fn keep_build(
        &mut self,
        application: &Application,
        original: &Path,
        name: &str,
    ) -> Result<Program, DeployError> {
        let kept = self.programs.add(original)?;
        // A pack needs no files beside it, and its original is temporary.
        if application.is_separate() {
            return Ok(kept);
        }
        let copy = self.programs.path(kept.digest);
        let runs = access(&copy, Access::EXEC_OK).is_ok();
        if runs && application_name(application, &copy).await.is_ok_and(|copied| copied == name) {
            return Ok(kept);
        }
        let original = path::absolute(original).map_err(|error| FileError::io(original, error))?;
        self.tell(Progress::InPlace { program: original.clone() });
        Ok(Program { original: Some(original), ..kept })
    }

    /// Lets each new build try a copy of the state, before the service stops for it.
    pub(super) async fn rehearse(
        &mut self,
        kept: &Runs,
        described: &Builds,
    ) -> Result<Rehearsal, DeployError> {
        self.tell(Progress::Rehearsing);
        let mut rehearsed = Rehearsal::Passed;
        let start =
            if self.record.blueprint.application.is_separate() { START_PATIENCE } else { Duration::ZERO };
        for build in described.new_since(&kept.program) {
            let program = self.programs.file(build)?;
            let tried = rehearse(self.provider, &self.record, &program, start + self.options.rehearsal).await;
            rehearsed = tried.map_err(|error| self.of_build(error, described, build))?;
        }
        Ok(rehearsed)
    }

    /// Names the file of a build that failed, if there are several.
    fn of_build(&self, error: DeployError, all: &Builds, build: &Program) -> DeployError {
        let file = all.all().zip(self.record.blueprint.builds()).find(|(other, _)| *other == build);
        match (error, file) {
            (DeployError::Rehearsal { why }, Some((_, file))) => {
                DeployError::Rehearsal { why: format!("{file}: {why}") }
            }
            (error, _) => error,
        }
    }

    /// Has the log name the described builds beside the current ones, if both have some in common.
    pub(super) async fn name_both(&mut self, described: &Builds) -> Result<(), DeployError> {
        let (faults, next) = (self.record.blueprint.faults, described.digests());
        loop {
            let replicas = self.look().await?;
            let Some(due) = both(faults, &replicas, &next)? else { return Ok(()) };
            self.watch_links(&replicas);
            release(self.service, &self.record, due).await?;
            self.wait("the replicas have not agreed on the new builds".to_owned()).await?;
        }
    }
}
