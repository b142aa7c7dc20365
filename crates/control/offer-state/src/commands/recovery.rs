//! The backups of the ledger itself, and its first command after a restore or a rescue.

use serde::{Deserialize, Serialize};

use super::{Command, Finish, Write};
use crate::operation::{Outcome, Work};
use crate::refusal::Refusal;
use crate::state::{Lease, Ledger};
use crate::usage::DAY_MS;

const INTERRUPTED: &str = "the offer has continued from an earlier state, so the outcome of this operation is \
                           unknown; look at the service before you repeat it";

#[derive(Serialize, Deserialize)]
pub struct GetMark;

/// It differs after each change that a caller has made, and after the end of each operation.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Mark {
    /// The id of its audit entry.
    pub last_change: u64,
    pub open_operations: usize,
}

/// Records a complete backup, which was begun so long ago.
#[derive(Serialize, Deserialize)]
pub struct NoteBackup {
    pub age_ms: u64,
}

/// Prepares a ledger that may have lost its last commands. It may be repeated.
#[derive(Serialize, Deserialize)]
pub struct Resume;

#[derive(Serialize, Deserialize)]
pub struct Resumed {
    /// For the writes of the caller. The next heartbeat ends it.
    pub epoch: u64,
    pub services: Vec<u64>,
}

impl Command for GetMark {
    type Reply = Mark;

    fn apply(self, ledger: &mut Ledger) -> Result<Mark, Refusal> {
        Ok(Mark {
            last_change: ledger.customers.values().filter_map(|it| it.audit.last_change()).max().unwrap_or(0),
            open_operations: ledger.services.values().filter(|service| service.open.is_some()).count(),
        })
    }
}

impl Command for NoteBackup {
    type Reply = ();

    fn apply(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        ledger.backed_up_ms = ledger.backed_up_ms.max(ledger.now_ms.checked_sub(self.age_ms));
        Ok(())
    }
}

impl Command for Resume {
    type Reply = Resumed;

    fn apply(self, ledger: &mut Ledger) -> Result<Resumed, Refusal> {
        // Ids grow far more slowly than milliseconds pass. So the time exceeds all lost ids, also those of an
        // earlier restore from the same backup. A clock that is behind leaves only a fixed distance.
        ledger.last_id = if ledger.now_ms > ledger.last_id { ledger.now_ms } else { ledger.last_id + DAY_MS };
        ledger.lease = Lease { epoch: ledger.last_id, ..Lease::default() };
        ledger.servers.clear();
        let mut endings = Vec::new();
        for service in ledger.services.values_mut() {
            // A change without an upload would undo a release that the ledger has lost.
            service.spec.upload = None;
            // Clients may use it by now, and the next `apply` would erase an unfinished service.
            service.is_created |= service.stored.is_some();
            if !service.is_created {
                // It leaves the ledger, but it may run by now, so the sweep must not take it for erased.
                ledger.leftovers.traces.remove(&service.id);
            }
            if let Some(open) = service.open.as_mut().filter(|open| open.work == Work::MoveStopped) {
                // Its replicas run only for the move.
                (open.work, open.plan) = (Work::Stop { abandons: false }, None);
                continue;
            }
            if service.open.as_ref().is_some_and(|open| matches!(open.work, Work::Recover { .. })) {
                // An interrupted resumption has opened it. It touches no service that has a replica.
                continue;
            }
            endings.extend(service.open.as_ref().map(|open| Finish {
                service: service.id,
                operation: open.operation,
                outcome: Outcome { error: Some(INTERRUPTED.to_owned()), ..Outcome::default() },
                is_gone: !service.is_created,
            }));
        }
        endings.into_iter().try_for_each(|ending| ending.write(ledger))?;
        Ok(Resumed { epoch: ledger.lease.epoch, services: ledger.services.keys().copied().collect() })
    }
}
