//! Clears away the earlier attempt of a restore or rescue, or finds that it can continue.

use std::time::Duration;

use smr_crypto::Digest;
use smr_machines::{Remains, stop_all};
use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::remove_tree;

use super::administrator::Administrator;
use super::delivery::unrecorded;
use super::{Executor, Reconciler};
use crate::planner::news::Progress;
use crate::planner::recovery::{Attempt, Sequel, Source};
use crate::planner::{Goal, Planner};

const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// Runs the loop for [`Goal::Recover`]. The caller holds the lock, and the store has a record.
pub(crate) async fn settle(
    store: &dyn RecordStore,
    executor: &mut impl Executor,
    request: Digest,
    source: Source,
) -> Result<Sequel, DeployError> {
    let mut planner = Planner::new(Goal::Recover(Attempt { request, source, sequel: Sequel::Begin }));
    Box::pin(Reconciler::new(&mut planner, store, executor, &mut |_: Progress| {}).run()).await?;
    let Goal::Recover(attempt) = planner.goal else { unreachable!("a planner keeps its goal") };
    Ok(attempt.sequel)
}

impl Administrator<'_> {
    /// # Errors
    /// A rescue is unfinished, or an earlier attempt cannot be resolved.
    pub async fn settle_restore(mut self, request: Digest) -> Result<Sequel, DeployError> {
        let service = self.service;
        if let Some(aside) = service.interrupted_rescue() {
            return Err(DeployError::HalfRescued { name: service.name().clone(), aside });
        }
        if service.record()?.is_some_and(|record| record.is_being_restored()) {
            return settle(service, &mut self, request, Source::Backup).await;
        }
        // It may have a key, so it is kept.
        if service.exists() && service.is_blank() {
            service.put_aside()?;
        }
        Ok(Sequel::Begin)
    }

    /// # Errors
    /// An earlier attempt cannot be resolved.
    pub async fn settle_rescue(mut self, request: Digest) -> Result<Sequel, DeployError> {
        let service = self.service;
        if service.record()?.is_none() {
            service.put_back()?;
        }
        if service.interrupted_rescue().is_none() {
            return Ok(Sequel::Begin);
        }
        let source = service.revocable_rescue().map_or(Source::Stores, |_| Source::PreviousFiles);
        settle(service, &mut self, request, source).await
    }

    pub(super) async fn erase_attempt(&self, record: &Record) -> Result<(), DeployError> {
        let handles = record.handles();
        stop_all(self.provider, &handles, STOP_TIMEOUT).await?;
        for handle in &handles {
            self.provider.clear(handle, Remains::Nothing).await?;
        }
        for handle in unrecorded(record) {
            // The attempt may have hung because this place is out of reach.
            let _ = self.provider.clear(&handle, Remains::Nothing).await;
        }
        // One rename frees the name. A kill during a deletion could leave replicas without their record.
        Ok(remove_tree(&self.service.put_aside()?)?)
    }

    pub(super) fn end_recovery(&self, record: &mut Record) -> Result<(), DeployError> {
        self.service.make_rescue_final()?;
        record.end_recovery();
        Ok(self.service.keep(record)?)
    }
}
