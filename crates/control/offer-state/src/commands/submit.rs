//! What a customer hands in: uploads, and operations within its quota and the room of the places.

use serde::{Deserialize, Serialize};

use super::{Action, Command};
use crate::customer::{BACKUPS_KEPT, Caller, Customer};
use crate::operation::{Operation, Phase, Work};
use crate::refusal::{Reason, Refusal};
use crate::room::{Footprint, Room};
use crate::service::{Open, Plan, Service, State};
use crate::state::Ledger;
use crate::usage::Meter;
use crate::values::{Name, Sha256};

const SERVICES_MAX: usize = 1000;

/// A service may be stopped because a key has leaked.
const REVOCATIONS: [&str; 2] = ["revoke-key", "revoke-user"];

/// Ended operations that each customer keeps.
const OPERATIONS_KEPT: usize = 100;

/// Of all services of a customer, also of removed ones.
const BACKUPS_MAX: usize = 500;

/// Backups may take their number times the quota of state, and this much more for their programs.
const BACKUP_BASE_BYTES: u64 = 8 << 30;

/// Of the services of a customer whose usage is kept.
const NAMES_MAX: usize = 2000;

/// How long an upload waits for its service. A customer has at most so many of them, with so many bytes.
const UPLOAD_MS: u64 = 3_600_000;
const UPLOADS_MAX: usize = 200;
const UPLOADED_BYTES_MAX: u64 = 8 << 30;

#[derive(Serialize, Deserialize)]
pub struct Submit {
    pub service: Name,
    /// The version for which the work was planned. `None`: there was no such service.
    pub version: Option<u64>,
    pub work: Work,
    pub plan: Option<Plan>,
}

/// Asks the leader to stop the operation with this id. That may still succeed.
#[derive(Serialize, Deserialize)]
pub struct Cancel(pub u64);

/// A file and its bytes.
#[derive(Serialize, Deserialize)]
pub struct AddUpload(pub Sha256, pub u64);

#[derive(Serialize, Deserialize)]
pub struct RemoveBackup(pub u64);

/// Whether the quota of a customer allows this footprint for its service of this name.
#[derive(Serialize, Deserialize)]
pub struct CheckQuota(pub Name, pub Name, pub Footprint);

impl Command for CheckQuota {
    type Reply = ();

    fn apply(self, ledger: &mut Ledger) -> Result<(), Refusal> {
        let CheckQuota(customer, name, footprint) = self;
        ledger.customer(&customer)?;
        check_quota(ledger, &customer, ledger.find(&customer, &name), &footprint)
    }
}

impl Action for Submit {
    type Reply = Operation;

