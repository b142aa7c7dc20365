//! Releases the application of an earlier release again.

use std::ops::Not;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use smr_offer_state::{Answer, ReleaseChoices, Role, Work};
use smr_orchestrator::{Deployed, releases};
use smr_records::error::DeployError;
use smr_records::options::{Consent, DeployOptions};
use smr_text::layout::fitted;

use super::apply::{self, Apply, Rehearse};
use crate::error::Error;
use crate::operation::{Mode, Operation, Request};
use crate::service::Service;

/// Return to an earlier release, and keep the state.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Rollback {
    /// The number of a release. The default is the previous one.
    pub to: Option<u32>,
    /// Accepts a new migration that converts a collection with an unknown name.
    #[serde(skip_serializing_if = "Not::not")]
    pub accept_unknown_collections: bool,
    /// If the program does not take a timer, parks all timers with its verb.
    #[serde(skip_serializing_if = "Not::not")]
    pub park_timers: bool,
    /// Continues though the rehearsal shows that the program loses data.
    #[serde(skip_serializing_if = "Not::not")]
    pub accept_data_loss: bool,
    /// Lets the program try a copy of the state, and changes nothing.
    #[serde(skip_serializing_if = "Not::not")]
    pub dry_run: bool,
}

pub enum Report {
    Done(Box<Deployed>),
    DryRun(Box<DryRun>),
}

#[derive(Serialize)]
pub struct DryRun {
    from: u32,
    to: u32,
    #[serde(skip)]
    is_current: bool,
    #[serde(flatten)]
    rehearsed: releases::DryRun,
}

impl Rollback {
    /// Chooses and announces the release. An [`Apply`] of the result completes the rollback.
    ///
    /// # Errors
    /// The service does not keep that release.
    pub async fn begin(&self, service: &Service<'_>) -> Result<releases::Rollback, Error> {
        let (rollback, name) = (self.target(service)?, service.dir.name());
        let releases::Rollback { from, to, .. } = rollback;
        service.note(&to).await;
        service.follower.say(&match rollback.is_current {
            true => format!("{name} has the application of release {to} already"),
            false => format!("{name} returns from release {from} to release {to}"),
        });
        Ok(rollback)
    }

    fn target(&self, service: &Service<'_>) -> Result<releases::Rollback, Error> {
        let consent = Consent {
            accepts_unknown_collections: self.accept_unknown_collections,
            parks_timers: self.park_timers,
            accepts_data_loss: self.accept_data_loss,
            ..service.options.consent
        };
        let (options, to) =
            (DeployOptions { consent, ..service.options.clone() }, service.recalled().or(self.to));
        releases::Rollback::to(service.dir, &service.record()?, to, options).map_err(|error| match error {
            DeployError::NoRollback(_) => Error::failed(error).with_help(format!(
                "`smrcloud releases {}` lists those that it keeps; `smrcloud up` with a description releases \
                 any version",
                service.dir.name()
            )),
            error => error.into(),
        })
    }

    async fn rehearse(&self, service: &Service<'_>) -> Result<DryRun, Error> {
        let releases::Rollback { from, to, is_current, blueprint, options } = self.target(service)?;
        let refused = |why| Error::failed(format!("{} cannot return to release {to}: {why}", blueprint.name));
        let rehearsed = match is_current {
            true => releases::DryRun::default(),
            false => Rehearse(&blueprint)
                .perform(&Service { options: &options, ..*service })
                .await
                .map_err(refused)?,
        };
        Ok(DryRun { from, to, is_current, rehearsed })
    }
}

impl Request for Rollback {
    const NAME: &'static str = "rollback";
    const ID: &'static str = "roll_back";
    const ROLE: Role = Role::Deploy;
    const MODE: Mode = Mode::Change;

    fn work(&self) -> Work {
        Work::Rollback(self.to).with(ReleaseChoices {
            accepts_unknown_collections: self.accept_unknown_collections,
            parks_timers: self.park_timers,
            accepts_data_loss: self.accept_data_loss,
            is_dry_run: self.dry_run,
        })
    }
}

impl Operation for Rollback {
    type Report = Report;

    async fn perform(&self, service: &Service<'_>) -> Result<Report, Error> {
        if self.dry_run {
            return Ok(Report::DryRun(Box::new(self.rehearse(service).await?)));
        }
        let releases::Rollback { blueprint, options, .. } = &self.begin(service).await?;
        let deployed =
            Apply { blueprint, allows_less: false }.perform(&Service { options, ..*service }).await?;
        Ok(Report::Done(Box::new(deployed)))
    }

    fn answer(&self, service: &Service<'_>, report: &Report) -> Answer {
        match report {
            Report::Done(deployed) => apply::answer(service, deployed),
            Report::DryRun(run) => service.answer(run, &fitted(&run.words(&service.name()))),
        }
    }
}

impl DryRun {
    fn words(&self, name: &str) -> String {
        let DryRun { from, to, .. } = self;
        match (self.is_current, self.rehearsed.tried) {
            (true, _) => format!("{name} has the application of release {to} already"),
            (false, true) => format!("{name} can return from release {from} to release {to}"),
            (false, false) => {
                format!("release {to} starts, but no replica in reach has a current state for it to try")
            }
        }
    }
}
