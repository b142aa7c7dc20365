//! Brings an upload or a backup to where a deployment finds it.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::operations::restore::Restore;
use smr_admin::{Operation, Service as Target};
use smr_offer_state::commands::ListBackups;
use smr_offer_state::{Name, Open, Outcome, Service, Sha256};
use smr_pack::upload;
use smr_plan::{Application, Blueprint};
use smr_records::options::DeployOptions;
use smr_recovery::restore::{Backup, Purpose, with_program};
use tokio::task::spawn_blocking;

use super::Controller;
use crate::planning::{IMAGE_FILE, PROGRAM_FILE, footprint};
use crate::server::Failure;

impl Controller {
    /// Puts the upload of an operation into the empty base directory of its options.
    pub(super) async fn prepare(
        &self,
        service: &Service,
        open: &Open,
        blueprint: &Blueprint,
        on: &Target<'_>,
    ) -> Result<(), Failure> {
        if !service.is_created {
            self.erase_unfinished(on).await?;
        }
        let Some(name) = open.plan.as_ref().and_then(|plan| plan.spec.upload.as_ref()) else { return Ok(()) };
        let (file, base) = (self.open_blob(name).await?, &on.options.base);
        let link = |to| self.server.blobs.link_to(name, &base.join(to)).map_err(Failure::of);
        match blueprint.application {
            Application::Builtin(_) => {}
            Application::Command(ref commands) => {
                upload::unpack(file, base).map_err(Failure::of)?;
                self.server.packages.install(commands, on).await.map_err(smr_admin::Error::Deploy)?;
            }
            Application::Image(_) => link(IMAGE_FILE)?,
            Application::Program(_) => link(PROGRAM_FILE)?,
        }
        on.follower.say("packing and fuzzing the application");
        Ok(())
    }

    /// The new service has a key of its own, so the old one may run beside it.
    pub(super) async fn restore(
        &self,
        name: &Sha256,
        blueprint: &Blueprint,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        self.erase_unfinished(on).await?;
        on.follower.say("reading the backup");
        let file = BufReader::new(self.open_blob(name).await?);
        let (mut backup, builds) =
            Backup::read_with_program(Path::new("the backup"), file, &self.server.home)
                .map_err(Failure::of)?;
        let kept = self.server.ledger.call(ListBackups { customer: self.service.customer.clone() }).await?;
        let kept = kept.iter().find(|it| it.sha256 == *name);
        let original = backup.find_original(on.home, self.dir.name());
        backup.intend(kept.map_or(Purpose::Copy, |it| self.purpose(&it.service)), original);
        let options = &with_program(&backup, &builds, blueprint, on.options.clone());
        create_from(backup, blueprint, &Target { options, ..*on }).await
    }

    /// A customer may have written each byte of the file, also the `smrcloud` in its pack. So only the state
    /// is used. The program is an ordinary upload, and the blueprint an ordinary plan.
    pub(super) async fn restore_upload(
        &self,
        name: &Sha256,
        blueprint: &Blueprint,
        on: &Target<'_>,
    ) -> Result<Outcome, Failure> {
        on.follower.say("reading the backup");
        let (file, bytes_max) = (self.open_blob(name).await?, footprint(blueprint).state_bytes);
        let read = spawn_blocking(move || Backup::read_within(Path::new("the backup"), file, bytes_max));
        let mut backup = read.await.map_err(Failure::of)?.map_err(Failure::of)?;
        let original = backup.find_original(on.home, self.dir.name()).of_stranger();
        backup.intend(Purpose::Copy, original);
        let pair = [&backup.record().blueprint.application, &blueprint.application];
        if pair[0] != pair[1] && pair.iter().any(|it| matches!(it, Application::Builtin(_))) {
            return Err(Failure::of("the backup is of another application than the description"));
        }
        let options = &DeployOptions { is_foreign: true, ..on.options.clone() };
        create_from(backup, blueprint, &Target { options, ..*on }).await
    }

    /// A restore needs a free name. So the original is gone if the restored service gets its name.
    pub(super) fn purpose(&self, original: &Name) -> Purpose {
        if *original == self.service.name { Purpose::TakeOver } else { Purpose::Copy }
    }

    /// No client has got the descriptor of an unfinished service, so none has stored anything in it.
    pub(super) async fn erase_unfinished(&self, on: &Target<'_>) -> Result<(), Failure> {
        self.take_down(Down::ERASE, on).await.map(drop)
    }

    async fn open_blob(&self, name: &Sha256) -> Result<File, Failure> {
        self.server.peers.fetch(name).await;
        File::open(self.server.blobs.path(name))
            .map_err(|_| Failure::of(format!("no server that runs has the file {name}")))
    }
}

async fn create_from(backup: Backup, blueprint: &Blueprint, on: &Target<'_>) -> Result<Outcome, Failure> {
    let blueprint = &backup.adapted(blueprint.clone());
    let options = &Restore { backup, blueprint, passphrase: None }.begin(on).await?;
    Ok(Apply { blueprint, allows_less: false }.run(&Target { options, ..*on }).await?.into())
}
