//! Performs an operation with the commands of `cloud`.
//!
//! The next leader performs an open operation again, from its beginning. So each can be repeated, and one
//! that depends on the time of its beginning notes that in a memo first.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use smr_cloud::apply::{apply, fulfil};
use smr_cloud::backup::{Step, backup};
use smr_cloud::releases::{self, Consent, Report, Rollback};
use smr_cloud::rescue::{self, Choices, Key, Log, examine};
use smr_cloud::{DeployError, DeployOptions, Deployed, Losses, Progress, Record, Wish, remove};
use smr_crypto::PublicKey;
use smr_ledger::commands::{Advance, ListAccounts};
use smr_ledger::{Open, Outcome, ReleaseChoices, Rescue, Service, Work};
use smr_plan::{Application, Blueprint, Durability};
use smr_wire::ReplicaId;
use tracing::warn;

use super::Controller;
use crate::server::Failure;

/// For replicas to stop in order.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

impl Controller {
    /// An error is one of the controller, which then begins again. That of the operation is in the outcome.
    pub(super) async fn perform(&self, service: &Service, open: &Open) -> Result<Outcome, Failure> {
        let mut outcome = match self.execute(service, open).await {
            Ok(outcome) => outcome,
            Err(Failure::Ledger(refusal)) => return Err(refusal.into()),
            Err(Failure::Deploy(error)) => Outcome { error: Some(cause(&error)), ..Outcome::default() },
            Err(Failure::Other(error)) => Outcome { error: Some(error), ..Outcome::default() },
        };
        // It has the keys of the failed service, and its logs are in the error.
        let _ =
            std::fs::remove_dir_all(self.server.home.path().join("failed").join(self.dir.name().as_str()));
        for text in outcome.error.iter_mut().chain(&mut outcome.report).chain(&mut outcome.warnings) {
            *text = self.server.for_customer(service, text);
        }
        if open.work == Work::Move {
            self.obstacle.replace(outcome.error.clone());
        }
        Ok(outcome.shortened())
    }

    async fn execute(&self, service: &Service, open: &Open) -> Result<Outcome, Failure> {
        let scratch = self.server.scratch()?;
        let options = self.server.options(scratch.path().to_owned());
        let planned =
            open.plan.as_ref().map(|plan| self.server.key.open::<Blueprint>(&plan.blueprint)).transpose()?;
        let planned = planned.map(|mut blueprint| {
            blueprint.name.clone_from(self.dir.name());
            blueprint
        });
        let plan = || planned.clone().ok_or_else(|| Failure::of("the operation has no plan"));
        let (work, ReleaseChoices { accepts_unknown_collections, parks_timers, is_dry_run }) =
            match &open.work {
                Work::Release(work, choices) => (&**work, *choices),
                work => (work, ReleaseChoices::default()),
            };
        let options =
            DeployOptions { consent: Consent { accepts_unknown_collections, parks_timers }, ..options };
        match work {
            Work::Release(..) => Err(Failure::of("the operation has its choices twice")),
            &Work::Apply { allows_less, reverses_migrations } => {
                let (blueprint, options) = (plan()?, DeployOptions { reverses_migrations, ..options });
                self.prepare(service, open, &blueprint, &options.base).await?;
                if is_dry_run {
                    return self.rehearse(&blueprint, &options).await;
                }
                self.apply(&blueprint, &options, allows_less).await
            }
            Work::Restore(file) => self.restore(file, &plan()?, options).await,
            Work::Move => self.fulfil(Wish::Group(Box::new(plan()?)), &options).await,
            Work::Rollback(to) if is_dry_run => {
                let rollback = Rollback::to(&self.dir, &self.existing()?, *to, options)?;
                self.rehearse(&rollback.blueprint, &rollback.options).await
            }
            Work::Rollback(to) => self.roll_back(open, *to, options).await,
            Work::Replace(replicas) => self.replace(open, replicas.as_ref(), &options).await,
            Work::Start => {
                // The ledger has no description that could be applied, so this is how it gets a new smrcloud.
                let options = DeployOptions { keeps_program: !service.is_ledger(), ..options };
                self.apply(self.existing()?.wanted_blueprint(), &options, true).await
            }
            Work::Stop { .. } if self.existing()?.blueprint.durability == Durability::Memory => {
                Err(Failure::of("its state is in memory only, so it cannot be stopped, only removed"))
            }
            // That would erase it.
            Work::Stop { .. } if self.existing()?.descriptor.is_none() => {
                Err(Failure::of("its rescue is unfinished; rescue it again"))
            }
            &Work::Stop { abandons } | &Work::Remove { abandons } => {
                self.take_down(matches!(open.work, Work::Remove { .. }), abandons).await
            }
            Work::Backup => self.back_up().await,
            Work::Rescue(rescue) => self.rescue(rescue, planned.clone(), &options).await,
        }
    }

