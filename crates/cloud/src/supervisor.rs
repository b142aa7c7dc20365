//! The supervisor of a service. It runs the loop for as long as the service does, and reports its health.

mod backups;
mod cores;
mod monitor;
mod promises;
pub mod zone;

use std::time::Duration;

use serde::Serialize;
use smr_plan::ServiceName;
use tokio::time::Instant;

use crate::inventory::Inventory;
use crate::inventory::backups::BackupStatus;
use crate::inventory::problem::Watch;
use crate::inventory::status::ServiceStatus;
use crate::inventory::trend::Trend;
use crate::planner::news::{News, Repair};
use crate::planner::{Goal, Planner};
use crate::provider::process::{is_seen, this};
use crate::provider::{Lifetime, Provider};
use crate::reconciler::administrator::Administrator;
use crate::reconciler::{Observer, Reconciler};
use crate::state::backups::GoodBackup;
use crate::state::error::DeployError;
use crate::state::options::DeployOptions;
use crate::state::record::Record;
use crate::state::record_store::RecordStore;
use crate::state::service::ServiceDir;
use backups::Backups;
use cores::CoreLimits;
use monitor::Monitor;
use promises::Promises;

/// Time limit for each report. A replica that hangs delays each round by this.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, PartialEq, Debug, Serialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The health has changed.
    Health {
        #[serde(flatten)]
        status: Box<ServiceStatus>,
        /// The changes, a line for each.
        #[serde(skip)]
        news: Vec<String>,
    },
    #[serde(rename = "mended")]
    Repaired(Repair),
    #[serde(rename = "not_mended")]
    NotRepaired {
        error: String,
    },
    /// A scheduled backup is verified and stored.
    BackedUp(GoodBackup),
    NotBackedUp {
        error: String,
    },
    /// Another command stopped the service.
    TakenDown {
        name: ServiceName,
    },
}

pub struct Supervision<'a> {
    service: ServiceDir,
    options: &'a DeployOptions,
    provider: &'a dyn Provider,
    /// The facts that the user knows.
    facts: Vec<String>,
    /// The record at the last round.
    known: Option<Record>,
}

impl<'a> Supervision<'a> {
    /// `facts` are already known to the user.
    pub fn new(
        service: ServiceDir,
        options: &'a DeployOptions,
        provider: &'a dyn Provider,
        facts: Vec<String>,
    ) -> Self {
        Supervision { service, options, provider, facts, known: None }
    }

    /// Repairs the service and reports events, until another command stops it.
    pub async fn run(&mut self, on_event: &mut dyn FnMut(Event)) {
        let (service, mut planner) = (self.service.clone(), Planner::new(Goal::Supervise));
        let mut executor = Administrator::new(&service, self.options, self.provider);
        executor.ask_timeout = ASK_TIMEOUT;
        let (monitor, events) = (Monitor::start(&service).await, Events::new(on_event));
        let backups = Backups::new(&service);
        let mut watcher = Watcher {
            supervision: self,
            monitor,
            backups,
            cores: CoreLimits::new(&service),
            promises: Promises::new(&service),
            events,
            trend: Trend::default(),
            began: Instant::now(),
            may_be_starting: false,
        };
        // The loop of a supervisor returns no error.
        let _ = Reconciler::new(&mut planner, &service, &mut executor, &mut watcher).run().await;
        on_event(Event::TakenDown { name: service.name().clone() });
    }

    /// Whether other commands stopped the service and started it again, so that it is no longer this
    /// command's to stop.
    pub fn is_replaced(&self) -> bool {
        let records = self.known.as_ref().zip(self.service.record().ok().flatten());
        records.is_some_and(|(known, record)| is_another(known, &record))
    }
}

struct Watcher<'a, 'b> {
    supervision: &'a mut Supervision<'b>,
    monitor: Monitor,
    backups: Backups,
    cores: CoreLimits,
    promises: Promises,
    events: Events<'a>,
    trend: Trend,
    began: Instant,
    /// Whether the record of this round may be that of another command which has started only some replicas.
    may_be_starting: bool,
}

impl Observer for Watcher<'_, '_> {
    fn report(&mut self, news: News) {
        // A repair takes the lock, so no other command is at work.
        self.may_be_starting &= !matches!(news, News::Repaired(_));
        self.events.report(news);
    }

