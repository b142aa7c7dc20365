//! The controller of one resource. It applies the spec, supervises the service and keeps its objects.
//!
//! `orchestrator` reads and hashes files without yielding, so each controller has a thread of its own.

use std::cell::RefCell;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::Value;
use smr_machines::kubernetes::reporting_waits;
use smr_node::clock;
use smr_orchestrator::status::ServiceStatus;
use smr_orchestrator::{ArchiveStatus, Event as Supervised, Supervision};
use smr_plan::ServiceName;
use smr_records::service::Home;
use tokio::runtime;
use tokio::sync::{OnceCell, watch};
use tokio::time::{sleep, timeout};
use tracing::{Instrument, info, info_span, warn};

use crate::api::{Api, Hold, LastError};
use crate::change::Attempt;
use crate::repair::Round;
use crate::resource::{Metadata, Resource};
use crate::service::Service;
use crate::status::{Change, Event, Fault, Health, Severity, Stage, Status};
use crate::{LIST_EVERY, objects};

/// The pause after a failed attempt doubles between these. Another spec or upload ends it.
const RETRY: Duration = Duration::from_secs(10);
const RETRY_MAX: Duration = Duration::from_secs(600);

const POLL: Duration = Duration::from_secs(1);

const SECRET_EVERY: Duration = Duration::from_secs(60);

/// That of a main thread, on which commands run the same code.
const STACK_BYTES: usize = 8 << 20;

/// Further events are only logged while the API server is away.
const UNSENT_MAX: usize = 32;

const PLANNING: &str = "the spec is being planned";

/// The last list of the objects of all services.
pub(crate) type Listed = watch::Receiver<Arc<[Value]>>;

struct Controller {
    service: Service,
    api: Api,
    objects: Listed,
    unsent: RefCell<Vec<Event>>,
    resource: watch::Receiver<Resource>,
    change: watch::Sender<Change>,
    health: RefCell<Option<Box<ServiceStatus>>>,
}

/// Runs until the resource is gone.
pub(crate) fn spawn(
    home: Home,
    api: Api,
    objects: Listed,
    resource: watch::Receiver<Resource>,
) -> io::Result<JoinHandle<()>> {
    let (runtime, first) =
        (runtime::Builder::new_current_thread().enable_all().build()?, resource.borrow().clone());
    thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        let name = match ServiceName::new(&first.metadata.name) {
            Ok(name) => name,
            Err(error) => return warn!(%error, "the definition of the resource lets a wrong name pass"),
        };
        let service = Service::new(home, &name);
        let has_record = service.record().is_ok_and(|record| record.is_some());
        let begun =
            Change { generation: first.metadata.generation, stage: Stage::Applying(PLANNING.to_owned()) };
        let change = watch::Sender::new(first.status.applied().filter(|_| has_record).unwrap_or(begun));
        let (unsent, health) = Default::default();
        let controller = Controller { service, api, objects, unsent, resource, change, health };
        runtime.block_on(Box::pin(controller.run()).instrument(info_span!("service", %name)));
        runtime.shutdown_background();
    })
}

impl Controller {
    async fn run(&self) {
        let change = self.change.clone();
        let on_wait = move |line: &str| note(&change, line);
        tokio::select! {
            () = reporting_waits(on_wait, self.follow()) => {}
            () = self.supervise() => {}
            () = self.reconcile() => {}
            () = self.renew_secret() => {}
        }
    }

    /// Brings each generation into force. From then on the record states it, and `reconcile` keeps to that.
    async fn follow(&self) {
        let (mut pause, mut later) = (RETRY, self.resource.clone());
        while later.has_changed().is_ok() {
            let resource = later.borrow_and_update().clone();
            let (generation, before) = (resource.metadata.generation, self.change.borrow().clone());
            let is_applied = before.generation == generation && matches!(before.stage, Stage::Applied { .. });
            if !resource.has_finalizer() || is_applied {
                if !resource.has_finalizer() && !resource.is_deleted() {
                    self.hold(Hold::Taken).await;
                }
                let _ = later.changed().await;
                continue;
            }
            if before.generation != generation {
                pause = RETRY;
                self.change.send_replace(Change { generation, stage: Stage::Applying(PLANNING.to_owned()) });
            }
            let on_progress = &|line: &str| note(&self.change, line);
            let attempt = Attempt {
                service: &self.service,
                api: &self.api,
                resource: &resource,
                later: &self.resource,
                on_progress,
            };
            let uploaded = attempt.uploads().modified();
            let stage =
                if resource.is_deleted() { self.finalize(&attempt).await } else { attempt.run().await };
            self.change.send_replace(Change { generation, stage: stage.clone() });
            match stage {
                Stage::Applied { .. } => info!(generation, "the spec is in force"),
                Stage::Applying(_) => drop(timeout(2 * LIST_EVERY, later.changed()).await),
                Stage::Failed(why) | Stage::Refused(why) | Stage::KeyLost(why) => {
                    warn!(generation, why, "the spec is not in force");
                    let has_news = |later: &Resource| {
                        later.metadata.generation != generation || attempt.uploads().modified() != uploaded
                    };
                    let _ = timeout(pause, later.wait_for(has_news)).await;
                    pause = RETRY_MAX.min(2 * pause);
                }
            }
        }
    }

