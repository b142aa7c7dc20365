//! Copies the program that a description names.

use std::path::PathBuf;

use futures_util::future::join_all;
use smr_plan::{Atomicity, Blueprint};
use smr_records::builds::Builds;
use smr_records::error::DeployError;
use smr_records::programs::Programs;
use smr_records::record_store::RecordStore;

use super::administrator::Administrator;
use super::described::{Answer, Described};

impl Administrator<'_> {
    /// Stores copies of the described builds, which must contain the application of the service.
    pub(crate) async fn copy_program(&mut self, asked: &Blueprint) -> Result<Builds, DeployError> {
        Ok(self.copy_candidate(asked).await?.0)
    }

    /// Whether an agent may be of a release that starts only whole executables. None is, once the service
    /// runs a `current` program that names its engine.
    async fn may_have_earlier_agents(&self, current: &[PathBuf]) -> Result<bool, DeployError> {
        let names_engine = current.iter().any(|program| smr_os::engine::of(program).is_some());
        let record =
            self.service.record()?.filter(|record| !names_engine && record.agents().next().is_some());
        let Some(record) = record else { return Ok(false) };
        let is_upgrade = Programs::of(self.service).runs()?.is_none_or(|runs| runs.program.is_outdated());
        let answers = join_all(record.replicas.iter().map(|it| self.provider.is_outdated(&it.handle))).await;
        Ok(is_upgrade || answers.into_iter().any(|is_outdated| is_outdated.unwrap_or(true)))
    }

    /// As [`Self::copy_program`], with the kind that the builds declare.
    pub(super) async fn copy_candidate(
        &mut self,
        asked: &Blueprint,
    ) -> Result<(Builds, Atomicity), DeployError> {
        let mut described = Described::of(self.service, asked, self.options).await?;
        described.has_earlier_agents = self.may_have_earlier_agents(&described.current).await?;
        let Answer { name, atomicity, warnings } = described.ask().await?;
        self.program_warnings = warnings;
        match self.service.genesis().filter(|genesis| genesis.application != name) {
            Some(genesis) => {
                let differences = vec![format!("application is {}, not {name}", genesis.application)];
                Err(DeployError::Another { name: asked.name.clone(), differences })
            }
            None => {
                self.program_warnings.extend(described.fuzz(self.service.home(), asked, self.options).await?);
                let (programs, cost) =
                    (Programs::of(self.service), described.fuzzed_cost(self.service.home()));
                let builds = described.keep(&programs, &name).await?;
                let is_new = programs.runs()?.is_none_or(|runs| runs.program != builds);
                self.copied = is_new.then(|| (builds.clone(), cost));
                Ok((builds, atomicity))
            }
        }
    }
}
