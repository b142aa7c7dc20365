//! The backup that outlasts its service for a week.

use serde::{Deserialize, Serialize};

use super::Write;
use crate::customer::{Backup, StoredBackup};
use crate::operation::Work;
use crate::refusal::Refusal;
use crate::service::Spec;
use crate::state::Ledger;
use crate::usage::DAY_MS;
use crate::values::{Sealed, Sha256};

const KEPT_MS: u64 = 7 * DAY_MS;

/// Turns an open [`Work::AfterBackup`] into its removal. So the next leader does not try to back up a service
/// that is half erased.
#[derive(Serialize, Deserialize)]
pub struct KeepBackup {
    pub service: u64,
    /// As in [`crate::Outcome`].
    pub backup: (Sha256, u64, Sealed),
}

impl Write for KeepBackup {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let ((sha256, bytes, blueprint), time_ms) = (self.backup, ledger.now_ms);
        if let Some(service) = ledger.services.get_mut(&self.service)
            && let Some(customer) = ledger.customers.get_mut(&service.customer)
            && let Some(open) = &mut service.open
            && let Work::AfterBackup(removal) = open.work.clone()
        {
            let (id, expires_ms) = (open.operation, Some(time_ms + KEPT_MS));
            let backup = Backup { id, service: service.name.clone(), time_ms, bytes, sha256, expires_ms };
            let spec = Spec { upload: None, ..service.spec.clone() };
            customer.backups.insert(id, StoredBackup { backup, spec, blueprint });
            customer.operations.entry(id).and_modify(|operation| operation.backup = Some(id));
            open.work = *removal;
        }
        Ok(())
    }
}
