//! Derives from the record what a service needs in Kubernetes clusters.

use smr_machines::Handle;
use smr_machines::kubernetes::Footprint;

use crate::record::Record;
use crate::service::{ServiceDir, ServiceError};

impl ServiceDir {
    /// # Errors
    /// Neither the genesis nor the administrator's key can be read.
    pub fn footprint(&self, record: &Record) -> Result<Footprint, ServiceError> {
        let started = |handle: &Handle| handle.agent().filter(|away| !away.is_unfinished()).cloned();
        Ok(Footprint {
            service: self.name().clone(),
            first: self.first_administrator()?,
            members: record.handles().iter().filter_map(started).collect(),
            partner: record.partner().and_then(started),
            is_changing: record.change.is_some(),
        })
    }
}
