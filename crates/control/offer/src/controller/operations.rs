//! Performs the open operation of a service. The next leader performs it again, from its beginning.

use serde_json::Value;
use smr_admin::operations::apply::{Apply, Rehearse};
use smr_admin::operations::down::Down;
use smr_admin::operations::rescue;
use smr_admin::{Answer, Customer, Error, Operation, Service as Target, request_of};
use smr_offer_state::commands::ListAccounts;
use smr_offer_state::{Open, Outcome, ReleaseChoices, Rescue, Service, Work};
use smr_orchestrator::Wish;
use smr_plan::{Blueprint, Durability};
use smr_records::error::DeployError;
use smr_records::options::{Consent, DeployOptions, Losses, ProgramSource};
use tracing::warn;

use super::Controller;
use super::follower::InLedger;
use crate::server::Failure;

impl Controller {
    /// An error is one of the controller, which then begins again. That of the operation is in the outcome.
    pub(super) async fn perform(&self, service: &Service, open: &Open) -> Result<Outcome, Failure> {
        let follower = InLedger::new(self, open);
        let failed = |error| Outcome { error: Some(error), ..Outcome::default() };
        let mut outcome = match self.attempt(service, open, &follower).await {
            Ok(outcome) => outcome,
            Err(Failure::Ledger(refusal)) => return Err(refusal.into()),
            Err(Failure::Operation(Error::Deploy(DeployError::Interrupted))) => {
                failed("the operation was cancelled; `releases` shows which program runs".to_owned())
            }
            Err(Failure::Operation(error)) => failed(error.cause()),
            Err(error) => failed(error.to_string()),
        };
        // It has the keys of the failed service, and its logs are in the error.
        let _ =
            std::fs::remove_dir_all(self.server.home.path().join("failed").join(self.dir.name().as_str()));
        for warning in follower.warnings.take() {
            if !outcome.warnings.contains(&warning) {
                outcome.warnings.push(warning);
            }
        }
        if open.work.parts().1.is_dry_run {
            outcome.report = outcome.answer.as_ref().and_then(rehearsal);
        }
        for text in outcome.error.iter_mut().chain(&mut outcome.report).chain(&mut outcome.warnings) {
            *text = self.server.for_customer(service, text);
        }
        if matches!(open.work, Work::Move | Work::MoveStopped) {
            self.moving.borrow_mut().end(&outcome);
        }
        Ok(outcome.shortened())
    }

    async fn attempt(
        &self,
        service: &Service,
        open: &Open,
        follower: &InLedger<'_>,
    ) -> Result<Outcome, Failure> {
        let accounts =
            self.server.ledger.call(ListAccounts { customer: Some(service.customer.clone()) }).await?;
        let (scratch, shown) = (self.server.scratch()?, |text: &str| self.server.for_customer(service, text));
        let on = Target {
            home: &self.server.home,
            dir: &self.dir,
            provider: &self.provider,
            options: &self.server.options(scratch.path().to_owned()),
            customer: Some(Customer { is_trusted: accounts.iter().any(|it| it.trusted), shown: &shown }),
            follower,
        };
        match request_of(&open.work) {
            Some(request) => Ok(request.run_on(&on).await?.into()),
            None => self.execute(service, open, &on).await,
        }
    }

