//! Deploys a service from the machine that also supervises it. That is an [`Apply`], with the care for the
//! supervisor and the archiver that an offer and the operator take in their own processes.

mod archive;

use smr_offer_state::Answer;
use smr_orchestrator::losses::at_restart;
use smr_orchestrator::scheduler::running_atomicity;
use smr_orchestrator::{Deployed, health};
use smr_records::record::Record;

pub use self::archive::{check_archive, check_folder};
use super::apply::{self, Apply};
use super::status::ASK_TIMEOUT;
use super::supervise::{self, renewal};
use crate::error::Error;
use crate::operation::Operation;
use crate::service::Service;

/// The follower gets all warnings.
pub struct Up<'a>(pub Apply<'a>);

impl Operation for Up<'_> {
    type Report = Deployed;

    async fn perform(&self, service: &Service<'_>) -> Result<Deployed, Error> {
        let (blueprint, before) = (self.0.blueprint, service.record().ok());
        at_restart(service.home, blueprint).iter().for_each(|loss| service.follower.remark(loss));
        renewal::replace_outdated(service)?;
        let deployed = self.0.perform(service).await?;
        deployed.warnings().into_iter().for_each(|warning| service.warn(warning));
        archive::follow(service, before.as_ref());
        if let Some(before) = &before {
            follow_variables(service, before)?;
        }
        supervise::ensure(service)?;
        if supervise::is_missing_for_backups(service, blueprint)? {
            let name = &blueprint.name;
            service.warn(format!("backups need a supervisor; `smrcloud up {name} --detach` starts one"));
        }
        // Only now is it certain which program runs: a release can fail.
        if let Some(warning) = scheduler_warning(service).await {
            service.warn(warning);
        }
        Ok(deployed)
    }

    fn answer(&self, service: &Service<'_>, deployed: &Deployed) -> Answer {
        apply::answer(service, deployed)
    }
}

/// A warning if the scheduler of a service does not suit the program that its replicas run.
pub async fn scheduler_warning(service: &Service<'_>) -> Option<String> {
    let record = service.record().ok().filter(|record| record.blueprint.relies_on_atomicity())?;
    let health = health(service.dir, &record, service.provider, ASK_TIMEOUT).await.ok()?;
    record.blueprint.scheduler_warning(running_atomicity(&health)?)
}

/// Reports the variables that differ from those `before`, and has the supervisor follow them.
fn follow_variables(service: &Service<'_>, before: &Record) -> Result<(), Error> {
    let all = service.options.environment.iter().flatten();
    let changed =
        all.filter(|(name, value)| before.environment.get(*name).map_or("", String::as_str) != *value);
    let changed: Vec<&str> = changed.map(|(name, _)| name.as_str()).collect();
    if changed.is_empty() {
        return Ok(());
    }
    service.follower.say(&format!("stored {}; a replica follows at its next start", changed.join(", ")));
    if !renewal::restart(service, "earlier variables")? {
        service.warn("the supervisor keeps its earlier variables until you restart it");
    }
    Ok(())
}
