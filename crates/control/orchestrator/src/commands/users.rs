//! Changes the API keys and revoked users of a service. The record gets the change first, so the supervisor,
//! or the next `up`, completes a command that was interrupted.

use smr_crypto::PublicKey;
use smr_machines::Provider;
use smr_node::clock;
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::record_store::RecordStore;
use smr_records::service::{ServiceDir, ServiceError};
use smr_records::users::UserChange;

use super::{locked, running_record};
use crate::inventory::collection::check_current;
use crate::planner::news::Progress;
use crate::planner::{Goal, Planner};
use crate::reconciler::Reconciler;
use crate::reconciler::administrator::Administrator;

/// Returns once the log has the change.
///
/// # Errors
/// A list is full, or the record cannot be changed. After [`DeployError::PolicyPending`], the change holds
/// later.
pub async fn change(
    service: &ServiceDir,
    change: UserChange,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<(), DeployError> {
    let (lock, name) = (locked(service).await?, || service.name().clone());
    let mut record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    let (_, id) = service.signer(&record)?;
    // A revocation is stored all the same, because a stopped service may be about to be restored.
    if record.stopped && matches!(change, UserChange::Issue(..)) {
        return Err(DeployError::Stopped { name: name() });
    }
    check_current(service, &record, provider).await?;
    record.users = record.users.after(change, clock())?;
    record.users.origin.get_or_insert(id);
    service.keep(&record)?;
    drop(lock);
    if record.stopped {
        return Err(DeployError::PolicyPending { name: name() });
    }
    bring_into_force(service, options, provider).await
}

/// Notes that a client lasts only as long as a token of the offer. The caller lists the client afterwards.
///
/// # Errors
/// The record cannot be changed.
pub async fn bind_to_token(service: &ServiceDir, client: PublicKey, token: u64) -> Result<(), DeployError> {
    let _lock = locked(service).await?;
    let mut record = running_record(service)?;
    record.users = record.users.after(UserChange::Bind { client, token }, clock())?;
    Ok(service.keep(&record)?)
}

/// The caller holds no lock.
pub(super) async fn bring_into_force(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<(), DeployError> {
    let (mut planner, mut executor) =
        (Planner::new(Goal::Policy), Administrator::new(service, options, provider));
    Reconciler::new(&mut planner, service, &mut executor, &mut |_: Progress| {}).run().await
}
