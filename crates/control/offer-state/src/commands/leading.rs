//! The lease, and the writes of its holder.
//!
//! Each new holder gets the next epoch, and the ledger refuses the writes of earlier ones. A leader stops
//! acting before its lease ends, by its own clock.

use serde::{Deserialize, Serialize};

use super::Command;
use crate::customer::{Backup, StoredBackup};
use crate::operation::{Operation, Outcome, Work};
use crate::refusal::{Reason, Refusal};
use crate::room::Place;
use crate::service::{Service, Spec, Status, Stored};
use crate::state::{Lease, Ledger, Server};
use crate::usage::Reading;
use crate::values::shortened;

pub const LEASE_MS: u64 = 15_000;

const BRIEF_BACKUP_MS: u64 = 3_600_000;

const OBSTACLE_BYTES_MAX: usize = 300;

/// Says that a server runs. It renews the lease of `epoch`, or else takes a lease that is free.
#[derive(Serialize, Deserialize)]
pub struct Heartbeat {
    /// No two servers that run have one name. So a server that has restarted need not wait for its own lease.
    pub server: String,
    pub address: String,
    pub epoch: Option<u64>,
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Standing {
    /// `None` unless this server leads.
    pub epoch: Option<u64>,
    /// The addresses of the other servers.
    pub peers: Vec<String>,
    /// All services, if this server leads.
    pub duties: Vec<Duty>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Duty {
    pub service: u64,
    pub operation: Option<u64>,
    /// Whether it has a replica at a place that is being vacated.
    pub must_move: bool,
    /// Whether the operation is to stop.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cancelled: bool,
}

pub trait Write {
    /// # Errors
    /// The service is gone.
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal>;
}

#[derive(Serialize, Deserialize)]
pub struct Fenced<W> {
    pub epoch: u64,
    pub write: W,
}

/// Frees the lease at once.
#[derive(Serialize, Deserialize)]
pub struct Resign;

/// Adds progress to the open operation of a service.
#[derive(Serialize, Deserialize)]
pub struct Advance {
    pub service: u64,
    pub lines: Vec<String>,
    pub memo: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub struct Store(pub u64, pub Stored);

#[derive(Serialize, Deserialize)]
pub struct Report {
    pub service: u64,
    pub status: Status,
    pub reading: Option<Reading>,
}

#[derive(Serialize, Deserialize)]
pub struct Finish {
    pub service: u64,
    pub operation: u64,
    pub outcome: Outcome,
    /// Whether nothing is left of the service, so that its name and its room are free.
    pub is_gone: bool,
}

impl Command for Heartbeat {
    type Reply = Standing;

    fn apply(self, ledger: &mut Ledger) -> Result<Standing, Refusal> {
        ledger.tidy();
        let (Heartbeat { server, address, epoch }, until_ms) = (self, ledger.now_ms + LEASE_MS);
        ledger.servers.insert(server.clone(), Server { address, until_ms });
        let others = ledger.servers.iter().filter(|(name, _)| **name != server);
        let peers = others.map(|(_, other)| other.address.clone()).collect();
        let lease = &mut ledger.lease;
        if lease.server != server && lease.until_ms > ledger.now_ms {
            return Ok(Standing { peers, ..Standing::default() });
        }
        let is_renewed = lease.server == server && epoch == Some(lease.epoch);
        *lease = Lease { server, epoch: lease.epoch + u64::from(!is_renewed), until_ms };
        let is_vacated = |place: &String| ledger.places.get(place).is_some_and(Place::is_vacated);
        let duty = |service: &Service| Duty {
            service: service.id,
            operation: service.open.as_ref().map(|open| open.operation),
            is_cancelled: service.open.as_ref().is_some_and(|open| open.is_cancelled),
            must_move: service.stored.iter().any(|stored| stored.footprint.places.keys().any(is_vacated)),
        };
        Ok(Standing { epoch: Some(lease.epoch), peers, duties: ledger.services.values().map(duty).collect() })
    }
}

impl<W: Write> Command for Fenced<W> {
    type Reply = ();

    fn apply(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        if self.epoch != ledger.lease.epoch {
            return Err(Reason::Forbidden.because(format!("the epoch {} has ended", self.epoch)));
        }
        self.write.write(ledger)
    }
}

impl Write for Resign {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        ledger.servers.remove(&ledger.lease.server);
        ledger.lease.until_ms = 0;
        Ok(())
    }
}

impl Write for Advance {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let service = accrued(ledger, self.service)?;
        let Some(open) = &mut service.open else { return Ok(()) };
        open.memo = open.memo.take().or(self.memo);
        let (service, id) = (service.clone(), service.version);
        operation(ledger, &service, id)?.advance(self.lines);
        Ok(())
    }
}

impl Write for Store {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        accrued(ledger, self.0)?.stored = Some(self.1);
        Ok(())
    }
}

