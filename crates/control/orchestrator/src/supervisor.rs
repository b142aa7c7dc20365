//! The supervisor of a service. It runs the loop for as long as the service does, and reports its health.

mod archiver;
mod backups;
mod cores;
mod monitor;
mod promises;
pub mod zone;

use std::time::Duration;

use serde::Serialize;
use smr_machines::kubernetes::supervising;
use smr_machines::process::{is_seen, this};
use smr_machines::{Handle, Lifetime, Provider};
use smr_plan::ServiceName;
use smr_records::backups::GoodBackup;
use smr_records::error::DeployError;
use smr_records::options::DeployOptions;
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use tokio::time::{Instant, sleep};

use crate::inventory::collection::collect;
use crate::inventory::diagnosis::Diagnosis;
use crate::inventory::problem::Watch;
use crate::inventory::status::ServiceStatus;
use crate::inventory::trend::Trend;
use crate::inventory::{Detail, Inventory};
use crate::planner::news::{News, Repair};
use crate::planner::{Goal, Planner};
use crate::reconciler::administrator::Administrator;
use crate::reconciler::{Observer, Reconciler};
use archiver::ArchiverProcess;
use backups::Backups;
use cores::CoreLimits;
use monitor::Monitor;
use promises::{Promises, unseen_max};

/// Time limit for each report. A replica that hangs delays each round by this.
const ASK_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two looks during an operation.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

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
    /// The supervisor that the record named at the last round.
    named: Option<Handle>,
    /// Shared by [`Supervision::run`] and [`Supervision::measure`], because one outage can span both.
    promises: Promises,
    trend: Trend,
    began: Instant,
    /// The least pause after a look at a healthy service. A process with many services raises it.
    pub rest: &'a (dyn Fn() -> Duration + Sync),
}

impl<'a> Supervision<'a> {
    /// `facts` are already known to the user.
    pub fn new(
        service: ServiceDir,
        options: &'a DeployOptions,
        provider: &'a dyn Provider,
        facts: Vec<String>,
    ) -> Self {
        Supervision {
            promises: Promises::new(&service),
            trend: Trend::default(),
            began: Instant::now(),
            named: None,
            rest: &|| Duration::ZERO,
            service,
            options,
            provider,
            facts,
        }
    }

    /// Repairs the service and reports events, until another command stops it.
    pub async fn run(&mut self, on_event: &mut dyn FnMut(Event)) {
        self.named = None;
        let (service, mut planner) = (self.service.clone(), Planner::new(Goal::Supervise));
        let mut executor = Administrator::new(&service, self.options, self.provider);
        executor.ask_timeout = ASK_TIMEOUT;
        let (monitor, events) = (Monitor::start(&service).await, Events::new(on_event));
        let backups = Backups::new(&service);
        let mut watcher = Watcher {
            supervision: self,
            monitor,
            backups,
            archiver: ArchiverProcess::default(),
            cores: CoreLimits::new(&service),
            events,
            rest_max: Duration::ZERO,
        };
        // The loop of a supervisor returns no error.
        let _ = supervising(Reconciler::new(&mut planner, &service, &mut executor, &mut watcher).run()).await;
        on_event(Event::TakenDown { name: service.name().clone() });
    }

    /// Measures the promises and repairs nothing, for the time of an operation. Returns once the service is
    /// stopped or gone.
    pub async fn measure(&mut self) {
        while let Some(record) = self.service.record().ok().flatten().filter(|record| !record.stopped) {
            let look = collect(&self.service, &record, self.provider, Detail::Reports, ASK_TIMEOUT);
            // The operation may have moved or stopped replicas meanwhile.
            if !record.blueprint.wishes.is_empty()
                && let Ok(inventory) = look.await
                && self.service.record().is_ok_and(|current| current.as_ref() == Some(&record))
            {
                let diagnosis = self.diagnose(&record, &inventory);
                // The notes stay in memory, and `run` reports a file that cannot be written.
                let _ = self.promises.tick(&record, &diagnosis, self.began.elapsed());
            }
            sleep(MEASURE_EVERY).await;
        }
    }

    fn diagnose(&mut self, record: &Record, inventory: &Inventory) -> Diagnosis {
        let (replicas, elapsed) = (inventory.replicas.clone(), self.began.elapsed());
        self.trend.step(record, Watch::Kept, replicas, elapsed).unless(inventory.behind.as_ref())
    }

    /// Whether other commands stopped the service and started it again, so that it is no longer this
    /// command's to stop.
    pub fn is_replaced(&self) -> bool {
        self.service.record().ok().flatten().is_some_and(|record| self.is_another(&record))
    }

    /// A start after a stop removes the supervisor from the record. A release keeps it.
    fn is_another(&self, record: &Record) -> bool {
        self.named.is_some() && self.named != record.watcher
    }

