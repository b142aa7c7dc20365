//! The forms of `smrcloud rescue` that begin with a running service: `--adopt` and `--stalled`.

use std::process::ExitCode;

use smr_orchestrator::stop_for_rescue;
use smr_plan::{Blueprint, Durability};
use smr_records::service::ServiceDir;
use smr_recovery::rescue::adoption::{TERM_MINUTES, adopt};
use smr_text::layout::fitted;
use smr_wire::ReplicaId;

use super::{Rescue, down};
use crate::output::{Output, Trouble, ask};
use crate::services;

impl Rescue {
    pub(super) fn adopt_state(&self, replica: ReplicaId, output: Output) -> Result<ExitCode, Trouble> {
        let (service, record) = services::service(&self.service)?;
        let consequence = format!(
            "All replicas take the state of replica {replica}, now and at each checkpoint of the next {TERM_MINUTES} \
             minutes. They cannot check it, so a faulty replica could plant any data. Values that differed become \
             those of replica {replica}, and answers that clients got from others may no longer hold."
        );
        self.consent(&consequence, output)?;
        let (runtime, provider) = (services::runtime()?, services::places()?);
        let adopted = runtime.block_on(adopt(&service, &record, &provider, replica)).map_err(Trouble::new)?;
        let done = format!("{} continues with the state of replica {replica}", adopted.name);
        let written = output.result(&adopted, |adopted| {
            fitted(&format!(
                "{done}, certified after slot {}. Release a corrected program now.",
                adopted.slot
            ))
        });
        written.map_err(|lost| lost.but(done))?;
        Ok(ExitCode::SUCCESS)
    }

    /// Stops a stalled service, after the user's consent.
    pub(super) fn stop_stalled(
        &self,
        service: &ServiceDir,
        blueprint: &Blueprint,
        output: Output,
    ) -> Result<(), Trouble> {
        let name = &blueprint.name;
        let memory = match blueprint.durability == Durability::Memory {
            true => {
                " Its state is written to disk for that, and it gets a new key: clients need a new descriptor."
            }
            false => "",
        };
        let upgrade = match blueprint.application.is_separate() {
            true => " It then runs this release of SMRCloud, and no earlier one can open it.",
            false => "",
        };
        let consequence = format!(
            "This stops {name}, executes the commands above its last checkpoint once, and restarts all replicas with \
             that state.{memory}{upgrade} Values that were not deterministic are new, so answers with them may no \
             longer hold."
        );
        self.consent(&consequence, output)?;
        output.progress(&format!("stopping {name}, and executing its log"))?;
        let (runtime, provider) = (services::runtime()?, services::places()?);
        let lost = self.without.iter().copied().map(ReplicaId).collect();
        // The examination names replicas that are out of reach.
        let stopped = runtime.block_on(stop_for_rescue(service, &provider, down::STOP_TIMEOUT, &lost));
        stopped.map_err(|error| down::trouble(&error, error.help()))
    }

    fn consent(&self, consequence: &str, output: Output) -> Result<(), Trouble> {
        output.note(&fitted(consequence));
        let is_typed =
            || ask("Type the name of the service to continue:").is_ok_and(|it| it.trim() == self.service);
        if self.yes || (output.is_interactive() && is_typed()) {
            return Ok(());
        }
        Err(Trouble::new(format!("{} was left as it is", self.service)).help("add --yes to accept that"))
    }
}