    /// A supervisor in the background stays with the service when all processes are replaced, until another
    /// one has taken over.
    fn continues(&mut self, record: &Record) -> bool {
        let watcher = record.watcher.as_ref().filter(|watcher| is_seen(watcher));
        let is_over = match self.supervision.options.lifetime {
            Lifetime::Detached => watcher.is_some_and(|watcher| *watcher != this()),
            Lifetime::WithParent => {
                self.supervision.known.as_ref().is_some_and(|known| is_another(known, record))
            }
        };
        if !is_over && watcher.is_none() {
            self.events.note(watch_over(&self.supervision.service));
        }
        !is_over
    }

    fn observed(&mut self, record: &Record, inventory: &Inventory) {
        self.may_be_starting = inventory.replicas.iter().any(|replica| replica.has_ended());
        let diagnosis =
            self.trend.step(record, Watch::Kept, inventory.replicas.clone(), self.began.elapsed());
        let diagnosis = diagnosis.unless(inventory.behind.as_ref());
        if inventory.behind.is_none() {
            self.backups.tick(record).into_iter().for_each(&mut *self.events.on_event);
            self.cores.tick(record).into_iter().for_each(|error| self.events.report(News::Failed(error)));
        } else {
            self.cores.stop();
        }
        self.events.note(self.promises.tick(record, &diagnosis, self.began.elapsed()));
        let promises = self.promises.verdicts(record, &diagnosis);
        self.events.note(self.monitor.show(&self.supervision.service, record, &diagnosis, &promises));
        let mut status = ServiceStatus::new(diagnosis, record);
        status.backups = BackupStatus::read(&self.supervision.service, record);
        status.promises = promises;
        let known = std::mem::replace(&mut self.supervision.facts, status.facts());
        let news: Vec<String> =
            self.supervision.facts.iter().filter(|fact| !known.contains(fact)).cloned().collect();
        if !news.is_empty() {
            (self.events.on_event)(Event::Health { status: Box::new(status), news });
        }
    }

    fn round_ended(&mut self, record: Option<&Record>) {
        // The replicas that this supervisor has started belong to it.
        if !self.may_be_starting || self.supervision.known.is_none() {
            self.supervision.known = record.cloned();
        }
        self.events.round_ended();
    }
}

/// Turns news into events. An error that lasts for several rounds is reported once.
struct Events<'a> {
    on_event: &'a mut dyn FnMut(Event),
    errors: Vec<String>,
    earlier_errors: Vec<String>,
}

impl<'a> Events<'a> {
    fn new(on_event: &'a mut dyn FnMut(Event)) -> Events<'a> {
        Events { on_event, errors: Vec::new(), earlier_errors: Vec::new() }
    }

    fn report(&mut self, news: News) {
        match news {
            News::Progress(_) => {}
            News::Repaired(repair) => (self.on_event)(Event::Repaired(repair)),
            News::Failed(error) => {
                if !self.earlier_errors.contains(&error) {
                    (self.on_event)(Event::NotRepaired { error: error.clone() });
                }
                self.errors.push(error);
            }
        }
    }

    fn note(&mut self, result: Result<(), DeployError>) {
        if let Err(error) = result {
            self.report(News::Failed(error.to_string()));
        }
    }

    fn round_ended(&mut self) {
        self.earlier_errors = std::mem::take(&mut self.errors);
    }
}

/// Whether the service was stopped and started since the `last` record. A release replaces all replicas too,
/// but the record keeps its supervisor.
fn is_another(last: &Record, record: &Record) -> bool {
    let keeps_supervisor =
        record.watcher.is_some() && (record.watcher == last.watcher || record.watcher == Some(this()));
    !keeps_supervisor
        && last
            .replicas
            .iter()
            .zip(&record.replicas)
            .all(|(last, kept)| !last.handle.is_same_start(&kept.handle))
}

/// Records this process as the supervisor of a service, unless another one is alive.
fn watch_over(service: &ServiceDir) -> Result<(), DeployError> {
    // If another command is changing the service, the next round repeats this.
    let Some(_lock) = service.try_lock()? else { return Ok(()) };
    let Some(mut record) = service.record()? else { return Ok(()) };
    if !record.watcher.as_ref().is_some_and(is_seen) {
        record.watcher = Some(this());
        service.keep(&record)?;
    }
    Ok(())
}
