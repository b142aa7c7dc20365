//! Makes a service from a backup.

use futures_util::future::{Either, select};
use smr_cloud::restore::{Backup, RestoredUsers, restore};
use smr_cloud::users::Users;
use smr_cloud::{DeployOptions, ProgramSource, Progress};
use smr_plan::Blueprint;

use crate::error::Error;
use crate::service::Service;

pub struct Restore<'a> {
    pub backup: Backup,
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
        let &Service { home, options, follower, .. } = service;
        let RestoredUsers { mut users, may_be_outdated, later_web } =
            RestoredUsers::find(home, self.backup.record(), options).map_err(Error::failed)?;
        if may_be_outdated && service.customer.is_some() && !users.api_keys.is_empty() {
            // At an offer, the service is public again at once, and under its previous URL.
            users.api_keys.clear();
            let text = "the API keys of the backup are left out, since they may have been revoked; issue new \
                        ones, and block again the users that were blocked after the backup";
            follower.progress(Progress::Warning { text: text.to_owned() });
        } else if may_be_outdated {
            let text = "API keys and users that were revoked after the backup may be accepted again; check them \
                        with `smrcloud users list`";
            follower.progress(Progress::Warning { text: text.to_owned() });
        }
        if later_web.is_some_and(|web| web != self.blueprint.web) {
            let text = "[web] has changed since the backup, so a removed provider or gateway may be accepted \
                        again; apply the current description";
            follower.progress(Progress::Warning { text: text.to_owned() });
        }
        self.begin_with(users, service).await
    }

    /// As [`Restore::begin`], for a caller that knows the current API keys and revocations.
    ///
    /// # Errors
    /// The same.
    pub async fn begin_with(self, users: Users, service: &Service<'_>) -> Result<DeployOptions, Error> {
        let &Service { home, provider, options, follower, .. } = service;
        let options = &DeployOptions { users, ..options.clone() };
        let Some(passphrase) = self.passphrase else {
            for verb in self.backup.paused_verbs() {
                let text = format!(
                    "{verb:?} is paused in the backup, but runs under a new key, and so do its timers"
                );
                follower.progress(Progress::Warning { text });
            }
            return Ok(DeployOptions { initial: Some(self.backup.initial_state()), ..options.clone() });
        };
        let restoring = Box::pin(restore(home, &self.backup, self.blueprint, options, provider, passphrase));
        let Either::Right((restored, _)) = select(follower.cancelled(), restoring).await else {
            return Err(Error::failed("it was interrupted, and nothing was restored"));
        };
        restored.map_err(Error::failed)?;
        Ok(DeployOptions { program: ProgramSource::Current, is_restored: true, ..options.clone() })
    }
}
