//! Copies the program that a description names, and lets it try the state before a release.

use std::time::Duration;

use smr_plan::Blueprint;
use smr_remote::limits::ANSWER_TIMEOUT as START_TIMEOUT;

use super::administrator::Administrator;
use super::described::Described;
use crate::provider::ProviderError;
use crate::provider::rehearsal::Rehearsal;
use crate::state::builds::Builds;
use crate::state::error::DeployError;
use crate::state::programs::Programs;
use crate::state::record::Record;

impl Administrator<'_> {
    /// Stores copies of the described builds, which must contain the application of the service.
    pub(super) async fn copy_program(&self, asked: &Blueprint) -> Result<Builds, DeployError> {
        let described = Described::of(self.service, asked, self.options).await?;
        let name = described.ask().await?.name;
        match self.service.genesis().filter(|genesis| genesis.application != name) {
            Some(genesis) => {
                let differences = vec![format!("application is {}, not {name}", genesis.application)];
                Err(DeployError::Another { name: asked.name.clone(), differences })
            }
            None => described.keep(&Programs::of(self.service), &name).await,
        }
    }

    /// Each new build tries the state of the first replica that has one on disk.
    pub(super) async fn rehearse(
        &self,
        record: &Record,
        builds: &Builds,
        current: &Builds,
        files: &[String],
    ) -> Result<Rehearsal, DeployError> {
        let start = if record.blueprint.application.is_separate() { START_TIMEOUT } else { Duration::ZERO };
        let (mut rehearsal, known) = (Rehearsal::Passed, current.digests());
        for (index, build) in builds.all().enumerate().filter(|(_, build)| !known.contains(&build.digest)) {
            let program = Programs::of(self.service).file(build)?;
            rehearsal = Rehearsal::NoState;
            for kept in &record.replicas {
                match self.provider.rehearse(&kept.handle, &program, start + self.options.rehearsal).await {
                    // Another machine may be in reach.
                    Err(ProviderError::Agent { .. }) | Ok(Rehearsal::NoState) => continue,
                    tried => rehearsal = tried?,
                }
                break;
            }
            if let Rehearsal::Failed { why } = rehearsal {
                let file = files.get(index).map(|file| format!("{file}: ")).unwrap_or_default();
                return Err(DeployError::Rehearsal { why: file + &why });
            }
        }
        Ok(rehearsal)
    }
}
