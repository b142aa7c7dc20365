//! The forms of `smrcloud rescue` that begin with a running service: `--adopt` and `--stalled`.

use std::process::ExitCode;

use smr_admin::operations::rescue::Adopt;
use smr_admin::{Mode, Operation};
use smr_plan::{Blueprint, Durability};
use smr_recovery::rescue::adoption::TERM_MINUTES;
use smr_text::layout::fitted;
use smr_wire::ReplicaId;

use super::Rescue;
use crate::administration::{Local, show};
use crate::output::{Output, Trouble, ask};
use crate::services;

impl Rescue {
    pub(super) fn adopt_state(&self, replica: ReplicaId, output: Output) -> Result<ExitCode, Trouble> {
        let (service, _) = services::service(&self.service)?;
        let consequence = format!(
            "All replicas take the state of replica {replica}, now and at each checkpoint of the next {TERM_MINUTES} \
             minutes. They cannot check it, so a faulty replica could plant any data. Values that differed become \
             those of replica {replica}, and answers that clients got from others may no longer hold."
        );
        self.consent(&consequence, output)?;
        let adopt = Adopt(replica);
        let answer = Local::on(&service, &services::options(".")?, output, async |it| adopt.run(it).await)??;
        show(&answer, Mode::Order, output)
    }

    /// Asks the user before a stalled service is stopped.
    pub(super) fn consent_to_stop(&self, blueprint: &Blueprint, output: Output) -> Result<(), Trouble> {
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
        self.consent(&consequence, output)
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
