//! Gives the administrator of a running service another key, for example after a theft.
//!
//! ```text
//!   admin.key.next is made --> agents at other places obey both keys
//!     --> the present key signs the order, and the next configuration names the new one
//!     --> more than f replicas obey it: it takes the place of admin.key, and agents obey it alone
//! ```
//!
//! The same command resumes after an interruption, with the same new key. If the replicas obey that already,
//! `up` completes the change, too.

use serde::Serialize;
use smr_crypto::{IdentityKey, PublicKey};
use smr_machines::Provider;
use smr_node::clock;
use smr_plan::ServiceName;
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::record::Rotation;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;

use super::{locked, running_record, users};
use crate::inventory::collection::check_current;
use crate::planner::news::Progress;
use crate::planner::{Goal, Planner};
use crate::reconciler::Reconciler;
use crate::reconciler::administrator::Administrator;

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Rekeyed {
    pub name: ServiceName,
    /// The administrator's current public key.
    pub administrator: PublicKey,
}

/// Has the replicas, and the agents at other places, accept a new key of the administrator. The old one is
/// deleted.
///
/// # Errors
/// The service does not run, an agent is out of reach, or the replicas have not followed in time.
pub async fn rekey(
    service: &ServiceDir,
    options: &DeployOptions,
    provider: &dyn Provider,
) -> Result<Rekeyed, DeployError> {
    let lock = locked(service).await?;
    let mut record = running_record(service)?;
    service.signer(&record)?;
    check_current(service, &record, provider).await?;
    let next = IdentityKey::from_seed(&*service.next_administrator()?).public();
    // First, so that a restore distrusts the old key also after an interruption.
    record.rotation = Some(Rotation::after(record.rotation, next, clock()));
    service.keep(&record)?;
    let (mut planner, mut executor) =
        (Planner::new(Goal::Rekey), Administrator::new(service, options, provider));
    Reconciler::new(&mut planner, service, &mut executor, &mut |_: Progress| {}).run().await?;
    service.keep_owner()?;
    drop(lock);
    // The keys of the public gateways and of the owner follow from the administrator's.
    if record.blueprint.web.is_some() || record.is_private() {
        users::bring_into_force(service, options, provider).await?;
    }
    Ok(Rekeyed { name: service.name().clone(), administrator: service.administrator()?.public() })
}
