//! One service of the operator. Only this file calls the commands of `cloud` that change a service.

use std::collections::BTreeSet;
use std::future::ready;
use std::path::Path;
use std::time::Duration;

use smr_cloud::apply::{apply, fulfil};
use smr_cloud::provider::Remains;
use smr_cloud::restore::{restore, with_program};
use smr_cloud::{
    DeployError, DeployOptions, Deployed, Home, Losses, Places, Progress, Record, RecordStore, ServiceDir,
    Wish, deploy, remove, remove_unfinished,
};
use smr_plan::{Blueprint, ServiceName};
use smr_wire::ReplicaId;

use crate::resource::Spec;
use crate::status::words;
use crate::uploads::Uploaded;

/// For replicas to stop in order.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Service {
    pub(crate) home: Home,
    pub(crate) dir: ServiceDir,
    pub(crate) provider: Places,
}

impl Service {
    pub(crate) fn new(home: Home, name: &ServiceName) -> Service {
        Service { dir: home.service(name), provider: Places::new(home.clone()), home }
    }

    pub(crate) fn record(&self) -> Result<Option<Record>, String> {
        self.dir.record().map_err(words)
    }

    /// The record of a service that is deployed and not stopped.
    pub(crate) fn running(&self) -> Option<Record> {
        self.record().ok()?.filter(|record| !record.stopped && record.descriptor.is_some())
    }

    /// Without a `program` that a pod has handed over, the service keeps its own. So an upgrade of the
    /// operator changes no service.
    pub(crate) fn options(&self, program: Option<&Path>) -> DeployOptions {
        DeployOptions {
            packs: Vec::from_iter(program.map(Path::to_owned)),
            are_handed_over: program.is_some(),
            keeps_program: program.is_none(),
            may_run: true,
            is_supervised: true,
            ..DeployOptions::new(smr_node::program::this(), self.dir.path())
        }
    }

    pub(crate) async fn apply(
        &self,
        spec: &Spec,
        blueprint: &Blueprint,
        program: Option<&Path>,
        on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
    ) -> Result<Deployed, DeployError> {
        let (Service { home, provider, .. }, options) = (self, self.options(program));
        Box::pin(apply(home, blueprint, &options, provider, spec.may_survive_less, on_progress, interrupted))
            .await
    }

    /// Creates the service from a backup. It runs `program` only if the backup has none.
    pub(crate) async fn restore(
        &self,
        Uploaded { backup, builds, passphrase }: Uploaded,
        blueprint: &Blueprint,
        program: &Path,
        on_progress: impl FnMut(Progress),
        interrupted: impl Future<Output = ()>,
    ) -> Result<(), String> {
        let Service { home, provider, .. } = self;
        let options = self.options(builds.is_empty().then_some(program));
        let mut options = with_program(&backup, &builds, blueprint, options);
        (options.keeps_program, options.is_restored) = (passphrase.is_some(), passphrase.is_some());
        match &passphrase {
            Some(passphrase) => {
                restore(home, &backup, blueprint, &options, provider, passphrase).await.map_err(words)?;
            }
            None => options.initial = Some(backup.initial_state()),
        }
        drop(backup);
        Box::pin(deploy(home, blueprint, &options, provider, on_progress, interrupted))
            .await
            .map(drop)
            .map_err(words)
    }

    /// Only stores the wish. The supervisor then replaces these replicas in turn.
    pub(crate) async fn replace(&self, replicas: BTreeSet<ReplicaId>) -> Result<(), String> {
        let (wish, options) = (Wish::Replicas(replicas), self.options(None));
        match Box::pin(fulfil(&self.dir, wish, &options, &self.provider, drop, ready(()))).await {
            Ok(_) | Err(DeployError::ChangeInterrupted { .. }) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Removes an empty service whose creation was killed.
    pub(crate) async fn remove_unfinished(&self) -> Result<(), String> {
        remove_unfinished(&self.dir, &self.provider, STOP_TIMEOUT).await.map_err(words)
    }

    /// Stops the service, also if its pods are pending. Without its record, its pods and claims stay.
    pub(crate) async fn stop(&self, remains: Remains) -> Result<(), String> {
        if !self.dir.path().exists() {
            return Ok(());
        }
        let erases = remains == Remains::Nothing;
        let removed =
            remove(&self.home, self.dir.name(), &self.provider, STOP_TIMEOUT, erases, Losses::Allowed);
        for left in Box::pin(removed).await.map_err(words)?.left {
            tracing::warn!(what = left.what, "this stays in the cluster");
        }
        Ok(())
    }
}