    /// The work that needs a plan, a file or the state of the service in the ledger.
    async fn execute(&self, service: &Service, open: &Open, on: &Target<'_>) -> Result<Outcome, Failure> {
        let mut planned =
            open.plan.as_ref().map(|plan| self.server.key.open::<Blueprint>(&plan.blueprint)).transpose()?;
        if let Some(blueprint) = &mut planned {
            blueprint.name.clone_from(self.dir.name());
            self.impose(blueprint).await?;
        }
        let plan = || planned.clone().ok_or_else(|| Failure::of("the operation has no plan"));
        let losses = |abandons| if abandons { Losses::Allowed } else { Losses::Refused };
        let (
            work,
            ReleaseChoices { accepts_unknown_collections, parks_timers, accepts_data_loss, is_dry_run },
        ) = open.work.parts();
        match work {
            &Work::Apply { allows_less, reverses_migrations } => {
                let consent = Consent {
                    reverses_migrations,
                    accepts_unknown_collections,
                    parks_timers,
                    accepts_data_loss,
                    ..Consent::default()
                };
                let note = open.plan.as_ref().and_then(|plan| plan.note.clone());
                let options = &DeployOptions { consent, note, ..on.options.clone() };
                let (blueprint, on) = (&plan()?, &Target { options, ..*on });
                self.prepare(service, open, blueprint, on).await?;
                match is_dry_run {
                    true => Ok(Rehearse(blueprint).run(on).await?.into()),
                    false => Ok(Apply { blueprint, allows_less }.run(on).await?.into()),
                }
            }
            Work::Restore(file) => self.restore(file, &plan()?, on).await,
            Work::RestoreUpload(file) => {
                let blueprint = &plan()?;
                self.prepare(service, open, blueprint, on).await?;
                self.restore_upload(file, blueprint, on).await
            }
            &Work::RestoreArchive { archive, until } => {
                Box::pin(self.restore_archive(archive, until, &plan()?, on)).await
            }
            &Work::Recover { archive, stays_stopped } => {
                let outcome = self.recover(archive, &plan()?, on).await?;
                if stays_stopped { self.take_down(Down::STOP, on).await } else { Ok(outcome) }
            }
            Work::Move => Ok(Wish::Group(Box::new(plan()?)).run(on).await?.into()),
            Work::MoveStopped => self.move_stopped(&plan()?, on).await,
            Work::Start => {
                // The ledger has no description that could be applied, so this is how it gets a new smrcloud.
                let program =
                    if service.is_ledger() { ProgramSource::Described } else { ProgramSource::Current };
                start(program, on).await
            }
            Work::Stop { .. } if on.record()?.blueprint.durability == Durability::Memory => {
                Err(Failure::of("its state is in memory only, so it cannot be stopped, only removed"))
            }
            // That would erase it.
            Work::Stop { .. } if on.record()?.descriptor.is_none() => {
                Err(Failure::of("its rescue is unfinished; rescue it again"))
            }
            &Work::Stop { abandons } => {
                self.take_down(Down { losses: losses(abandons), ..Down::STOP }, on).await
            }
            &Work::Remove { abandons } => {
                self.take_down(Down { losses: losses(abandons), ..Down::ERASE }, on).await
            }
            Work::AfterBackup(removal) => {
                // An unfinished service has no state.
                if service.is_created {
                    self.keep_last_backup(service, open, on).await?;
                }
                Box::pin(self.execute(service, &Open { work: (**removal).clone(), ..open.clone() }, on)).await
            }
            Work::Backup | Work::BriefBackup => self.back_up(on).await,
            Work::Rescue(asked) => rescue(asked, planned.clone(), on).await,
            Work::Release(..) | Work::Rollback(_) | Work::Replace(_) | Work::Request { .. } => {
                Err(Failure::of(
                    "the leading server does not know this operation; the provider has to upgrade it",
                ))
            }
        }
    }

    pub(super) async fn take_down(&self, down: Down, on: &Target<'_>) -> Result<Outcome, Failure> {
        if !self.dir.path().exists() {
            return Ok(Outcome::default());
        }
        let removed = down.perform(on).await?;
        for left in &removed.left {
            warn!(place = %left.place, what = %left.what, "this stays at a place that is out of reach");
        }
        if removed.unrescued.is_some() {
            // The offer forgets the service, so no rescue can follow.
            let _ = std::fs::remove_dir_all(self.dir.rescued());
        }
        Ok(down.answer(on, &removed).into())
    }
}

pub(super) async fn start(program: ProgramSource, on: &Target<'_>) -> Result<Outcome, Failure> {
    let options = &DeployOptions { program, ..on.options.clone() };
    let record = on.record()?;
    let start = Apply { blueprint: record.wanted_blueprint(), allows_less: true };
    Ok(start.run(&Target { options, ..*on }).await?.into())
}

/// `to` has other places, if the provider has drained some of the service.
async fn rescue(asked: &Rescue, to: Option<Blueprint>, on: &Target<'_>) -> Result<Outcome, Failure> {
    let (examined, found) = rescue::examine(on, &rescue::choices(asked, to)).await?;
    let report = Some(found.text.clone());
    if !asked.confirm {
        return Ok(Outcome { report, ..Answer { text: "Nothing was changed.".to_owned(), ..found }.into() });
    }
    Ok(match rescue::complete(on, examined).await {
        Ok(done) => {
            done.rescued
                .left
                .iter()
                .for_each(|it| warn!(place = %it.place, what = %it.what, "this stays after a rescue"));
            Outcome { report, ..done.answer(on).into() }
        }
        Err(error) => Outcome { report, error: Some(error.to_string()), ..Outcome::default() },
    })
}

/// That of a dry run, in JSON.
fn rehearsal(answer: &Answer) -> Option<String> {
    Some(serde_json::from_str::<Value>(&answer.document).ok()?.get("rehearsal")?.to_string())
}
