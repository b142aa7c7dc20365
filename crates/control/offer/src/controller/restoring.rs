//! Restores from an archive: a new service from any point, or a lost one from the end.
//!
//! Clients, users and `[web]` come from the ledger, because the archive may predate a revocation.

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::operations::restore::Restore;
use smr_admin::{Error, Operation, Service as Target};
use smr_offer_state::commands::{ListPlaces, NoteOrder};
use smr_offer_state::{Name, Outcome, Until};
use smr_orchestrator::Progress;
use smr_plan::Blueprint;
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, ProgramSource};
use smr_records::placement::at_places_of;
use smr_recovery::point_in_time::{Recovered, Step, Unrecovered, recover};
use smr_recovery::restore::{Original, Purpose, check_name, with_program};
use smr_wire::{Slot, Timestamp};
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::Controller;
use super::operations::start;
use crate::archives::{self, Origin};
use crate::files::Files;
use crate::recovery::census::Census;
use crate::server::Failure;

/// Each has a whole state in the memory of this server.
static REPLAYS: Semaphore = Semaphore::const_new(2);

const UNREADABLE: &str = "the archive cannot be read now; the log of the provider has the cause";

const NOT_LOST: &str = "a machine has files of the service, or does not answer and is not drained. Start or \
                        rescue the service, or restore under another name";

/// A state from the archive.
struct Replayed {
    recovered: Recovered,
    /// That of the keys, if the service keeps them.
    passphrase: Option<String>,
    turn: SemaphorePermit<'static>,
}

impl Controller {
    pub(super) async fn restore_archive(
        &self,
        archive: u64,
        until: Until,
        blueprint: &Blueprint,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        self.erase_unfinished(on).await?;
        let replayed = Replayed { passphrase: None, ..self.replay(archive, until, on).await? };
        // The replay may have taken long.
        let current = self.origin(archive).await?;
        create(replayed, self.purpose(&current.archive.name), blueprint.clone(), &current.files, on).await
    }

    /// The provider has to learn of a failure, since the service then counts as stopped and has no alert.
    pub(super) async fn recover(
        &self,
        archive: u64,
        to: &Blueprint,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        let files = self.origin(archive).await?.files;
        let recovered = Box::pin(self.try_recover(archive, &files, to, on)).await;
        if let Err(error) = &recovered {
            if self.record()?.is_none() {
                files.write(&self.dir)?;
            }
            let (customer, name) = (&self.service.customer, &self.service.name);
            let words = crate::views::line(&format!("{customer}/{name} is not restored: {error}"));
            self.server.ledger.act(Name::provider(), NoteOrder(words)).await?;
        }
        recovered
    }

    async fn try_recover(
        &self,
        archive: u64,
        files: &Files,
        to: &Blueprint,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        match self.record()? {
            // An earlier attempt is unfinished. The keys of its replicas may have been lost with its server.
            Some(_) if check_name(on.home, self.dir.name()).is_ok() => {
                let options = &DeployOptions { is_restored: true, ..on.options.clone() };
                if let Ok(outcome) = start(ProgramSource::Current, &Target { options, ..*on }).await {
                    return Ok(outcome);
                }
                self.take_down(Down::ERASE, on).await?;
            }
            // The previous leader has completed it, so clients may have used the service since.
            Some(record) if !record.stopped => return start(ProgramSource::Current, on).await,
            _ => self.check_lost(files).await?,
        }
        let replayed = self.replay(archive, Until::End, on).await?;
        let mut blueprint =
            at_places_of(&replayed.recovered.backup.record().blueprint, to).map_err(Failure::of)?;
        // Both may have changed since the base.
        blueprint.webhooks.clone_from(&to.webhooks);
        blueprint.settings.clone_from(&files.record.blueprint.settings);
        self.impose(&mut blueprint).await?;
        if self.dir.path().exists() {
            std::fs::remove_dir_all(self.dir.path()).map_err(Failure::of)?;
        }
        create(replayed, Purpose::TakeOver, blueprint, files, on).await
    }

    async fn check_lost(&self, files: &Files) -> Result<(), Failure> {
        let mut places = self.server.ledger.call(ListPlaces { except: None }).await?;
        places.retain(|it| files.record.blueprint.spread.iter().any(|name| name.as_str() == it.name));
        let is_lost = Census::take(&places).await.finds_lost(&self.dir, files, &places);
        is_lost.then_some(()).ok_or_else(|| Failure::of(NOT_LOST))
    }