    async fn finalize(&self, attempt: &Attempt<'_>) -> Stage {
        let stopping = "the service is being stopped";
        note(&self.change, stopping);
        if let Err(why) = attempt.finalize().await {
            return Stage::Failed(format!("cannot stop the service: {why}"));
        }
        self.hold(Hold::Released).await;
        Stage::Applying(stopping.to_owned())
    }

    /// The next round repeats this if it fails.
    async fn hold(&self, hold: Hold) {
        let metadata = self.resource.borrow().metadata.clone();
        if let Err(error) = self.api.hold(&metadata, hold).await {
            info!(%error, "cannot change the finalizer yet");
        }
    }

    async fn supervise(&self) {
        let Service { dir, provider, .. } = &self.service;
        let options = self.service.options(None);
        let mut on_event = |event| match event {
            Supervised::Health { status, news } => {
                news.iter().for_each(|line| info!("{line}"));
                self.health.replace(Some(status));
            }
            Supervised::Repaired(repair) => {
                self.emit(Event::new(Severity::Normal, "Repaired", repair.words()));
            }
            Supervised::NotRepaired { error } => {
                self.emit(Event::new(Severity::Warning, "NotRepaired", format!("a repair fails: {error}")));
            }
            Supervised::TakenDown { .. } => drop(self.health.take()),
            Supervised::BackedUp(_) | Supervised::NotBackedUp { .. } => {}
        };
        loop {
            if self.service.running().is_some() {
                Supervision::new(dir.clone(), &options, provider, Vec::new()).run(&mut on_event).await;
            }
            sleep(POLL).await;
        }
    }

    /// Renewed credentials need no change of the spec. After a failure, the archiver keeps the previous ones.
    async fn renew_secret(&self) {
        loop {
            sleep(SECRET_EVERY).await;
            let backups = self.resource.borrow().spec().ok().and_then(|spec| spec.backups);
            if let Some(backups) = backups.filter(|_| self.service.running().is_some())
                && let Err(why) = backups.fetch(&self.api, &self.service).await
            {
                self.emit(Event::new(Severity::Warning, "SecretUnread", why));
            }
        }
    }

    /// Repairs the objects and writes the status, after each list of the resources.
    async fn reconcile(&self) {
        let (mut last_error, mut listed) = (LastError::default(), self.resource.clone());
        let image = OnceCell::new();
        loop {
            // The change is read before the round, so that a ready resource has its descriptor.
            let (resource, change) = (listed.borrow().clone(), self.change.borrow().clone());
            let (owner, objects) = (&resource.metadata, self.objects.borrow().clone());
            let round = Round {
                service: &self.service,
                api: &self.api,
                owner,
                gateway: &resource.spec["gateway"],
                image: &image,
                on_event: &|event| self.emit(event),
            };
            let fault = if resource.is_deleted() { None } else { round.run(&objects).await };
            let next = self.next_status(&resource.status, &change, fault.as_ref());
            if next != resource.status {
                last_error.note(self.api.write_status(owner, &next).await, "cannot write the status");
            }
            self.send(owner, [self.unsent.take(), next.events_since(&resource.status)].concat()).await;
            // A list from before this write would repeat it.
            listed.mark_unchanged();
            // `follow` ends the controller, after an attempt has undone its work.
            if listed.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    fn next_status(&self, status: &Status, change: &Change, fault: Option<&Fault>) -> Status {
        let seen = self.health.borrow();
        let health = match (seen.as_deref(), self.service.record()) {
            (Some(seen), _) => Health::Seen(seen),
            (None, Ok(Some(record))) if record.stopped => Health::Stopped,
            (None, _) => Health::Unknown,
        };
        let archive =
            self.service.running().and_then(|record| ArchiveStatus::read(&self.service.dir, &record));
        status.next(change, health, fault, clock()).with_archive(archive)
    }

    fn emit(&self, event: Event) {
        match event.severity {
            Severity::Normal => info!("{}", event.message),
            Severity::Warning => warn!("{}", event.message),
        }
        let mut unsent = self.unsent.borrow_mut();
        unsent.push(event);
        unsent.truncate(UNSENT_MAX);
    }

    /// Events are not repeated: the log and the status have the same facts.
    async fn send(&self, owner: &Metadata, events: Vec<Event>) {
        for event in events {
            if let Err(error) = self.api.0.apply(&objects::event(owner, &event, clock())).await {
                return warn!(%error, "cannot write an event");
            }
        }
    }
}

/// Shows a line of progress. The error of the previous attempt stays until this one has ended.
fn note(change: &watch::Sender<Change>, line: &str) {
    change.send_modify(|change| match &mut change.stage {
        Stage::Applying(last) if last != line => {
            info!("{line}");
            line.clone_into(last);
        }
        _ => {}
    });
}
