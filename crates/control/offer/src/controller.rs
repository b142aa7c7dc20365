//! The controller of one service on the leading server. It supervises the service, reports its status and
//! usage, and performs its operations.
//!
//! ```text
//!   files from the ledger --> supervise and report --> an operation is open --> perform it --> finish it --+
//!                                      ^                                                                   |
//!                                      +-------------------------------------------------------------------+
//! ```
//!
//! `orchestrator` reads and hashes files without yielding, so each controller has a thread of its own.

mod archiving;
mod backups;
mod creation;
mod evidence;
mod follower;
mod moving;
mod operations;
mod publishing;
mod reporting;
mod restoring;
mod webhooks;
mod writer;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use smr_machines::Places;
use smr_offer_state::commands::{Duty, Finish, Load, Store};
use smr_offer_state::{Name, Open, Service, Trace, Work};
use smr_orchestrator::adopt::adopt;
use smr_orchestrator::{Event, Supervision};
use smr_records::record::Record;
use smr_records::record_store::RecordStore;
use smr_records::service::ServiceDir;
use tokio::runtime::{self, Handle};
use tokio::sync::{Notify, OnceCell, OwnedMutexGuard, watch};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::files::{self, Files};
use crate::server::{Failure, Server};
use crate::term::Term;
use crate::web::Site;
use crate::{sites, sweep};
use moving::Moving;
use webhooks::Webhooks;
use writer::Writer;

/// After a failure of the controller itself, such as a ledger or a disk that does not answer.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// A look at each healthy service in each second would take a core for 75 of them.
const REST_FOR_EACH_SERVICE: Duration = Duration::from_millis(100);
const REST_MAX: Duration = Duration::from_secs(5);

/// That of a main thread, on which commands run the same code.
const STACK_BYTES: usize = 8 << 20;

/// A customer's programs are packed and fuzzed one after the other, so that it cannot fill the server.
#[derive(Default)]
pub(crate) struct Turns(Mutex<BTreeMap<Name, Arc<tokio::sync::Mutex<()>>>>);

struct Controller {
    server: Arc<Server>,
    turns: Arc<Turns>,
    /// As it was when the controller began. Only its identity counts.
    service: Service,
    dir: ServiceDir,
    provider: Places,
    writer: Writer,
    duties: watch::Receiver<Duty>,
    /// The files that were last sent to the ledger.
    stored: RefCell<Option<Files>>,
    /// Asks for the next report at once.
    news: Notify,
    moving: RefCell<Moving>,
    /// The traces that were last sent to the ledger.
    traces: RefCell<BTreeSet<Trace>>,
    /// The site that the ledger has.
    site: RefCell<Option<Site>>,
    label: OnceCell<String>,
    webhooks: Webhooks,
}

/// Runs until the term or the service ends.
pub(crate) fn spawn(
    server: Arc<Server>,
    term: Arc<Term>,
    turns: Arc<Turns>,
    duties: watch::Receiver<Duty>,
) -> io::Result<JoinHandle<()>> {
    let (runtime, id) =
        (runtime::Builder::new_current_thread().enable_all().build()?, duties.borrow().service);
    let main = Handle::current();
    thread::Builder::new().name(format!("service-{id}")).stack_size(STACK_BYTES).spawn(move || {
        let control = async {
            let Some(service) = server.ledger.call(Load { service: id }).await? else { return Ok(()) };
            let controller = Controller {
                writer: Writer::start(server.clone(), term.clone(), &main),
                dir: server.dir_of(&service),
                provider: Places::new(server.home.clone()),
                stored: RefCell::default(),
                news: Notify::new(),
                moving: RefCell::default(),
                traces: RefCell::default(),
                site: RefCell::new(sites::of(&server, &service)?),
                label: OnceCell::new(),
                webhooks: Webhooks::default(),
                server,
                turns,
                service,
                duties,
            };
            tokio::select! {
                ended = Box::pin(controller.run()) => ended,
                Err(failure) = Box::pin(controller.run_webhooks()) => Err(failure),
                Err(failure) = Box::pin(controller.run_archiver()) => Err(failure),
            }
        };
        runtime.block_on(term.fenced(async {
            if let Err(error) = control.await {
                warn!(%error, service = id, "the controller begins again");
                sleep(RETRY_AFTER).await;
            }
        }));
        runtime.shutdown_background();
    })
}

