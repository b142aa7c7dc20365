//! Makes a service from a backup.

use futures_util::future::{Either, select};
use smr_cloud::restore::{AdministratorKey, Backup, Purpose, REPLACED, restore};
use smr_cloud::users::Users;
use smr_cloud::{DeployOptions, ProgramSource, Progress};
use smr_plan::Blueprint;
use smr_replica::initial_state::InitialState;

use crate::error::Error;
use crate::service::Service;

pub struct Restore<'a> {
    pub backup: Backup,
    /// It has to be [adapted](Backup::adapted).
    pub blueprint: &'a Blueprint,
    /// That of the keys in the backup. Without it, the service gets a new service key.
    pub passphrase: Option<&'a str>,
}

impl Restore<'_> {
    /// Returns the options with which an [`Apply`](super::apply::Apply) completes the restore. The memory of
    /// the backup is free before the replicas need theirs.
    ///
    /// # Errors
    /// The original still runs, the passphrase is wrong, or it was cancelled. Nothing is left then.
    pub async fn begin(self, service: &Service<'_>) -> Result<DeployOptions, Error> {
        let &Service { home, provider, options, follower, .. } = service;
        let options = &DeployOptions { users: self.users(service)?, ..options.clone() };
        let Some(passphrase) = self.passphrase else {
            return Ok(DeployOptions { initial: Some(self.state(service)), ..options.clone() });
        };
        let restoring = Box::pin(restore(home, &self.backup, self.blueprint, options, provider, passphrase));
        let Either::Right((restored, _)) = select(follower.cancelled(), restoring).await else {
            return Err(Error::failed("it was interrupted, and nothing was restored"));
        };
        if restored.map_err(Error::failed)? == AdministratorKey::Replaced {
            warn(service, REPLACED.to_owned());
        }
        Ok(DeployOptions { program: ProgramSource::Current, is_restored: true, ..options.clone() })
    }

    fn users(&self, service: &Service<'_>) -> Result<Users, Error> {
        let mut users = self.backup.users(self.blueprint).map_err(Error::failed)?;
        if !self.backup.may_lack_revocations() {
            return Ok(users);
        }
        let text = if users.api_keys.is_empty() {
            "users that were revoked after the backup may be accepted again; check them with `smrcloud users \
             list`"
        } else if service.customer.is_some() {
            // At an offer, the service is public again at once, and under its previous URL.
            users.api_keys.clear();
            "the API keys of the backup are left out, since they may have been revoked; issue new ones, and \
             block again the users that were blocked after the backup"
        } else {
            "API keys and users that were revoked after the backup may be accepted again; check them with \
             `smrcloud users list`"
        };
        warn(service, text.to_owned());
        Ok(users)
    }

    /// For a service under a new key.
    fn state(&self, service: &Service<'_>) -> InitialState {
        let ((state, timers), name) = (self.backup.held_state(), service.name());
        for verb in self.backup.paused_verbs() {
            warn(service, format!("{verb:?} is paused in the backup, but takes calls under a new key"));
        }
        let whose = match self.backup.purpose() {
            Purpose::Copy => "a copy",
            Purpose::TakeOver => "a paused verb",
        };
        if timers > 0 {
            warn(service, format!("the timers of {whose} wait until `smrcloud resume {name}`"));
        }
        state
    }
}

fn warn(service: &Service<'_>, text: String) {
    service.follower.progress(Progress::Warning { text });
}