    pub(super) async fn apply(
        &self,
        blueprint: &Blueprint,
        options: &DeployOptions,
        allows_less: bool,
    ) -> Result<Outcome, Failure> {
        self.check_trust(blueprint).await?;
        let on_progress = |progress| self.advance(&progress);
        let applying =
            apply(&self.server.home, blueprint, options, &self.provider, allows_less, on_progress, pending());
        Ok(outcome(&Box::pin(applying).await?))
    }

    async fn rehearse(&self, blueprint: &Blueprint, options: &DeployOptions) -> Result<Outcome, Failure> {
        self.check_trust(blueprint).await?;
        let on_progress = |progress: Progress| self.say(progress.words());
        let run =
            Box::pin(releases::rehearse(&self.dir, blueprint, options, &self.provider, &on_progress)).await?;
        if !run.tried {
            self.say("no current state was tried");
        }
        let warnings = run.rehearsal.iter().flat_map(releases::warnings).collect();
        Ok(Outcome { warnings, report: run.rehearsal.as_ref().map(in_json), ..Outcome::default() })
    }

    /// The provider may have withdrawn its trust since the program was accepted.
    async fn check_trust(&self, blueprint: &Blueprint) -> Result<(), Failure> {
        let accounts =
            self.server.ledger.call(ListAccounts { customer: Some(self.service.customer.clone()) }).await?;
        match blueprint.application {
            Application::Program(_) if !accounts.iter().any(|account| account.trusted) => Err(Failure::of(
                "a Rust program cannot be confined, and the provider no longer trusts this customer",
            )),
            _ => Ok(()),
        }
    }

    async fn fulfil(&self, wish: Wish, options: &DeployOptions) -> Result<Outcome, Failure> {
        let on_progress = |progress| self.advance(&progress);
        Ok(outcome(
            &Box::pin(fulfil(&self.dir, wish, options, &self.provider, on_progress, pending())).await?,
        ))
    }

    async fn roll_back(
        &self,
        open: &Open,
        to: Option<u32>,
        options: DeployOptions,
    ) -> Result<Outcome, Failure> {
        let (record, noted) = (self.existing()?, recalled(open));
        let rollback = Rollback::to(&self.dir, &record, noted.or(to), options)?;
        self.note(&rollback.to).await;
        self.say(format!("returning from release {} to release {}", rollback.from, rollback.to));
        self.apply(&rollback.blueprint, &rollback.options, false).await
    }

    /// Replaces those of the `replicas` that still have the keys with which the operation began.
    async fn replace(
        &self,
        open: &Open,
        replicas: Option<&BTreeSet<u16>>,
        options: &DeployOptions,
    ) -> Result<Outcome, Failure> {
        let record = self.existing()?;
        let key = |replica: u16| Some(record.replicas.get(usize::from(replica))?.public.as_ref()?.identity);
        let asked = replicas.cloned().unwrap_or_else(|| (0..record.blueprint.replicas).collect());
        let first: BTreeMap<u16, Option<PublicKey>> =
            recalled(open).unwrap_or_else(|| asked.iter().map(|replica| (*replica, key(*replica))).collect());
        self.note(&first).await;
        let old = first.iter().filter(|(replica, first)| key(**replica) == **first);
        let old: BTreeSet<ReplicaId> = old.map(|(replica, _)| ReplicaId(*replica)).collect();
        if old.is_empty() && record.change.is_none() {
            return Ok(Outcome::default());
        }
        self.fulfil(Wish::Replicas(old), options).await
    }