/// An outage counts during an operation, too.
async fn measure(supervision: &mut Option<Supervision<'_>>) -> ! {
    if let Some(supervision) = supervision {
        supervision.measure().await;
    }
    *supervision = None;
    pending().await
}

impl Controller {
    async fn run(&self) -> Result<(), Failure> {
        // The traces of a new service have to be stored before its first replica starts.
        sweep::is_ledger_current(&self.server).await?;
        if !self.server.restore(&self.service).await? {
            // The agents have the current program.
            self.adopt().await;
        }
        let (server, options) = (&self.server, self.server.options(self.dir.path()));
        let rest = || (REST_FOR_EACH_SERVICE * server.contact().services).min(REST_MAX);
        let begin = || {
            let mut supervision = Supervision::new(self.dir.clone(), &options, &self.provider, Vec::new());
            supervision.rest = &rest;
            supervision
        };
        // `None` from a stop until the end of the next start.
        let mut supervision = None;
        let mut finished = 0;
        loop {
            supervision = self.runs().then(|| supervision.unwrap_or_else(begin));
            let (service, open, _turn) = tokio::select! {
                biased;
                next = self.next_operation(finished) => match next? {
                    Some(next) => next,
                    None => return Ok(()),
                },
                never = self.supervise(&mut supervision) => match never {},
                never = self.keep_up() => match never {},
            };
            if open.work == Work::MoveStopped {
                supervision.get_or_insert_with(begin);
            }
            let is_gone = tokio::select! {
                is_gone = self.operate(&service, &open) => is_gone?,
                never = self.accompany(&open.work, &mut supervision) => match never {},
            };
            if is_gone {
                return Ok(());
            }
            finished = open.operation;
        }
    }

    /// Performs and finishes an operation. Returns whether the service is gone.
    async fn operate(&self, service: &Service, open: &Open) -> Result<bool, Failure> {
        let (customer, name, kind) = (&service.customer, &service.name, open.work.kind());
        info!(%customer, %name, operation = open.operation, %kind, "an operation begins");
        // The counters of the replicas may end with the operation.
        self.report().await;
        let outcome = tokio::select! {
            outcome = Box::pin(self.perform(service, open)) => outcome?,
            never = self.keep_observing() => match never {},
        };
        let is_gone = !self.dir.path().exists()
            && (!service.is_created || matches!(open.work.effect(), Work::Remove { .. }));
        self.report().await;
        if matches!(
            open.work.effect(),
            Work::Apply { .. }
                | Work::Restore(_)
                | Work::RestoreUpload(_)
                | Work::RestoreArchive { .. }
                | Work::Recover { .. }
                | Work::Start
                | Work::Rollback(_)
                | Work::Request { .. }
        ) {
            self.spread_programs().await?;
        }
        info!(%customer, %name, operation = open.operation, has_failed = outcome.error.is_some(), "an operation ends");
        self.writer.write(Finish { service: service.id, operation: open.operation, outcome, is_gone }).await;
        Ok(is_gone)
    }

    /// Waits for an operation after the `finished` one, for its turn, and for the end of a repair.
    async fn next_operation(
        &self,
        mut finished: u64,
    ) -> Result<Option<(Service, Open, Option<OwnedMutexGuard<()>>)>, Failure> {
        let mut duties = self.duties.clone();
        let (service, open) = loop {
            let Ok(operation) =
                duties.wait_for(|duty| duty.operation > Some(finished)).await.map(|duty| duty.operation)
            else {
                return Ok(None);
            };
            let Some(service) = self.load().await? else { return Ok(None) };
            match service.open.clone() {
                Some(open) => break (service, open),
                None => finished = operation.unwrap_or(finished),
            }
        };
        let turn = match open.work {
            Work::Replace(_)
            | Work::Request { .. }
            | Work::Move
            | Work::MoveStopped
            | Work::Start
            | Work::Stop { .. }
            | Work::Remove { .. } => None,
            _ => Some(self.turns.of(&service.customer).lock_owned().await),
        };
        self.dir.lock_between_repairs().await.map_err(Failure::of)?;
        Ok(Some((service, open, turn)))
    }