    fn words(&self) -> String {
        let upload =
            self.plan.as_ref().filter(|_| matches!(self.work, Work::Apply { .. } | Work::Release(..)));
        let upload = upload.and_then(|plan| Some(format!(" with the upload {}", plan.spec.upload.as_ref()?)));
        format!("{} {}{}", self.work.kind(), self.service, upload.unwrap_or_default())
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<Operation, Refusal> {
        let customer = caller.customer();
        ledger.customer(customer)?;
        let known = ledger.find(customer, &self.service);
        self.check(known, customer, ledger)?;
        let (known, id) = (known.map(|service| service.id), ledger.next_id());
        let operation = Operation::begin(id, self.service.clone(), &self.work, ledger.now_ms);
        if let (None, Some(plan)) = (known, &self.plan) {
            let service = Service {
                id,
                customer: customer.clone(),
                name: self.service.clone(),
                version: id,
                spec: plan.spec.clone(),
                open: None,
                stored: None,
                is_created: false,
                status: None,
                meter: Meter::default(),
                site: None,
            };
            ledger.services.insert(id, service);
        }
        let service = known.unwrap_or(id);
        ledger.accrue(service);
        let open = Open { operation: id, work: self.work, plan: self.plan, memo: None, is_cancelled: false };
        ledger
            .services
            .entry(service)
            .and_modify(|service| (service.version, service.open) = (id, Some(open)));
        let customer = ledger.customer(customer)?;
        customer.services.insert(self.service, service);
        customer.operations.insert(id, operation.clone());
        let ended = customer.operations.values().rev().filter(|operation| operation.phase != Phase::Running);
        for id in Vec::from_iter(ended.skip(OPERATIONS_KEPT).map(|operation| operation.id)) {
            customer.operations.remove(&id);
        }
        Ok(operation)
    }
}

impl Submit {
    fn check(&self, known: Option<&Service>, customer: &Name, ledger: &Ledger) -> Result<(), Refusal> {
        let (name, own) = (&self.service, &ledger.customers[customer]);
        if known.map(|service| service.version) != self.version {
            return Err(Reason::Changed.because(format!("another request has changed {name} meanwhile")));
        }
        match known {
            Some(service) => self.check_state(service).map_err(|why| Reason::Conflict.because(why))?,
            None if self.plan.is_none() || matches!(self.work.effect(), Work::Release(..)) => {
                return Err(Reason::NotFound.because(format!("there is no service {name}")));
            }
            None if ledger.services.len() >= SERVICES_MAX => {
                return Err(Reason::NoRoom.because(format!("an offer has at most {SERVICES_MAX} services")));
            }
            None if own.usage.len() >= NAMES_MAX && !own.usage.contains_key(name) => {
                return Err(Reason::OverQuota.because(format!(
                    "the usage of a customer has at most {NAMES_MAX} names of services; use an earlier one"
                )));
            }
            None => {}
        }
        if matches!(self.work, Work::Backup | Work::BriefBackup | Work::AfterBackup(_)) {
            check_backups(own)?;
        }
        let Some(Plan { spec, footprint, .. }) = &self.plan else { return Ok(()) };
        // The digest of another customer's file gives no access to it.
        let is_own = |file: &Sha256| {
            own.uploads.contains_key(file)
                || ledger.services_of(customer).any(|service| service.spec.upload.as_ref() == Some(file))
        };
        let backup = if let Work::RestoreUpload(file) = &self.work { Some(file) } else { None };
        if let Some(file) = spec.upload.iter().chain(backup).find(|file| !is_own(file)) {
            return Err(
                Reason::Conflict.because(format!("there is no upload {file}; one expires after an hour"))
            );
        }
        let (id, before) = (known.map(|it| it.id), known.map(Service::reserved).unwrap_or_default());
        if !matches!(self.work, Work::Move | Work::MoveStopped | Work::Rescue(_) | Work::Recover { .. }) {
            check_quota(ledger, customer, known, footprint)?;
        }
        check_room(ledger, &ledger.taken(id), &before, footprint)
    }