    pub(super) async fn take_down(&self, erases: bool, abandons: bool) -> Result<Outcome, Failure> {
        if !self.dir.path().exists() {
            return Ok(Outcome::default());
        }
        let losses = if abandons { Losses::Allowed } else { Losses::Refused };
        let removed =
            remove(&self.server.home, self.dir.name(), &self.provider, STOP_TIMEOUT, erases, losses);
        let left = Box::pin(removed).await.map_err(Failure::of)?.left;
        let warning = |left: &smr_cloud::provider::Left| {
            warn!(place = %left.place, what = %left.what, "this stays at a place that is out of reach");
            format!("the place {} is out of reach, so replica {} stays there", left.place, left.replica)
        };
        if erases {
            // A rescue keeps the earlier state.
            let _ = std::fs::remove_dir_all(self.dir.rescued());
        }
        Ok(Outcome { warnings: left.iter().map(warning).collect(), ..Outcome::default() })
    }

    async fn back_up(&self) -> Result<Outcome, Failure> {
        let (record, mut draft) = (self.existing()?, self.server.blobs.draft().map_err(Failure::of)?);
        let on_step = |step| match step {
            Step::Checkpoint => self.say("the service takes a checkpoint"),
            Step::Written { sections, of } if sections.is_multiple_of(of / 10 + 1) => {
                self.say(format!("{sections} of {of} parts of the state are written"));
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
        self.say(format!("the backup has the state up to slot {}", made.slot));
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
        options: &DeployOptions,
    ) -> Result<Outcome, Failure> {
        if let Ok(record) = self.existing() {
            self.check_trust(&record.blueprint).await?;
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
            Box::pin(examine(&self.dir, &self.provider, options, &choices)).await.map_err(Failure::of)?;
        let report = Some(rescue::words::of_report(&examined.report));
        if !rescue.confirm {
            return Ok(Outcome { report, ..Outcome::default() });
        }
        let on_progress = |progress| self.advance(&progress);
        let rescued =
            examined.continue_service(&self.server.home, &self.provider, options, on_progress, pending());
        Ok(match Box::pin(rescued).await {
            Ok(rescued) => {
                rescued
                    .left
                    .iter()
                    .for_each(|it| warn!(place = %it.place, what = %it.what, "this stays after a rescue"));
                Outcome { report, ..outcome(&rescued.deployed) }
            }
            Err(error) => Outcome { report, error: Some(error.to_string()), ..Outcome::default() },
        })
    }

    fn advance(&self, progress: &Progress) {
        self.store()
            .unwrap_or_else(|error| warn!(%error, service = self.service.id, "cannot store the files"));
        match progress {
            // No replica has started yet. The next leader needs the key in order to erase those that do.
            Progress::Prepared { .. } => self.writer.flush(),
            Progress::Found { .. } => {}
            Progress::NoStartAtBoot { .. } => warn!("{}", progress.words()),
            _ => self.say(progress.words()),
        }
    }

    pub(super) fn say(&self, line: impl Into<String>) {
        let line = line.into();
        if self.said.replace(line.clone()) != line {
            let lines = vec![self.server.for_customer(&self.service, &line)];
            self.writer.send(Advance { service: self.service.id, lines, memo: None });
        }
    }

    async fn note(&self, memo: &impl Serialize) {
        let memo = Some(serde_json::to_string(memo).expect("plain data"));
        self.writer.write(Advance { service: self.service.id, lines: Vec::new(), memo }).await;
    }

    fn existing(&self) -> Result<Record, Failure> {
        self.record()?.ok_or_else(|| Failure::of("the provider has lost the files of the service"))
    }
}

fn recalled<T: DeserializeOwned>(open: &Open) -> Option<T> {
    serde_json::from_str(open.memo.as_ref()?).ok()
}

fn outcome(deployed: &Deployed) -> Outcome {
    let error = Some(deployed.shortfalls().join("\n")).filter(|shortfalls| !shortfalls.is_empty());
    Outcome { error, warnings: deployed.warnings(), ..Outcome::default() }
}

fn in_json(report: &Report) -> String {
    serde_json::to_string(report).expect("plain data")
}

/// Without the advice about files on the server.
fn cause(error: &DeployError) -> String {
    match error {
        DeployError::Failed { error, .. } | DeployError::NotResumed { error, .. } => error.to_string(),
        error => error.to_string(),
    }
}