    /// Records this process as the supervisor, in place of one that has ended.
    fn take_over(&mut self) -> Result<(), DeployError> {
        // If another command is changing the service, the next round repeats this.
        let Some(_lock) = self.service.try_lock()? else { return Ok(()) };
        let Some(mut record) = self.service.record()? else { return Ok(()) };
        if record.watcher == self.named {
            record.watcher = Some(this());
            self.service.keep(&record)?;
            self.named = record.watcher;
        }
        Ok(())
    }
}

struct Watcher<'a, 'b> {
    supervision: &'a mut Supervision<'b>,
    monitor: Monitor,
    backups: Backups,
    archiver: ArchiverProcess,
    cores: CoreLimits,
    events: Events<'a>,
    rest_max: Duration,
}

impl Observer for Watcher<'_, '_> {
    fn report(&mut self, news: News) {
        self.events.report(news);
    }

    /// A supervisor in the background stays with the service when all processes are replaced, until another
    /// one has taken over. It also exits after a stop that it has missed between two rounds.
    fn continues(&mut self, record: &Record) -> bool {
        let watcher = record.watcher.as_ref().filter(|watcher| is_seen(watcher));
        let is_over = match self.supervision.options.lifetime {
            Lifetime::Detached if record.watcher.is_none() => self.supervision.named == Some(this()),
            Lifetime::Detached => watcher.is_some_and(|watcher| *watcher != this()),
            Lifetime::WithParent => self.supervision.is_another(record),
        };
        if is_over {
            return false;
        }
        self.supervision.named.clone_from(&record.watcher);
        if watcher.is_none() {
            self.events.note(self.supervision.take_over());
        }
        // Also while another command holds the lock of the service.
        self.archiver
            .tick(&self.supervision.service, record)
            .into_iter()
            .for_each(&mut *self.events.on_event);
        true
    }

    fn observed(&mut self, record: &Record, inventory: &Inventory) {
        let diagnosis = self.supervision.diagnose(record, inventory);
        let is_healthy = diagnosis.replication == crate::Verdict::Healthy;
        self.rest_max = if is_healthy { unseen_max(record) } else { Duration::ZERO };
        if inventory.behind.is_none() {
            self.backups.tick(record).into_iter().for_each(&mut *self.events.on_event);
            self.cores.tick(record).into_iter().for_each(|error| self.events.report(News::Failed(error)));
        } else {
            self.cores.stop();
        }
        let Supervision { promises, began, .. } = self.supervision;
        self.events.note(promises.tick(record, &diagnosis, began.elapsed()));
        let promises = promises.verdicts(record, &diagnosis);
        self.events.note(self.monitor.show(&self.supervision.service, record, &diagnosis, &promises));
        let mut status = ServiceStatus::read(&self.supervision.service, diagnosis, record);
        status.promises = promises;
        let known = std::mem::replace(&mut self.supervision.facts, status.facts());
        let news: Vec<String> =
            self.supervision.facts.iter().filter(|fact| !known.contains(fact)).cloned().collect();
        if !news.is_empty() {
            (self.events.on_event)(Event::Health { status: Box::new(status), news });
        }
    }

    fn round_ended(&mut self) {
        self.events.round_ended();
    }

    fn rest(&self) -> Duration {
        (self.supervision.rest)().min(self.rest_max)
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

#[cfg(test)]
mod tests {
    use smr_fixtures::blueprint;
    use smr_machines::process::Processes;
    use smr_records::service::Home;

    use super::*;
    use crate::inventory::promises::{Promise, Standing};

    #[tokio::test]
    async fn an_outage_counts_while_an_operation_holds_the_lock() {
        let (dir, mut record) = (tempfile::tempdir().unwrap(), Record::new(blueprint("kv", 1)));
        let service = Home::at(dir.path().join("home")).service(&record.blueprint.name);
        record.blueprint.wishes.back_within_ms = Some(500);
        service.create().unwrap();
        service.keep(&record).unwrap();
        let options = DeployOptions::new("smrcloud".into(), dir.path().to_owned());
        let provider = Processes::default();
        let mut supervision = Supervision::new(service.clone(), &options, &provider, Vec::new());
        let operation = async {
            let (_lock, down) = (service.lock().unwrap(), Diagnosis::of(&record, Watch::Kept, Vec::new()));
            while Promise::read(&service, &record, &down)[0].verdict != Standing::Broken {
                sleep(Duration::from_millis(20)).await;
            }
            service.keep(&Record { stopped: true, ..record.clone() }).unwrap();
        };
        let both = async { tokio::join!(supervision.measure(), operation) };
        tokio::time::timeout(Duration::from_secs(60), both).await.expect("the outage is stored");
    }
}
