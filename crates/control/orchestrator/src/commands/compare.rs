//! Compares the replies of a described program with those of the current one, for the recent commands of a
//! service. Only the changes leave the machine of the replica.

use std::path::Path;

use futures_util::future::join_all;
use serde::Serialize;
use smr_machines::comparison::{Compare, NotCompared, Side};
use smr_machines::machine::{Reply, Request};
use smr_machines::{Provider, ProviderError, Remains};
use smr_node::comparison::Comparison;
use smr_os::files::FileError;
use smr_plan::{Application, Blueprint};
use smr_records::blueprint::is_on_disk;
use smr_records::builds::Builds;
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::programs::Programs;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_wire::ReplicaId;

use super::locked;
use crate::reconciler::described::Described;

/// A comparison of at least one command.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Compared {
    /// The replica whose store had the commands.
    pub replica: ReplicaId,
    /// The index of the described build: the first one with a change, or else the last.
    pub build: usize,
    #[serde(flatten)]
    pub comparison: Comparison,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CompareError {
    #[error("it keeps its state in memory, so no replica has stored its commands")]
    InMemory,
    #[error("it is confined, so the description needs confine = true: its program would run beside the keys")]
    Unconfined,
    #[error("no replica in reach has a command in its log")]
    NoCommands,
    #[error("it runs the application `{runs}`, and the description names `{described}`")]
    OtherApplication { runs: String, described: String },
    #[error("the comparison was interrupted")]
    Interrupted,
    #[error(transparent)]
    NotCompared(#[from] NotCompared),
    #[error(transparent)]
    Deploy(Box<DeployError>),
}

/// Compares each build of `blueprint`, until `stop` returns. `on_replica` gets each replica that is asked.
///
/// # Errors
/// No command was compared.
pub async fn compare(
    service: &ServiceDir,
    blueprint: &Blueprint,
    options: &DeployOptions,
    provider: &dyn Provider,
    on_replica: &dyn Fn(ReplicaId),
    stop: impl AsyncFn(),
) -> Result<Compared, CompareError> {
    // A release would replace the programs, and `up` would need the agent of a stopped service.
    let _lock = locked(service).await.map_err(failed)?;
    let record = service.record().map_err(failed)?;
    let record = record.ok_or_else(|| failed(ServiceError::NotBegun { name: service.name().clone() }))?;
    check(service, &record, blueprint)?;
    let programs = Programs::of(service);
    let current = programs.runs().map_err(failed)?.map(|runs| runs.program).filter(|it| !it.is_outdated());
    let current = current.ok_or(NotCompared::Outdated(Side::Current))?;
    let described = Described::packed_in(&service.packing(), service, blueprint, options).await;
    let described = described.map_err(failed)?;
    let (replicas, mut last) = (Replicas { record, programs, current, provider, on_replica }, None);
    for (build, file) in described.files().iter().enumerate() {
        let next = file.canonicalize().map_err(|error| failed(FileError::io(file, error)))?;
        let (replica, comparison) = replicas.compare(&next, &stop).await?;
        if last.insert(Compared { replica, build, comparison }).comparison.changed > 0 {
            break;
        }
    }
    Ok(last.expect("there is at least one build"))
}

fn check(service: &ServiceDir, record: &Record, described: &Blueprint) -> Result<(), CompareError> {
    match (&described.application, service.genesis()) {
        _ if !is_on_disk(&record.blueprint) => Err(CompareError::InMemory),
        _ if record.blueprint.is_confined && !described.is_confined => Err(CompareError::Unconfined),
        // One program has all built-in applications, so it would not notice.
        (Application::Builtin(name), Some(genesis)) if genesis.application != *name => {
            Err(CompareError::OtherApplication { runs: genesis.application.clone(), described: name.clone() })
        }
        _ => Ok(()),
    }
}

struct Replicas<'a> {
    record: Record,
    programs: Programs,
    current: Builds,
    provider: &'a dyn Provider,
    on_replica: &'a dyn Fn(ReplicaId),
}

impl Replicas<'_> {
    /// Asks one replica after the other, until one has commands. Those that run have the latest ones.
    async fn compare(
        &self,
        next: &Path,
        stop: &impl AsyncFn(),
    ) -> Result<(ReplicaId, Comparison), CompareError> {
        let mut replicas: Vec<ReplicaId> = self.record.replica_ids().collect();
        if !self.record.stopped {
            let runs = join_all(self.record.replicas.iter().map(|it| self.provider.runs(&it.handle))).await;
            replicas.sort_by_key(|replica| !runs[replica.index()]);
        }
        let mut first_error = None;
        for replica in replicas {
            (self.on_replica)(replica);
            match self.compare_at(replica, next, stop()).await {
                Ok(comparison) if comparison.compared > 0 => return Ok((replica, comparison)),
                Ok(_) => _ = first_error.get_or_insert(CompareError::NoCommands),
                Err(error) if error.is_final() => return Err(error),
                Err(error) => _ = first_error.get_or_insert(error),
            }
        }
        Err(first_error.unwrap_or(CompareError::NoCommands))
    }

    async fn compare_at(
        &self,
        replica: ReplicaId,
        next: &Path,
        stop: impl Future<Output = ()>,
    ) -> Result<Comparison, CompareError> {
        let handle = &self.record.replicas[replica.index()].handle;
        let current = self.programs.file(self.current.of_replica(replica.index())).map_err(failed)?;
        let request = Request::Compare(Compare { replica, programs: [current, next.to_owned()] });
        let wakes = self.record.stopped && handle.agent().is_some();
        if wakes {
            self.provider.wake(handle).await.map_err(failed)?;
        }
        let reply = tokio::select! {
            reply = self.provider.ask(handle, request) => Some(reply),
            () = stop => None,
        };
        // As `down` left it, because a running agent would hold its ports.
        if wakes {
            let _ = self.provider.clear(handle, Remains::Data).await;
        }
        match reply.ok_or(CompareError::Interrupted)? {
            Ok(Reply::Compared(result)) => Ok(result?),
            Ok(_) => Err(failed(ProviderError::OtherReply)),
            Err(error) => Err(failed(error)),
        }
    }
}

impl CompareError {
    /// Whether no other replica is asked. Its success must not hide a failure of the new program.
    fn is_final(&self) -> bool {
        use NotCompared::{Fails, Killed, Late, Outdated};
        matches!(
            self,
            Self::Interrupted
                | Self::NotCompared(Outdated(_) | Late | Killed(_) | Fails { side: Side::Next, .. })
        )
    }
}

fn failed(error: impl Into<DeployError>) -> CompareError {
    CompareError::Deploy(Box::new(error.into()))
}