    fn check_state(&self, service: &Service) -> Result<(), String> {
        let name = &service.name;
        if let Some(Open { operation, work, .. }) = &service.open {
            return Err(format!(
                "the operation {operation} ({}) is under way on {name}; wait for it",
                work.kind()
            ));
        }
        match (self.work.effect(), service.state()) {
            (Work::Restore(_) | Work::RestoreUpload(_) | Work::RestoreArchive { .. }, _) => {
                Err(format!("there is a service {name} already; restore under another name"))
            }
            (Work::Move | Work::Replace(_) | Work::Start, State::Running) => Ok(()),
            _ if service.is_ledger() => {
                Err("the ledger can only be upgraded, and its replicas replaced".to_owned())
            }
            (Work::Remove { .. }, _)
            | (Work::Apply { .. }, State::Creating | State::Running)
            | (Work::Rollback(_) | Work::Backup | Work::BriefBackup | Work::Request { .. }, State::Running)
            | (Work::Stop { .. } | Work::Release(..), State::Running | State::Stopped)
            | (
                Work::Apply { .. } | Work::Start | Work::Rescue(_) | Work::MoveStopped | Work::Recover { .. },
                State::Stopped,
            ) => Ok(()),
            (Work::Request { name, .. }, State::Stopped) if REVOCATIONS.contains(&name.as_str()) => Ok(()),
            (_, State::Creating) => Err(format!("the creation of {name} has failed; apply or remove it")),
            (_, State::Stopped) => Err(format!("{name} is stopped; start it first")),
            (_, State::Running) => Err(format!("{name} runs; stop it first")),
        }
    }
}

fn check_backups(own: &Customer) -> Result<(), Refusal> {
    let open = own.operations.values().filter(|it| it.phase == Phase::Running && it.kind == "backup").count();
    let bytes_max =
        own.terms.quota.state_bytes.saturating_mul(BACKUPS_KEPT as u64).saturating_add(BACKUP_BASE_BYTES);
    let fits = own.backups.len() + open < BACKUPS_MAX
        && own.backups.values().map(|stored| stored.backup.bytes).sum::<u64>() < bytes_max;
    let message =
        format!("this customer keeps at most {BACKUPS_MAX} backups, or {bytes_max} bytes; remove one");
    fits.then_some(()).ok_or_else(|| Reason::OverQuota.because(message))
}

/// A service that is beyond a lowered quota may still be changed, as long as it does not grow.
fn check_quota(
    ledger: &Ledger,
    customer: &Name,
    known: Option<&Service>,
    after: &Footprint,
) -> Result<(), Refusal> {
    let (quota, others) =
        (ledger.customers[customer].terms.quota, ledger.used_quota(customer, known.map(|it| it.id)));
    let figures = |footprint: &Footprint| {
        let Room { millicores, memory_bytes, .. } = footprint.total();
        [1, millicores, memory_bytes, footprint.state_bytes]
    };
    let parts = [
        ("services", 1, quota.services, others.services),
        ("cores", 1000, quota.millicores, others.millicores),
        ("MiB of memory", 1 << 20, quota.memory_bytes, others.memory_bytes),
        ("MiB of state", 1 << 20, quota.state_bytes, others.state_bytes),
    ];
    let changes =
        known.map(|service| figures(&service.reserved())).unwrap_or_default().into_iter().zip(figures(after));
    for ((what, unit, quota, others), (before, after)) in parts.into_iter().zip(changes) {
        if after > before && others.saturating_add(after) > quota {
            let [quota, others, after] =
                [quota, others, after].map(|it| (it as f64 * 1000.0 / f64::from(unit)).round() / 1000.0);
            return Err(Reason::OverQuota.because(format!(
                "the quota is {quota} {what}; other services have {others}, and this one needs {after}"
            )));
        }
    }
    Ok(())
}

fn check_room(
    ledger: &Ledger,
    others: &Footprint,
    before: &Footprint,
    after: &Footprint,
) -> Result<(), Refusal> {
    for (name, &room) in &after.places {
        let before = before.at(name);
        let fits = ledger.places.get(name).is_some_and(|place| {
            place.capacity.fitting(others.at(name), before.covering(room)) > 0
                && (place.takes_replicas() || room.replicas <= before.replicas)
        });
        if !fits && before.covering(room) != before {
            return Err(
                Reason::NoRoom.because(format!("the place `{name}` has no room for the replicas now"))
            );
        }
    }
    Ok(())
}

impl Action for Cancel {
    type Reply = ();

    fn words(&self) -> String {
        format!("cancel the operation {}", self.0)
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let Cancel(id) = self;
        if !ledger.customer(caller.customer())?.operations.contains_key(&id) {
            return Err(Reason::NotFound.because(format!("there is no operation {id}")));
        }
        let mut all = ledger.services.values_mut().filter_map(|service| service.open.as_mut());
        let refused = |why: &str| Err(Reason::Conflict.because(format!("the operation {id} {why}")));
        let Some(open) = all.find(|open| open.operation == id) else { return refused("has ended") };
        if !open.work.can_be_cancelled() {
            return refused(&format!("({}) cannot stop halfway; wait for it", open.work.kind()));
        }
        open.is_cancelled = true;
        Ok(())
    }
}

impl Action for AddUpload {
    type Reply = ();

    const IS_CHANGE: bool = false;

    fn words(&self) -> String {
        format!("upload {}", self.0)
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let (AddUpload(file, bytes), expires_ms) = (self, ledger.now_ms + UPLOAD_MS);
        let uploads = &mut ledger.customer(caller.customer())?.uploads;
        let all_bytes = uploads.values().map(|(bytes, _)| bytes).sum::<u64>().saturating_add(bytes);
        if !uploads.contains_key(&file) && (uploads.len() >= UPLOADS_MAX || all_bytes > UPLOADED_BYTES_MAX) {
            return Err(Reason::TooMany.because(format!(
                "a customer uploads at most {UPLOADS_MAX} files or {UPLOADED_BYTES_MAX} bytes in an hour"
            )));
        }
        uploads.insert(file, (bytes, expires_ms));
        Ok(())
    }
}

impl Action for RemoveBackup {
    type Reply = ();

    fn words(&self) -> String {
        format!("remove the backup {}", self.0)
    }

    fn act(self, caller: &Caller, ledger: &mut Ledger) -> Result<(), Refusal> {
        let removed = ledger.customer(caller.customer())?.backups.remove(&self.0);
        removed.map(drop).ok_or_else(|| Reason::NotFound.because(format!("there is no backup {}", self.0)))
    }
}