    async fn replay(&self, archive: u64, until: Until, on: &Target<'_>) -> Result<Replayed, Failure> {
        let Origin { archive, files, .. } = self.origin(archive).await?;
        on.check_trust(&files.record.blueprint)?;
        let settings = archives::refresh(&self.server).await?.ok_or_else(|| Failure::of(UNREADABLE))?;
        let (home, options, (steps, mut step)) = (on.home.clone(), on.options.clone(), watch::channel(None));
        let replaying = async {
            on.follower.say("waiting for the archive");
            let turn = REPLAYS.acquire().await.map_err(Failure::of)?;
            let replayed = spawn_blocking(move || {
                let on_step = |step| _ = steps.send_replace(Some(step));
                let recovered =
                    recover(&settings.open(&archive.folder)?, target(until), &home, &options, on_step)?;
                let passphrase = recovered.backup.has_keys().then(|| settings.passphrase.clone());
                Ok(Replayed { recovered, passphrase, turn })
            });
            while step.changed().await.is_ok() {
                step.borrow().iter().for_each(|step| on.follower.say(&words(*step)));
            }
            replayed.await.map_err(Failure::of)?.map_err(|error: Unrecovered| {
                warn!(%error, service = self.service.id, "a restore from an archive fails");
                Failure::of(for_customer(&error))
            })
        };
        tokio::select! {
            replayed = replaying => replayed,
            () = on.follower.cancelled() => Err(Error::Deploy(DeployError::Interrupted).into()),
        }
    }

    /// An archive that has expired meanwhile fails the operation, and not the controller.
    async fn origin(&self, archive: u64) -> Result<Origin, Failure> {
        let found = Origin::find(&self.server, self.service.customer.clone(), archive).await;
        found.map_err(|refusal| match refusal.reason {
            smr_offer_state::Reason::Unavailable => refusal.into(),
            _ => Failure::of(refusal),
        })
    }
}

async fn create(
    replayed: Replayed,
    purpose: Purpose,
    mut blueprint: Blueprint,
    current: &Files,
    on: &Target<'_>,
) -> Result<Outcome, Failure> {
    let Replayed {
        recovered: Recovered { mut backup, builds, reached, warnings, .. },
        passphrase,
        turn: _turn,
    } = replayed;
    on.follower.say(&format!("the state is that of {reached}"));
    warnings.into_iter().for_each(|text| on.follower.progress(Progress::Warning { text }));
    let (then, now) = (&backup.record().blueprint, &current.record.blueprint);
    blueprint.application = then.application.clone();
    blueprint.clear_removed_modes();
    (blueprint.clients, blueprint.web) = (now.clients.clone(), now.web.clone());
    backup.intend(purpose, Original::current(&current.record, smr_node::clock()));
    let blueprint = &backup.adapted(blueprint);
    let options = &with_program(&backup, &builds, blueprint, on.options.clone());
    let restore = Restore { backup, blueprint, passphrase: passphrase.as_deref() };
    let options = &restore.begin(&Target { options, ..*on }).await?;
    Ok(Apply { blueprint, allows_less: false }.run(&Target { options, ..*on }).await?.into())
}

fn target(until: Until) -> smr_archive::Until {
    match until {
        Until::End => smr_archive::Until::End,
        Until::TimeMs(ms) => smr_archive::Until::Time(Timestamp(ms)),
        Until::Slot(slot) => smr_archive::Until::Slot(Slot(slot)),
    }
}

/// In tenths, because each new line is a command of the ledger.
fn words(step: Step) -> String {
    let (what, done, of) = match step {
        Step::Fetching { done, of, .. } => ("fetching the state", done, of),
        Step::Replaying { done, of } => ("replaying the log", done, of),
    };
    format!("{what}: {} %", done * 10 / of.max(1) * 10)
}

/// The failures of the store name its location or its credentials. Damage names only an object.
fn for_customer(error: &Unrecovered) -> String {
    match error {
        Unrecovered::Archive(smr_archive::Error::NoArchive(_)) => "the archive is still empty".to_owned(),
        Unrecovered::Archive(_) | Unrecovered::File(_) => UNREADABLE.to_owned(),
        _ => error.to_string(),
    }
}
