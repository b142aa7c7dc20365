//! The administrator's commands.

pub mod adopt;
mod agents;
pub mod apply;
pub mod compare;
pub mod deploy;
pub(crate) mod hand_over;
pub mod key_shares;
pub(crate) mod leave;
pub mod leftovers;
mod own_address;
pub mod rekey;
pub mod releases;
pub(crate) mod remove;
pub mod scheduler;
pub mod users;

use std::time::Duration;

use smr_records::error::DeployError;
use smr_records::record::Record;
use smr_records::record_store::{Lock, RecordStore};
use smr_records::service::{ServiceDir, ServiceError};
use tokio::time::{Instant, sleep};

use crate::reconciler::LOCK_TIMEOUT;

fn running_record(service: &ServiceDir) -> Result<Record, DeployError> {
    let name = || service.name().clone();
    let record = service.record()?.ok_or_else(|| ServiceError::NotBegun { name: name() })?;
    if record.stopped { Err(DeployError::Stopped { name: name() }) } else { Ok(record) }
}

/// Locks a service whose change may be under way. Its planner holds the lock for one round at a time.
async fn locked(service: &ServiceDir) -> Result<Lock, ServiceError> {
    let began = Instant::now();
    while began.elapsed() < LOCK_TIMEOUT {
        if let Some(lock) = service.try_lock()? {
            return Ok(lock);
        }
        sleep(Duration::from_millis(100)).await;
    }
    service.lock()
}
