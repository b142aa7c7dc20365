//! The controller of one resource. It applies the spec, supervises the service and reports, all at once.
//!
//! `cloud` reads and hashes files without yielding, so each controller has a thread of its own.

use std::cell::RefCell;
use std::future::pending;
use std::io;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use serde_json::{Value, json};
use smr_cloud::provider::kubernetes::{KubectlError, reporting_waits};
use smr_cloud::status::ServiceStatus;
use smr_cloud::{Event, Home, Places, Record, Supervision};
use smr_node::clock;
use smr_plan::{Application, ServiceName};
use tokio::runtime;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{Instrument, info, info_span, warn};

use crate::LIST_EVERY;
use crate::api::{Api, Hold};
use crate::change::{Attempt, Service};
use crate::resource::Resource;
use crate::status::{Change, Stage};

/// The pause after a failed attempt doubles between these. Another spec ends it.
const RETRY: Duration = Duration::from_secs(10);
const RETRY_MAX: Duration = Duration::from_secs(600);

const POLL: Duration = Duration::from_secs(1);

/// That of a main thread, on which commands run the same code.
const STACK_BYTES: usize = 8 << 20;

struct Controller {
    service: Service,
    resource: watch::Receiver<Resource>,
    change: watch::Sender<Change>,
    health: RefCell<Option<Box<ServiceStatus>>>,
}

/// Runs until the resource is gone.
pub(crate) fn spawn(home: Home, api: Api, resource: watch::Receiver<Resource>) -> io::Result<JoinHandle<()>> {
    let (runtime, first) =
        (runtime::Builder::new_current_thread().enable_all().build()?, resource.borrow().clone());
    thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
        let name = match ServiceName::new(&first.metadata.name) {
            Ok(name) => name,
            Err(error) => return warn!(%error, "the definition of the resource lets a wrong name pass"),
        };
        let service = Service { dir: home.service(&name), provider: Places::new(home.clone()), home, api };
        let has_record = service.record().is_ok_and(|record| record.is_some());
        let begun = Change { generation: first.metadata.generation, stage: Stage::Applying(String::new()) };
        let change = watch::Sender::new(first.status.applied().filter(|_| has_record).unwrap_or(begun));
        let controller = Controller { service, resource, change, health: RefCell::default() };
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
            () = self.report() => {}
        }
    }

    /// Brings each generation into force. An applied one is not applied again, also not by a later operator.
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
                self.change.send_replace(Change { generation, stage: Stage::Applying(String::new()) });
            }
            let on_progress = &|line: &str| note(&self.change, line);
            let attempt =
                Attempt { service: &self.service, resource: &resource, later: &self.resource, on_progress };
            let stage =
                if resource.is_deleted() { self.finalize(&resource).await } else { attempt.run().await };
            self.change.send_replace(Change { generation, stage: stage.clone() });
            match stage {
                Stage::Applied { .. } => info!(generation, "the spec is in force"),
                Stage::Applying(_) => drop(timeout(2 * LIST_EVERY, later.changed()).await),
                Stage::Failed(why) | Stage::KeyLost(why) => {
                    warn!(generation, why, "the spec is not in force");
                    let _ = timeout(pause, attempt.superseded()).await;
                    pause = RETRY_MAX.min(2 * pause);
                }
            }
        }
    }

    async fn finalize(&self, resource: &Resource) -> Stage {
        let stopping = "the service is being stopped";
        note(&self.change, stopping);
        if let Err(why) = self.service.stop(resource.remains()).await {
            return Stage::Failed(format!("cannot stop the service: {why}"));
        }
        self.hold(Hold::Released).await;
        Stage::Applying(stopping.to_owned())
    }

    /// The next round repeats this if it fails.
    async fn hold(&self, hold: Hold) {
        let metadata = self.resource.borrow().metadata.clone();
        if let Err(error) = self.service.api.hold(&metadata, hold).await {
            info!(%error, "cannot change the finalizer yet");
        }
    }

    async fn supervise(&self) {
        let Service { dir, provider, .. } = &self.service;
        let options = self.service.options();
        let mut on_event = |event| match event {
            Event::Health { status, news } => {
                news.iter().for_each(|line| info!("{line}"));
                self.health.replace(Some(status));
            }
            Event::Repaired(repair) => info!("{}", repair.words()),
            Event::NotRepaired { error } => warn!(error, "a repair fails"),
            Event::TakenDown { .. } => drop(self.health.take()),
            Event::BackedUp(_) | Event::NotBackedUp { .. } => {}
        };
        loop {
            if self.running().is_some() {
                Supervision::new(dir.clone(), &options, provider, Vec::new()).run(&mut on_event).await;
            }
            sleep(POLL).await;
        }
    }

    /// Keeps the ConfigMap and the status current, after each list.
    async fn report(&self) {
        let (mut published, mut last_error, mut listed) = (None, None, self.resource.clone());
        loop {
            match self.report_once(&mut published).await {
                Ok(()) => last_error = None,
                Err(error) if last_error.as_ref() == Some(&error) => {}
                Err(error) => {
                    warn!(%error, "cannot write the status");
                    last_error = Some(error);
                }
            }
            // `follow` ends the controller, after an attempt has undone its work.
            if listed.changed().await.is_err() {
                return pending().await;
            }
        }
    }

    /// The descriptor is first, so that it is there when the resource is ready.
    async fn report_once(&self, published: &mut Option<Value>) -> Result<(), KubectlError> {
        let (Resource { metadata, status, .. }, api) = (self.resource.borrow().clone(), &self.service.api);
        let next = status.next(&self.change.borrow(), self.health.borrow().as_deref(), clock());
        if let Some(descriptor) =
            self.running().as_ref().map(descriptor).filter(|it| Some(it) != published.as_ref())
        {
            api.publish(&metadata, &descriptor).await?;
            *published = Some(descriptor);
        }
        if next == status { Ok(()) } else { api.write_status(&metadata, &next).await }
    }

    /// The record of a service that is deployed and not stopped.
    fn running(&self) -> Option<Record> {
        self.service.record().ok()?.filter(|record| !record.stopped && record.descriptor.is_some())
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

/// As `smrcloud descriptor --full` prints it, but without a command, whose variables may be secret.
fn descriptor(record: &Record) -> Value {
    let mut descriptor = json!(record.descriptor);
    descriptor["command_bytes_max"] = record.blueprint.command_bytes_max().into();
    if let Application::Builtin(_) = record.blueprint.application {
        descriptor["application"] = json!(record.blueprint.application);
    }
    descriptor
}
