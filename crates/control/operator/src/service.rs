//! One service of the operator. It changes only through the operations of `admin`.

use std::collections::BTreeSet;
use std::future::ready;
use std::path::Path;
use std::pin::Pin;
use std::time::Duration;

use smr_admin::operations::apply::Apply;
use smr_admin::operations::down::Down;
use smr_admin::operations::restore::Restore;
use smr_admin::{Error, Follower, Operation, Unfollowed};
use smr_machines::{Places, Remains};
use smr_orchestrator::{Deployed, Wish, remove_unfinished};
use smr_plan::{Blueprint, ServiceName};
use smr_records::error::DeployError;
use smr_records::options::{DeployOptions, Losses, ProgramSource};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{Home, ServiceDir};
use smr_recovery::restore::with_program;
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
            program: program
                .map_or(ProgramSource::Current, |file| ProgramSource::HandedOver(file.to_owned())),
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
        follower: &dyn Follower,
    ) -> Result<Deployed, Error> {
        let options = DeployOptions { consent: spec.consent(), ..self.options(program) };
        Apply { blueprint, allows_less: spec.may_survive_less }.perform(&self.with(&options, follower)).await
    }

    /// Creates the service from a backup. It runs `program` only if the backup has none.
    pub(crate) async fn restore(
        &self,
        Uploaded { backup, builds, passphrase }: Uploaded,
        blueprint: &Blueprint,
        program: &Path,
        follower: &dyn Follower,
    ) -> Result<(), String> {
        let options = with_program(&backup, &builds, blueprint, self.options(Some(program)));
        let restore = Restore { backup, blueprint, passphrase: passphrase.as_deref() };
        let options = restore.begin(&self.with(&options, follower)).await.map_err(words)?;
        Apply { blueprint, allows_less: false }
            .perform(&self.with(&options, follower))
            .await
            .map(drop)
            .map_err(words)
    }

    /// Only stores the wish. The supervisor then replaces these replicas in turn.
    pub(crate) async fn replace(&self, replicas: BTreeSet<ReplicaId>) -> Result<(), String> {
        match Wish::Replicas(replicas).perform(&self.with(&self.options(None), &CancelsAtOnce)).await {
            Ok(_) | Err(Error::Deploy(DeployError::ChangeInterrupted { .. })) => Ok(()),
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
        let down = Down { remains, losses: Losses::Allowed, timeout: STOP_TIMEOUT };
        for left in down.perform(&self.with(&self.options(None), &Unfollowed)).await.map_err(words)?.left {
            tracing::warn!(what = left.what, "this stays in the cluster");
        }
        Ok(())
    }

    fn with<'a>(&'a self, options: &'a DeployOptions, follower: &'a dyn Follower) -> smr_admin::Service<'a> {
        let Service { home, dir, provider } = self;
        smr_admin::Service { home, dir, provider, options, customer: None, follower }
    }
}

struct CancelsAtOnce;

impl Follower for CancelsAtOnce {
    fn say(&self, _: &str) {}

    fn cancelled(&self) -> Pin<Box<dyn Future<Output = ()> + '_>> {
        Box::pin(ready(()))
    }
}
