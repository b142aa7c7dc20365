//! Makes a service from a backup.

use futures_util::future::{Either, select};
use smr_cloud::restore::{Backup, restore};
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
        let &Service { home, provider, options, follower, .. } = service;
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
