//! Performs the open operation of a service. The next leader performs it again, from its beginning.

use std::future::pending;
use std::io::{BufWriter, Write};
use std::path::Path;

use serde_json::Value;
use smr_admin::operations::apply::{self, Apply, Rehearse};
use smr_admin::operations::down::Down;
use smr_admin::{Answer, Customer, Operation, Service as Target, request_of};
use smr_cloud::backup::{Step, backup};
use smr_cloud::releases::Consent;
use smr_cloud::rescue::{self, Choices, Key, Log, examine};
use smr_cloud::{DeployOptions, Losses, Wish};
use smr_offer_state::commands::ListAccounts;
use smr_offer_state::{Open, Outcome, ReleaseChoices, Rescue, Service, Work};
use smr_plan::{Blueprint, Durability};
use smr_wire::ReplicaId;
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
        if open.work == Work::Move {
            self.obstacle.replace(outcome.error.clone());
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
        let planned =
            open.plan.as_ref().map(|plan| self.server.key.open::<Blueprint>(&plan.blueprint)).transpose()?;
        let planned = planned.map(|mut blueprint| {
            blueprint.name.clone_from(self.dir.name());
            blueprint
        });
        let plan = || planned.clone().ok_or_else(|| Failure::of("the operation has no plan"));
        let losses = |abandons| if abandons { Losses::Allowed } else { Losses::Refused };
        let (work, ReleaseChoices { accepts_unknown_collections, parks_timers, is_dry_run }) =
            open.work.parts();
        match work {
            &Work::Apply { allows_less, reverses_migrations } => {
                let consent = Consent { accepts_unknown_collections, parks_timers };
                let options = &DeployOptions { reverses_migrations, consent, ..on.options.clone() };
                let (blueprint, on) = (&plan()?, &Target { options, ..*on });
                self.prepare(service, open, blueprint, on).await?;
                match is_dry_run {
                    true => Ok(Rehearse(blueprint).run(on).await?.into()),
                    false => Ok(Apply { blueprint, allows_less }.run(on).await?.into()),
                }
            }
            Work::Restore(file) => self.restore(file, &plan()?, on).await,
            Work::Move => Ok(Wish::Group(Box::new(plan()?)).run(on).await?.into()),
            Work::Start => {
                // The ledger has no description that could be applied, so this is how it gets a new smrcloud.
                let options = &DeployOptions { keeps_program: !service.is_ledger(), ..on.options.clone() };
                let record = on.record()?;
                let start = Apply { blueprint: record.wanted_blueprint(), allows_less: true };
                Ok(start.run(&Target { options, ..*on }).await?.into())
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
            Work::Backup => self.back_up(on).await,
            Work::Rescue(rescue) => self.rescue(rescue, planned.clone(), on).await,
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
        if down.remains == Down::ERASE.remains {
            // A rescue keeps the earlier state.
            let _ = std::fs::remove_dir_all(self.dir.rescued());
        }
        Ok(down.answer(on, &removed).into())
    }

    async fn back_up(&self, on: &Target<'_>) -> Result<Outcome, Failure> {
        let (record, mut draft) = (on.record()?, self.server.blobs.draft().map_err(Failure::of)?);
        let on_step = |step| match step {
            Step::Checkpoint => on.follower.say("the service takes a checkpoint"),
            Step::Written { sections, of } if sections.is_multiple_of(of / 10 + 1) => {
                on.follower.say(&format!("{sections} of {of} parts of the state are written"));
            }
            Step::Written { .. } => {}
        };
        let mut file = BufWriter::new(&mut draft);
        let made =
            backup(&self.dir, &record, &self.provider, (Path::new("the backup"), &mut file), None, on_step);
        let made = Box::pin(made).await.map_err(Failure::of)?;
        file.flush().map_err(Failure::of)?;
        drop(file);
        let (name, bytes) = self.server.blobs.finish(draft).await.map_err(Failure::of)?;
        self.server.peers.spread(std::slice::from_ref(&name)).await;
        on.follower.say(&format!("the backup has the state up to slot {}", made.slot));
        let warnings = Vec::from_iter(made.without_program.map(|why| format!("it lacks the program: {why}")));
        Ok(Outcome {
            backup: Some((name, bytes, self.server.key.seal(&record.blueprint))),
            warnings,
            ..Outcome::default()
        })
    }

    /// `to` has other places, if the provider has drained some of the service.
    async fn rescue(
        &self,
        rescue: &Rescue,
        to: Option<Blueprint>,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        if let Ok(record) = on.record() {
            on.check_trust(&record.blueprint)?;
        }
        let choices = Choices {
            without: rescue.without.iter().copied().map(ReplicaId).collect(),
            log: match (rescue.from_checkpoint, rescue.accept_replay) {
                (true, _) => Log::GivenUp,
                (false, true) => Log::Accepted,
                (false, false) => Log::Executed,
            },
            key: if rescue.new_key { Key::New } else { Key::Kept },
            to,
        };
        let examined =
            Box::pin(examine(&self.dir, &self.provider, on.options, &choices)).await.map_err(Failure::of)?;
        let report = Some(rescue::words::of_report(&examined.report));
        if !rescue.confirm {
            return Ok(Outcome { report, ..Outcome::default() });
        }
        let on_progress = |progress| on.follower.progress(progress);
        let rescued =
            examined.continue_service(&self.server.home, &self.provider, on.options, on_progress, pending());
        Ok(match Box::pin(rescued).await {
            Ok(rescued) => {
                rescued
                    .left
                    .iter()
                    .for_each(|it| warn!(place = %it.place, what = %it.what, "this stays after a rescue"));
                Outcome { report, ..apply::answer(on, &rescued.deployed).into() }
            }
            Err(error) => Outcome { report, error: Some(error.to_string()), ..Outcome::default() },
        })
    }
}

/// That of a dry run, in JSON.
fn rehearsal(answer: &Answer) -> Option<String> {
    Some(serde_json::from_str::<Value>(&answer.document).ok()?.get("rehearsal")?.to_string())
}
