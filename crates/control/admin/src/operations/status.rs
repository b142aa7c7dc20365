//! Asks the replicas of a service for their state.

mod command_times;
pub mod consumers;
mod core_use;
mod promises;
mod web;
mod words;

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, Role};
use smr_orchestrator::problem::Watch;
use smr_orchestrator::promises::Promise;
use smr_orchestrator::status::ServiceStatus;
use smr_orchestrator::{health, scheduler};
use smr_records::service::ServiceDir;
use smr_text::layout::shaped;

use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Time limit for the status of a replica.
pub const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// Ask the replicas for all that `smrcloud status` shows.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "StatusRequest")]
pub struct Status {}

pub struct Report {
    status: ServiceStatus,
    /// The line about the scheduler and the program.
    execution: String,
}

impl Request for Status {
    const NAME: &'static str = "status";
    /// Exit reports and the reasons of faults may have a customer's data, as logs do.
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::View;

    fn purpose(&self) -> String {
        "read the status of".to_owned()
    }
}

impl Operation for Status {
    type Report = Report;

    async fn perform(&self, service: &Service<'_>) -> Result<Report, Error> {
        let (dir, record) = (service.dir, &service.record()?);
        let mut health = health(dir, record, service.provider, ASK_TIMEOUT).await.map_err(Error::failed)?;
        if service.customer.is_some() {
            // The leader supervises, perhaps on another server, and the machines are the provider's concern.
            health.watch = if record.stopped { health.watch } else { Watch::Kept };
            health.advice = health.risks.iter().map(|risk| format!("{} {}", risk.cause, risk.cure)).collect();
        }
        health.advice.extend(scheduler::advice(&record.blueprint, &health));
        health.advice.splice(..0, unfinished_rescue(dir));
        let execution = words::execution(&record.blueprint, scheduler::running_atomicity(&health));
        let mut status = ServiceStatus::read(dir, health, record);
        // Only the leader of an offer has these figures, and `usage` shows them there.
        if service.customer.is_none() {
            status.read_core_use(dir, record);
        }
        status.promises = Promise::read(dir, record, &status.group);
        Ok(Report { status, execution })
    }

    fn answer(&self, service: &Service<'_>, Report { status, execution }: &Report) -> Answer {
        let answer = service.answer(status, &words::render(status, execution));
        Answer { text: shaped(&answer.text), ..answer }
    }
}

/// The advice while a rescue has moved the files of a service aside, and its new service is not complete.
#[must_use]
pub fn unfinished_rescue(service: &ServiceDir) -> Option<String> {
    Some(format!(
        "A rescue has not finished, and the previous files are in {}. If it was interrupted, repeat `smrcloud rescue \
         {}` with the same flags.",
        service.interrupted_rescue()?.display(),
        service.name()
    ))
}