    /// A change of members waits for replicas that have exited, and only a supervisor starts them again.
    async fn accompany(&self, work: &Work, supervision: &mut Option<Supervision<'_>>) -> ! {
        match work.effect() {
            Work::Replace(_) | Work::Request { .. } | Work::Move => self.supervise(supervision).await,
            // Their first part may be a release, which stops and starts replicas by itself.
            Work::Apply { .. } | Work::Start => {
                tokio::select! {
                    never = measure(supervision) => match never {},
                    () = self.until_members_change() => {}
                }
                self.supervise(supervision).await
            }
            Work::MoveStopped => {
                self.until_members_change().await;
                self.supervise(supervision).await
            }
            _ => measure(supervision).await,
        }
    }

    async fn until_members_change(&self) {
        while !self.record().is_ok_and(|record| record.is_some_and(|it| it.change.is_some() && !it.stopped)) {
            sleep(RETRY_AFTER).await;
        }
    }

    async fn supervise(&self, supervision: &mut Option<Supervision<'_>>) -> ! {
        let mut on_event = |event| {
            let (customer, name) = (&self.service.customer, &self.service.name);
            match event {
                Event::Repaired(repair) => info!(%customer, %name, "{}", repair.words()),
                Event::NotRepaired { error } => warn!(%customer, %name, %error, "a repair fails"),
                _ => {}
            }
            self.news.notify_one();
        };
        while let Some(supervision) = supervision.as_mut().filter(|_| self.runs()) {
            supervision.run(&mut on_event).await;
            sleep(RETRY_AFTER).await;
        }
        pending().await
    }

    fn runs(&self) -> bool {
        self.record().is_ok_and(|record| record.is_some_and(|it| !it.stopped && it.descriptor.is_some()))
    }

    /// Fetches the current record and program from the agents. That makes every other copy an old one.
    async fn adopt(&self) {
        let Ok(Some(record)) = self.record() else { return };
        if let Err(error) = adopt(&self.server.home, &record, None, false, &self.provider).await {
            warn!(%error, service = self.service.id, "cannot fetch the record from the agents");
        }
    }

    async fn spread_programs(&self) -> Result<(), Failure> {
        let programs = self.load().await?.and_then(|service| service.stored).map(|stored| stored.programs);
        self.server.peers.spread(&Vec::from_iter(programs.unwrap_or_default())).await;
        Ok(())
    }

    /// Sends the files of the service to the ledger, if they have changed. The next leader repeats an
    /// unfinished rescue, so it needs the files from before that.
    fn store(&self) -> Result<(), Failure> {
        self.store_traces()?;
        let is_news = |files: &Files| {
            self.stored.borrow().as_ref() != Some(files) && !self.dir.is_being_rescued(&files.record)
        };
        let Some(files) = Files::read(&self.dir)?.filter(is_news) else { return Ok(()) };
        let mut stored = files.stored(&self.dir, &self.service.name, &self.server.key)?;
        // Only a pack names its engine, so this server does not know that of a pack which it lacks.
        if stored.programs.iter().any(|name| !files::program(&self.dir, name).exists()) {
            stored.programs.extend(self.service.stored.iter().flat_map(|it| &it.programs).cloned());
        }
        for name in &stored.programs {
            // An earlier release may have been lost with a server.
            let _ = self.server.blobs.add_link(&files::program(&self.dir, name), name);
        }
        self.writer.send(Store(self.service.id, stored));
        self.stored.replace(Some(files));
        Ok(())
    }

    fn record(&self) -> Result<Option<Record>, Failure> {
        self.dir.record().map_err(Failure::of)
    }

    async fn load(&self) -> Result<Option<Service>, Failure> {
        Ok(self.server.ledger.call(Load { service: self.service.id }).await?)
    }
}

impl Turns {
    fn of(&self, customer: &Name) -> Arc<tokio::sync::Mutex<()>> {
        self.0.lock().expect("no holder panics").entry(customer.clone()).or_default().clone()
    }
}