impl Write for Report {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (Report { service: id, status, reading }, observed_ms) = (self, ledger.now_ms);
        let obstacle = status.obstacle.map(|why| shortened(why, OBSTACLE_BYTES_MAX));
        accrued(ledger, id)?.status = Some(Status { observed_ms, obstacle, ..status });
        if let Some((reading, service)) = reading.zip(ledger.services.get_mut(&id))
            && let Some(customer) = ledger.customers.get_mut(&service.customer)
        {
            service.meter.count(
                reading,
                observed_ms,
                customer.usage.entry(service.name.clone()).or_default(),
            );
        }
        Ok(())
    }
}

impl Write for Finish {
    fn write(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (Finish { service: id, operation: ended, mut outcome, is_gone }, now_ms) = (self, ledger.now_ms);
        let service = accrued(ledger, id)?;
        let Some(open) = service.open.take_if(|open| open.operation == ended) else { return Ok(()) };
        let may_run_another = match open.work.effect() {
            Work::Rollback(_) => outcome.error.is_none() || open.is_cancelled,
            Work::Apply { .. } => open.is_cancelled,
            _ => false,
        };
        if may_run_another {
            // A later change without an upload would release the previous program again.
            service.spec.upload = None;
        }
        if outcome.error.is_none()
            && let (
                Work::Apply { .. } | Work::Restore(_) | Work::RestoreUpload(_) | Work::RestoreArchive { .. },
                Some(plan),
            ) = (open.work.effect(), open.plan)
        {
            (service.spec, service.is_created) = (plan.spec, true);
        }
        let service = service.clone();
        if let (&Work::RestoreArchive { archive, .. }, None) = (&open.work, &outcome.error) {
            ledger.archives.inherit(archive, &service);
        }
        if let Some((sha256, bytes, blueprint)) = outcome.backup.take() {
            let backup = Backup {
                id: ended,
                service: service.name.clone(),
                time_ms: now_ms,
                bytes,
                sha256,
                expires_ms: (open.work == Work::BriefBackup).then_some(now_ms + BRIEF_BACKUP_MS),
            };
            // The backup has the program.
            let stored =
                StoredBackup { backup, spec: Spec { upload: None, ..service.spec.clone() }, blueprint };
            ledger.customer(&service.customer)?.keep(stored);
            operation(ledger, &service, ended)?.backup = Some(ended);
        }
        operation(ledger, &service, ended)?.end(outcome, now_ms);
        if is_gone {
            ledger.services.remove(&id);
            ledger.archives.outlast(&service, now_ms);
            ledger.leftovers.erase(id, ledger.places.keys());
            ledger.customer(&service.customer)?.services.remove(&service.name);
        }
        Ok(())
    }
}

/// A service whose reservation is counted up to now.
fn accrued(ledger: &mut Ledger, id: u64) -> Result<&mut Service, Refusal> {
    ledger.accrue(id);
    ledger.services.get_mut(&id).ok_or_else(|| Reason::NotFound.because("the service is gone"))
}

fn operation<'a>(ledger: &'a mut Ledger, service: &Service, id: u64) -> Result<&'a mut Operation, Refusal> {
    Ok(ledger.customer(&service.customer)?.operations.get_mut(&id).expect("an open operation is kept"))
}
