//! Copies the program that a description names.

use smr_plan::{Atomicity, Blueprint};
use smr_records::builds::Builds;
use smr_records::error::DeployError;
use smr_records::programs::Programs;

use super::administrator::Administrator;
use super::described::{Answer, Described};

impl Administrator<'_> {
    /// Stores copies of the described builds, which must contain the application of the service.
    pub(crate) async fn copy_program(&mut self, asked: &Blueprint) -> Result<Builds, DeployError> {
        Ok(self.copy_candidate(asked).await?.0)
    }

    /// As [`Self::copy_program`], with the kind that the builds declare.
    pub(super) async fn copy_candidate(
        &mut self,
        asked: &Blueprint,
    ) -> Result<(Builds, Atomicity), DeployError> {
        let described = Described::of(self.service, asked, self.options).await?;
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
